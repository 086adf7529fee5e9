"""Two clusters of three nodes, with authentication and TLS, for bench/sites and tests/sites/run.

Each site has an unnamed network namespace, whose only route leads to the other site. A relay
delays or drops the IP packets between them, so the kernel needs no netem. Requires root.
"""

import ctypes
import fcntl
import json
import multiprocessing
import os
import secrets
import select
import signal
import struct
import subprocess
import sys
import time
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from launcher import Network, Node, RunError, form_cluster, start_nodes

# In each direction.
DELAY_SECONDS = 0.1
# Only ends a run that would hang.
WAIT_SECONDS = 180
CPUS = sorted(os.sched_getaffinity(0))
PASSWORD = secrets.token_hex(12)

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000


def until(what: str, holds: Callable[[], object]) -> None:
    deadline = time.monotonic() + WAIT_SECONDS
    while not holds():
        if time.monotonic() > deadline:
            raise RunError(f"never: {what}")
        time.sleep(0.2)


class Site:
    """The nodes have the addresses 1 to 3 of `subnet`, and applications the address 10."""

    def __init__(self, name: str, subnet: str, binary: str, home: Path, stack: ExitStack) -> None:
        self.name, self.subnet, self.binary, self.stack = name, subnet, binary, stack
        self.home = home / name
        self.home.mkdir()
        self.network = Network()
        self.ca = self.home / "tls/authority.pem"
        self.application_address = f"{subnet}.10"
        self.access_token = ""

        self.nodes = [self.create_node(number) for number in (1, 2, 3)]
        form_cluster(self.nodes, self.home)

        with self.network.entered():
            self.tunnel = self.create_tunnel()

        self.run("tls tls " + " ".join(f"--name {node.host}" for node in self.nodes))
        self.add_settings(
            "nacos.core.auth.enabled=true",
            "nacos.remote.server.rpc.tls.enableTls=true",
            "nacos.remote.server.rpc.tls.certChainFile=tls/server.pem",
            "nacos.remote.server.rpc.tls.certPrivateKey=tls/server-key.pem",
            "server.ssl.certificate=tls/server.pem",
            "server.ssl.certificate-private-key=tls/server-key.pem",
        )

    def create_node(self, number: int) -> Node:
        """A node with one shard, because all six share one machine."""
        node = Node(
            Path(self.binary),
            self.home / f"data/{self.name}-{number}",
            host=f"{self.subnet}.{number}",
            settings=[f"nacre.cores={CPUS[number % len(CPUS)]}"],
            working_directory=self.home,
            log=self.home / f"{self.name}-{number}.log",
            network=self.network,
            ca_file=self.ca,
        )
        self.stack.callback(node.kill)
        return node

    def add_settings(self, *settings: str) -> None:
        for node in self.nodes:
            node.settings += settings

    def set_access_token(self, token: str) -> None:
        self.access_token = token
        for node in self.nodes:
            node.token = token

    def create_tunnel(self) -> int:
        """Creates the only device of the current namespace, and returns its other end."""
        tunnel = os.open("/dev/net/tun", os.O_RDWR)
        fcntl.ioctl(tunnel, TUNSETIFF, struct.pack("16sH22x", b"wan", IFF_TUN | IFF_NO_PI))

        addresses = [node.host for node in self.nodes] + [self.application_address]
        commands = ["link set lo up", "link set wan txqueuelen 10000 up"]
        commands += [f"address add {address}/16 dev wan" for address in addresses]
        subprocess.run(["ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)
        return tunnel

    def spawn(self, command: list[str], **options: Any) -> "subprocess.Popen[bytes]":
        """Starts a process in this site. It is killed at the end of the run."""
        with self.network.entered():
            process = subprocess.Popen(command, cwd=self.home, **options)

        self.stack.callback(process.wait)
        self.stack.callback(process.kill)
        return process

    def try_run(self, line: str, stdin: str = "") -> "subprocess.CompletedProcess[str]":
        """Runs `nacre` as the administrator: on the cluster, or on one node with `--data`."""
        environment = {"NACRE_SERVER": self.urls(), "NACRE_CA_FILE": "tls/authority.pem"}
        if self.access_token:
            environment["NACRE_TOKEN"] = self.access_token
        else:
            environment |= {"NACRE_USER": "nacos", "NACRE_PASSWORD": PASSWORD}

        with self.network.entered():
            return subprocess.run(
                [self.binary, *line.split()],
                cwd=self.home,
                env=environment,
                input=stdin,
                capture_output=True,
                text=True,
                timeout=WAIT_SECONDS,
            )

    def run(self, line: str, stdin: str = "") -> str:
        done = self.try_run(line, stdin)
        if done.returncode != 0:
            raise RunError(f"{self.name}: nacre {line}: {done.stdout}{done.stderr}")
        return done.stdout

    def urls(self) -> str:
        return ",".join(node.url for node in self.nodes)

    def start(self) -> None:
        start_nodes(*self.nodes)

    def bootstrap(self) -> None:
        """Starts an empty cluster, and creates its administrator and the namespace `prod`."""
        self.set_access_token("")
        self.start()
        self.run(f"user admin --data {self.nodes[0].data}", PASSWORD)
        self.set_access_token(self.run("login").strip())
        self.run("namespace create prod")

    def export_to(self, other: "Site") -> None:
        """Exports all services, and the configs of the group `COMMON`."""
        role = f"--to-role site-{other.name}"
        self.run(f"sharing export failover -n prod -g * --service * {role}")
        self.run(f"sharing export central -n prod -g COMMON --config * {role}")

    def connect_to(self, origin: "Site", token_name: str) -> None:
        """Adds the origin, or replaces its token, with a new token of this name."""
        token = origin.run(f"token create {token_name} --role site-{self.name}")
        (self.home / "token").write_text(token)
        files = f"--origin-ca-file {origin.ca} --origin-token-file token"
        self.run(f"site add {origin.name} --origin {origin.urls()} {files}")

    def mirror(self, origin: "Site", stable_seconds: int) -> None:
        """Mirrors the origin's `prod`, and links the own one to it."""
        self.run(f"site mirror {origin.name}/prod --to prod")
        source = f"-n prod --from {origin.name}-prod"
        stable = f"--stable-seconds {stable_seconds}"
        self.run(f"sharing link failover -g * --service * {source} {stable}")
        self.run(f"sharing link central -g COMMON --config * {source}")
        self.wait_for_mirror(state="current", pendingCount=0)

    def mirror_statuses(self) -> list[dict[str, Any]]:
        """The status of the site's only mirror on each node that responds."""
        response = json.loads(self.nodes[0].request("GET", "/nacos/v3/admin/core/sites"))
        return list(response["data"]["mirrors"][0]["nodes"])

    def wait_for_mirror(self, **fields: object) -> None:
        def holds() -> bool:
            matching = [it for it in self.mirror_statuses() if fields.items() <= it.items()]
            return len(matching) == len(self.nodes)

        until(f"the mirror in {self.name} has {fields} on all nodes", holds)


class Relay:
    """A process that passes each packet to the other site after `DELAY_SECONDS`."""

    def __init__(self, first: int, second: int, stack: ExitStack) -> None:
        self.destinations = {first: second, second: first}
        context = multiprocessing.get_context("fork")
        self.is_cut = context.RawValue(ctypes.c_bool, False)
        # In both directions, with the IP headers.
        self.total_bytes = context.RawValue(ctypes.c_uint64, 0)

        process = context.Process(target=self.forward)
        process.start()
        stack.callback(process.kill)

    def forward(self) -> None:
        signal.signal(signal.SIGINT, signal.SIG_IGN)
        queue: deque[tuple[float, int, bytes]] = deque()
        while True:
            timeout = max(queue[0][0] - time.monotonic(), 0) if queue else None
            for source in select.select(list(self.destinations), [], [], timeout)[0]:
                packet = os.read(source, 65_536)
                if not self.is_cut.value:
                    due = time.monotonic() + DELAY_SECONDS
                    queue.append((due, self.destinations[source], packet))

            while queue and queue[0][0] <= time.monotonic():
                _, destination, packet = queue.popleft()
                self.total_bytes.value += os.write(destination, packet)


@contextmanager
def two_sites(binary: Path, home: Path) -> Iterator[tuple[Site, Site, Relay]]:
    """Creates Shanghai and Beijing without starting their nodes, and ends all their processes."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    with ExitStack() as stack:
        shanghai = Site("shanghai", "10.73.1", str(binary.absolute()), home, stack)
        beijing = Site("beijing", "10.73.2", str(binary.absolute()), home, stack)
        yield shanghai, beijing, Relay(shanghai.tunnel, beijing.tunnel, stack)
