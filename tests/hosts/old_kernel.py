#!/usr/bin/env python3
"""Runs a command with only the system calls and flags of Linux 3.10, on x86-64.

    tests/hosts/old_kernel.py COMMAND [ARGUMENT]...
"""

import ctypes
import os
import sys
from errno import EISDIR, ENOPROTOOPT, ENOSYS, EOPNOTSUPP

from seccomp import EQUALS, EXCEEDS, FAIL, HAS_BITS, KILL, Rule, argument, call, install, reject

OPEN, MMAP, MREMAP, MADVISE, SENDTO, SENDMSG = 2, 9, 25, 28, 44, 46
SETSOCKOPT, GETSOCKOPT, CLONE, FCNTL, PRCTL, WAITID = 54, 55, 56, 72, 157, 247
OPENAT, FALLOCATE, GETRANDOM, EPOLL_PWAIT2 = 257, 285, 318, 441
LAST_CALL = 313

NEWER_SOCKET_OPTIONS = [
    (0, EQUALS, 24),  # IP_BIND_ADDRESS_NO_PORT
    (0, EXCEEDS, 50),  # after IP_UNICAST_IF
    (1, EXCEEDS, 45),  # after SO_SELECT_ERR_QUEUE
    (6, EXCEEDS, 24),  # after TCP_TIMESTAMP
    (17, EXCEEDS, 100),  # after UDP_ENCAP
    (41, EXCEEDS, 76),  # after IPV6_UNICAST_IF
]

RULES: list[Rule] = [
    # The event loops retry after an error, so they would spin, and still pass the tests.
    ([call(EPOLL_PWAIT2)], KILL),
    ([(0, EXCEEDS, LAST_CALL)], FAIL | ENOSYS),
    reject(OPEN, 1, HAS_BITS, 0o20000000, EISDIR),  # O_TMPFILE
    reject(OPENAT, 2, HAS_BITS, 0o20000000, EISDIR),
    reject(MMAP, 3, HAS_BITS, 0x180000),  # MAP_SYNC, MAP_FIXED_NOREPLACE
    reject(MREMAP, 3, EXCEEDS, 3),  # MREMAP_DONTUNMAP
    reject(MADVISE, 2, EQUALS, 8),  # MADV_FREE
    reject(MADVISE, 2, EXCEEDS, 17),  # after MADV_DODUMP
    reject(SENDTO, 3, HAS_BITS, 0x4000000),  # MSG_ZEROCOPY
    reject(SENDMSG, 2, HAS_BITS, 0x4000000),
    reject(CLONE, 0, HAS_BITS, 0x1000),  # CLONE_PIDFD
    reject(WAITID, 0, EXCEEDS, 2),  # P_PIDFD
    *(reject(FCNTL, 1, EQUALS, command) for command in (36, 37, 38)),  # F_OFD_*
    reject(FCNTL, 1, EXCEEDS, 1032),  # after F_GETPIPE_SZ
    reject(PRCTL, 0, EXCEEDS, 40),  # after PR_GET_TID_ADDRESS
    reject(FALLOCATE, 1, EXCEEDS, 3, EOPNOTSUPP),  # after FALLOC_FL_PUNCH_HOLE
    *(
        ([call(number), argument(1, EQUALS, level), argument(2, test, name)], FAIL | ENOPROTOOPT)
        for number in (SETSOCKOPT, GETSOCKOPT)
        for level, test, name in NEWER_SOCKET_OPTIONS
    ),
]


def main() -> None:
    if len(sys.argv) < 2 or os.uname().machine != "x86_64":
        sys.exit(__doc__)

    install(RULES)

    libc = ctypes.CDLL(None, use_errno=True)
    # A filter that rejects nothing would pass every test. Without it, the second error is EBADF.
    assert libc.syscall(GETRANDOM, None, 0, 0) == -1 and ctypes.get_errno() == ENOSYS
    assert libc.setsockopt(-1, 6, 25, None, 0) == -1 and ctypes.get_errno() == ENOPROTOOPT
    os.execvp(sys.argv[1], sys.argv[1:])


if __name__ == "__main__":
    main()
