"""The operations of bench/costs.

Each has a fixed rate, so its figures include a fixed share of the idle work. A client sends only
when the servers sleep, so a busy host does not merge requests into fewer turns. If that takes
longer than planned, the further idle work is subtracted.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from dataclasses import dataclass
from hashlib import md5
from http.client import HTTPConnection
from urllib.parse import urlencode

import company_process
from harness import USER, Server, metric
from http_requests import HTTP_REQUESTS, prepare
from launcher import RunError
from stepped_client import SteppedClient, wait_until_asleep

IDLE = "idle second"
IDLE_SECONDS = 10
ROUND_SECONDS = 5
# Before each measurement, an operation runs for this time, to fill pools and caches.
WARMUP_SECONDS = 1
CHECKPOINT_TIMEOUT_SECONDS = 60
BATCH = 64
REPLICAS = 10
SCOPE = {"namespace": "public", "groupName": "DEFAULT_GROUP"}

# Measures a block that performs a named operation a number of times, in the planned seconds.
Measure = Callable[[str, int, float], AbstractContextManager[None]]


@dataclass(frozen=True)
class Operations:
    server: Server
    measure: Measure

    def repeat(self, name: str, rate: int, step: Callable[[int], None], size: int = 1) -> None:
        """`step` gets a new number each time, and performs `size` operations."""

        def run(numbers: range) -> None:
            start = time.monotonic()
            for done, number in enumerate(numbers, 1):
                step(number)
                time.sleep(max(0, start + done / rate - time.monotonic()))

        warmups, count = rate * WARMUP_SECONDS, rate * ROUND_SECONDS
        run(range(warmups))
        with self.measure(name, count * size, ROUND_SECONDS):
            run(range(warmups, warmups + count))

    @contextmanager
    def clients(self, count: int, module: str) -> Iterator[list[SteppedClient]]:
        """They are spread over the nodes."""
        nodes = self.server.nodes
        token = self.server.credentials(USER).get("accessToken", "")
        with ExitStack() as stack:
            clients = []
            for number in range(count):
                client = SteppedClient(self.server, nodes[number % len(nodes)], module, token)
                clients.append(stack.enter_context(closing(client)))
            yield clients

    def wait_for_checkpoint(self) -> None:
        """Keeps the checkpoint of earlier writes out of the next measurement."""
        deadline = time.monotonic() + CHECKPOINT_TIMEOUT_SECONDS
        while any(node.metric("nacre_raft_checkpoint_lag_entries") for node in self.server.nodes):
            if time.monotonic() > deadline:
                raise RunError(f"no checkpoint within {CHECKPOINT_TIMEOUT_SECONDS} s")
            time.sleep(0.25)

    def idle(self) -> None:
        nodes = len(self.server.nodes)
        # The work of a start ends within this time.
        time.sleep(IDLE_SECONDS)
        with self.measure(IDLE, IDLE_SECONDS * nodes, IDLE_SECONDS):
            time.sleep(IDLE_SECONDS)

    def keepalives(self) -> None:
        with self.clients(1, "naming") as [client]:
            self.repeat("keepalive", 200, lambda _: client.keep_alive(1))
            self.repeat(
                f"keepalive, in batches of {BATCH}", 20, lambda _: client.keep_alive(BATCH), BATCH
            )

    def requests(self) -> None:
        with self.clients(REPLICAS, "naming") as providers:
            for port, provider in enumerate(providers, 1):
                register(provider, "queried", port, 0)

            client = providers[0]
            query = {**SCOPE, "serviceName": "queried", "cluster": ""}
            self.repeat("query", 200, lambda _: client.call("ServiceQueryRequest", query))
            self.repeat("registration", 200, lambda number: register(client, "changed", 1, number))

    def instance_changes(self) -> None:
        with self.clients(REPLICAS, "naming") as clients:
            for port, client in enumerate(clients, 1):
                register(client, "pushed", port, -1)

            # Lets the other members receive the instances first.
            time.sleep(WARMUP_SECONDS)
            subscription = {**SCOPE, "serviceName": "pushed", "clusters": "", "subscribe": True}
            for client in clients:
                client.call("SubscribeServiceRequest", subscription)
                client.acknowledge_push()

            def change(number: int) -> None:
                register(clients[0], "pushed", 1, number)
                for client in clients:
                    client.acknowledge_push()

            self.repeat(f"instance change, {REPLICAS} subscribers", 5, change)

    def publishes(self) -> None:
        config = {"dataId": "published", "group": "DEFAULT_GROUP", "tenant": ""}

        def listen(client: SteppedClient, content: str) -> None:
            context = {**config, "md5": md5(content.encode()).hexdigest() if content else ""}
            client.call(
                "ConfigBatchListenRequest", {"listen": True, "configListenContexts": [context]}
            )

        with self.clients(REPLICAS + 1, "config") as [publisher, *listeners]:
            for listener in listeners:
                listen(listener, "")

            def publish(number: int) -> None:
                content = f"{number:01024}"
                publisher.call("ConfigPublishRequest", {**config, "content": content})
                for listener in listeners:
                    listener.acknowledge_push()
                    listener.call("ConfigQueryRequest", config)
                    listen(listener, content)

            self.repeat(f"config publish, {REPLICAS} listeners", 4, publish)

    def company_processes(self) -> None:
        providers = company_process.start_fleet(self.server)
        time.sleep(WARMUP_SECONDS)
        self.wait_for_checkpoint()

        instances = metric("nacre_instances")
        processes: list[list[SteppedClient]] = []

        def start(number: int) -> None:
            processes.append(company_process.start_process(self.server, number))

        def leave(number: int) -> None:
            for connection in processes[number]:
                connection.close()
                wait_until_asleep(self.server.pids)

        self.repeat("a process of company starts", 1, start)
        self.repeat("a process of company leaves", 1, leave)
        if metric("nacre_instances") != instances:
            raise RunError("the instances of the processes that have left were not removed")

        for provider in providers:
            provider.close()

    def heartbeats(self) -> None:
        credentials = prepare(self.server)
        self.wait_for_checkpoint()

        method, route, expected = HTTP_REQUESTS["heartbeat"]
        path = f"/nacos/v1{route}&{urlencode(credentials)}".removesuffix("&")

        with closing(HTTPConnection("127.0.0.1", self.server.setup.port)) as connection:

            def beat(_: int) -> None:
                connection.request(method, path)
                if expected not in (body := connection.getresponse().read()):
                    raise RunError(f"a heartbeat failed: {body!r}")
                wait_until_asleep(self.server.pids)

            self.repeat("HTTP heartbeat", 100, beat)


def register(client: SteppedClient, service: str, port: int, version: int) -> None:
    instance = {
        "ip": "127.0.0.1",
        "port": port,
        "weight": 1.0,
        "healthy": True,
        "enabled": True,
        "ephemeral": True,
        "clusterName": "DEFAULT",
        "metadata": {"preserved.register.source": "SPRING_CLOUD", "version": f"{version:08}"},
    }
    body = {**SCOPE, "type": "registerInstance", "serviceName": service, "instance": instance}
    client.call("InstanceRequest", body)
