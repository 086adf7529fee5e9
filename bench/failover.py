"""The table `failover` of bench/figures: a node is killed, and its providers move to the others.

Every instance stays alive and unchanged, so no push is necessary.
"""

import asyncio
import os
import random
import re
import time
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from harness import Figures, Server, Setup
from launcher import RunError
from naming_client import ClientPool, NamingClient, in_batches, instance_address, paced, run_load
from tables import JVM_REQUEST_WARMUP_SECONDS, Row, Table, Workload, Workloads

# Not a multiple of the three nodes, so that each service has providers on all of them.
SERVICES = 10
# The period of the Java SDK's task that registers again after a reconnect.
REDO_SECONDS = 3
# The default covers the expiry of a dead node's instances in nacre. In Nacos that takes 180 s.
WATCH_SECONDS = float(os.environ.get("WATCH", "40"))
EARLY_SECONDS = min(10, WATCH_SECONDS)
# The kill follows this time without a push.
QUIET_SECONDS = 3
SETTLE_SECONDS_MAX = 90


@dataclass
class ListChecker:
    """Compares each list that a subscriber receives with the live instances."""

    # The addresses of each service.
    expected: list[set[bytes]]
    # The subscriber and the service of each list that is currently wrong.
    wrong: set[tuple[int, int]] = field(default_factory=set)
    lists: int = 0
    incomplete_lists: int = 0
    received_at: float = 0
    corrected_at: float = 0

    def reset(self, now: float) -> None:
        self.lists = 0
        self.incomplete_lists = 0
        self.received_at = now
        self.corrected_at = now

    def check(self, subscriber: int, message: bytes) -> None:
        # Parsing the JSON would make this process the bottleneck, and reduce the pushes.
        name = re.search(rb"orders-(\d+)", message)
        if not name:
            raise RunError(f"a list has an unknown service: {message[:300]!r}")

        service = int(name[1])
        expected = self.expected[service]
        addresses = re.findall(rb'"ip":"([^"]*)"', message)
        is_complete = expected.issubset(addresses) and b'"healthy":false' not in message

        self.lists += 1
        self.incomplete_lists += not is_complete
        self.received_at = time.monotonic()
        if not is_complete or len(addresses) != len(expected):
            self.wrong.add((subscriber, service))
        elif (subscriber, service) in self.wrong:
            self.wrong.remove((subscriber, service))
            self.corrected_at = self.received_at

    async def wait_until_settled(self) -> None:
        start = time.monotonic()
        while self.wrong or time.monotonic() < max(start, self.received_at) + QUIET_SECONDS:
            if time.monotonic() > start + SETTLE_SECONDS_MAX:
                raise RunError(f"the lists did not settle; {len(self.wrong)} are wrong")
            await asyncio.sleep(0.1)


class Fleet:
    """Providers on all nodes, and subscribers of every service on all nodes but the first."""

    def __init__(self, pool: ClientPool, ports: list[int], providers: int) -> None:
        self.pool = pool
        self.ports = ports
        self.providers: dict[int, NamingClient] = {}

        addresses = [instance_address(it).encode() for it in range(providers)]
        self.checker = ListChecker([set(addresses[it::SERVICES]) for it in range(SERVICES)])

        # The providers of the first node, in the order in which they register again.
        self.moving = list(range(0, providers, len(ports)))
        random.Random(0).shuffle(self.moving)

    async def connect_to_survivor(self, number: int) -> NamingClient:
        survivors = self.ports[1:]
        return await self.pool.connect(survivors[number % len(survivors)], sends_keepalives=True)

    async def start_provider(self, number: int) -> None:
        if previous := self.providers.get(number):
            previous.close()

        port = self.ports[number % len(self.ports)]
        self.providers[number] = await self.pool.connect(port, sends_keepalives=True)
        await self.providers[number].register(f"orders-{number % SERVICES}", number)

    async def start_subscriber(self, number: int) -> None:
        client = await self.connect_to_survivor(number)
        client.listener = partial(self.checker.check, number)
        for service in range(SERVICES):
            # A push follows every subscription, and may overtake the response.
            self.checker.wrong.add((number, service))
            await client.subscribe(f"orders-{service}")

    async def warm_up(self, seconds: float) -> None:
        """Restarts providers at the failover's rate, so that a JVM compiles the same code."""
        end = time.monotonic() + seconds
        choices = random.Random(0)
        while time.monotonic() < end:
            numbers = choices.sample(range(len(self.providers)), len(self.moving))
            await paced(len(numbers), REDO_SECONDS, lambda it: self.start_provider(numbers[it]))

    async def move_providers(self) -> float:
        """Reconnects immediately, and registers within the redo period. Returns when that ended."""
        for number in self.moving:
            self.providers[number].close()
        count = len(self.moving)
        connections = [asyncio.create_task(self.connect_to_survivor(it)) for it in range(count)]

        async def register(index: int) -> None:
            number = self.moving[index]
            client = await connections[index]
            await client.register(f"orders-{number % SERVICES}", number)

        await paced(count, REDO_SECONDS, register)
        return time.monotonic()


async def kill_and_watch(server: Server, fleet: Fleet) -> Figures:
    survivors = replace(server, nodes=server.nodes[1:])
    checker = fleet.checker
    cpu_before = survivors.cpu_seconds()

    async def cpu_within(seconds: float) -> float:
        await asyncio.sleep(seconds)
        return survivors.cpu_seconds() - cpu_before

    killed_at = time.monotonic()
    checker.reset(killed_at)
    # The node must not see its clients close, or it would deregister their instances.
    server.nodes[0].kill()

    moved_at, early_cpu, cpu = await asyncio.gather(
        fleet.move_providers(), cpu_within(EARLY_SECONDS), cpu_within(WATCH_SECONDS)
    )
    if checker.wrong:
        raise RunError(f"{len(checker.wrong)} lists are still wrong after {WATCH_SECONDS:g} s")

    return {
        "pushes": checker.lists,
        "last_push_s": checker.received_at - killed_at,
        "early_cpu_s": early_cpu,
        "cpu_s": cpu,
        "moved_s": moved_at - killed_at,
        "right_s": checker.corrected_at - killed_at,
        "incomplete_lists": checker.incomplete_lists,
    }


def measure(server: Server, arguments: list[str], _out: Path) -> Figures:
    """The arguments are `failover --providers COUNT --subscribers COUNT --warmup SECONDS`."""
    providers, subscribers, warmup = arguments[2::2]

    async def load(pool: ClientPool) -> Figures:
        fleet = Fleet(pool, server.setup.ports(), int(providers))
        await in_batches(int(providers), fleet.start_provider)
        await in_batches(int(subscribers), fleet.start_subscriber)

        await fleet.warm_up(float(warmup.removesuffix("s")))
        await fleet.checker.wait_until_settled()
        return await kill_and_watch(server, fleet)

    return run_load(server, load)


def failover_tables(scale: float) -> dict[str, Table]:
    load = Workloads(scale)
    subscribers = load.count(80)
    rows = [
        Row("pushes per subscription", "pushes", subscribers * SERVICES),
        Row("until the last push, s", "last_push_s"),
        Row(f"CPU of the survivors in the first {EARLY_SECONDS:g} s, s", "early_cpu_s"),
        Row(f"… in {WATCH_SECONDS:g} s, s", "cpu_s"),
        Row("until every provider has registered again, s", "moved_s"),
        Row("until every list is right and stays right, s", "right_s"),
        Row("lists that lacked a live instance", "incomplete_lists"),
    ]
    workload = Workload(
        f"failover --providers {load.count(288)} --subscribers {subscribers}",
        rows,
        needs_new_server=True,
        warmup=load.seconds(1),
        jvm_warmup=load.seconds(JVM_REQUEST_WARMUP_SECONDS),
        measure=measure,
    )

    # nacre would redirect subscribers to the first node, which has the fewest clients.
    nacre = Setup(cores=2, nodes=3, settings=("nacre.cluster.balance=false",))
    columns = {
        "nacre": nacre,
        "previous": replace(nacre, product="previous"),
        "Nacos": Setup("Nacos", cores=2, nodes=3),
    }
    return {"failover": Table(columns, [workload])}
