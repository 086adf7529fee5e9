"""An Istio mesh without a kubelet. It needs its own network, mount and PID namespaces."""

import json
import os
import ssl
import subprocess
import time
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
from google.protobuf.empty_pb2 import Empty
from google.protobuf.unknown_fields import UnknownFieldSet

# The sidecar receives the connections to this address, and those from processes of this group.
POD_ADDRESS = "192.0.2.10"
CLIENT_GROUP = 1500

NODE_ID = f"sidecar~{POD_ADDRESS}~client.app~app.svc.cluster.local"
API_SERVER = "https://127.0.0.1:6443"
ISTIOD_HTTP = "http://127.0.0.1:15080"
ENVOY_ADMIN = "http://127.0.0.1:15000"
WAIT_SECONDS = 180

CAPTURE_RULES = f"""table ip capture {{
    chain output {{
        type nat hook output priority -100
        ip daddr 127.0.0.0/8 return
        ip saddr 127.0.0.6 return
        meta skgid {CLIENT_GROUP} ip protocol tcp redirect to :15001
        ip daddr {POD_ADDRESS} ip protocol tcp redirect to :15006
    }}
}}
"""

API_VERSIONS = {
    "EnvoyFilter": "networking.istio.io/v1alpha3",
    "PeerAuthentication": "security.istio.io/v1",
}


def until(description: str, condition: Callable[[], object]) -> None:
    """Waits for a true result. A server that does not respond yet counts as false."""
    deadline = time.monotonic() + WAIT_SECONDS
    while True:
        try:
            if result := condition():
                return
        except OSError as error:
            result = error
        assert time.monotonic() < deadline, f"timed out until {description}: {result}"
        time.sleep(0.3)


def fetch(url: str) -> str:
    with urllib.request.urlopen(url, timeout=WAIT_SECONDS) as response:
        return response.read().decode()


def kubernetes(path: str, body: dict | None = None) -> bytes:
    """Reads a path of the API server, or creates `body` there."""
    headers = {"Authorization": "Bearer admin", "Content-Type": "application/json"}
    request = urllib.request.Request(API_SERVER + path, body and json.dumps(body).encode(), headers)
    context = ssl.create_default_context(cafile="certs/apiserver.crt")
    with urllib.request.urlopen(request, timeout=WAIT_SECONDS, context=context) as response:
        return response.read()


def create_policy(kind: str, spec: dict) -> None:
    """Creates an Istio resource that applies to the whole mesh."""
    version = API_VERSIONS[kind]
    body = {"apiVersion": version, "kind": kind, "metadata": {"name": "default"}, "spec": spec}
    kubernetes(f"/apis/{version}/namespaces/istio-system/{kind.lower()}s", body)


def shell(script: str) -> None:
    subprocess.run(["bash", "-ec", script], check=True, stdout=subprocess.DEVNULL)


def start(program: str, arguments: str, **environment: str) -> subprocess.Popen[bytes]:
    """Starts a server, which ends with the PID namespace."""
    with open(f"{Path(program).name}.log", "ab") as log:
        command = [program, *arguments.split()]
        return subprocess.Popen(command, stdout=log, stderr=log, env=os.environ | environment)


def field(number: int, content: bytes) -> bytes:
    """Encodes a length-delimited protobuf field of less than 16 KiB."""
    return bytes([number << 3 | 2, len(content) & 127 | 128, len(content) >> 7]) + content


def read_fields(message: bytes, number: int, *nested: int) -> list[bytes]:
    """Returns the protobuf fields at a path of field numbers."""
    fields = UnknownFieldSet(Empty.FromString(message))
    values = [it.data for it in fields if it.field_number == number]
    return [it for value in values for it in read_fields(value, *nested)] if nested else values


def serve_grpc(address: str, service: str, method: str, stream: Callable) -> grpc.Server:
    """Serves one streaming method, with encoded messages, until the result is dropped."""
    methods = {method: grpc.stream_stream_rpc_method_handler(stream)}
    handler = grpc.method_handlers_generic_handler(service, methods)
    server = grpc.server(ThreadPoolExecutor(16), [handler])
    server.add_insecure_port(address)
    server.start()
    return server


def set_up_network() -> None:
    assert os.getpid() == 1, "expected to run in new namespaces"
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        del os.environ[name]

    write_hosts({})
    shell(f"""
        ip link set lo up
        ip address add 192.0.2.1/24 dev lo
        ip route add 240.0.0.0/4 dev lo
        mount --bind hosts /etc/hosts
        nft -f - <<<'{CAPTURE_RULES}'
    """)


def write_hosts(addresses: dict[str, str]) -> None:
    lines = [f"{address} {host}\n" for host, address in addresses.items()]
    Path("hosts").write_text("127.0.0.1 localhost nacre.example\n" + "".join(lines))


def sync_names() -> dict[str, str]:
    """Copies the sidecar's name table to /etc/hosts, and returns it."""
    node = field(1, NODE_ID.encode())
    type_url = b"type.googleapis.com/istio.networking.nds.v1.NameTable"
    method = "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources"
    with grpc.insecure_channel("127.0.0.1:15010") as channel:
        requests = iter([field(2, node) + field(4, type_url)])
        response = next(channel.stream_stream(method)(requests, timeout=WAIT_SECONDS))

    table = read_fields(response, 2, 2, 1)
    addresses = {read_fields(it, 1)[0].decode(): read_fields(it, 2, 1)[0].decode() for it in table}
    write_hosts(addresses)
    return addresses


def start_api_server() -> None:
    shell("openssl ecparam -name prime256v1 -genkey -noout -out signing.key")
    Path("tokens").write_text("admin,admin,1,system:masters\n")
    start("etcd", "--data-dir etcd-data --unsafe-no-fsync")
    until("etcd is ready", lambda: fetch("http://127.0.0.1:2379/health"))

    start(
        "kube-apiserver",
        """--etcd-servers http://127.0.0.1:2379 --bind-address 127.0.0.1 --cert-dir certs
        --advertise-address 127.0.0.1 --endpoint-reconciler-type none --token-auth-file tokens
        --service-account-signing-key-file signing.key --service-account-key-file signing.key
        --service-account-issuer https://kubernetes.default.svc
        --service-cluster-ip-range 203.0.113.0/24 --enable-priority-and-fairness=false""",
    )
    until("the API server is ready", lambda: kubernetes("/readyz"))
    for name in ["istio-system", "app"]:
        kubernetes("/api/v1/namespaces", {"metadata": {"name": name}})

    cluster = {"server": API_SERVER, "certificate-authority": "certs/apiserver.crt"}
    config = {
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "test", "user": {"token": "admin"}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        "current-context": "test",
    }
    Path("kubeconfig").write_text(json.dumps(config))


def create_crd(kind: str) -> None:
    group, version = API_VERSIONS[kind].split("/")
    plural = f"{kind.lower()}s"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    spec = {
        "group": group,
        "scope": "Namespaced",
        "names": {"kind": kind, "plural": plural},
        "versions": [{"name": version, "served": True, "storage": True, "schema": schema}],
    }

    body = {"metadata": {"name": f"{plural}.{group}"}, "spec": spec}
    kubernetes("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", body)
    until(f"{kind} is served", lambda: kubernetes(f"/apis/{group}/{version}/{plural}"))


def start_istiod(binary: str, mesh_config: str) -> None:
    # Plain Envoy lacks Istio's filters for ALPN, metrics and metadata exchange.
    manager = "envoy.filters.network.http_connection_manager"
    chain = {"filter": {"name": manager, "subFilter": {"name": "istio.alpn"}}}
    match = {"listener": {"filterChain": chain}}
    patch = {"applyTo": "HTTP_FILTER", "match": match, "patch": {"operation": "REMOVE"}}
    create_policy("EnvoyFilter", {"configPatches": [patch]})
    Path("mesh.yaml").write_text(mesh_config + "\ndefaultProviders: {metrics: []}\n")

    start(
        binary,
        "discovery --kubeconfig kubeconfig --meshConfig mesh.yaml --httpAddr 127.0.0.1:15080",
        # Otherwise istiod probes the metadata addresses of cloud providers.
        CLOUD_PLATFORM="none",
        PILOT_ENABLE_METADATA_EXCHANGE="false",
        POD_NAMESPACE="istio-system",
        VALIDATION_WEBHOOK_CONFIG_NAME="",
    )
    until("istiod is ready", lambda: fetch(f"{ISTIOD_HTTP}/ready") is not None)


def serve_certificates() -> grpc.Server:
    shell("""
        openssl ecparam -name prime256v1 -genkey -noout -out pod.key
        openssl req -x509 -key pod.key -out pod.crt -subj /O=test \
            -addext subjectAltName=URI:spiffe://cluster.local/ns/app/sa/default
    """)
    certificate = field(1, field(2, Path("pod.crt").read_bytes()))
    key = field(2, field(2, Path("pod.key").read_bytes()))
    secrets = {b"ROOTCA": field(4, certificate), b"default": field(2, certificate + key)}
    type_url = b"type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret"

    def stream(requests: Iterator[bytes], _context: object) -> Iterator[bytes]:
        name = read_fields(next(requests), 3)[0]
        resource = field(1, type_url) + field(2, field(1, name) + secrets[name])
        yield field(1, b"1") + field(2, resource) + field(4, type_url)
        # Keep the stream open.
        list(requests)

    service = "envoy.service.secret.v3.SecretDiscoveryService"
    return serve_grpc("127.0.0.1:15081", service, "StreamSecrets", stream)


def start_sidecar() -> None:
    def address(port: int) -> dict:
        return {"address": {"socket_address": {"address": "127.0.0.1", "port_value": port}}}

    def cluster(name: str, port: int) -> dict:
        endpoints = [{"lb_endpoints": [{"endpoint": address(port)}]}]
        assignment = {"cluster_name": name, "endpoints": endpoints}
        return {"name": name, "http2_protocol_options": {}, "load_assignment": assignment}

    metadata = {
        "NAMESPACE": "app",
        "CLUSTER_ID": "Kubernetes",
        "INSTANCE_IPS": POD_ADDRESS,
        "INTERCEPTION_MODE": "REDIRECT",
        "DNS_CAPTURE": "true",
    }
    istiod = {"envoy_grpc": {"cluster_name": "xds-grpc"}}
    bootstrap = {
        "node": {"id": NODE_ID, "cluster": "client.app", "metadata": metadata},
        "admin": address(15000),
        "dynamic_resources": {
            "ads_config": {"api_type": "DELTA_GRPC", "grpc_services": [istiod]},
            "cds_config": {"ads": {}},
            "lds_config": {"ads": {}},
        },
        "static_resources": {"clusters": [cluster("xds-grpc", 15010), cluster("sds-grpc", 15081)]},
    }
    Path("envoy.json").write_text(json.dumps(bootstrap))

    start("envoy", "-c envoy.json --concurrency 1 --disable-hot-restart --drain-time-s 1")
    until("Envoy is ready", lambda: fetch(f"{ENVOY_ADMIN}/ready"))
    until("Envoy listens", lambda: "virtualInbound" in fetch(f"{ENVOY_ADMIN}/listeners"))


def call(script: str) -> str:
    """Runs commands behind the sidecar, and returns their output, including errors."""
    return subprocess.run(
        ["timeout", "20", "bash", "-c", script],
        group=CLIENT_GROUP,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    ).stdout
