"""Ports, network namespaces, and the guard that keeps a node from addressing other machines."""

import ctypes
import os
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from .errors import HostError

BUILD_GUARD = Path(__file__).resolve().parents[2] / "tests/testkit/guard/build"
CURRENT_NAMESPACE = "/proc/thread-self/ns/net"
LIBC = ctypes.CDLL(None, use_errno=True)
CLONE_NEWNET = 0x40000000


def check_errno(result: int) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


@contextmanager
def restoring_namespace() -> Iterator[None]:
    with open(CURRENT_NAMESPACE) as previous:
        try:
            yield
        finally:
            check_errno(LIBC.setns(previous.fileno(), CLONE_NEWNET))


class Network:
    """A new network namespace, with only the links that the caller adds. Requires root."""

    def __init__(self) -> None:
        with restoring_namespace():
            check_errno(LIBC.unshare(CLONE_NEWNET))
            self.descriptor = os.open(CURRENT_NAMESPACE, os.O_RDONLY)

        # For other programs, such as `ip` and `nsenter`.
        self.path = f"/proc/{os.getpid()}/fd/{self.descriptor}"

    @contextmanager
    def entered(self) -> Iterator[None]:
        """Moves this thread, with the sockets and processes that it creates."""
        with restoring_namespace():
            check_errno(LIBC.setns(self.descriptor, CLONE_NEWNET))
            yield


def local_only(command: list[str]) -> list[str]:
    """Puts a command under the guard that tests/testkit/README.md describes."""
    if all(name == "lo" for _, name in socket.if_nameindex()):
        return command

    guard = subprocess.check_output([BUILD_GUARD], text=True).strip()
    return [guard, *command]


def is_listening(port: int, host: str = "127.0.0.1") -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((host, port)) == 0


def wait_until_closed(host: str, ports: list[int], seconds: float) -> None:
    """The kernel releases the sockets of an io_uring only after its process has ended."""
    deadline = time.monotonic() + seconds
    for port in ports:
        while is_listening(port, host):
            if time.monotonic() > deadline:
                raise HostError(f"port {port} is in use")
            time.sleep(0.02)
