"""No live instance may be missing from a list.

Each node begins with a Java, a Go and a Python client. Each client is the only provider of one
service, and subscribes to all of these. The generator checks the lists of the company.
"""

from collections import Counter
from itertools import count
from typing import Any

from clients import SDKS, Client, healthy, reaching_only
from launcher import Node, RunError
from load import Load
from members import REQUEST_ERRORS, REQUEST_SECONDS, Members, call
from testbed import Host
from verdict import Check

# A service that changes after each fault, to show that every subscriber still gets pushes.
BEACON = "beacon"
SAMPLE_SECONDS = 3


class Lists:
    def __init__(self, members: Members, check: Check) -> None:
        self.members = members
        self.check = check
        self.clients: list[Client] = []
        for node in members.nodes:
            for language, sdk in SDKS.items():
                client = Client(sdk, Host(11 + len(self.clients)), f"{language}-{node.name}")
                with reaching_only(node, client.host):
                    client.start().register()
                members.protect(client.name, client.process)
                self.clients.append(client)
        members.monitors.append(self.check_processes)

        self.live = {client.name: client.address for client in self.clients}
        self.beacon_ports = count(1)
        self.node_lists: Counter[Node] = Counter()
        # How much of each client's history, and of the generator's log, has been checked.
        self.checked: Counter[Client | Load] = Counter()

        members.until("the instances", self.are_registered)
        for client in self.clients:
            for service in [*self.live, BEACON]:
                client.call("subscribe", service=service)
        self.wait_for_pushes()
        members.until("the first lists", self.have_all_lists)

    def check_processes(self) -> None:
        for client in self.clients:
            if client.process.poll() is not None:
                raise RunError(f"{client.name} has exited with {client.process.returncode}")

    def read(self, node: Node, service: str, seconds: float = REQUEST_SECONDS) -> set[str]:
        path = "v3/client/ns/instance/list"
        return healthy(call(node, "GET", path, seconds, serviceName=service)["data"])

    def are_registered(self) -> bool:
        pairs = ((node, service) for node in self.members.nodes for service in self.live)
        return all(self.live[service] in self.read(node, service) for node, service in pairs)

    def have_all_lists(self) -> bool:
        return all(self.live.keys() <= client.lists().keys() for client in self.clients)

    def call_for_beacon(self, operation: str, port: int) -> None:
        """Repeats the call while the SDK is reconnecting."""
        provider = self.clients[0]
        instance: dict[str, Any] = {"service": BEACON, "ip": provider.host.ip, "port": port}

        def has_succeeded() -> bool:
            try:
                provider.call(operation, **instance)
            except AssertionError as error:
                raise OSError(error) from None
            return True

        self.members.until(f"{provider.name} to {operation}", has_succeeded)

    def wait_for_pushes(self) -> None:
        self.beacon_port = next(self.beacon_ports)
        self.call_for_beacon("register", self.beacon_port)

        address = f"{self.clients[0].host.ip}:{self.beacon_port}"
        for client in self.clients:
            what = f"a push to {client.name}"
            self.members.until(what, lambda it=client: address in it.lists().get(BEACON, ()))

    def remove_beacon(self) -> None:
        self.call_for_beacon("deregister", self.beacon_port)

    def check_node(self, node: Node, seconds: float = REQUEST_SECONDS) -> bool:
        for service, address in self.live.items():
            if address not in self.read(node, service, seconds):
                self.check.fail(f"{node.name} does not list the provider of {service}")
            self.node_lists[node] += 1
        return True

    def sample_node(self, node: Node) -> None:
        """During a fault, a node may serve no list, but never a wrong one."""
        try:
            self.check_node(node, SAMPLE_SECONDS)
        except REQUEST_ERRORS:
            pass

    def check_subscribers(self, load: Load) -> None:
        for client in self.clients:
            for at, service, addresses in client.history[self.checked[client] :]:
                self.checked[client] += 1
                if service != BEACON and self.live[service] not in addresses:
                    self.check.fail(f"{client.name} got {service} without its provider at {at}")

        for line in load.incomplete_lists()[self.checked[load] :]:
            self.checked[load] += 1
            self.check.fail(f"the company got an {line}")

    def verify(self) -> None:
        """Needs a response of every node, and a push to every client."""
        self.wait_for_pushes()
        for node in self.members.nodes:
            self.members.until(f"the lists of {node.name}", lambda it=node: self.check_node(it))

    def conclude(self, figures: dict[str, float]) -> None:
        for name in ["incomplete_lists", "wrong_final_lists"]:
            if figures[name]:
                self.check.fail(f"the company has {figures[name]:,.0f} {name.replace('_', ' ')}")

        self.check.conclude(
            lists_of_the_company=figures["checked_lists"],
            lists_of_each_node=min(self.node_lists[node] for node in self.members.nodes),
            lists_of_each_SDK=min(self.checked[client] for client in self.clients),
        )
