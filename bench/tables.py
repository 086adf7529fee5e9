"""The tables of bench/figures: a column for each server setup, and rows for each workload."""

import os
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

import http_requests
from harness import CPUS, Figures, Server, Setup

# Under the production load, Nacos' CPU use falls for about three minutes as its JVM compiles.
JVM_WARMUP_SECONDS = 210
# The warm-up of Nacos with each kind of request at saturation.
JVM_REQUEST_WARMUP_SECONDS = 60


@dataclass(frozen=True)
class Row:
    label: str
    figure: str
    # Converts the figure to the unit in the label.
    divisor: float = 1
    # False if the columns are not comparable, as for the size of the load.
    has_ratio: bool = True


@dataclass(frozen=True)
class Workload:
    """The generator's arguments, and the rows that a run fills."""

    # `{connections}` and `{calls}` stand for a load that saturates the server's cores.
    arguments: str
    rows: list[Row]
    # The arguments for etcd or the echo, which lack the Nacos protocol; empty without an equivalent.
    foreign: str = ""
    # For memory figures, because a server keeps memory from earlier runs.
    needs_new_server: bool = False
    # The time before the measurement, if the scenario has one; and that for a cold JVM.
    warmup: str = ""
    jvm_warmup: str = ""
    # A measurement that does more than run the generator with the arguments.
    measure: Callable[[Server, list[str], Path], Figures] | None = None
    # Derives this workload's server from the column's. Every workload of the table then needs a
    # new server.
    adapt_setup: Callable[[Setup], Setup] = lambda setup: setup

    def run(self, server: Server, arguments: str, out: Path) -> Figures:
        if self.measure:
            return self.measure(server, arguments.split(), out)
        return server.run(arguments, out)

    def arguments_for(self, setup: Setup, is_warm: bool) -> str:
        """`is_warm`: whether the server has just run this workload."""
        arguments = self.foreign if setup.product in ["etcd", "echo"] else self.arguments
        warmup = self.jvm_warmup if setup.product == "Nacos" and not is_warm else self.warmup
        if arguments and warmup:
            arguments += f" --warmup {warmup}"
        return arguments.format(connections=16 * setup.cores, calls=256 * setup.cores)


@dataclass(frozen=True)
class Table:
    columns: dict[str, Setup]
    workloads: list[Workload]
    # The column whose rounds share one server, which is slow to start and to warm up.
    shared_column: str = ""


MIB = 2**20
SATURATING = "--connections {connections} --in-flight {calls}"

# The request of each label, etcd's equivalent, and the number of services or configs.
REQUESTS = {
    "health check": ("health-check", "", 1),
    "query, 10 instances": ("service-query", "", 1),
    "register": ("register", "", 2000),
    "config read, 1 KiB": ("config-query", "etcd-range", 1),
    "config publish, 1 KiB": ("config-publish", "etcd-put", 256),
}
HEALTH_CHECK, QUERY, REGISTER, READ, PUBLISH = REQUESTS

# The sizes of a health check and of its response.
KEEPALIVE_SIZES = ("--request-bytes", "102", "--answer-bytes", "111")

# The sends of nacre per returning client, and the mean bytes received and sent for each. From
# `nacre_sends_total`, `nacre_received_bytes_total` and `nacre_sent_bytes_total`.
RETURN_ROUND_TRIPS = 5
RETURN_SIZES = ("--request-bytes", "252", "--answer-bytes", "425")


def cpu(label: str) -> Row:
    return Row(f"{label}: CPU, µs", "server_cpu_us_per_request")


def latency(label: str, series: str) -> list[Row]:
    return [
        Row(f"{label}: p50, ms", f"{series}_ns_p50", 1e6),
        Row("… p99, ms", f"{series}_ns_p99", 1e6),
    ]


SENT = Row("sent to clients, KB per second", "received_bytes_per_second", 1e3)


def cluster_rows(change: str) -> list[Row]:
    return [
        Row("cores used, all nodes", "server_cpu_share"),
        Row("resident memory per node, MiB", "node_resident_bytes", MIB),
        *latency(f"{change} to each subscriber", "change_each"),
    ]


@dataclass(frozen=True)
class Workloads:
    """Creates workloads whose sizes and durations are multiplied by `scale`."""

    scale: float

    def count(self, full: int) -> int:
        return max(40, round(full * self.scale))

    def seconds(self, full: float, least: float = 0.5) -> str:
        return f"{max(least, full * self.scale):g}s"

    def timed(self, arguments: str, rows: list[Row], foreign: str = "", jvm: int = 0) -> Workload:
        duration = f" --duration {self.seconds(1.5)}"
        foreign = foreign and foreign + duration
        return Workload(arguments + duration, rows, foreign, False, "0.5s", self.seconds(jvm))

    def saturating(self, *labels: str, jvm: int = 0) -> list[Workload]:
        workloads = []
        for label in labels:
            request, _, services = REQUESTS[label]
            arguments = f"unary --request {request} --services {services} {SATURATING}"
            rows = [cpu(label), Row("… per second", "requests_per_s")]
            workloads.append(self.timed(arguments, rows, jvm=jvm))
        return workloads

    def h2(self, label: str) -> Workload:
        request, etcd, services = REQUESTS[label]
        unary = f"unary --driver h2 --services {services} {SATURATING} --request"
        rows = [cpu(f"{label}, h2 client")]
        return self.timed(f"{unary} {request}", rows, etcd and f"{unary} {etcd}", jvm=3)

    def health_check(self, label: str, options: str, echo: str = "") -> Workload:
        rows = [cpu(label), Row("… p50, µs", "latency_ns_p50", 1e3)]
        return self.timed(f"unary --request health-check {options}", rows, echo)

    def keepalives(self, rate: int) -> Workload:
        rate, clients = self.count(rate), self.count(5000)
        label = f"{rate:,} per second from {clients:,} clients"
        options = f"--connections {clients} --rate {rate}"
        return self.health_check(label, options, f"echo {options}")

    def production(self) -> Workload:
        arguments = f"production --applications {self.count(5000)} --hold {self.seconds(15, 3)}"
        rows = [
            Row("cores used", "server_cpu_share"),
            Row("resident memory, MiB", "server_resident_bytes", MIB),
            Row("… before the first client, MiB", "bytes_before", MIB),
            *latency("registration to each subscriber", "change_each"),
            *latency("config change to each listener's new content", "known"),
            *latency("keepalive", "keepalive"),
            SENT,
        ]
        warmups = self.seconds(5), self.seconds(JVM_WARMUP_SECONDS)
        return Workload(f"{arguments} --keep-configs", rows, "", True, *warmups)

    def clustered(self, applications: int) -> Workload:
        arguments = f"production --applications {self.count(applications)} --keep-configs"
        arguments += f" --hold {self.seconds(15, 3)}"
        warmups = self.seconds(5), self.seconds(JVM_WARMUP_SECONDS)
        return Workload(arguments, [*cluster_rows("registration"), SENT], "", True, *warmups)

    def rest(self) -> Workload:
        row = Row("without clients: CPU per node, ms per second", "node_cpu_ms_per_s")
        return Workload(f"rest {self.seconds(6)}", [row], needs_new_server=True)

    def writes(self) -> Workload:
        """Long enough to include several checkpoints."""
        unary = f"unary --driver h2 --services 256 {SATURATING} --duration {self.seconds(6)}"
        rows = [cpu("write of 1 KiB, all nodes"), Row("… per second", "requests_per_s")]
        publish, put = f"{unary} --request config-publish", f"{unary} --request etcd-put"
        return Workload(publish, rows, put, warmup="1s")

    def dubbo(self) -> Workload:
        clients = self.count(500)
        arguments = (
            f"churn --clients {clients} --each 100 --metadata-bytes 1024 --warmup-clients 10"
        )
        rows = [
            Row(
                "first registration of the fleet: CPU per application, ms",
                "server_cpu_us_per_whole_client",
                1e3,
            ),
            *cluster_rows("metadata change"),
        ]
        return Workload(f"{arguments} --settle 1s --hold {self.seconds(10, 3)}", rows, "", True)

    def disconnects(self, full: int) -> Workload:
        count = self.count(full)
        rows = [
            Row(
                f"{count:,} clients vanish: slowest keepalive of others, ms", "latency_ns_max", 1e6
            ),
            Row("… until their instances are removed, s", "removal_s"),
        ]
        return Workload(f"disconnects {count}", rows, needs_new_server=True)

    def returning(self) -> Workload:
        clients = self.count(30_000)
        echo = f"echo --connections {clients} --setup-round-trips {RETURN_ROUND_TRIPS}"
        rows = [Row("connect, register and subscribe: CPU, µs", "server_cpu_us_per_whole_client")]
        return Workload(f"returns {clients}", rows, f"{echo} --warmup 0s --duration 0.5s", True)

    def http(self) -> list[Workload]:
        labels = {"heartbeat": "heartbeat", "list": "list, 10 instances", "config": READ}
        jvm = JVM_REQUEST_WARMUP_SECONDS
        timed = [self.timed(f"http {it}", [cpu(label)], jvm=jvm) for it, label in labels.items()]
        return [replace(it, measure=http_requests.measure) for it in timed]

    def idle(self) -> Workload:
        clients = self.count(30000)
        arguments = f"idle --clients {clients} --warmup-clients {clients // 10}"
        rows = [
            Row(f"memory of each of {clients:,} idle clients, bytes", "server_bytes_per_client"),
            Row("connection setup: CPU, µs", "server_cpu_us_per_connect"),
        ]
        # The server returns free memory for 3 s after a burst of connections.
        return Workload(f"{arguments} --settle {self.seconds(4)} --hold 0s", rows, "", True)

    def handshakes(self) -> Workload:
        rows = [Row(f"{kind} handshake: CPU, µs", f"{kind}_us") for kind in ["full", "resumed"]]
        return Workload(f"handshakes {self.count(500)}", rows)

    def polls(self) -> Workload:
        count = self.count(5000)
        row = Row(f"memory of each of {count:,} pending long polls, KiB", "bytes_per_poll", 1024)
        return Workload(f"polls {count}", [row], needs_new_server=True)

    def rolling(self) -> Workload:
        size = self.count(5000)
        arguments = f"rolling --instances {size} --subscribers {size} --idle-priority"
        rows = [
            Row(
                "other services' push latency before the deployment: p99, ms",
                "beside_quiet_ns_p99",
                1e6,
            ),
            Row("… during the deployment, ms", "beside_ns_p99", 1e6),
            Row("… ratio", "beside_p99_ratio"),
            Row("last batch to each subscriber's final list: p50, s", "final_list_ns_p50", 1e9),
            Row("… maximum, s", "final_list_ns_max", 1e9),
            Row("sent to all subscribers, GB", "received_bytes", 1e9),
            Row("peak resident memory, MiB", "peak_bytes", MIB),
        ]
        return Workload(f"{arguments} --quiet {self.seconds(4)} --every {self.seconds(3)}", rows)

    def deployment(self, framework: str) -> Workload:
        size = self.count(200)
        subscribers = int(os.environ.get("SUBSCRIBERS", size))
        arguments = (
            f"deployment --instances {size} --subscribers {subscribers}"
            f" --batch {size // 4} --every {self.seconds(8.5)} --staggered --isolated-changes 3"
            f" --metadata {framework.lower()} --bystanders 1 --bystander-every 0s --quiet 2s"
        )
        rows = [
            Row(f"**{framework}**: pushes per subscriber", "lists", subscribers),
            Row("received per subscriber, MB", "received_bytes", subscribers * 1e6),
            Row("CPU of the Java subscriber, s", "java_cpu_s"),
            *latency("removal to each subscriber", "removal"),
            *latency("addition to each subscriber", "addition"),
            Row("isolated change to each subscriber: p50, ms", "isolated_ns_p50", 1e6),
        ]
        return Workload(arguments, rows)

    def aging(self) -> Workload:
        count = self.count(20_000)
        rows = [
            Row("resident memory per node, new, MiB", "new_node_bytes", MIB),
            Row(f"… after {count:,} writes, MiB", "aged_node_bytes", MIB),
            Row("largest growth of a node, MiB", "growth_bytes_max", MIB),
        ]
        return Workload(f"aging {count}", rows, needs_new_server=True)

    def engine(self) -> list[Workload]:
        many = self.count(1000)
        busy = f"--connections {many} --in-flight {many}"
        fanout = latency(f"change to each of {many:,} subscribers", "each")
        return [
            self.health_check("health check, 1 in flight", "--connections 1 --in-flight 1"),
            self.health_check(f"health check, {many:,} busy clients", busy),
            Workload(f"fanout --subscribers {many} --changes 10", fanout),
        ]

    def locks(self) -> list[Workload]:
        pairs = Row("256 clients, a lock each: lock and unlock pairs per second", "requests_per_s")
        runs = {
            "locks --clients 256": [pairs, cpu("… per pair")],
            "locks --clients 8 --contended": latency("8 clients, one lock: handover", "handover"),
        }
        return [self.timed(it, rows, f"{it} --etcd") for it, rows in runs.items()]


def tables(scale: float) -> dict[str, Table]:
    load = Workloads(scale)
    nacre, etcd = {"nacre": Setup()}, {"etcd": Setup("etcd")}
    registries = {name: Setup(name) for name in ["nacre", "Nacos", "r-nacos"]}
    secured = {name: Setup(name, permissions=1) for name in ["nacre", "Nacos"]}
    counts = [2**power for power in range(len(CPUS).bit_length())]
    cores = {f"{count} of {len(CPUS)} cores": Setup(cores=count) for count in counts}
    shards = {f"nacre.shards={it}": Setup(settings=(f"nacre.shards={it}",)) for it in [1, 16]}
    engines = {it: Setup(settings=(f"nacre.engine={it}",)) for it in ["io_uring", "epoll"]}
    security = {"neither": Setup(), "authentication and TLS": Setup(permissions=1)}
    roles = {"1 permission": Setup(permissions=1), "200 permissions": Setup(permissions=200)}
    keys = {"P-256": Setup(permissions=1), "RSA-2048": Setup(permissions=1, is_rsa=True)}
    echo = {"bare echo": Setup("echo", settings=KEEPALIVE_SIZES)}
    returns = {"bare echo": Setup("echo", settings=RETURN_SIZES)}
    sizes = {"1 node": Setup(), "3 nodes": Setup(nodes=3)}
    clusters = {name: Setup(name, cores=2, nodes=3) for name in ["nacre", "Nacos"]}
    stores = {name: Setup(name, nodes=3) for name in ["nacre", "etcd"]}
    patient = {"nacre": Setup(settings=("nacre.connection.idle-ms=900000",))}
    apis = {name: Setup(name) for name in ["nacre", "Nacos"]}
    linked = {"nacre": Setup(link_mbit_per_s=1000)}
    pushers = {name: Setup(name, cores=2) for name in ["nacre", "Nacos"]}
    deployments = [load.deployment("Spring"), load.deployment("Dubbo")]
    requests = load.saturating(*REQUESTS, jvm=JVM_REQUEST_WARMUP_SECONDS)
    requests += map(load.h2, [QUERY, READ, PUBLISH])
    return {
        "cluster": Table(clusters, [load.clustered(1000)]),
        "aging": Table({"nacre": clusters["nacre"]}, [load.aging()]),
        "nodes": Table(sizes, [load.clustered(5000), load.rest()]),
        "writes": Table(stores, [load.writes()]),
        "dubbo": Table(sizes, [load.dubbo()]),
        "disconnects": Table(patient, [load.disconnects(300_000)]),
        "returns": Table(returns | nacre, [load.returning()]),
        "http": Table(apis, load.http(), shared_column="Nacos"),
        "production": Table(secured, [load.production()]),
        "requests": Table(registries | etcd, requests, shared_column="Nacos"),
        "keepalives": Table(echo | nacre, [load.keepalives(2000), load.keepalives(20000)]),
        "shards": Table(shards, load.saturating(QUERY, REGISTER)),
        "security": Table(security, [load.idle(), *load.saturating(QUERY, REGISTER)]),
        "permissions": Table(roles, load.saturating(QUERY)),
        "handshakes": Table(keys, [load.handshakes()]),
        "polls": Table(nacre, [load.polls()]),
        "rolling": Table(nacre, [load.rolling()]),
        "link": Table(linked, [load.rolling()]),
        "deployment": Table(pushers, deployments, shared_column="Nacos"),
        "cores": Table(cores, load.saturating(QUERY, REGISTER)),
        "engines": Table(engines, load.engine()),
        "locks": Table(nacre | etcd, load.locks()),
    }
