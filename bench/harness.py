"""Starts the servers of bench/figures, and runs the load against them."""

import base64
import json
import os
import re
import secrets
import shlex
import shutil
import socket
import ssl
import subprocess
import tempfile
import time
import urllib.parse
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

# The variable with the location of each other server.
PEERS = {"Nacos": "NACOS_HOME", "r-nacos": "RNACOS", "etcd": "ETCD"}
CPUS = sorted(os.sched_getaffinity(0))
PORT = int(os.environ.get("PORT", "18848"))
GRPC_PORT = PORT + 1000
START_SECONDS_MAX = 300
RUN_SECONDS_MAX = 900
HTTP2_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0])
USER, PASSWORD = "bench", secrets.token_hex(12)
# The sizes of a health check and of its response.
ECHO_SIZES = "--request-bytes 102 --answer-bytes 111"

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
    # Whether the certificate has an RSA-2048 key instead of a P-256 key.
    is_rsa: bool = False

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


def replace_with_rsa(directory: Path) -> None:
    """Replaces the server's certificate and its CA with one self-signed certificate."""
    command = "openssl req -x509 -newkey rsa:2048 -nodes -keyout server-key.pem -out server.pem"
    names = "-subj /CN=bench -addext subjectAltName=IP:127.0.0.1"
    subprocess.run(f"{command} {names}".split(), cwd=directory, check=True, capture_output=True)
    shutil.copy(directory / "server.pem", directory / "authority.pem")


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


def move_jit(process: subprocess.Popen[bytes], cpus: list[int]) -> None:
    """Moves the JVM's two compiler threads to `cpus`. Their CPU time still counts as the server's.

    On a saturated core they would get so little time that the JVM needs minutes to warm up.
    """
    for _ in range(100):
        names = Path(f"/proc/{process.pid}/task").glob("*/comm")
        threads = [int(it.parent.name) for it in names if "CompilerThre" in it.read_text()]
        if len(threads) >= 2:
            for thread in threads:
                os.sched_setaffinity(thread, cpus)
            return
        time.sleep(0.1)
    raise RunError("the JVM has no compiler threads; see server.log")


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
        # `log_in` polls until the user exists, 10 s after the start.
        "RNACOS_API_LOGIN_ONE_MINUTE_LIMIT=10000",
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


def echo_command(nacre: Path, _: Setup, __: Path) -> list[str]:
    """The socket engine of nacre without a protocol."""
    binary = str(nacre.with_name("bare_engine_echo"))
    return [binary, f"127.0.0.1:{GRPC_PORT}", "--cores", str(CPUS[0]), *ECHO_SIZES.split()]


# The command of each server, and the port and path of its readiness check, if it has one.
PRODUCTS = {
    "nacre": (nacre_command, PORT, "/nacos/v1/console/health/readiness"),
    "Nacos": (nacos_command, PORT, "/nacos/v1/console/health/readiness"),
    "r-nacos": (rnacos_command, PORT, "/health"),
    "etcd": (etcd_command, GRPC_PORT, "/health"),
    "echo": (echo_command, GRPC_PORT, ""),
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
            response = http(port, path, **form) if path else b""
            if is_listening(GRPC_PORT):
                return response
        except OSError as error:
            reason = f"{path.split('?')[0]}: {error}"
        time.sleep(0.1)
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

    def memory_bytes(self, field: str) -> int:
        status = Path(f"/proc/{self.pid}/status").read_text()
        if not (found := re.search(rf"{field}:\s*(\d+) kB", status)):
            raise RunError("the server has exited; see server.log")
        return int(found[1]) * 1024

    def cpu_seconds(self) -> float:
        # The process' CPU-time clock, as clock_getcpuclockid(3) computes it.
        return time.clock_gettime(~self.pid << 3 | 2)

    def wait_until_idle(self) -> None:
        """Lets the server finish earlier work, such as removing the previous run's clients."""
        for _ in range(50):
            before = self.cpu_seconds()
            time.sleep(0.1)
            if self.cpu_seconds() - before < 0.02:
                return

    def run(self, arguments: str, out: Path) -> Figures:
        """Runs a scenario of the generator, `polls COUNT` or `handshakes COUNT`."""
        self.wait_until_idle()
        resident = self.memory_bytes("VmRSS")
        match arguments.split():
            case ["polls", count]:
                figures = self.polls(int(count))
            case ["handshakes", count]:
                figures = self.handshakes(int(count))
            case words:
                figures = self.generate(words, out)
        return figures | {"bytes_before": resident, "peak_bytes": self.memory_bytes("VmHWM")}

    def generate(self, arguments: list[str], out: Path) -> Figures:
        """Runs the generator, which writes its result file to `out`."""
        out.mkdir(parents=True, exist_ok=True)
        for earlier in out.glob("*.hlog"):
            earlier.unlink()
        cpus = self.setup.generator_cpus()
        options = [f"--server-pid={self.pid}", f"--out={out}"]
        if self.setup.product == "echo":
            options += [f"127.0.0.1:{GRPC_PORT}", *ECHO_SIZES.split()]
        else:
            options += [f"--target={self.setup.product}=127.0.0.1:{PORT}"]
            options += [f"--threads={len(cpus)}"]
        options += [f"--username={USER}"] if self.setup.permissions else []
        options += [f"--tls={self.data}/tls/authority.pem"] if self.setup.has_tls() else []
        command = [*taskset(cpus), str(self.binaries / "nacre-loadgen"), *arguments, *options]
        environment = os.environ | {"NACRE_LOADGEN_PASSWORD": PASSWORD}
        done = subprocess.run(
            command, env=environment, capture_output=True, text=True, timeout=RUN_SECONDS_MAX
        )
        (out / "generator.log").write_text(done.stdout + done.stderr)
        file = next(out.glob("*.hlog"), None)
        if file is None:
            raise RunError(done.stderr.strip().split("\n")[-1] or "no result")
        result = json.loads(file.read_text().splitlines()[0].removeprefix("#nacre-loadgen "))
        if result["faults"]:
            raise RunError("; ".join(result["faults"])[:300])
        if result["figures"].get("requests_per_s") == 0:
            raise RunError("no request completed during the measurement")
        return dict(result["figures"])

    def polls(self, count: int) -> Figures:
        """The memory of `count` long polls, after as many others have filled the server's pools."""
        body = "Listening-Configs=polled%02G%02%01"
        request = (
            "POST /nacos/v1/cs/configs/listener HTTP/1.1\r\nHost: bench\r\n"
            f"Long-Pulling-Timeout: 120000\r\nContent-Length: {len(body)}\r\n"
            f"Content-Type: application/x-www-form-urlencoded\r\n\r\n{body}"
        )
        with ExitStack() as stack:
            held, resident = [], []
            for _ in range(2):
                for _ in range(count):
                    held.append(socket.create_connection(("127.0.0.1", PORT), timeout=30))
                    stack.enter_context(held[-1]).sendall(request.encode())
                time.sleep(1)
                self.wait_until_idle()
                resident.append(self.memory_bytes("RssAnon"))
            http(PORT, "/nacos/v1/cs/configs", dataId="polled", group="G", content="new")
            if not all(b"polled" in poll.recv(4096) for poll in held):
                raise RunError("a long poll did not report the change")
        return {"bytes_per_poll": (resident[1] - resident[0]) / count}

    def handshakes(self, count: int) -> Figures:
        """Opens and closes TLS connections one at a time: with full handshakes, then resumed."""
        context = ssl.create_default_context(cafile=self.data / "tls/authority.pem")
        context.set_alpn_protocols(["h2"])
        # Some hosts prefer P-384, which would dominate the cost.
        context.set_ecdh_curve("X25519")
        figures: Figures = {}
        session: ssl.SSLSession | None = None
        # The first pass is the warm-up.
        for kind in ["full", "full", "resumed"]:
            before = self.cpu_seconds()
            for _ in range(count):
                offer = session if kind == "resumed" else None
                plain = socket.create_connection(("127.0.0.1", GRPC_PORT), timeout=30)
                plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                with context.wrap_socket(plain, server_hostname="127.0.0.1", session=offer) as tls:
                    tls.sendall(HTTP2_PREFACE)
                    # The ticket precedes the server's SETTINGS.
                    if not tls.recv(4096) or tls.session_reused != (kind == "resumed"):
                        raise RunError(f"a {kind} handshake failed")
                    session = tls.session
            figures[f"{kind}_us"] = (self.cpu_seconds() - before) * 1e6 / count
        return figures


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
        if setup.is_rsa:
            replace_with_rsa(data / "tls")
        arguments = taskset(CPUS[: setup.cores]) + command(location.absolute(), setup, data)
        # The echo exits at the end of its input.
        process = subprocess.Popen(
            arguments, cwd=data, stdin=subprocess.PIPE, stdout=output, stderr=output
        )
        try:
            if setup.product == "Nacos":
                move_jit(process, setup.generator_cpus())
            wait_for(process, ready_port, ready_path)
            if setup.permissions and setup.product == "r-nacos":
                log_in(process, USER)
            elif setup.permissions:
                create_user(process, setup.permissions)
                # Within a second, nacre starts to check the new administrator for well-known
                # passwords. `Server.run` waits until that check has ended.
                time.sleep(1.2)
            yield Server(setup, process.pid, data, binaries)
        finally:
            process.kill()
            process.communicate()
            # The kernel releases the sockets of an io_uring after its process has ended.
            end = time.monotonic() + 5
            while (is_listening(PORT) or is_listening(GRPC_PORT)) and time.monotonic() < end:
                time.sleep(0.02)
