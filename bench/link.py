"""A link of limited bandwidth, from the current network namespace to one for the clients."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

SERVER_ADDRESS, CLIENT_ADDRESS = "10.74.0.1", "10.74.0.2"
# The link's queue is a FIFO as long as Linux's default one: 1,000 full Ethernet frames.
QUEUE_BYTES = 1000 * 1514


@contextmanager
def limited_link(mbit_per_s: int) -> Iterator[list[str]]:
    """Limits what the server sends. Yields the prefix of a command that runs behind the link."""
    # The clients' namespace exists until the input of `cat` ends.
    command = ["unshare", "--net", "sh", "-c", "echo && exec cat"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout
        holder.stdout.readline()
        enter = f"nsenter --target {holder.pid} --net"

        run(f"ip link add server type veth peer name clients netns {holder.pid}")
        try:
            run(f"ip address add {SERVER_ADDRESS}/30 dev server")
            run("ip link set server up")
            run(f"{enter} ip address add {CLIENT_ADDRESS}/30 dev clients")
            run(f"{enter} ip link set clients up")
            # Once half of the ports are taken, connects become so slow that handshakes time out.
            ports = "net.ipv4.ip_local_port_range=1024 65535"
            subprocess.run([*enter.split(), "sysctl", "-q", ports], check=True)

            bucket = f"rate {mbit_per_s}mbit burst 128k limit {QUEUE_BYTES}"
            run(f"tc qdisc add dev server root tbf {bucket}")
            yield enter.split()
        finally:
            run("ip link delete server")


def run(command: str) -> None:
    subprocess.run(command.split(), check=True)
