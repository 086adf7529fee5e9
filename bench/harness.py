"""Starts nacre, Nacos, r-nacos or etcd for bench/figures, and runs the load generator against it."""

import base64
import json
import os
import secrets
import shlex
import shutil
import socket
import subprocess
import tempfile
import time
import urllib.parse
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

# The variable with the location of each other server.
PEERS = {"Nacos": "NACOS_HOME", "r-nacos": "RNACOS", "etcd": "ETCD"}
CPUS = sorted(os.sched_getaffinity(0))
PORT = int(os.environ.get("PORT", "18848"))
GRPC_PORT = PORT + 1000
START_SECONDS_MAX = 300
RUN_SECONDS_MAX = 900
USER, PASSWORD = "bench", secrets.token_hex(12)

Figures = dict[str, float]


class RunError(Exception):
    """A server did not start, or a run gave no valid result."""


@dataclass(frozen=True)
class Setup:
    """A server and its configuration."""

    product: str = "nacre"
    cores: int = 1
    # The permissions of the clients' role. Unless 0, authentication and TLS are on.
    permissions: int = 0
    settings: tuple[str, ...] = ()

    def is_available(self) -> bool:
        return self.product not in PEERS or bool(os.environ.get(PEERS[self.product]))

    def has_tls(self) -> bool:
        return self.permissions > 0 and self.product != "r-nacos"

    def generator_cpus(self) -> list[int]:
        """As many as the server has, if that many are left; otherwise fewer, or a shared one."""
        return CPUS[self.cores : 2 * self.cores] or CPUS[-1:]


def taskset(cpus: list[int]) -> list[str]:
    return ["taskset", "-c", ",".join(map(str, cpus))]


def security_settings(setup: Setup, data: Path) -> list[str]:
    if not setup.permissions:
        return []
    auth, tls = "nacos.core.auth", "nacos.remote.server.rpc.tls"
    files = f"{'file:' if setup.product == 'Nacos' else ''}{data}/tls"
    key = base64.b64encode(secrets.token_bytes(48)).decode()
    return [
        f"{auth}.enabled=true",
        f"{auth}.plugin.nacos.token.secret.key={key}",
        f"{tls}.enableTls=true",
        f"{tls}.certChainFile={files}/server.pem",
        f"{tls}.certPrivateKey={files}/server-key.pem",
    ]


def nacre_command(binary: Path, setup: Setup, data: Path) -> list[str]:
    command = [str(binary), "--host", "127.0.0.1", "--port", str(PORT), "--data", f"{data}/nacre"]
    settings = ["nacos.deployment.type=server", *security_settings(setup, data), *setup.settings]
    return command + [f"-D{setting}" for setting in settings]


def nacos_command(home: Path, setup: Setup, data: Path) -> list[str]:
    """Standalone, with embedded storage and a copy of the distribution's settings."""
    shutil.copytree(home / "conf", data / "conf")
    settings = [
        "server.address=127.0.0.1",
        f"server.port={PORT}",
        "nacos.core.auth.server.identity.key=bench",
        f"nacos.core.auth.server.identity.value={secrets.token_hex(12)}",
        # nacre also caches verified tokens.
        "nacos.core.auth.plugin.nacos.token.cache.enable=true",
        *security_settings(setup, data),
    ]
    with open(data / "conf/application.properties", "a") as file:
        file.writelines(f"\n{setting}" for setting in settings)
    return [
        "java",
        *shlex.split(os.environ.get("JAVA_OPTS", "-Xms512m -Xmx2g")),
        "-Dnacos.standalone=true",
        f"-Dnacos.home={data}",
        f"-Duser.home={data}",
        "-Dnacos.server.ip=127.0.0.1",
        "-jar",
        str(home / "target/nacos-server.jar"),
        f"--spring.config.additional-location=file:{data}/conf/",
        f"--logging.config={data}/conf/nacos-logback.xml",
    ]


def rnacos_command(binary: Path, setup: Setup, data: Path) -> list[str]:
    return [
        "env",
        "RNACOS_SDK_HOST=127.0.0.1",
        f"RNACOS_HTTP_PORT={PORT}",
        f"RNACOS_HTTP_CONSOLE_PORT={PORT + 1}",
        f"RNACOS_DATA_DIR={data}/r-nacos",
        f"RNACOS_ENABLE_OPEN_API_AUTH={'true' if setup.permissions else 'false'}",
        f"RNACOS_INIT_ADMIN_USERNAME={USER}",
        f"RNACOS_INIT_ADMIN_PASSWORD={PASSWORD}",
        # Its default level logs every request.
        "RUST_LOG=warn",
        # Otherwise it stores the metadata of an instance's first registration, and ignores the
        # changes that the push measurement makes.
        "RNACOS_NAMING_INSTANCE_METADATA_PERSISTENCE_ENABLE=false",
        str(binary),
    ]


def etcd_command(binary: Path, _: Setup, data: Path) -> list[str]:
    client, peer = f"http://127.0.0.1:{GRPC_PORT}", f"http://127.0.0.1:{GRPC_PORT + 1}"
    return [
        str(binary),
        f"--data-dir={data}/etcd",
        f"--listen-client-urls={client}",
        f"--advertise-client-urls={client}",
        f"--listen-peer-urls={peer}",
        f"--initial-advertise-peer-urls={peer}",
        f"--initial-cluster=default={peer}",
    ]


# The command of each server, and the port and path of its readiness check.
PRODUCTS = {
    "nacre": (nacre_command, PORT, "/nacos/v1/console/health/readiness"),
    "Nacos": (nacos_command, PORT, "/nacos/v1/console/health/readiness"),
    "r-nacos": (rnacos_command, PORT, "/health"),
    "etcd": (etcd_command, GRPC_PORT, "/health"),
}


def http(port: int, path: str, **form: str) -> bytes:
    """Posts a form, or sends a GET without one."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    body = urllib.parse.urlencode(form).encode() or None
    with opener.open(f"http://127.0.0.1:{port}{path}", body, timeout=30) as response:
        return bytes(response.read())


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def wait_for(process: subprocess.Popen[bytes], port: int, path: str, **form: str) -> bytes:
    """Waits until a request succeeds and the gRPC port is open, and returns the response."""
    end, reason = time.monotonic() + START_SECONDS_MAX, "the gRPC port is closed"
    while process.poll() is None and time.monotonic() < end:
        try:
            response = http(port, path, **form)
            if is_listening(GRPC_PORT):
                return response
        except OSError as error:
            reason = f"{path.split('?')[0]}: {error}"
        time.sleep(0.5)
    raise RunError(f"the server did not become ready: {reason}; see server.log")


def log_in(process: subprocess.Popen[bytes], user: str) -> str:
    """Nacos accepts a new user only after its next cache refresh."""
    form = {"username": user, "password": PASSWORD}
    response = wait_for(process, PORT, "/nacos/v1/auth/users/login", **form)
    return str(json.loads(response)["accessToken"])


def create_user(process: subprocess.Popen[bytes], permissions: int) -> None:
    """Creates the clients' user. Only the last of its permissions covers their requests."""
    http(PORT, "/nacos/v1/auth/users/admin", password=PASSWORD)
    token = log_in(process, "nacos")
    http(PORT, "/nacos/v1/auth/users", username=USER, password=PASSWORD, accessToken=token)
    http(PORT, "/nacos/v1/auth/roles", role=USER, username=USER, accessToken=token)
    others = [f"public:DEFAULT_GROUP:naming/other-{number}" for number in range(1, permissions)]
    for resource in [*others, "*:*:*"]:
        form = {"role": USER, "resource": resource, "action": "rw", "accessToken": token}
        http(PORT, "/nacos/v1/auth/permissions", **form)
    # Nacos applies new permissions at its next cache refresh.
    query = f"pageNo=1&pageSize=1&accessToken={log_in(process, USER)}"
    wait_for(process, PORT, f"/nacos/v1/ns/service/list?{query}")


@dataclass(frozen=True)
class Server:
    """A running server."""

    setup: Setup
    pid: int
    data: Path
    binaries: Path

    def stat(self) -> list[str]:
        """The fields of /proc/PID/stat, from the third on."""
        return Path(f"/proc/{self.pid}/stat").read_text().rsplit(")", 1)[1].split()

    def wait_until_idle(self) -> None:
        """Lets the server finish earlier work, such as removing the previous run's clients."""
        for _ in range(30):
            before = sum(map(int, self.stat()[11:13]))
            time.sleep(0.3)
            if sum(map(int, self.stat()[11:13])) - before <= 0.05 * os.sysconf("SC_CLK_TCK"):
                return

    def run(self, arguments: str, out: Path) -> Figures:
        """Runs the generator, which writes its result file to `out`."""
        self.wait_until_idle()
        resident = int(self.stat()[21]) * os.sysconf("SC_PAGE_SIZE")
        cpus = self.setup.generator_cpus()
        command = [*taskset(cpus), str(self.binaries / "nacre-loadgen"), *arguments.split()]
        command += [f"--target={self.setup.product}=127.0.0.1:{PORT}", f"--server-pid={self.pid}"]
        command += [f"--threads={len(cpus)}", f"--out={out}"]
        command += [f"--username={USER}"] if self.setup.permissions else []
        command += [f"--tls={self.data}/tls/authority.pem"] if self.setup.has_tls() else []
        environment = os.environ | {"NACRE_LOADGEN_PASSWORD": PASSWORD}
        done = subprocess.run(
            command, env=environment, capture_output=True, text=True, timeout=RUN_SECONDS_MAX
        )
        out.mkdir(exist_ok=True)
        (out / "report.txt").write_text(done.stdout + done.stderr)
        file = next(out.glob("*.hlog"), None)
        if file is None:
            raise RunError(done.stderr.strip().split("\n")[-1] or "no result")
        result = json.loads(file.read_text().splitlines()[0].removeprefix("#nacre-loadgen "))
        if result["faults"]:
            raise RunError("; ".join(result["faults"])[:300])
        return {**result["figures"], "server_bytes_before": resident}


@contextmanager
def running(setup: Setup, binaries: Path, log: Path) -> Iterator[Server]:
    """Runs a server on its cores, with a new data directory."""
    if is_listening(PORT) or is_listening(GRPC_PORT):
        raise RunError(f"port {PORT} or {GRPC_PORT} is in use")
    nacre = binaries / "nacre"
    command, ready_port, ready_path = PRODUCTS[setup.product]
    location = Path(os.environ[PEERS[setup.product]]) if setup.product in PEERS else nacre
    with tempfile.TemporaryDirectory() as directory, open(log, "a") as output:
        data = Path(directory)
        if setup.has_tls():
            subprocess.run([nacre, "tls", data / "tls"], check=True, stdout=output)
        arguments = taskset(CPUS[: setup.cores]) + command(location.absolute(), setup, data)
        process = subprocess.Popen(
            arguments, cwd=data, stdin=subprocess.DEVNULL, stdout=output, stderr=output
        )
        try:
            wait_for(process, ready_port, ready_path)
            if setup.permissions and setup.product != "r-nacos":
                create_user(process, setup.permissions)
            yield Server(setup, process.pid, data, binaries)
        finally:
            process.kill()
            process.wait()
            # The kernel releases the sockets of an io_uring after its process has ended.
            end = time.monotonic() + 5
            while (is_listening(PORT) or is_listening(GRPC_PORT)) and time.monotonic() < end:
                time.sleep(0.1)
