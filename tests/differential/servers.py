"""Starts Nacos on MariaDB and a cluster of nacre, both with authentication and the same users."""

import base64
import json
import os
import secrets
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

from operations import ADMIN, PERMISSIONS

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "bench"))

import harness  # noqa: E402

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

Process = subprocess.Popen[bytes]


class Server(NamedTuple):
    ports: list[int]  # the HTTP port of each node
    tokens: dict[str, str]  # by user


class NacosSetup(harness.Setup):
    def has_database(self) -> bool:
        return True


def start(stack: ExitStack, command: list[str], directory: Path) -> Process:
    log = stack.enter_context(open(directory / "output.log", "w"))
    process = stack.enter_context(subprocess.Popen(command, cwd=directory, stdout=log, stderr=log))
    stack.callback(process.kill)
    return process


def start_nacos(stack: ExitStack, directory: Path) -> dict[int, Process]:
    log = stack.enter_context(open(directory / "database.log", "w"))
    stack.enter_context(harness.running_database(directory / "database", log))

    os.environ.setdefault("JAVA_OPTS", JAVA_OPTIONS)
    home, data = Path(os.environ["NACOS_HOME"]).absolute(), directory / "nacos"
    command = harness.nacos_command(home, NacosSetup("Nacos"), data, NACOS_PORT)
    with open(data / "conf/application.properties", "a") as file:
        file.writelines(f"\n{setting}" for setting in SETTINGS)
    return {NACOS_PORT: start(stack, command, data)}


def start_nacre(stack: ExitStack, directory: Path) -> dict[int, Process]:
    binary = Path(os.environ.get("NACRE_BIN", ROOT / "target/debug/nacre")).absolute()
    setup = harness.Setup(nodes=3, settings=SETTINGS)
    nodes = {}
    for port in setup.ports():
        data = directory / f"nacre-{port}"
        data.mkdir()
        nodes[port] = start(stack, harness.nacre_command(binary, setup, data, port), data)
    return nodes


def create_users(nodes: dict[int, Process]) -> Server:
    """Returns once every node applies the users' permissions."""

    def wait_for(port: int, path: str, **form: str) -> bytes:
        grpc_port = port + harness.GRPC_OFFSET
        return harness.wait_for(nodes[port], port, f"/nacos/v1{path}", grpc_port, **form)

    def log_in(user: str) -> str:
        response = wait_for(first, "/auth/users/login", username=user, password=harness.PASSWORD)
        return str(json.loads(response)["accessToken"])

    def add(path: str, **form: str) -> None:
        harness.http(first, f"/nacos/v1/auth/{path}", accessToken=tokens[ADMIN], **form)

    first = min(nodes)
    for port in nodes:
        wait_for(port, "/console/health/readiness")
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
    with ExitStack() as stack:
        nacos, nacre = start_nacos(stack, directory), start_nacre(stack, directory)
        yield create_users(nacos), create_users(nacre)
