"""The rows of the table `overload` in which three nodes restart in turn under the company."""

import resource
import time
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from company import during, started_fleet
from harness import KEEPALIVE_NS_MAX, Figures, Server, Setup, metric
from launcher import Node, RunError, start_nodes
from tables import MIB, Row, Workload

# The steady load is measured for this long before the restarts, and subtracted from their costs.
BASELINE_SECONDS = 10
# The costs are counted until this long before the load ends.
MARGIN_SECONDS = 3
# The previous release passes only with these. It is measured for its costs.
LENIENT_OPTIONS = ["--retry-unavailable", "--patience=240s"]


@dataclass(frozen=True)
class Costs:
    cpu_seconds: float = 0
    sent_bytes: float = 0
    overflows: float = 0

    def plus(self, other: Costs, factor: float = 1) -> Costs:
        return Costs(
            self.cpu_seconds + factor * other.cpu_seconds,
            self.sent_bytes + factor * other.sent_bytes,
            self.overflows + factor * other.overflows,
        )


def costs_of(*nodes: Node) -> Costs:
    """What these nodes have used since they started."""
    return Costs(
        sum(node.cpu_seconds() for node in nodes),
        sum(metric("nacre_distro_bytes_total", node.port, "sent") for node in nodes),
        sum(metric("nacre_distro_link_failures_total", node.port, "queue_full") for node in nodes),
    )


def ended_processes_cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def stop(node: Node) -> Costs:
    """Returns the costs of the node's run. Its traffic after the signal is missing."""
    costs, ended_before = costs_of(node), ended_processes_cpu_seconds()
    node.stop()
    return replace(costs, cpu_seconds=ended_processes_cpu_seconds() - ended_before)


def client_counts(server: Server) -> list[float]:
    return [metric("nacre_connections", node.port) for node in server.nodes]


def highest_share(server: Server) -> float:
    counts = client_counts(server)
    return max(counts) / sum(counts)


def rolling_restart(hold_s: int, server: Server, arguments: list[str], out: Path) -> Figures:
    """Restarts each node as soon as the previous one is ready."""
    is_previous = server.setup.product == "previous"
    # The generator cannot follow the CPU time of processes that are replaced.
    without_nodes = replace(server, nodes=[])
    fleet = started_fleet(without_nodes, arguments + (LENIENT_OPTIONS if is_previous else []), out)

    with during(fleet, out, may_be_late=is_previous) as figures:
        end = time.monotonic() + hold_s - MARGIN_SECONDS
        clients, at_start = sum(client_counts(server)), costs_of(*server.nodes)
        time.sleep(BASELINE_SECONDS)
        before, started = costs_of(*server.nodes), time.monotonic()

        total, shares = Costs(), []
        for node in server.nodes:
            total = total.plus(stop(node))
            start_nodes(node)
            shares.append(highest_share(server))

        time.sleep(max(0, end - time.monotonic()))
        periods = (time.monotonic() - started) / BASELINE_SECONDS
        total = total.plus(costs_of(*server.nodes)).plus(before, -1)
        extra = total.plus(before.plus(at_start, -1), -periods)
        final_share = highest_share(server)

    if not is_previous and figures["keepalive_ns_max"] > KEEPALIVE_NS_MAX:
        raise RunError("a keepalive took over 3 s")
    return figures | {
        "absent_clients": figures["disconnects"] - figures["clients_returned"],
        "moves": (figures["asked_to_leave"] + figures["disconnects"]) / clients,
        "highest_share": max(shares),
        "final_share": final_share,
        "restart_cpu_s": extra.cpu_seconds,
        "restart_bytes": extra.sent_bytes,
        "overflows": total.overflows,
    }


def restart_workload(share: float, scale: float, hold_s: int) -> Workload:
    arguments = f"company --scale={share * scale:g} --threads=1 --allow-disconnects"
    arguments += f" --warmup=0s --hold={hold_s}s"
    label = f"a rolling restart under {share:.0%} of the company"
    rows = [
        Row(f"{label}: incomplete lists", "incomplete_lists"),
        Row("… clients that are not back", "absent_clients"),
        Row("… slowest keepalive, ms", "keepalive_ns_max", 1e6),
        Row("… moves per client, with rebalancing", "moves"),
        Row("… clients on the fullest node, at most, %", "highest_share", 0.01),
        Row("… and at the end, %", "final_share", 0.01),
        Row("… CPU of the nodes above the steady load, s", "restart_cpu_s"),
        Row("… replication above the steady load, MiB", "restart_bytes", MIB),
        Row("… links that overflowed", "overflows"),
    ]

    def three_nodes(setup: Setup) -> Setup:
        return replace(setup, nodes=3, cores=2)

    measure = partial(rolling_restart, hold_s)
    return Workload(
        arguments, rows, needs_new_server=True, measure=measure, adapt_setup=three_nodes
    )
