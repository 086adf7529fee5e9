"""One server process."""

import os
import re
import shutil
import ssl
import subprocess
import sys
import time
import urllib.error
import urllib.parse
import urllib.request
from contextlib import AbstractContextManager, nullcontext
from dataclasses import KW_ONLY, dataclass, field
from functools import cached_property
from pathlib import Path

from .errors import RunError
from .network import Network, is_listening, local_only, wait_until_closed

GRPC_OFFSET = 1000
# Only ends a start or a stop that would hang.
WAIT_SECONDS = 300
PORT_RELEASE_SECONDS = 5


def dist_binary(variable: str = "NACRE_BIN", name: str = "nacre", package: str = "nacre") -> Path:
    """The program in a variable, or else that of the `dist` build. Exits if it is missing."""
    path = os.environ.get(variable, f"target/dist/{name}")
    if found := shutil.which(path):
        return Path(found).absolute()
    sys.exit(f"{path} is missing: run `cargo build --profile dist -p {package}`, or set {variable}")


def process_cpu_seconds(pid: int) -> float:
    # A process' CPU-time clock, as clock_getcpuclockid(3) computes it.
    return time.clock_gettime(~pid << 3 | 2)


@dataclass(eq=False)
class Node:
    """A node of nacre. A change of its settings applies at the next start."""

    binary: Path
    data: Path
    _: KW_ONLY
    host: str = "127.0.0.1"
    port: int = 8848
    # The address to listen on, if it is not `host`.
    listen_host: str = ""
    # Each is `KEY=VALUE`. The last value of a key applies.
    settings: list[str] = field(default_factory=list)
    arguments: list[str] = field(default_factory=list)
    environment: dict[str, str] = field(default_factory=dict)
    working_directory: Path | None = None
    # The output is appended to this file. Without one, it goes to the script's standard error.
    log: Path | None = None
    # Confines all threads to these CPUs, such as `0,1` or `0-3`.
    cpus: str = ""
    # The node can address what this network is linked to. Without one, only this machine.
    network: Network | None = None
    # For requests: the CA of an HTTP port with TLS, and an access token.
    ca_file: Path | None = None
    token: str = ""

    process: subprocess.Popen[bytes] = field(init=False, repr=False)

    @property
    def name(self) -> str:
        return self.data.name

    @property
    def address(self) -> str:
        return f"{self.host}:{self.port}"

    @property
    def url(self) -> str:
        return f"{'https' if self.ca_file else 'http'}://{self.address}"

    @property
    def grpc_port(self) -> int:
        return self.port + GRPC_OFFSET

    def in_network(self) -> AbstractContextManager[None]:
        return self.network.entered() if self.network else nullcontext()

    def command(self) -> list[str]:
        # The console's own port would collide between the nodes of one host.
        settings = ["nacos.deployment.type=server", *self.settings]
        return [
            str(self.binary.absolute()),
            *("--host", self.listen_host or self.host),
            *("--port", str(self.port)),
            *("--data", str(self.data.absolute())),
            *(f"-D{setting}" for setting in settings),
            *self.arguments,
        ]

    def start(self) -> None:
        """Starts the process, and does not wait until it is ready."""
        command = self.command()
        if self.cpus:
            command = ["taskset", "-c", self.cpus, *command]
        if not self.network:
            command = local_only(command)

        with self.in_network(), open(self.log, "a") if self.log else nullcontext(sys.stderr) as log:
            # Otherwise another server would pass the readiness check.
            wait_until_closed(self.host, [self.port, self.grpc_port], PORT_RELEASE_SECONDS)

            self.process = subprocess.Popen(
                command,
                cwd=self.working_directory,
                env=os.environ | self.environment,
                # The benchmarks' echo server exits at the end of its input.
                stdin=subprocess.PIPE,
                stdout=log,
                stderr=log,
            )

    def check_readiness(self) -> None:
        """Raises `OSError` unless the node serves clients."""
        self.request("GET", "/nacos/v1/console/health/readiness")

    def wait_until_ready(self, poll_seconds: float = 0.1) -> None:
        deadline = time.monotonic() + WAIT_SECONDS
        hint = f"; see {self.log.name}" if self.log else ""

        while self.process.poll() is None:
            try:
                return self.check_readiness()
            except OSError as error:
                if time.monotonic() > deadline:
                    raise RunError(f"{self.address} did not become ready: {error}{hint}") from None
            time.sleep(poll_seconds)

        raise RunError(f"{self.address} exited with {self.process.returncode}{hint}")

    def stop(self) -> None:
        """Sends SIGTERM, and expects a clean exit."""
        self.process.terminate()
        self.wait_until_stopped()

    def wait_until_stopped(self) -> None:
        self.process.wait(WAIT_SECONDS)
        if self.process.returncode != 0:
            raise RunError(f"{self.address} exited with {self.process.returncode}")

    def kill(self) -> None:
        """Does nothing unless the node is running."""
        if hasattr(self, "process"):
            with self.process:
                self.process.kill()

    @cached_property
    def opener(self) -> urllib.request.OpenerDirector:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        if self.ca_file:
            context.load_verify_locations(self.ca_file)

        https = urllib.request.HTTPSHandler(context=context)
        return urllib.request.build_opener(urllib.request.ProxyHandler({}), https)

    def request(self, method: str, path: str, timeout: float = 30, /, **query: object) -> str:
        """Raises `OSError` unless the request succeeds."""
        target = f"{path}?{urllib.parse.urlencode(query)}" if query else path
        headers = {"accessToken": self.token} if self.token else {}
        request = urllib.request.Request(self.url + target, method=method, headers=headers)

        try:
            with self.in_network(), self.opener.open(request, timeout=timeout) as response:
                return str(response.read().decode())
        except urllib.error.HTTPError as error:
            text = error.read().decode()
            raise OSError(f"{self.address}: {method} {path}: {error.code} {text}") from None

    def metric(self, series: str) -> float:
        for line in self.request("GET", "/metrics").splitlines():
            if line.startswith(f"{series} "):
                return float(line.split()[-1])
        raise RunError(f"{self.address} has no metric {series}")

    def cpu_seconds(self) -> float:
        return process_cpu_seconds(self.process.pid)

    def memory_bytes(self, name: str = "VmRSS") -> int:
        """A field of /proc/PID/status."""
        status = Path(f"/proc/{self.process.pid}/status").read_text()
        if found := re.search(rf"{name}:\s*(\d+) kB", status):
            return int(found[1]) * 1024
        raise RunError(f"{self.address} has exited")


@dataclass(eq=False, kw_only=True)
class ForeignNode(Node):
    """A node of another product, such as Nacos. It gets only `arguments`."""

    # Without a URL, it is ready once its gRPC port is open.
    readiness_url: str = ""

    def command(self) -> list[str]:
        return [str(self.binary), *self.arguments]

    def check_readiness(self) -> None:
        with self.in_network():
            if self.readiness_url:
                self.opener.open(self.readiness_url, timeout=30).close()
            if not is_listening(self.grpc_port, self.host):
                raise OSError("the gRPC port is closed")
