"""The tables of bench/figures that use the load generator's scenario `company`."""

import os
from dataclasses import dataclass, replace

import applications
import company
import console_pages
from harness import Setup
from tables import JVM_WARMUP_SECONDS, MIB, SENT, Row, Table, Workload, Workloads, latency

# The share of the full company that is compared with Nacos.
NACOS_SCALE = float(os.environ.get("NACOS_SCALE", "0.25"))

ONLY_DUBBO = "--spring-applications 0 --configs 0"
INSTANCES = Row("instances", "instances", has_ratio=False)
RESIDENT = Row("resident memory, MiB", "server_resident_bytes", MIB)
REJECTIONS = Row("rejected requests", "rejections")

# The examples of the sizing table in docs/performance.md: the generator's options, and the limit.
SIZED_FLEETS = {
    "Spring": ("--dubbo-applications 0 --spring-applications 200 --configs 2000", "186MiB"),
    "large configs": ("--dubbo-applications 0 --configs 20000 --config-bytes 8192", "564MiB"),
    "unique metadata": ("--dubbo-applications 40 --configs 2000 --unique-metadata", "522MiB"),
}


@dataclass(frozen=True)
class CompanyWorkloads(Workloads):
    def company(self, share: float, options: str) -> str:
        return f"company --scale {share * self.scale:g} {options}"

    def running(self, share: float) -> Workload:
        arguments = self.company(share, f"--logins per-user --hold {self.seconds(15, 3)}")
        rows = [
            INSTANCES,
            Row("start of the fleet: CPU per process, ms", "server_cpu_us_per_process", 1e3),
            Row("cores used afterwards", "server_cpu_share"),
            RESIDENT,
            Row("… per instance, with its lists, bytes", "server_bytes_per_instance"),
            *latency("replacement to each subscriber", "change_each"),
            *latency("config change to each listener's new content", "known"),
            *latency("keepalive", "keepalive"),
            SENT,
        ]
        return Workload(
            arguments,
            rows,
            needs_new_server=True,
            warmup=self.seconds(5),
            jvm_warmup=self.seconds(JVM_WARMUP_SECONDS),
        )

    def logins(self) -> Workload:
        clients = self.count(10_000)
        arguments = self.company(1, f"--only-logins {clients}")
        rows = [
            Row(f"{clients:,} logins of known users, s", "storm_logins_s"),
            Row("… rejected", "storm_logins_rejected"),
            Row("the same after a restart of the node, s", "cold_storm_logins_s"),
            Row("… rejected", "cold_storm_logins_rejected"),
        ]
        return Workload(arguments, rows, needs_new_server=True, measure=company.logins)

    def fleet_after_restart(self) -> Workload:
        row = Row("start of a fleet after a restart: CPU per process, ms", "cpu_ms_per_process")
        measure = company.fleet_after_restart
        return Workload(self.company(0.05, ""), [row], needs_new_server=True, measure=measure)

    def pages(self) -> Workload:
        arguments = self.company(1, "--logins per-user")
        rows = console_pages.ROWS
        return Workload(arguments, rows, needs_new_server=True, measure=console_pages.measure)

    def application_pages(self) -> Workload:
        arguments = self.company(1, "")
        rows = applications.ROWS
        return Workload(arguments, rows, needs_new_server=True, measure=applications.measure)

    def metadata(self, label: str, options: str) -> Workload:
        arguments = self.company(0.1, f"{ONLY_DUBBO} --warmup 0s --hold 5s {options}")
        row = Row(f"{label}: memory per instance, bytes", "server_bytes_per_instance")
        return Workload(arguments, [row], needs_new_server=True)

    def compressions(self, label: str, options: str) -> Workload:
        arguments = self.company(0.025, f"{ONLY_DUBBO} {options}")
        row = Row(f"compressions per version of a list, {label}", "compressions_per_list")
        return Workload(arguments, [row], needs_new_server=True, measure=company.compressions)

    def restart(self, share: float) -> Workload:
        arguments = self.company(share, f"{ONLY_DUBBO} --subscriptions 0 --keepalive 0s")
        instances = self.count(round(700_000 * share))
        rows = [
            Row(f"**{instances:,} instances**: received, MB", "received_bytes", 1e6),
            Row("CPU of all nodes per instance, µs", "cpu_us_per_instance"),
            Row("resident memory before the restart, MiB", "steady_bytes", MIB),
            Row("peak during the start, as a multiple of that", "peak_ratio"),
        ]
        return Workload(arguments, rows, needs_new_server=True, measure=company.member_restart)

    def shards(self) -> Workload:
        arguments = self.company(1, "--dubbo-applications 0 --namespaces 1 --configs 0")
        rows = [
            Row("without clients: wake-ups per second", "wakeups_per_s"),
            Row("with clients: anonymous memory, MiB", "anonymous_bytes", MIB),
        ]
        return Workload(arguments, rows, needs_new_server=True, measure=company.shard_costs)

    def sized(self) -> Workload:
        arguments = self.company(1, f"--namespaces 4 --warmup 0s --hold {self.seconds(10, 3)}")
        rows = [
            Row("processes", "processes"),
            INSTANCES,
            Row("configs", "configs"),
            Row("memory limit, MiB", "limit_bytes", MIB),
            RESIDENT,
            Row("peak use of the share for data, %", "budget_share", 0.01),
            REJECTIONS,
        ]

        # Each column is another fleet.
        rows = [replace(row, has_ratio=False) for row in rows]
        return Workload(arguments, rows, needs_new_server=True, measure=company.budget_use)


def releases(*settings: str, nodes: int = 1) -> dict[str, Setup]:
    return {it: Setup(it, settings=settings, nodes=nodes) for it in ["previous", "nacre"]}


def company_tables(scale: float) -> dict[str, Table]:
    load = CompanyWorkloads(scale)
    secured = {name: Setup(name, permissions=1) for name in ["nacre", "Nacos"]}
    limited = {"nacre": Setup(permissions=1, settings=("nacre.memory.limit=2GiB",))}
    small = {"nacre": Setup(settings=("nacre.shards=16", "nacre.memory.limit=256MiB"))}
    clusters = releases("nacre.cluster.balance=false", "nacre.connection.idle-ms=900000", nodes=3)
    shards = {f"nacre.shards={it}": Setup(settings=(f"nacre.shards={it}",)) for it in [1, 64]}
    restarted = {
        "standalone node": Setup(cores=2, permissions=1),
        "member of three": Setup(cores=2, permissions=1, nodes=3),
    }
    sized = {
        name: Setup(settings=("nacre.shards=4", f"nacre.memory.limit={limit}"), options=options)
        for name, (options, limit) in SIZED_FLEETS.items()
    }

    metadata = [
        load.metadata("Dubbo's metadata", ""),
        load.metadata("metadata that never repeats", "--unique-metadata"),
    ]
    compressions = [
        load.compressions("unfiltered", ""),
        load.compressions("with `clusters=DEFAULT`", "--clusters DEFAULT"),
    ]

    return {
        "company": Table(secured, [load.running(NACOS_SCALE)]),
        "company-full": Table(limited, [load.running(1)]),
        "applications": Table({"nacre": Setup()}, [load.application_pages()]),
        "pages": Table(limited, [load.pages()]),
        "logins": Table(restarted, [load.logins(), load.fleet_after_restart()]),
        "metadata": Table(releases(), metadata),
        "compressions": Table(small, compressions),
        "restart": Table(clusters, [load.restart(0.1), load.restart(1)]),
        "spare-shards": Table(shards, [load.shards()]),
        "sizing": Table(sized, [load.sized()]),
    }
