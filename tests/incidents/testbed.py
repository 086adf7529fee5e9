"""Hosts on a private bridge, with nodes and applications. Files go to the working directory.

tests/overload and tests/soak use this module too.
"""

import json
import os
import queue
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "bench"))

from launcher import Network, Node, form_cluster, start_nodes  # noqa: E402

BINARY = str(Path(os.environ.get("NACRE_BIN", ROOT / "target/debug/nacre")).resolve())
SDKS = Path(os.environ.get("NACRE_SDK_OUT", ROOT / "target/sdk")).resolve()

# This network exists only in the run's network namespace.
NETWORK = "192.0.2"
MEMBERS = [f"{NETWORK}.{number}:8848" for number in (1, 2, 3)]
GROUP = "DEFAULT_GROUP"
WAIT_SECONDS = 120

PROCESSES: list[subprocess.Popen[str]] = []
NODES: list[Node] = []


def until(what: str, condition: Callable[[], Any], seconds: float = WAIT_SECONDS) -> Any:
    deadline = time.monotonic() + seconds
    while not (value := condition()):
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.5)
    return value


def spawn(command: list[str], **options: Any) -> subprocess.Popen[str]:
    PROCESSES.append(subprocess.Popen(command, text=True, **options))
    return PROCESSES[-1]


def kill(*processes: subprocess.Popen[str]) -> None:
    for process in processes:
        process.kill()
    for process in processes:
        process.wait()


@contextmanager
def working_directory(suite: str, path: str | None) -> Iterator[None]:
    """Creates `path` or a temporary directory. Ends all processes, and keeps a failure's logs."""
    with tempfile.TemporaryDirectory() as temporary:
        home = Path(path or f"{temporary}/home").resolve()
        home.mkdir()
        os.chdir(home)
        try:
            yield
        except BaseException:
            kept = ROOT / "target/failures" / suite
            kept.mkdir(parents=True, exist_ok=True)
            for log in home.glob("*.log"):
                shutil.copy(log, kept)
            raise
        finally:
            kill(*PROCESSES)
            for node in NODES:
                node.kill()


def ip(*commands: str, prefix: tuple[str, ...] = ()) -> None:
    subprocess.run([*prefix, "ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)


def password_of(user: str) -> str:
    return f"password-of-{user}"


class Host:
    """A network namespace with one address."""

    def __init__(self, number: int) -> None:
        self.ip = f"{NETWORK}.{number}"
        self.port = f"host{number}"

        self.network = Network()
        self.enter = ("nsenter", f"--net={self.network.path}")

        ip(f"link add {self.port} type veth peer name eth0 netns {self.network.path}")
        ip(f"link set {self.port} master lan up")
        self.configure(f"address add {self.ip}/24 dev eth0", "link set eth0 up", "link set lo up")

    def configure(self, *commands: str) -> None:
        ip(*commands, prefix=self.enter)

    def unplug(self) -> None:
        ip(f"link set {self.port} nomaster")

    def block(self, other: "Host") -> None:
        """Loses the packets in both directions, by sending them to an unused hardware address."""
        for sender, receiver in ((self, other), (other, self)):
            sender.configure(f"neigh replace {receiver.ip} lladdr 02:00:00:00:00:01 dev eth0")

    def unblock(self, other: "Host") -> None:
        for sender, receiver in ((self, other), (other, self)):
            sender.configure(f"neigh delete {receiver.ip} dev eth0")


def create_node(number: int, host: Host) -> Node:
    node = Node(
        Path(BINARY),
        Path(f"node{number}"),
        host=host.ip,
        settings=["nacos.core.auth.enabled=true", "nacre.shards=2"],
        environment={"NACRE_AUTH_ADMIN_PASSWORD": password_of("nacos")},
        log=Path(f"node{number}.log"),
        network=host.network,
    )
    NODES.append(node)
    return node


def request(node: Node, method: str, path: str, token: str, /, **values: object) -> str:
    return node.request(method, f"/nacos/{path}", WAIT_SECONDS, accessToken=token, **values)


def log_in(node: Node, user: str) -> str:
    login = {"username": user, "password": password_of(user)}
    response = node.request("POST", "/nacos/v1/auth/login", WAIT_SECONDS, **login)
    return json.loads(response)["accessToken"]


def add_user(node: Node, admin_token: str, user: str, action: str) -> None:
    post = {
        "user": {"username": user, "password": password_of(user)},
        "role": {"username": user, "role": user},
        "permission": {"role": user, "resource": "public:*:*", "action": action},
    }
    for path, values in post.items():
        request(node, "POST", f"v3/auth/{path}", admin_token, **values)


class Cluster:
    def __init__(self) -> None:
        ip(
            "link add lan address 02:00:00:00:00:fe type bridge",
            "link set lan up",
            "link set lo up",
        )
        ip(f"address add {NETWORK}.254/24 dev lan")

        hosts = {number: Host(number) for number in (1, 2, 3)}
        self.hosts = {create_node(number, host): host for number, host in hosts.items()}
        self.nodes = list(self.hosts)
        form_cluster(self.nodes, Path.cwd())

    def start(self) -> None:
        start_nodes(*self.nodes)

    def wait_until_ready(self) -> None:
        for node in self.nodes:
            node.wait_until_ready()

    def stop(self) -> None:
        for node in self.nodes:
            node.process.terminate()
        for node in self.nodes:
            node.wait_until_stopped()


class Application:
    """An SDK behind the driver protocol of tests/sdk. It logs in as the user `apps`."""

    def __init__(self, sdk: str, host: Host, name: str, port: int = 8080) -> None:
        self.sdk = sdk
        self.host = host
        self.name = name
        self.port = port
        self.address = f"{host.ip}:{port}"
        self.servers = ",".join(MEMBERS)
        self.environment = {
            "PATH": os.environ["PATH"],
            "JAVA_TOOL_OPTIONS": f"-Dproject.name={name}",
        }

    def start(self) -> "Application":
        self.responses: queue.Queue[dict[str, Any]] = queue.Queue()
        self.configs: dict[str, str] = {}

        home = Path(f"{self.name}-{self.host.ip}")
        home.mkdir(exist_ok=True)
        command = [*self.host.enter, str(SDKS / self.sdk / "run")]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        with open(f"{home}.log", "a") as log:
            self.process = spawn(command, cwd=home, env=self.environment, stderr=log, **pipes)
        threading.Thread(target=self.read, daemon=True).start()

        self.connect("connect")
        return self

    def read(self) -> None:
        for message in map(json.loads, self.process.stdout):
            if "id" in message:
                self.responses.put(message)
            else:
                self.handle(message)

    def handle(self, event: dict[str, Any]) -> None:
        if event["event"] == "config":
            self.configs[event["data_id"]] = event["content"]

    def call(self, operation: str, **fields: object) -> Any:
        request = {"id": 1, "op": operation, "group": GROUP, **fields}
        print(json.dumps(request), file=self.process.stdin, flush=True)
        response = self.responses.get(timeout=WAIT_SECONDS)
        assert response["ok"], f"{self.name}: {operation}: {response}"
        return response.get("result")

    def connect(self, operation: str) -> None:
        self.call(operation, server=self.servers, username="apps", password=password_of("apps"))

    def register(self) -> "Application":
        self.call("register", service=self.name, ip=self.host.ip, port=self.port)
        return self

    def listen(self, data_id: str) -> None:
        self.connect("connect_config")
        self.call("listen", data_id=data_id)

    def shut_down(self) -> None:
        self.call("deregister", service=self.name, ip=self.host.ip, port=self.port)
        kill(self.process)
