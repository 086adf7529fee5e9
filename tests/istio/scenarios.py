"""Sends requests through the mesh. `run` starts it, with the directory for logs."""

import os
import re
import socketserver
import sys
import textwrap
import threading
from collections.abc import Iterator
from pathlib import Path

import mesh
from mesh import ENVOY_ADMIN, POD_ADDRESS, call, fetch, field, shell, until

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "bench"))

from launcher import Node, start_nodes  # noqa: E402

PAGE = (ROOT / "docs/mesh.md").read_text()
MESH_CONFIG = textwrap.dedent(re.findall(r"```yaml\nmeshConfig:\n(.*?)```", PAGE, re.S)[0])
REGISTER, REQUESTS, REGISTER_WITH_TLS = re.findall(r"```sh\n(.*?)```", PAGE, re.S)
NACRE = "http://127.0.0.1:8848/nacos/v1"

# Servers without a sidecar, as (service, address, port, metadata).
PROVIDERS = [
    ("providers:com.example.Orders::", "192.0.2.21", 20880, "protocol=dubbo"),
    ("providers:com.example.Users::", "192.0.2.22", 20880, "protocol=dubbo"),
    ("mysql", "192.0.2.23", 3306, ""),
    ("USER-SERVICE", "192.0.2.24", 8080, ""),
    ("USER-SERVICE", "192.0.2.25", 8080, ""),
    ("Orders", "192.0.2.26", 8080, ""),
]
HTTP_SERVERS = [(address, port) for _, address, port, _ in PROVIDERS if port == 8080]
TCP_SERVERS = [(address, port) for _, address, port, _ in PROVIDERS if port != 8080]
# An unregistered server shares each port.
TCP_SERVERS += [("192.0.2.30", port) for port in [20880, 3306, 6379, 8080, 9090]]


class TcpHandler(socketserver.StreamRequestHandler):
    """Sends its address first, so it stalls behind a proxy that waits for the client's data."""

    def handle(self) -> None:
        self.wfile.write(f"{self.server.server_address[0]}\n".encode())


class HttpHandler(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        if b"\r\n" in self.rfile:
            body = f"{self.server.server_address[0]}\n"
            head = f"HTTP/1.1 200 OK\r\nContent-Length: {len(body)}\r\nConnection: close"
            self.wfile.write(f"{head}\r\n\r\n{body}".encode())


class RedisHandler(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        if b"QUIT\r\n" in self.rfile:
            self.wfile.write(b"+PONG\r\n")


def list_services(requests: Iterator[bytes], _context: object) -> Iterator[bytes]:
    for _ in requests:
        yield field(6, field(1, field(1, b"shop.Stock")))


def serve(handler: type, addresses: list[tuple[str, int]]) -> None:
    for address in addresses:
        server = socketserver.ThreadingTCPServer(address, handler)
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, daemon=True).start()


def host(service: str) -> str:
    return f"{service}.default-group.public.nacos"


def connect(name: str, port: int) -> str:
    return f"cat </dev/tcp/{name}/{port}"


def update(method: str, service: str, address: str, port: int, metadata: str) -> None:
    query = f"serviceName={service}&ip={address}&port={port}&metadata={metadata}&ephemeral=false"
    shell(f"curl -fsS -X {method} '{NACRE}/ns/instance?{query}'")


def expect(script: str, *lines: str) -> None:
    output = call(script)
    assert set(output.splitlines()) == set(lines), f"{script}: expected {lines}, got {output!r}"


def expect_after_push(script: str, *lines: str) -> None:
    """Waits until a change has reached the sidecar. Every call must then give the same lines."""

    def has_arrived() -> bool:
        mesh.sync_names()
        output = call(script)
        Path("last-call.log").write_text(output)
        return set(output.splitlines()) == set(lines)

    until(f"{script} prints {lines}", has_arrived)
    for _ in range(3):
        expect(script, *lines)


def direct_connections_reach_the_dialled_server() -> None:
    for address, port in TCP_SERVERS:
        expect(connect(address, port), address)

    # An HTTP listener would route these requests by their header.
    for address, port in HTTP_SERVERS:
        expect(f"curl -fsS -H 'Host: {host('orders')}' {address}:{port}", address)


def requests_of_the_manual_succeed() -> None:
    shell(REGISTER)
    expect_after_push(REQUESTS, POD_ADDRESS, "shop.Stock", "+PONG")


def services_on_one_port_keep_their_traffic() -> None:
    for provider in PROVIDERS:
        update("POST", *provider)

    expect_after_push(connect(host("providers-com.example.orders"), 20880), "192.0.2.21")
    expect_after_push(connect(host("providers-com.example.users"), 20880), "192.0.2.22")
    expect_after_push(f"curl -fsS {host('orders-4b03c990')}:8080", "192.0.2.26")
    expect(f"curl -fsS {host('orders')}:8080", POD_ADDRESS)


def requests_are_balanced_over_the_registered_instances() -> None:
    requests = f"curl -fsS '{host('user-service')}:8080/[1-50]'"
    expect_after_push(requests, "192.0.2.24", "192.0.2.25")

    update("DELETE", *PROVIDERS[0])
    update("DELETE", *PROVIDERS[3])
    expect_after_push(requests, "192.0.2.25")
    clusters = f"{ENVOY_ADMIN}/clusters"
    until("the provider is removed", lambda: "nacos::192.0.2.21:" not in fetch(clusters))


def requests_of_the_manual_succeed_under_strict_mutual_tls() -> None:
    mesh.create_policy("PeerAuthentication", {"mtls": {"mode": "STRICT"}})
    status = f"curl -s -o /dev/null -w '%{{http_code}}' {host('orders')}:8080"
    expect_after_push(status, "503")

    definition = REGISTER.splitlines()[0]
    shell(f"{definition}\n{REGISTER_WITH_TLS}")
    expect_after_push(REQUESTS, POD_ADDRESS, "shop.Stock", "+PONG")


def main() -> None:
    nacre = os.path.abspath(os.environ["NACRE_BIN"])
    istiod = os.path.abspath(os.environ["NACRE_ISTIOD"])
    os.chdir(sys.argv[1])
    mesh.set_up_network()

    serve(TcpHandler, TCP_SERVERS)
    serve(HttpHandler, [*HTTP_SERVERS, (POD_ADDRESS, 8080)])
    serve(RedisHandler, [(POD_ADDRESS, 6379)])
    reflection = "grpc.reflection.v1.ServerReflection"
    grpc_servers = [
        mesh.serve_grpc(f"{POD_ADDRESS}:9090", reflection, "ServerReflectionInfo", list_services),
        mesh.serve_certificates(),
    ]

    try:
        start_nodes(Node(Path(nacre), Path("data"), log=Path("nacre.log")))
        mesh.start_api_server()
        for kind in mesh.API_VERSIONS:
            mesh.create_crd(kind)
        mesh.start_istiod(istiod, MESH_CONFIG)
        mesh.start_sidecar()

        for scenario in [
            direct_connections_reach_the_dialled_server,
            requests_of_the_manual_succeed,
            services_on_one_port_keep_their_traffic,
            direct_connections_reach_the_dialled_server,
            requests_are_balanced_over_the_registered_instances,
            direct_connections_reach_the_dialled_server,
            requests_of_the_manual_succeed_under_strict_mutual_tls,
        ]:
            scenario()
            print(f"ok: {scenario.__name__}", flush=True)
    finally:
        for server in grpc_servers:
            server.stop(None)


if __name__ == "__main__":
    main()
