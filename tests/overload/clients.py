"""Applications that use TLS, begin on a chosen node, and record the lists that they receive.

tests/soak uses this module too.
"""

import os
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from testbed import BINARY, MEMBERS, ROOT, Application, Cluster, Host, Node, password_of, spawn

TOOLS = Path(os.environ.get("NACRE_TOOLS_OUT", ROOT / "target/tools")).resolve()
SDKS = {"java": "java-3.2.1", "go": "go-2.3.2", "python": "python-3.2.0"}
HOSTS = [member.split(":")[0] for member in MEMBERS]
HTTPS_SERVERS = ",".join(f"https://{member}" for member in MEMBERS)
STORE_PASSWORD = "changeit"


def tls_file(name: str) -> Path:
    return Path("tls", name).absolute()


def create_certificates(binary: str) -> None:
    """Follows docs/tls.md."""
    nacre = [binary, "tls", "tls", "--name", ",".join(HOSTS)]
    keytool = ["keytool", "-importcert", "-noprompt", "-file", tls_file("authority.pem")]
    keytool += ["-keystore", tls_file("truststore"), "-storepass", STORE_PASSWORD]
    with open("certificates.log", "w") as log:
        for command in (nacre, keytool):
            subprocess.run(command, stdout=log, stderr=log, check=True)


def create_nodes() -> list[Node]:
    """A cluster with authentication and TLS. It is not started."""
    create_certificates(BINARY)
    cluster = Cluster()
    for node in cluster.nodes:
        node.ca_file = tls_file("authority.pem")
        node.settings += [
            "nacos.remote.server.rpc.tls.enableTls=true",
            f"nacos.remote.server.rpc.tls.certChainFile={tls_file('server.pem')}",
            f"nacos.remote.server.rpc.tls.certPrivateKey={tls_file('server-key.pem')}",
            f"server.ssl.certificate={tls_file('server.pem')}",
            f"server.ssl.certificate-private-key={tls_file('server-key.pem')}",
            # For the login of the Go driver.
            "nacre.http.tls.compatibility=true",
        ]
    return cluster.nodes


def tls_environment() -> dict[str, str]:
    """System properties for Java, and variables for Go and the Python driver."""
    properties = {
        "nacos.remote.client.rpc.tls.enable": "true",
        "nacos.remote.client.rpc.tls.trustCollectionChainPath": f"file:{tls_file('authority.pem')}",
        "javax.net.ssl.trustStore": tls_file("truststore"),
        "javax.net.ssl.trustStorePassword": STORE_PASSWORD,
    }
    variables = {
        "enable": "true",
        "trustCollectionChainPath": tls_file("authority.pem"),
        "certChainFile": tls_file("client.pem"),
        "certPrivateKey": tls_file("client-key.pem"),
    }
    return {
        "JAVA_TOOL_OPTIONS": " ".join(f"-D{key}={value}" for key, value in properties.items()),
        **{f"nacos_remote_client_rpc_tls_{key}": str(value) for key, value in variables.items()},
    }


@contextmanager
def reaching_only(node: Node, host: Host) -> Iterator[None]:
    """An SDK begins with a random server of its list, and tries the next if that is unreachable."""
    others = [other for other in HOSTS if other != node.host]
    host.configure(*(f"route add unreachable {other}" for other in others))
    yield
    host.configure(*(f"route delete unreachable {other}" for other in others))


def connections_of(host: Host, nodes: list[Node]) -> set[str]:
    """The local addresses of a host's open gRPC connections to these nodes."""
    peers = " or ".join(f"dst {node.host}:{node.grpc_port}" for node in nodes)
    command = [*host.enter, "ss", "--no-header", "--tcp", "--numeric", "state", "established"]
    output = subprocess.check_output([*command, peers], text=True)
    return {line.split()[2] for line in output.splitlines()}


class Client(Application):
    """Provides the service with its own name, and subscribes to others."""

    def __init__(self, sdk: str, host: Host, name: str) -> None:
        super().__init__(sdk, host, name)
        self.services = [name]
        self.environment |= tls_environment()
        # The Go driver can only log in with plain HTTP.
        if not sdk.startswith("go"):
            self.servers = HTTPS_SERVERS

        # The time, the service and the healthy addresses of every list that it has received.
        self.history: list[tuple[str, str, set[str]]] = []

    def handle(self, event: dict[str, Any]) -> None:
        self.history.append((time.strftime("%T"), event["service"], healthy(event["hosts"])))

    def lists(self) -> dict[str, set[str]]:
        return {service: addresses for _, service, addresses in self.history}


def healthy(instances: list[dict[str, Any]]) -> set[str]:
    return {f"{it['ip']}:{it['port']}" for it in instances if it["healthy"]}


class DubboProvider:
    name = "dubbo"
    port = 20880

    def __init__(self, host: Host, interfaces: int) -> None:
        self.host = host
        self.address = f"{host.ip}:{self.port}"
        self.interfaces = [f"shop.Service{number}" for number in range(interfaces)]
        self.services = [self.name, *(f"providers:{it}::" for it in self.interfaces)]
        self.log = Path(f"{self.name}.log")

    def start(self) -> None:
        login = f"username=apps&password={password_of('apps')}"
        registry = f"nacos://{MEMBERS[0]}?{login}&serverAddr={HTTPS_SERVERS}"
        java = "java -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1".split()
        java += [f"-Duser.home={Path(self.name).absolute()}", "-cp", f"{TOOLS}/dubbo.lib/*"]
        java += [str(ROOT / "tests/overload/DubboProvider.java")]
        command = [*self.host.enter, *java, registry, self.name, str(self.port), *self.interfaces]

        environment = {"PATH": os.environ["PATH"], "DUBBO_IP_TO_REGISTRY": self.host.ip}
        environment |= tls_environment()
        with open(self.log, "w") as log:
            self.process = spawn(command, env=environment, stdout=log, stderr=log)

    def is_ready(self) -> bool:
        assert self.process.poll() is None, f"{self.name} has exited"
        return "ready: " in self.log.read_text()
