"""The table `overload` of bench/figures: nodes with too little CPU, and clients that give up.

The nodes have a CPU limit, so that the fleets are small, and the generator is not the bottleneck.
Needs root and the CPU controller of cgroups.
"""

import json
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from statistics import mean, median

from company import started_load
from harness import RUN_SECONDS_MAX, Figures, Server, Setup, http, read_result
from launcher import Cgroup, Node, RunError
from rolling_restart import restart_workload
from tables import MIB, Row, Table, Workload, Workloads

SDK = "--sdk=java"
KEEPALIVE_SECONDS = 5
# What "Sizing" in docs/performance.md recommends, and the share of that which is its headroom.
CLIENTS_PER_CORE = 100_000
SPARE_SHARE = 0.5
# The limit of the node whose capacity is exceeded.
SMALL_LIMIT_CORES = 0.05

MEASURE_SECONDS = 10
FREEZE_SECONDS = 30
# Clients that are not back after this time count as lost.
RETURN_SECONDS_MAX = 240
COLD_START_SECONDS = 240
FLOOD_SECONDS = 90
# The last part of a cold start or a flood, which counts.
STEADY_SECONDS = 30
SLOW_NODE_SECONDS = 20
PROBES = 30

Sample = dict[str, int]


@dataclass(frozen=True)
class Fleet:
    """A running generator of the scenario `overload`."""

    generator: subprocess.Popen[str]
    clients: int
    out: Path

    def samples(self, count: int) -> list[Sample]:
        """Those of the last `count` seconds."""
        if self.generator.poll() is not None:
            raise RunError("the load ended during the measurement; see generator.log")
        lines = (self.out / "samples").read_text().split("\n")[:-1]
        return [json.loads(line) for line in lines[-count:]]

    def served(self, seconds: int = 1) -> int:
        """The fewest clients that were registered and subscribed in that time."""
        return min(it["complete_clients"] for it in self.samples(seconds))

    def keepalive_ns(self, seconds: int) -> int:
        """The highest p99 of one second."""
        return max(it["keepalive_ns_p99"] for it in self.samples(seconds))

    def wait_for_return(self) -> Figures:
        """Waits until all clients have been served for a whole period of keepalives."""
        start = time.monotonic()
        while self.served(KEEPALIVE_SECONDS) < self.clients:
            if time.monotonic() > start + RETURN_SECONDS_MAX + KEEPALIVE_SECONDS:
                break
            time.sleep(0.25)

        seconds = max(0, time.monotonic() - start - KEEPALIVE_SECONDS)
        return {"return_s": seconds, "returned_share": self.served() / self.clients}

    def stop(self) -> None:
        self.generator.send_signal(signal.SIGINT)
        self.generator.wait(RUN_SECONDS_MAX)

    def finish(self) -> Figures:
        """Fails if a list has lost a live instance."""
        self.stop()
        return read_result(self.out)


@contextmanager
def running_fleet(server: Server, clients: int, out: Path, *options: str) -> Iterator[Fleet]:
    samples = out / "samples"
    samples.unlink(missing_ok=True)
    arguments = ["overload", f"--clients={clients}", f"--samples-file={samples}", "--threads=1"]
    arguments += ["--settle=0s", f"--hold={RUN_SECONDS_MAX}s", *options]

    def has_started() -> bool:
        return samples.exists() and samples.stat().st_size > 0

    with started_load(server, arguments, out, has_started, 0.05) as generator:
        yield Fleet(generator, clients, out)


@contextmanager
def confined(server: Server) -> Iterator[dict[Node, Cgroup]]:
    """Puts each node into a cgroup without a limit. The nodes end with the block."""
    with ExitStack() as cleanup:
        cgroups = {}
        for node in server.nodes:
            cgroup = cgroups[node] = Cgroup(str(node.port))
            # In reverse order. A node also needs CPU time to die.
            for action in (cgroup.remove, node.kill, cgroup.lift):
                cleanup.callback(action)
            cgroup.prefer()
            cgroup.add(node.process.pid)
        yield cgroups


def cores_used(nodes: list[Node]) -> list[float]:
    before = [node.cpu_seconds() for node in nodes]
    time.sleep(MEASURE_SECONDS)
    return [(node.cpu_seconds() - it) / MEASURE_SECONDS for node, it in zip(nodes, before)]


def split_by_role(server: Server) -> tuple[Node, list[Node]]:
    """The leader and the followers."""
    [leader] = [node for node in server.nodes if node.metric("nacre_raft_leader")]
    return leader, [node for node in server.nodes if node is not leader]


def freeze(server: Server, arguments: list[str], out: Path) -> Figures:
    [node], clients = server.nodes, int(arguments[-1])
    limit = clients / CLIENTS_PER_CORE
    before = node.cpu_seconds()

    with confined(server) as cgroups, running_fleet(server, clients, out, SDK) as fleet:
        work_seconds = node.cpu_seconds() - before
        cgroups[node].limit(limit)
        time.sleep(KEEPALIVE_SECONDS)

        node.process.send_signal(signal.SIGSTOP)
        time.sleep(FREEZE_SECONDS)
        node.process.send_signal(signal.SIGCONT)
        figures = fleet.wait_for_return()
        return fleet.finish() | figures | {"work_s": work_seconds / (limit * SPARE_SHARE)}


def measure_capacity(server: Server, cgroup: Cgroup, out: Path) -> int:
    """The clients whose keepalives use up the small limit. Leaves the node with that limit."""
    clients = round(8 * SMALL_LIMIT_CORES * CLIENTS_PER_CORE)
    with running_fleet(server, clients, out / "capacity") as fleet:
        time.sleep(KEEPALIVE_SECONDS)
        cgroup.limit(SMALL_LIMIT_CORES)

        # Later on, one read would return several keepalives of a client, which costs less.
        time.sleep(KEEPALIVE_SECONDS + 1)
        rate = mean(it["keepalives"] for it in fleet.samples(KEEPALIVE_SECONDS - 1))
        cgroup.lift()

        # Clients that leave a late node would stay listed.
        time.sleep(2 * KEEPALIVE_SECONDS)
        fleet.stop()

    capacity = round(rate * KEEPALIVE_SECONDS)
    if capacity > 0.9 * clients:
        raise RunError(f"{clients} clients do not saturate the node")
    server.wait_until_idle()
    cgroup.limit(SMALL_LIMIT_CORES)
    return capacity


def cold_start(server: Server, _: list[str], out: Path) -> Figures:
    with confined(server) as cgroups:
        capacity = measure_capacity(server, cgroups[server.nodes[0]], out)
        with running_fleet(server, 2 * capacity, out, SDK, "--cold") as fleet:
            time.sleep(COLD_START_SECONDS)
            return {
                "capacity": capacity,
                "served_share": fleet.served(STEADY_SECONDS) / capacity,
                "keepalive_ns": fleet.keepalive_ns(STEADY_SECONDS),
            }


def flood(server: Server, _: list[str], out: Path) -> Figures:
    with confined(server) as cgroups:
        capacity = measure_capacity(server, cgroups[server.nodes[0]], out)
        staying = capacity // 2
        excess = 10 * capacity - staying

        with running_fleet(server, staying, out, SDK, "--cold", "--bind=127.2.0.1") as fleet:
            with running_fleet(server, excess, out / "excess", SDK, "--cold") as others:
                time.sleep(FLOOD_SECONDS)
                served = fleet.served(STEADY_SECONDS) + others.served(STEADY_SECONDS)
                resident_bytes = server.memory_bytes("VmRSS")
                others.stop()
            figures = fleet.wait_for_return()

    return figures | {"served_share": served / capacity, "resident_bytes": resident_bytes}


def median_seconds(nodes: list[Node], call: Callable[[int, int], object]) -> float:
    """Calls each node in turn, with its port and a new number. A failure takes forever."""
    durations = []
    for number in range(PROBES):
        start = time.monotonic()
        try:
            call(nodes[number % len(nodes)].port, time.monotonic_ns())
            durations.append(time.monotonic() - start)
        except OSError:
            durations.append(float("inf"))
        if sum(it > 1 for it in durations) > PROBES / 2:
            break
        time.sleep(0.1)
    return median(durations)


def slow_leader(server: Server, arguments: list[str], out: Path) -> Figures:
    def write(port: int, number: int) -> None:
        http(port, "/nacos/v1/cs/configs", dataId="probe", group="G", content=str(number))

    def read(port: int, _: int) -> None:
        http(port, "/nacos/v1/ns/instance/list?serviceName=probe")

    calls = {"write_ratio": write, "list_ratio": read}
    with confined(server) as cgroups, running_fleet(server, int(arguments[-1]), out, SDK) as fleet:
        leader, others = split_by_role(server)
        [need] = cores_used([leader])
        before = {name: median_seconds(others, call) for name, call in calls.items()}

        cgroups[leader].limit(need / 10)
        time.sleep(SLOW_NODE_SECONDS)
        ratios = {name: median_seconds(others, call) / before[name] for name, call in calls.items()}
        return fleet.finish() | ratios


def count_elections(node: Node, since_ms: int) -> int:
    path = "/nacos/v3/console/nacre/timeline"
    page = node.request("GET", path, kind="leader-elected", since=since_ms, pageSize=1000)
    return len(json.loads(page)["data"]["rows"])


def node_loss(server: Server, arguments: list[str], out: Path) -> Figures:
    with confined(server) as cgroups, running_fleet(server, int(arguments[-1]), out, SDK) as fleet:
        leader, survivors = split_by_role(server)
        for node, need in zip(server.nodes, cores_used(server.nodes)):
            cgroups[node].limit(1.2 * need)

        killed_ms = round(time.time() * 1000)
        leader.kill()
        time.sleep(2)
        figures = fleet.wait_for_return()
        figures["return_s"] += 2
        figures |= fleet.finish()

        for node in survivors:
            cgroups[node].lift()
        replace(server, nodes=survivors).wait_until_idle()
        return figures | {"elections": count_elections(survivors[0], killed_ms)}


def overload_tables(scale: float) -> dict[str, Table]:
    load = Workloads(scale)
    returned = [
        Row("… clients that are back, %", "returned_share", 0.01, has_ratio=False),
        Row(f"… after, s (at most {RETURN_SECONDS_MAX})", "return_s"),
    ]

    def workload(
        arguments: str,
        measure: Callable[[Server, list[str], Path], Figures],
        rows: list[Row],
        nodes: int = 1,
    ) -> Workload:
        def adapt(setup: Setup) -> Setup:
            return replace(setup, nodes=nodes, cores=min(nodes, 2))

        return Workload(arguments, rows, needs_new_server=True, measure=measure, adapt_setup=adapt)

    frozen, shared, leaving = load.count(10_000), load.count(9_000), load.count(900_000)
    freeze_label = f"a freeze of {FREEZE_SECONDS} s with {frozen:,} clients"
    freeze_rows = [Row(f"{freeze_label}: the work at the spare capacity, s", "work_s"), *returned]
    cold_rows = [
        Row(f"clients that fit {SMALL_LIMIT_CORES:.0%} of a core", "capacity"),
        Row("a cold start of twice as many: served, % of what fits", "served_share", 0.01),
        Row("… keepalive, highest p99 of a second, ms", "keepalive_ns", 1e6),
    ]
    flood_rows = [
        Row("ten times as many: served, % of what fits", "served_share", 0.01),
        Row("… resident memory, MiB", "resident_bytes", MIB),
        *returned,
    ]
    slow_rows = [
        Row("the leader gets a tenth of its CPU: time of a write, × before", "write_ratio"),
        Row("… of a list, × before", "list_ratio"),
    ]
    loss_rows = [
        Row("the leader is killed, with 1.2 × the need: elections", "elections"),
        *returned,
    ]
    leaving_rows = [
        Row(f"{leaving:,} clients disconnect: slowest keepalive, ms", "latency_ns_max", 1e6)
    ]

    def patient(setup: Setup) -> Setup:
        return replace(setup, settings=("nacre.connection.idle-ms=900000",))

    workloads = [
        workload(f"freeze {frozen}", freeze, freeze_rows),
        workload("cold-start", cold_start, cold_rows),
        workload("flood", flood, flood_rows),
        workload(f"slow-leader {shared}", slow_leader, slow_rows, nodes=3),
        workload(f"node-loss {shared}", node_loss, loss_rows, nodes=3),
        restart_workload(0.25, scale, hold_s=150),
        restart_workload(1, scale, hold_s=240),
        Workload(
            f"disconnects {leaving}", leaving_rows, needs_new_server=True, adapt_setup=patient
        ),
    ]
    nacre = Setup(settings=("nacre.shards=1",))
    columns = {"nacre": nacre, "previous": replace(nacre, product="previous")}
    return {"overload": Table(columns, workloads)}
