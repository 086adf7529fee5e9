#!/usr/bin/env python3
"""Runs a command as an ordinary user, without io_uring and IPv6, and with 1,024 open files.

    tests/hosts/restricted.py COMMAND [ARGUMENT]...

For root, the command runs in a user namespace, so that it can still read the checkout.
"""

import os
import resource
import socket
import sys
from errno import EAFNOSUPPORT, EPERM

from seccomp import EQUALS, FAIL, call, install, reject

IO_URING_SETUP = 425
SOCKET_CALLS = {"x86_64": 41, "aarch64": 198}
OPEN_FILES = 1024
NOBODY = 65534


def main() -> None:
    command = sys.argv[1:]
    socket_call = SOCKET_CALLS.get(os.uname().machine)
    if not command or socket_call is None:
        sys.exit(__doc__)

    resource.setrlimit(resource.RLIMIT_NOFILE, (OPEN_FILES, OPEN_FILES))
    no_io_uring = ([call(IO_URING_SETUP)], FAIL | EPERM)
    no_ipv6 = reject(socket_call, 0, EQUALS, socket.AF_INET6, EAFNOSUPPORT)
    install([no_io_uring, no_ipv6])

    if os.geteuid() == 0:
        command = ["unshare", f"--map-user={NOBODY}", f"--map-group={NOBODY}", *command]
    os.execvp(command[0], command)


if __name__ == "__main__":
    main()
