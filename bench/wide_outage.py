"""The table `wide-outage` of bench/figures: how thousands of dying services delay other clients."""

import asyncio
import time
from dataclasses import replace
from pathlib import Path

from harness import Figures, Server, Setup
from naming_client import ClientPool, NamingClient, in_batches, run_load
from tables import Row, Table, Workload, Workloads

PROCESSES = 50
SETTLE_SECONDS = 3
# Covers the beginning of the outages, and two reviews of them.
WATCH_SECONDS = 12
PAUSE_SECONDS = 0.005


async def probe(client: NamingClient) -> list[float]:
    """Returns the latencies of a client that has nothing to do with the services."""
    latencies = []
    end = time.monotonic() + WATCH_SECONDS
    while (start := time.monotonic()) < end:
        await client.call("HealthCheckRequest", {})
        latencies.append(time.monotonic() - start)
        await asyncio.sleep(PAUSE_SECONDS)
    return latencies


def measure(server: Server, arguments: list[str], _out: Path) -> Figures:
    """The arguments are `outage --services COUNT`."""
    services = int(arguments[2])
    ports = server.setup.ports()

    async def load(pool: ClientPool) -> Figures:
        providers = await in_batches(PROCESSES, lambda it: pool.connect(ports[it % len(ports)]))
        consumers = await in_batches(PROCESSES, lambda it: pool.connect(ports[it % len(ports)]))
        bystanders = [await pool.connect(port) for port in ports]

        async def start_service(number: int) -> None:
            process = number % PROCESSES
            await providers[process].register(f"service-{number}", process)
            await consumers[process - 1].subscribe(f"service-{number}")

        await in_batches(services, start_service)
        await asyncio.sleep(SETTLE_SECONDS)

        cpu_before = server.cpu_seconds()
        for provider in providers:
            provider.close()
        probes = await asyncio.gather(*map(probe, bystanders))

        latencies = sorted(latency for each in probes for latency in each)
        return {
            "p99": latencies[len(latencies) * 99 // 100],
            "max": latencies[-1],
            "cpu_s": server.cpu_seconds() - cpu_before,
        }

    return run_load(server, load)


def wide_outage_tables(scale: float) -> dict[str, Table]:
    services = Workloads(scale).count(5000)
    rows = [
        Row(f"{services:,} services die: keepalive of others, p99, ms", "p99", 1e-3),
        Row("… maximum, ms", "max", 1e-3),
        Row(f"… CPU of all nodes in {WATCH_SECONDS} s, s", "cpu_s"),
    ]
    arguments = f"outage --services {services}"
    workload = Workload(arguments, rows, needs_new_server=True, measure=measure)

    settings = ("nacre.shards=1", "nacre.cluster.balance=false", "nacre.connection.idle-ms=900000")
    nacre = Setup(cores=2, nodes=3, settings=settings)
    columns = {"previous": replace(nacre, product="previous"), "nacre": nacre}
    return {"wide-outage": Table(columns, [workload])}
