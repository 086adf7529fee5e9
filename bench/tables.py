"""The tables of bench/figures: a column for each server setup, and rows for each workload."""

from dataclasses import dataclass

from harness import CPUS, Setup


@dataclass(frozen=True)
class Row:
    label: str
    figure: str
    # Converts the figure to the unit in the label.
    divisor: float = 1


@dataclass(frozen=True)
class Workload:
    """The generator's arguments, and the rows that a run fills."""

    # `{connections}` and `{calls}` stand for a load that saturates the server's cores.
    arguments: str
    rows: list[Row]
    # The arguments for etcd; empty if it has no equivalent.
    etcd: str = ""
    # For memory figures, because a server keeps memory from earlier runs.
    needs_new_server: bool = False


@dataclass(frozen=True)
class Table:
    columns: dict[str, Setup]
    workloads: list[Workload]


MIB = 2**20

# Label, request, etcd's equivalent, and the number of services or configs.
REQUESTS = [
    ("health check", "health-check", "", 1),
    ("query, 10 instances", "service-query", "", 1),
    ("register", "register", "", 2000),
    ("config read, 1 KiB", "config-query", "etcd-range", 1),
    ("config publish, 1 KiB", "config-publish", "etcd-put", 256),
]


def cpu(label: str) -> Row:
    return Row(f"{label}: CPU, µs", "server_cpu_us_per_request")


def latency(label: str, series: str) -> list[Row]:
    return [
        Row(f"{label}: p50, ms", f"{series}_ns_p50", 1e6),
        Row("… p99, ms", f"{series}_ns_p99", 1e6),
    ]


@dataclass(frozen=True)
class Workloads:
    """Creates workloads whose sizes and durations are multiplied by `scale`."""

    scale: float

    def count(self, full: int) -> int:
        return max(40, round(full * self.scale))

    def seconds(self, full: float) -> str:
        return f"{max(0.5, full * self.scale):g}s"

    def unary(self, request: str, options: str) -> str:
        return request and f"unary --request {request} {options} --duration {self.seconds(4)}"

    def saturating(self, driver: str = "native") -> list[Workload]:
        workloads = []
        for label, request, etcd, services in REQUESTS:
            options = f"--driver {driver} --services {services}"
            options += " --connections {connections} --in-flight {calls}"
            rows = [cpu(label), Row("… per second", "requests_per_s")]
            workloads.append(
                Workload(self.unary(request, options), rows, self.unary(etcd, options))
            )
        return workloads

    def health_check(self, label: str, options: str) -> Workload:
        rows = [cpu(f"health check, {label}"), Row("… p50, µs", "latency_ns_p50", 1e3)]
        return Workload(self.unary("health-check", options), rows)

    def production(self) -> Workload:
        arguments = f"production --applications {self.count(5000)}"
        arguments += f" --warmup {self.seconds(120)} --hold {self.seconds(60)}"
        rows = [
            Row("cores used", "server_cpu_share"),
            Row("resident memory, MiB", "server_resident_bytes", MIB),
            *latency("registration to each subscriber", "change_each"),
            *latency("config change to each listener's new content", "known"),
            *latency("keepalive", "keepalive"),
        ]
        return Workload(arguments, rows, needs_new_server=True)

    def idle(self) -> Workload:
        clients = self.count(15000)
        arguments = f"idle --clients {clients} --warmup-clients {clients // 15}"
        rows = [
            Row(f"memory of each of {clients:,} idle clients, bytes", "server_bytes_per_client"),
            Row("connection setup: CPU, µs", "server_cpu_us_per_connect"),
        ]
        return Workload(f"{arguments} --hold {self.seconds(10)}", rows, needs_new_server=True)

    def fleet(self) -> Workload:
        clients = self.count(10000)
        arguments = f"fleet --clients {clients} --settle 1s --change-every 0s"
        label = f"resident memory with {clients:,} clients that register and subscribe, MiB"
        rows = [Row(label, "server_resident_bytes", MIB)]
        return Workload(f"{arguments} --hold {self.seconds(4)}", rows, needs_new_server=True)

    def fanout(self, driver: str) -> Workload:
        subscribers = self.count(1000)
        rows = latency(f"change to each of {subscribers:,} subscribers, {driver} client", "each")
        return Workload(f"fanout --driver {driver} --subscribers {subscribers} --changes 13", rows)

    def paced_read(self) -> Workload:
        rate = self.count(2000)
        options = f"--driver h2 --rate {rate}"
        rows = latency(f"config read at {rate:,} per second, h2 client", "latency")
        rows.append(Row("resident memory, idle, MiB", "server_bytes_before", MIB))
        arguments, etcd = self.unary("config-query", options), self.unary("etcd-range", options)
        return Workload(arguments, rows, etcd, needs_new_server=True)

    def locks(self, options: str, rows: list[Row]) -> Workload:
        arguments = f"locks {options} --duration {self.seconds(4)}"
        return Workload(arguments, rows, f"{arguments} --etcd")

    def engine(self) -> list[Workload]:
        many, quiet, services = self.count(1000), self.count(5000), self.count(64000)
        listing = self.unary("service-list", f"--services {services}")
        return [
            self.idle(),
            self.health_check("1 in flight", "--connections 1 --in-flight 1"),
            self.health_check("16 connections, 64 in flight", "--connections 16 --in-flight 64"),
            self.health_check(f"{many:,} busy clients", f"--connections {many} --in-flight {many}"),
            *(
                self.health_check(
                    f"{rate:,} per second from {quiet:,} clients",
                    f"--connections {quiet} --rate {rate}",
                )
                for rate in map(self.count, [2000, 20000])
            ),
            self.fanout("native"),
            Workload(listing, [cpu(f"service list, {services:,} services")]),
        ]


def tables(scale: float) -> dict[str, Table]:
    load = Workloads(scale)
    registries = {name: Setup(name) for name in ["nacre", "Nacos", "r-nacos"]}
    etcd = {"etcd": Setup("etcd")}
    secured = {name: Setup(name, permissions=1) for name in registries}
    counts = [2**power for power in range(len(CPUS).bit_length())]
    cores = {f"{count} of {len(CPUS)} cores": Setup(cores=count) for count in counts}
    shards = {f"nacre.shards={it}": Setup(settings=(f"nacre.shards={it}",)) for it in [1, 16]}
    engines = {it: Setup(settings=(f"nacre.engine={it}",)) for it in ["io_uring", "epoll"]}
    security = {
        "neither": Setup(),
        "authentication and TLS": Setup(permissions=1),
        "both, with 200 permissions": Setup(permissions=200),
    }
    pairs = Row("256 clients, a lock each: lock and unlock pairs per second", "requests_per_s")
    locks = [
        load.locks("--clients 256", [pairs, cpu("… per pair")]),
        load.locks("--clients 8 --contended", latency("8 clients, one lock: handover", "handover")),
    ]
    return {
        "production": Table(secured, [load.production()]),
        "requests": Table(registries, load.saturating()),
        "requests-h2": Table(registries | etcd, load.saturating("h2")),
        "latency": Table(
            registries | etcd,
            [load.paced_read(), load.fleet(), load.fanout("native"), load.fanout("h2")],
        ),
        "cores": Table(cores, load.saturating()),
        "shards": Table(shards, load.saturating()[:3]),
        "security": Table(security, [load.idle(), *load.saturating()[:4]]),
        "engines": Table(engines, load.engine()),
        "locks": Table({"nacre": Setup()} | etcd, locks),
    }
