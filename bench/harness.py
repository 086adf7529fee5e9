"""Configures the servers of bench/figures, and runs the load against them."""

import base64
import getpass
import itertools
import json
import os
import re
import secrets
import shlex
import shutil
import signal
import socket
import ssl
import subprocess
import tempfile
import time
import urllib.parse
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import dataclass
from pathlib import Path
from typing import TextIO

from launcher import GRPC_OFFSET, ForeignNode, Node, RunError, form_cluster, is_listening
from link import SERVER_ADDRESS, limited_link

# The variable with the location of each other server.
PEERS = {"Nacos": "NACOS_HOME", "r-nacos": "RNACOS", "etcd": "ETCD", "previous": "NACRE_PREVIOUS"}
ROOT = Path(__file__).resolve().parent.parent
JAVA_SDK_VERSION = "2.5.1"
JAVA_SUBSCRIBER = ROOT / f"target/bench-java-{JAVA_SDK_VERSION}"
CPUS = sorted(os.sched_getaffinity(0))
PORT = int(os.environ.get("PORT", "18848"))
GRPC_PORT = PORT + GRPC_OFFSET
DATABASE_PORT = PORT + 100
START_SECONDS_MAX = 300
RUN_SECONDS_MAX = 900
# SDKs give up after this time, so a server that exceeds it has not held the load.
KEEPALIVE_NS_MAX = 3e9
HTTP2_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0])
USER, PASSWORD = "bench", secrets.token_hex(12)
CLUSTER_SECRET = secrets.token_hex(24)
TOKEN_KEY = base64.b64encode(secrets.token_bytes(48)).decode()
# The packages whose private members Nacos' Raft implementation uses.
NACOS_OPENS = ["java.lang", "java.lang.reflect", "java.util"]
# Their clients give up as the Java SDK does.
FLEET_SCENARIOS = ["company", "fleet", "production", "rolling"]
# Clients that stay connected and send nothing. Their number follows.
QUIET_FLEET = "fleet --keepalive 0s --change-every 0s --settle 0s --hold 60m --clients".split()
# A subscriber's first push follows its subscription within this time.
FIRST_PUSH_SECONDS = 1
# nacre returns free memory to the kernel within this time.
SETTLE_SECONDS = 10

Figures = dict[str, float]


@dataclass(frozen=True)
class HttpsPort:
    """A port that serves only HTTPS, and the CA of its certificate."""

    number: int
    ca_file: Path


Port = int | HttpsPort


@dataclass(frozen=True)
class Setup:
    """A server and its configuration."""

    product: str = "nacre"
    cores: int = 1
    # The permissions of the clients' role. Unless 0, authentication and TLS are on.
    permissions: int = 0
    # For the echo, the options that give the sizes of a request and of its response.
    settings: tuple[str, ...] = ()
    # Whether the certificate has an RSA-2048 key instead of a P-256 key.
    is_rsa: bool = False
    # The nodes of a cluster share the cores.
    nodes: int = 1
    # Unless 0, the bandwidth from a single node to the generator. Needs a network namespace.
    link_mbit_per_s: int = 0
    # Further options of the generator, for a table whose columns differ in their load.
    options: str = ""
    # The HTTP port of the first node, for servers that run at the same time.
    port: int = PORT
    # A binary of nacre other than the one next to the generator.
    binary: Path | None = None
    # Whether nacre's HTTP port also uses TLS. The generator then cannot log in.
    has_https: bool = False

    def ports(self) -> list[int]:
        """The HTTP port of each node."""
        return [self.port + 10 * node for node in range(self.nodes)]

    def addresses(self) -> str:
        host = SERVER_ADDRESS if self.link_mbit_per_s else "127.0.0.1"
        return ",".join(f"{host}:{port}" for port in self.ports())

    def http_port(self, number: int, data: Path) -> Port:
        """A port of the node whose directory is `data`."""
        return HttpsPort(number, data / "tls/authority.pem") if self.has_https else number

    def is_available(self) -> bool:
        return self.product not in PEERS or bool(os.environ.get(PEERS[self.product]))

    def has_database(self) -> bool:
        """A cluster of Nacos 2.5.1 with embedded storage often hangs at startup."""
        return self.product == "Nacos" and self.nodes > 1

    def has_tls(self) -> bool:
        return self.permissions > 0 and self.product != "r-nacos"

    def generator_cpus(self) -> list[int]:
        """As many as the server has, if that many are left; otherwise fewer, or a shared one."""
        return CPUS[self.cores : 2 * self.cores] or CPUS[-1:]


def taskset(cpus: list[int]) -> list[str]:
    return ["taskset", "-c", ",".join(map(str, cpus))]


def security_settings(setup: Setup, data: Path) -> list[str]:
    if not setup.permissions:
        return ["nacos.core.auth.enabled=false"]
    auth, tls = "nacos.core.auth", "nacos.remote.server.rpc.tls"
    files = f"{'file:' if setup.product == 'Nacos' else ''}{data}/tls"
    return [
        f"{auth}.enabled=true",
        f"{auth}.plugin.nacos.token.secret.key={TOKEN_KEY}",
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


def nacre_node(binary: Path, setup: Setup, data: Path, port: int) -> Node:
    node = Node(binary, data / "nacre", port=port)
    node.settings = [*security_settings(setup, data), *setup.settings]

    if setup.link_mbit_per_s:
        node.listen_host = "0.0.0.0"
    if setup.has_https:
        node.ca_file = data / "tls/authority.pem"
        node.settings += [
            f"server.ssl.certificate={data}/tls/server.pem",
            f"server.ssl.certificate-private-key={data}/tls/server-key.pem",
        ]
    return node


def nacos_command(home: Path, setup: Setup, data: Path, port: int) -> list[str]:
    """With a copy of the distribution's settings. Only a single node has embedded storage."""
    shutil.copytree(home / "conf", data / "conf")
    settings = [
        "server.address=127.0.0.1",
        f"server.port={port}",
        "nacos.core.auth.server.identity.key=bench",
        f"nacos.core.auth.server.identity.value={CLUSTER_SECRET}",
        # nacre does not log each request either.
        "server.tomcat.accesslog.enabled=false",
        # nacre also caches verified tokens.
        "nacos.core.auth.plugin.nacos.token.cache.enable=true",
        *security_settings(setup, data),
    ]
    if setup.has_database():
        settings += [
            # By default a node is ready before it has loaded its peers' instances, and retries
            # 30 s later. A run with the defaults ended with outdated lists.
            "nacos.naming.data.warmup=true",
            "nacos.core.protocol.distro.data.load.retryDelayMs=1000",
            "spring.sql.init.platform=mysql",
            "db.num=1",
            f"db.url.0=jdbc:mysql://127.0.0.1:{DATABASE_PORT}/nacos?useSSL=false",
            f"db.user.0={USER}",
            f"db.password.0={PASSWORD}",
        ]
    with open(data / "conf/application.properties", "a") as file:
        file.writelines(f"\n{setting}" for setting in settings)
    cluster = f"-Dnacos.member.list={setup.addresses()}"
    return [
        "java",
        *shlex.split(os.environ.get("JAVA_OPTS", "-Xms512m -Xmx2g")),
        *(f"--add-opens=java.base/{package}=ALL-UNNAMED" for package in NACOS_OPENS),
        cluster if setup.nodes > 1 else "-Dnacos.standalone=true",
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


def rnacos_command(binary: Path, setup: Setup, data: Path, port: int) -> list[str]:
    return [
        "env",
        "RNACOS_SDK_HOST=127.0.0.1",
        f"RNACOS_HTTP_PORT={port}",
        f"RNACOS_HTTP_CONSOLE_PORT={port + 1}",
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


def etcd_command(binary: Path, setup: Setup, data: Path, port: int) -> list[str]:
    client = f"http://127.0.0.1:{port + GRPC_OFFSET}"
    peers = {it: f"http://127.0.0.1:{it + GRPC_OFFSET + 1}" for it in setup.ports()}
    peer = peers[port]
    return [
        str(binary),
        f"--name={port}",
        f"--data-dir={data}/etcd",
        f"--listen-client-urls={client}",
        f"--advertise-client-urls={client}",
        f"--listen-peer-urls={peer}",
        f"--initial-advertise-peer-urls={peer}",
        "--initial-cluster=" + ",".join(f"{name}={url}" for name, url in peers.items()),
    ]


def echo_command(nacre: Path, setup: Setup, _: Path, port: int) -> list[str]:
    """The socket engine of nacre without a protocol."""
    binary = str(nacre.with_name("bare_engine_echo"))
    address = f"127.0.0.1:{port + GRPC_OFFSET}"
    return [binary, address, "--cores", str(CPUS[0]), *setup.settings]


# The command of each other server, and the port offset and path of its readiness check, if any.
FOREIGN_PRODUCTS = {
    "Nacos": (nacos_command, 0, "/nacos/v1/console/health/readiness"),
    "r-nacos": (rnacos_command, 0, "/health"),
    "etcd": (etcd_command, GRPC_OFFSET, "/health"),
    "echo": (echo_command, GRPC_OFFSET, ""),
}


def foreign_node(location: Path, setup: Setup, data: Path, port: int) -> Node:
    command, ready_offset, ready_path = FOREIGN_PRODUCTS[setup.product]
    program, *arguments = command(location, setup, data, port)
    ready_url = url(port + ready_offset, ready_path) if ready_path else ""
    return ForeignNode(Path(program), data, port=port, arguments=arguments, readiness_url=ready_url)


def url(port: Port, path: str) -> str:
    if isinstance(port, HttpsPort):
        return f"https://127.0.0.1:{port.number}{path}"
    return f"http://127.0.0.1:{port}{path}"


def http(port: Port, path: str, method: str | None = None, /, **form: str) -> bytes:
    """Without a method, posts a form, or sends a GET if there is none."""
    handlers: list[urllib.request.BaseHandler] = [urllib.request.ProxyHandler({})]
    if isinstance(port, HttpsPort):
        context = ssl.create_default_context(cafile=port.ca_file)
        handlers.append(urllib.request.HTTPSHandler(context=context))

    opener = urllib.request.build_opener(*handlers)
    body = urllib.parse.urlencode(form).encode() or None
    request = urllib.request.Request(url(port, path), body, method=method)
    with opener.open(request, timeout=30) as response:
        return bytes(response.read())


def wait_for(
    process: subprocess.Popen[bytes], port: Port, path: str, grpc: int = GRPC_PORT, /, **form: str
) -> bytes:
    """Waits until a request succeeds and the gRPC port is open, and returns the response."""
    end, reason = time.monotonic() + START_SECONDS_MAX, "the gRPC port is closed"
    while process.poll() is None and time.monotonic() < end:
        try:
            response = http(port, path, **form) if path else b""
            if is_listening(grpc):
                return response
        except OSError as error:
            reason = f"{path.split('?')[0]}: {error}"
        time.sleep(0.1)
    raise RunError(f"the server did not become ready: {reason}; see server.log")


def log_in(
    process: subprocess.Popen[bytes], user: str, port: Port = PORT, grpc: int = GRPC_PORT
) -> str:
    """Nacos accepts a new user only after its next cache refresh."""
    form = {"username": user, "password": PASSWORD}
    response = wait_for(process, port, "/nacos/v1/auth/users/login", grpc, **form)
    return str(json.loads(response)["accessToken"])


def create_user(
    process: subprocess.Popen[bytes], permissions: int, port: Port = PORT, grpc: int = GRPC_PORT
) -> None:
    """Creates the clients' user. Only the last of its permissions covers their requests."""
    http(port, "/nacos/v1/auth/users/admin", password=PASSWORD)
    token = log_in(process, "nacos", port, grpc)
    http(port, "/nacos/v1/auth/users", username=USER, password=PASSWORD, accessToken=token)
    http(port, "/nacos/v1/auth/roles", role=USER, username=USER, accessToken=token)
    others = [f"public:DEFAULT_GROUP:naming/other-{number}" for number in range(1, permissions)]
    for resource in [*others, "*:*:*"]:
        form = {"role": USER, "resource": resource, "action": "rw", "accessToken": token}
        http(port, "/nacos/v1/auth/permissions", **form)
    # Nacos applies new permissions at its next cache refresh.
    query = f"pageNo=1&pageSize=1&accessToken={log_in(process, USER, port, grpc)}"
    wait_for(process, port, f"/nacos/v1/ns/service/list?{query}", grpc)


def build_java_subscriber() -> None:
    """Downloads the Java SDK with Maven, and compiles Subscriber.java, unless that is done."""
    source, compiled = ROOT / "bench/Subscriber.java", JAVA_SUBSCRIBER / "Subscriber.class"
    if compiled.exists() and compiled.stat().st_mtime > source.stat().st_mtime:
        return

    maven = ["mvn", "-q", f"--file={ROOT}/tests/sdk/java/pom.xml", "dependency:copy-dependencies"]
    maven += [f"-Dnacos.version={JAVA_SDK_VERSION}", f"-DoutputDirectory={JAVA_SUBSCRIBER}"]
    subprocess.run(maven, check=True)
    subprocess.run(["javac", "-cp", "*", "-d", ".", source], cwd=JAVA_SUBSCRIBER, check=True)


def read_result(out: Path, may_be_late: bool = False) -> Figures:
    """The figures of the generator's result file in `out`.

    Late keepalives fail the run, unless `may_be_late` is set. The caller then reports them.
    """
    file = next(out.glob("*.hlog"), None)
    if file is None:
        log = (out / "generator.log").read_text()
        raise RunError(log.strip().split("\n")[-1] or "no result")
    result = json.loads(file.read_text().splitlines()[0].removeprefix("#nacre-loadgen "))
    if result["faults"]:
        raise RunError("; ".join(result["faults"])[:300])
    if result["figures"].get("requests_per_s") == 0:
        raise RunError("no request completed during the measurement")
    if not may_be_late and result["figures"].get("keepalive_ns_p99", 0) > KEEPALIVE_NS_MAX:
        raise RunError("the server fell behind: the p99 of its keepalives exceeds 3 s")
    return dict(result["figures"])


def metric(name: str, port: int = PORT, label: str = "") -> float:
    """The sum of the series of one of nacre's metrics that have `label`, on one node."""
    text = http(port, "/nacos/actuator/prometheus").decode()
    series = re.findall(rf"^{name}({{.*}})? (\S+)$", text, re.MULTILINE)
    return sum(float(value) for labels, value in series if label in labels)


def wait_for_instances(count: int, generator: subprocess.Popen[str]) -> None:
    """Waits until nacre has exactly `count` instances, while the generator runs."""
    end = time.monotonic() + RUN_SECONDS_MAX
    while (found := metric("nacre_instances")) != count:
        if generator.poll() is not None or time.monotonic() > end:
            raise RunError(f"the server has {found:.0f} instances instead of {count}")
        time.sleep(0.25)


@dataclass(frozen=True)
class Server:
    """Runs loads against a node or a cluster. CPU time and memory are sums over the nodes."""

    setup: Setup
    nodes: list[Node]
    data: Path
    binaries: Path

    @property
    def pids(self) -> list[int]:
        return [node.process.pid for node in self.nodes]

    @property
    def http_port(self) -> Port:
        return self.setup.http_port(self.setup.port, self.data)

    def credentials(self, user: str) -> dict[str, str]:
        """The parameters that authenticate an HTTP request, if the server requires any."""
        if not self.setup.permissions:
            return {}

        grpc = self.setup.port + GRPC_OFFSET
        return {"accessToken": log_in(self.nodes[0].process, user, self.http_port, grpc)}

    def memory_bytes(self, field: str) -> int:
        return sum(self.node_memory_bytes(field))

    def node_memory_bytes(self, field: str) -> list[int]:
        return [node.memory_bytes(field) for node in self.nodes]

    def cpu_seconds(self) -> float:
        return sum(node.cpu_seconds() for node in self.nodes)

    def wait_until_idle(self) -> None:
        """Lets the server finish earlier work, such as removing the previous run's clients."""
        for _ in range(50):
            before = self.cpu_seconds()
            time.sleep(0.1)
            if self.cpu_seconds() - before < 0.02:
                return

    def run(self, arguments: str, out: Path) -> Figures:
        """Runs a scenario of the generator, or one of the methods below."""
        self.wait_until_idle()
        resident = self.memory_bytes("VmRSS")
        match arguments.split():
            case ["polls", count]:
                figures = self.polls(int(count))
            case ["handshakes", count]:
                figures = self.handshakes(int(count))
            case ["rest", seconds]:
                figures = self.rest(float(seconds.removesuffix("s")))
            case ["disconnects", count]:
                figures = self.disconnects(int(count), out)
            case ["returns", count]:
                figures = self.returns(int(count), out)
            case ["aging", count]:
                figures = self.aging(int(count))
            case ["deployment", *options]:
                figures = self.deployment(options, out)
            case words:
                figures = self.generate(words, out)
        if "server_resident_bytes" in figures:
            figures["node_resident_bytes"] = figures["server_resident_bytes"] / len(self.pids)
        return figures | {"bytes_before": resident, "peak_bytes": self.memory_bytes("VmHWM")}

    @contextmanager
    def generator(self, arguments: list[str], out: Path) -> Iterator[subprocess.Popen[str]]:
        """Starts the generator, which writes its result file to `out`."""
        out.mkdir(parents=True, exist_ok=True)
        for earlier in out.glob("*.hlog"):
            earlier.unlink()
        cpus = self.setup.generator_cpus()
        options = [f"--out={out}"]
        options += [f"--server-pid={','.join(map(str, self.pids))}"] if self.nodes else []
        if self.setup.product == "echo":
            options += [f"127.0.0.1:{GRPC_PORT}", *self.setup.settings]
        else:
            nodes = self.setup.addresses()
            if self.setup.product == "Nacos" and arguments[0] == "rolling":
                # Its first list comes from a cache, and may be incomplete. The generator accepts
                # that only from a cluster.
                nodes += f",{nodes}"
            options += [f"--target={self.setup.product}={nodes}"]
            if not any(it.startswith("--threads") for it in arguments):
                options += [f"--threads={len(cpus)}"]
        options += self.setup.options.split()
        if arguments[0] in FLEET_SCENARIOS:
            options += ["--sdk=java"]
        # The scenario `company` creates its own users, as the administrator.
        user = "nacos" if arguments[0] == "company" else USER
        options += [f"--username={user}"] if self.setup.permissions else []
        options += [f"--tls={self.data}/tls/authority.pem"] if self.setup.has_tls() else []
        command = [*taskset(cpus), str(self.binaries / "nacre-loadgen"), *arguments, *options]
        environment = os.environ | {"NACRE_LOADGEN_PASSWORD": PASSWORD}
        environment["NACRE_LOADGEN_USER_PASSWORD"] = PASSWORD
        rate = self.setup.link_mbit_per_s
        with (
            limited_link(rate) if rate else nullcontext(list[str]()) as behind_link,
            open(out / "generator.log", "w") as log,
            subprocess.Popen(
                behind_link + command, env=environment, stdout=log, stderr=log, text=True
            ) as process,
        ):
            try:
                yield process
            finally:
                process.kill()

    def generate(self, arguments: list[str], out: Path) -> Figures:
        with self.generator(arguments, out) as process:
            process.wait(RUN_SECONDS_MAX)
        return read_result(out)

    def deployment(self, options: list[str], out: Path) -> Figures:
        """Runs the scenario `rolling` with one more subscriber, a new JVM with the Java SDK."""
        name = f"orders-{secrets.token_hex(2)}"
        command = ["java", "-XX:+UseSerialGC", f"-Duser.home={self.data}", "-cp", ".:*"]
        command += ["Subscriber", self.setup.addresses(), f"{name}-0000000"]
        with subprocess.Popen(command, cwd=JAVA_SUBSCRIBER, stdout=subprocess.PIPE) as java:
            try:
                if not java.stdout or java.stdout.readline() != b"subscribed\n":
                    raise RunError("the Java client did not subscribe")
                figures = self.generate(["rolling", f"--name={name}", *options], out)
                return figures | {"java_cpu_s": float(java.communicate(timeout=30)[0])}
            finally:
                java.kill()

    def aging(self, count: int) -> Figures:
        """Each node's memory before and after `count` updates of one config, one at a time."""
        time.sleep(SETTLE_SECONDS)
        new = self.node_memory_bytes("VmRSS")

        for number, port in zip(range(count), itertools.cycle(self.setup.ports())):
            form = {"dataId": "updated", "group": "G", "content": f"count={number}"}
            if http(port, "/nacos/v1/cs/configs", **form) != b"true":
                raise RunError(f"write {number} failed")

        time.sleep(SETTLE_SECONDS)
        aged = self.node_memory_bytes("VmRSS")
        return {
            "new_node_bytes": sum(new) / len(new),
            "aged_node_bytes": sum(aged) / len(aged),
            "growth_bytes_max": max(after - before for before, after in zip(new, aged)),
        }

    def rest(self, seconds: float) -> Figures:
        """The CPU time of a node without clients, after the work of its start has ended."""
        time.sleep(seconds / 2)
        before = self.cpu_seconds()
        time.sleep(seconds)
        return {"node_cpu_ms_per_s": (self.cpu_seconds() - before) * 1e3 / seconds / len(self.pids)}

    def returns(self, count: int, out: Path) -> Figures:
        """The CPU time per client that connects, registers, subscribes and gets its first push."""
        before = self.cpu_seconds()
        with self.generator([*QUIET_FLEET, str(count), "--per-service=1"], out) as fleet:
            wait_for_instances(count, fleet)
            time.sleep(FIRST_PUSH_SECONDS)
            self.wait_until_idle()
            seconds = self.cpu_seconds() - before
        return {"server_cpu_us_per_whole_client": seconds * 1e6 / count}

    def disconnects(self, count: int, out: Path) -> Figures:
        """Disconnects `count` clients at full speed, and measures the keepalives of 200 others.

        Half of the others take over the slots of 100 placeholders that connected first. They thus
        share a full io_uring with the vanishing clients, as long-lived clients would.
        """
        probe = "unary --request health-check --connections 200 --rate 1000 --warmup 1s".split()
        with ExitStack() as stack:
            placeholders = stack.enter_context(self.generator([*QUIET_FLEET, "100"], out / "first"))
            wait_for_instances(100, placeholders)
            fleet = [*QUIET_FLEET, str(count)]
            vanishing = stack.enter_context(self.generator(fleet, out / "vanishing"))
            wait_for_instances(100 + count, vanishing)
            placeholders.kill()
            wait_for_instances(count, vanishing)
            self.wait_until_idle()

            duration = f"--duration={5 + count // 20_000}s"
            staying = stack.enter_context(self.generator([*probe, duration], out))
            time.sleep(2)
            vanishing.send_signal(signal.SIGINT)
            vanished_at = time.monotonic()

            # A node that has become late retains the instances, so they may outlast the probe.
            removal: Figures = {}
            while staying.poll() is None:
                if not removal and metric("nacre_instances") == 0:
                    removal["removal_s"] = time.monotonic() - vanished_at
                time.sleep(0.25)

        if metric("nacre_subscribers"):
            raise RunError("the disconnects have outlasted the probe")
        return read_result(out) | removal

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
        # This is the curve that Java gets. Hosts differ in their default.
        context.set_ecdh_curve("secp384r1")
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


def create_node(setup: Setup, binaries: Path, data: Path, port: int, log: Path) -> Node:
    nacre = setup.binary or binaries / "nacre"
    location = Path(os.environ[PEERS[setup.product]]) if setup.product in PEERS else nacre
    data.mkdir()
    if setup.has_tls():
        subprocess.run([nacre, "tls", data / "tls"], check=True, stdout=subprocess.DEVNULL)
    if setup.is_rsa:
        replace_with_rsa(data / "tls")

    create = foreign_node if setup.product in FOREIGN_PRODUCTS else nacre_node
    node = create(location.absolute(), setup, data, port)
    node.working_directory = data
    node.log = log
    node.cpus = ",".join(map(str, CPUS[: setup.cores]))
    return node


@contextmanager
def running_database(data: Path, output: TextIO) -> Iterator[None]:
    """Runs MariaDB with Nacos' schema. Its CPU time and memory do not count as the server's."""
    data.mkdir()
    options = ["--no-defaults", f"--datadir={data}/tables", f"--user={getpass.getuser()}"]
    subprocess.run(["mariadb-install-db", *options], check=True, stdout=output, stderr=output)

    schema = (Path(os.environ["NACOS_HOME"]) / "conf/mysql-schema.sql").read_bytes()
    grant = f"GRANT ALL ON nacos.* TO '{USER}'@'127.0.0.1' IDENTIFIED BY '{PASSWORD}';"
    statements = f"{grant} CREATE DATABASE nacos; USE nacos;".encode() + schema
    client = ["mariadb", "--no-defaults", f"--socket={data}/socket"]

    options += ["--bind-address=127.0.0.1", f"--port={DATABASE_PORT}", f"--socket={data}/socket"]
    with subprocess.Popen(["mariadbd", *options], stdout=output, stderr=output) as process:
        try:
            wait_for(process, DATABASE_PORT, "", DATABASE_PORT)
            subprocess.run(client, input=statements, check=True, stderr=output)
            yield
        finally:
            process.kill()


@contextmanager
def running(setup: Setup, binaries: Path, log: Path) -> Iterator[Server]:
    """Runs a server or a cluster on its cores, with new data directories."""
    with ExitStack() as stack:
        data = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        output = stack.enter_context(open(log, "a"))
        if setup.has_database():
            stack.enter_context(running_database(data / "database", output))

        nodes = [create_node(setup, binaries, data / str(it), it, log) for it in setup.ports()]
        if setup.nodes > 1 and setup.product not in FOREIGN_PRODUCTS:
            form_cluster(nodes, data)

        for node in nodes:
            stack.callback(node.kill)
            node.start()
            if setup.product == "Nacos":
                move_jit(node.process, setup.generator_cpus())
        for node in nodes:
            node.wait_until_ready()

        server = Server(setup, nodes, data / str(setup.port), binaries)
        grpc = setup.port + GRPC_OFFSET
        if setup.permissions and setup.product == "r-nacos":
            log_in(nodes[0].process, USER, server.http_port, grpc)
        elif setup.permissions:
            create_user(nodes[0].process, setup.permissions, server.http_port, grpc)
            # Within a second, nacre starts to check the new administrator for well-known
            # passwords. `Server.run` waits until that check has ended.
            time.sleep(1.2)
        yield server
