"""The table `ceilings` of bench/figures: how evenly the shards share loads with a hot spot.

The kernel assigns connections to shards at random. Each load has about 2,000 per node, with which
the fullest of 64 shards gets about 1.4 times its even share of them.
"""

import asyncio
import re
import time
import urllib.parse
from collections.abc import Awaitable, Callable
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path

from company import during, running_company, started_load
from harness import PORT, Figures, Server, Setup, metric, running
from http_requests import LASTING_METADATA
from launcher import RunError
from naming_client import ClientPool, in_batches, instance_address, paced, run_load
from shard_usage import measuring_shards
from tables import Row, Table, Workload, Workloads

Measure = Callable[[Server, list[str], Path], Figures]

HEARTBEAT_SECONDS = 2
HEARTBEATS_PER_CLIENT = 3
SUBSCRIBING_SECONDS = 8
# The deployment has ten batches. The window begins after the first, and ends before the last.
BATCH_SECONDS = 1
ROLLING_SECONDS = 7
COMPANY_WARMUP_SECONDS = 3
COMPANY_SECONDS = 10


def sharded(count: int) -> Setup:
    # The clients of this module send no keepalives, whose cost would even out the shares.
    return Setup(settings=(f"nacre.shards={count}", "nacre.connection.idle-ms=900000"))


def with_clients(
    load: Callable[[Server, ClientPool, list[int], Path], Awaitable[Figures]],
) -> Measure:
    """The load gets the numbers of the arguments `NAME --OPTION NUMBER ...`."""

    def measure(server: Server, arguments: list[str], out: Path) -> Figures:
        sizes = [int(it) for it in arguments[2::2]]
        return run_load(server, lambda pool: load(server, pool, sizes, out))

    return measure


@with_clients
async def names(server: Server, pool: ClientPool, sizes: list[int], out: Path) -> Figures:
    """Each client fetches all service names once, 100 clients at a time."""
    services, count = sizes
    clients = await in_batches(count, lambda _: pool.connect(PORT))

    async def register(number: int) -> None:
        service = f"providers:com.example.Service{number}:1.0.0:"
        await clients[number % count].register(service, number % count)

    async def fetch(number: int) -> None:
        response = await clients[number].list_services()
        if (found := response.count(b'"providers:')) != services:
            raise RunError(f"a list has {found} of {services} service names")

    await in_batches(services, register)
    server.wait_until_idle()

    with measuring_shards(server, out) as figures:
        await in_batches(count, fetch)
    return figures


@dataclass(frozen=True)
class HttpProvider:
    """An instance of a service of its own, on a persistent HTTP/1.1 connection."""

    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter
    query: str

    async def register(self) -> None:
        metadata = urllib.parse.quote(LASTING_METADATA)
        await self.request(f"POST /nacos/v1/ns/instance?{self.query}&metadata={metadata}", b"ok")

    async def send_heartbeats(self) -> None:
        start = time.monotonic()
        for number in range(HEARTBEATS_PER_CLIENT):
            await asyncio.sleep(start + number * HEARTBEAT_SECONDS - time.monotonic())
            await self.request(f"PUT /nacos/v1/ns/instance/beat?{self.query}", b'"code":10200')

    async def request(self, line: str, expected: bytes) -> None:
        self.writer.write(f"{line} HTTP/1.1\r\nHost: bench\r\nContent-Length: 0\r\n\r\n".encode())
        try:
            head = await self.reader.readuntil(b"\r\n\r\n")
            length = re.search(rb"content-length: *(\d+)", head.lower())
            body = await self.reader.readexactly(int(length[1]) if length else 0)
        except asyncio.IncompleteReadError as error:
            raise RunError(f"the connection ended during {line}") from error

        if not head.startswith(b"HTTP/1.1 200") or expected not in body:
            raise RunError(f"{line} failed: {body[:200]!r}")


@with_clients
async def heartbeats(server: Server, _pool: ClientPool, sizes: list[int], out: Path) -> Figures:
    """Clients are spread evenly over the nodes, so two thirds of the heartbeats are forwarded."""
    [count] = sizes
    ports = server.setup.ports()
    connections = ExitStack()

    async def start_provider(number: int) -> HttpProvider:
        reader, writer = await asyncio.open_connection("127.0.0.1", ports[number % len(ports)])
        connections.callback(writer.close)

        query = f"serviceName=DEFAULT_GROUP@@app-{number}&ip={instance_address(number)}&port=8080"
        provider = HttpProvider(reader, writer, query)
        await provider.register()
        return provider

    with connections:
        providers = await in_batches(count, start_provider)
        server.wait_until_idle()

        with measuring_shards(server, out) as figures:
            await paced(count, HEARTBEAT_SECONDS, lambda it: providers[it].send_heartbeats())
    return figures | {"heartbeats_per_s": count * HEARTBEATS_PER_CLIENT / figures["window_s"]}


@with_clients
async def subscribing(server: Server, pool: ClientPool, sizes: list[int], out: Path) -> Figures:
    """Subscribers and further instances of one service arrive at fixed rates."""
    instances, additions, count = sizes
    providers = await in_batches(instances + additions, lambda _: pool.connect(PORT))
    subscribers = await in_batches(count, lambda _: pool.connect(PORT))
    registered: list[int] = []

    async def register(number: int) -> None:
        await providers[number].register("orders", number)
        registered.append(number)

    async def subscribe(number: int) -> None:
        latest = instance_address(registered[-1])
        response = await subscribers[number].subscribe("orders")
        if response.rfind(f'"ip":"{latest}"'.encode()) < 0:
            raise RunError(f"a first list lacks the acknowledged instance {latest}")

    await in_batches(instances, register)
    server.wait_until_idle()

    with measuring_shards(server, out) as figures:
        await asyncio.gather(
            paced(additions, SUBSCRIBING_SECONDS, lambda it: register(instances + it)),
            paced(count, SUBSCRIBING_SECONDS, subscribe),
        )
    return figures


def rolling(server: Server, arguments: list[str], out: Path) -> Figures:
    """The middle of a deployment, without the first lists and the final disconnects."""
    # The old instances, and one bystander.
    initial = int(arguments[arguments.index("--instances") + 1]) + 1

    def has_started() -> bool:
        return metric("grpc_server_requests_seconds_count", label='"InstanceRequest"') > initial

    load = started_load(server, arguments, out, has_started, 0.2)
    with during(load, out) as result, measuring_shards(server, out) as figures:
        time.sleep(ROLLING_SECONDS)
    return result | figures


def company_shards(server: Server, arguments: list[str], out: Path) -> Figures:
    # The fleet outlasts the window, so that its disconnects do not count.
    fleet = running_company(server, arguments, out, COMPANY_WARMUP_SECONDS, COMPANY_SECONDS + 1)
    with fleet as result, measuring_shards(server, out) as figures:
        time.sleep(COMPANY_SECONDS)
    return result | figures


def company(server: Server, arguments: list[str], out: Path) -> Figures:
    """Measures the server, and then replaces it with one that has a single shard."""
    figures = company_shards(server, arguments, out)
    server.nodes[0].kill()

    setup = replace(server.setup, settings=sharded(1).settings)
    with running(setup, server.binaries, out / "one-shard.log") as single:
        baseline = company_shards(single, arguments, out / "one-shard")

    return figures | {"cpu_ratio": figures["cpu_ms_per_s"] / baseline["cpu_ms_per_s"]}


def start(server: Server, _arguments: list[str], _out: Path) -> Figures:
    server.wait_until_idle()
    return {"start_cpu_s": server.cpu_seconds()}


def workload(label: str, arguments: str, measure: Measure, *further: Row) -> Workload:
    rows = [
        Row(f"**{label}**: busiest shard, %", "busiest_share", 0.01),
        Row("… longest turn, ms", "longest_turn_ms"),
        *further,
    ]
    return Workload(arguments, rows, needs_new_server=True, measure=measure)


def ceilings_tables(scale: float) -> dict[str, Table]:
    count = Workloads(scale).count
    clients = count(2000)

    name_lists = workload(
        f"all {count(20_000):,} service names",
        f"names --services {count(20_000)} --clients {clients}",
        names,
    )
    http_fleet = workload(
        "HTTP heartbeats on three nodes",
        f"heartbeats --clients {3 * clients}",
        heartbeats,
        Row("… heartbeats per second", "heartbeats_per_s", has_ratio=False),
    )
    subscriptions = workload(
        f"subscribing to a changing list of {count(3000):,}",
        f"subscribing --instances {count(3000)} --additions {count(400)} --subscribers {clients}",
        subscribing,
    )
    deployment = workload(
        f"rolling deployment of {clients:,} instances",
        f"rolling --instances {clients} --subscribers {clients} --every {BATCH_SECONDS}s"
        " --bystanders 1 --bystander-every 0s --quiet 1s",
        rolling,
    )
    fleet = workload(
        "running company",
        f"company --scale {0.05 * scale:g} --logins per-user --settle 0s",
        company,
        Row("… CPU of the process, ms per second", "cpu_ms_per_s"),
        Row("… as a multiple of that with one shard", "cpu_ratio"),
    )
    start_rows = [Row("**start of an empty node**: CPU, s", "start_cpu_s")]

    workloads = [
        name_lists,
        replace(http_fleet, adapt_setup=lambda it: replace(it, nodes=3)),
        subscriptions,
        deployment,
        replace(fleet, adapt_setup=lambda it: replace(it, permissions=1)),
        Workload("start", start_rows, needs_new_server=True, measure=start),
    ]
    return {"ceilings": Table({f"{it} shards": sharded(it) for it in [16, 64]}, workloads)}
