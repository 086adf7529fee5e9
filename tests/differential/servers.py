"""Starts Nacos on MariaDB and a cluster of nacre, both with authentication and the same users."""

import base64
import json
import os
import secrets
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from operations import ADMIN, PERMISSIONS

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "bench"))

import harness  # noqa: E402
from launcher import Node, form_cluster, running_nodes  # noqa: E402

NACOS_PORT = harness.PORT - 50
# The JVM only has to respond correctly, so it gets the cheapest compiler and collector.
JAVA_OPTIONS = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xms512m -Xmx1g"
SETTINGS = (
    "nacos.core.auth.enabled=true",
    "nacos.core.auth.plugin.nacos.token.secret.key="
    + base64.b64encode(secrets.token_bytes(48)).decode(),
    # The two cleaners would run at different times.
    "nacos.naming.clean.empty-service.expired-time=3600000",
    "nacos.naming.clean.expired-metadata.expired-time=3600000",
)


class Server(NamedTuple):
    ports: list[int]  # the HTTP port of each node
    tokens: dict[str, str]  # by user


class NacosSetup(harness.Setup):
    def has_database(self) -> bool:
        return True


def create_nacos(directory: Path) -> Node:
    os.environ.setdefault("JAVA_OPTS", JAVA_OPTIONS)
    home, data = Path(os.environ["NACOS_HOME"]).absolute(), directory / "nacos"
    node = harness.foreign_node(home, NacosSetup("Nacos"), data, NACOS_PORT)
    node.working_directory = data
    node.log = data / "output.log"

    with open(data / "conf/application.properties", "a") as file:
        file.writelines(f"\n{setting}" for setting in SETTINGS)
    return node


def create_nacre(directory: Path) -> list[Node]:
    binary = Path(os.environ.get("NACRE_BIN", ROOT / "target/debug/nacre")).absolute()
    nodes = []
    for port in harness.Setup(nodes=3).ports():
        data = directory / f"nacre-{port}"
        log = data.with_suffix(".log")
        nodes.append(Node(binary, data, port=port, settings=list(SETTINGS), log=log))

    form_cluster(nodes, directory)
    return nodes


def create_users(members: list[Node]) -> Server:
    """Returns once every node applies the users' permissions."""
    nodes = {node.port: node for node in members}

    def wait_for(port: int, path: str, **form: str) -> bytes:
        node = nodes[port]
        return harness.wait_for(node.process, port, f"/nacos/v1{path}", node.grpc_port, **form)

    def log_in(user: str) -> str:
        response = wait_for(first, "/auth/users/login", username=user, password=harness.PASSWORD)
        return str(json.loads(response)["accessToken"])

    def add(path: str, **form: str) -> None:
        harness.http(first, f"/nacos/v1/auth/{path}", accessToken=tokens[ADMIN], **form)

    first = min(nodes)
    harness.http(first, "/nacos/v1/auth/users/admin", password=harness.PASSWORD)
    tokens = {ADMIN: log_in(ADMIN)}

    for user, (resource, action) in PERMISSIONS.items():
        add("users", username=user, password=harness.PASSWORD)
        add("roles", role=user, username=user)
        add("permissions", role=user, resource=resource, action=action)
    tokens |= {user: log_in(user) for user in PERMISSIONS}

    read = "/ns/instance/list?namespaceId=setup&groupName=setup-PAY&serviceName=setup"
    for port in nodes:
        for token in tokens.values():
            wait_for(port, f"{read}&accessToken={token}")
    return Server(list(nodes), tokens | {"anonymous": "", "forger": "not.a.token"})


@contextmanager
def running(directory: Path) -> Iterator[tuple[Server, Server]]:
    """Runs Nacos and nacre, with their data and logs in `directory`."""
    nacos = create_nacos(directory)
    nacre = create_nacre(directory)
    with (
        open(directory / "database.log", "w") as log,
        harness.running_database(directory / "database", log),
        running_nodes(nacos, *nacre),
    ):
        yield create_users([nacos]), create_users(nacre)
