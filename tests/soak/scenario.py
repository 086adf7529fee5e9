"""The steps of a run."""

import time
from argparse import Namespace
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import sabotage
from faults import Fault, RollingRestart, plan_faults
from launcher import Node, RunError
from levels import MIB, Levels
from lists import Lists
from load import SATURATION_SECONDS, Load, add_source_addresses
from members import Members, metrics
from outages import Outages
from testbed import BINARY
from upgrade import StoredData
from verdict import Check, report
from workers import Worker
from writes import Writer

TIMELINE_BYTES_DEFAULT = 1024 * MIB
TIMELINE_BYTES = 64 * MIB
# Records that are kept for minutes or days reach their limits within the run.
SETTINGS = [
    f"nacre.timeline.max-bytes={TIMELINE_BYTES}",
    f"nacre.config.history.max-bytes={4 * MIB}",
    "nacos.naming.clean.empty-service.interval=2000",
    "nacos.naming.clean.empty-service.expired-time=5000",
]

WRITE_PAUSE_SECONDS = 0.4
SAMPLE_PAUSE_SECONDS = 1
# Five processes of the company may be in a deployment.
DEPLOYING_INSTANCES = 5 * 50
DEPLOYING_SUBSCRIPTIONS = 5 * 20


class Checks:
    def __init__(self, is_upgrade: bool) -> None:
        self.lists = Check("live instances")
        self.writes = Check("acknowledged writes")
        self.outages = Check("false outages")
        self.levels = Check("resources")
        self.data = Check("earlier data")
        # Every process stays up, the cluster recovers, and the generator finds no other fault.
        self.run = Check("the run")

        data = [self.data] if is_upgrade else []
        self.all = [self.lists, self.writes, self.outages, self.levels, *data, self.run]


class Soak:
    def __init__(self, options: Namespace, checks: Checks, cleanup: ExitStack) -> None:
        self.options = options
        self.checks = checks
        self.workers: list[Worker] = []

        old = options.upgrade_from
        self.members = Members(cleanup, old or Path(BINARY), [] if old else SETTINGS)
        add_source_addresses()
        self.lists = Lists(self.members, checks.lists)
        self.writers = [Writer(node, options.seed) for node in self.members.nodes]
        report(f"three nodes and {len(self.lists.clients)} SDK clients are running")

    def start_load(self, name: str) -> Load:
        options = [f"--scale={self.options.scale}", f"--sdk={self.options.sdk}"]
        return Load(self.members, name, self.options.generator, options)

    def measure_earlier_levels(self) -> Levels:
        _, faults = self.start_load("first-company").finish()
        if faults:
            raise RunError(f"the company has failed without any fault: {faults}")

        report("the company has come and gone once")
        # The clients' services and the beacon.
        return Levels(self.members, self.checks.levels, len(self.lists.live) + 1)

    def start_observing(self) -> None:
        self.load = self.start_load("company")
        self.outages = Outages(self.members, self.checks.outages)
        self.instances, self.subscriptions = self.members.until("the metrics", self.count_load)
        report(f"{self.instances:,.0f} instances, {self.subscriptions:,.0f} subscriptions")

        for writer in self.writers:
            self.workers.append(Worker(writer.group, writer.step, WRITE_PAUSE_SECONDS))
        for node in self.members.nodes:
            sample = partial(self.sample_node, node)
            self.workers.append(Worker(f"samples-{node.name}", sample, SAMPLE_PAUSE_SECONDS))
        self.workers.append(Worker("generator", self.load.note_saturation, SATURATION_SECONDS))

        for worker in self.workers:
            self.members.cleanup.callback(worker.stopping.set)
            self.members.monitors.append(worker.check)
        self.members.monitors.append(partial(self.lists.check_subscribers, self.load))

    def sample_node(self, node: Node) -> None:
        self.lists.sample_node(node)
        self.outages.sample_node(node)

    def count_load(self) -> tuple[float, float]:
        """The instances of the node that has the fewest, and all subscriptions."""
        totals = [metrics(node) for node in self.members.nodes]
        instances = min(it["nacre_instances"] - it["nacre_instances_retained"] for it in totals)
        return instances, sum(it["nacre_subscribers"] for it in totals)

    def has_recovered(self) -> bool:
        """Raises `OSError` with the reason if it has not."""
        for node in self.members.nodes:
            node.check_readiness()
            if metrics(node)["nacre_late"]:
                raise OSError(f"{node.name} is late")

        instances, subscriptions = self.count_load()
        if instances < self.instances - DEPLOYING_INSTANCES:
            raise OSError(f"a node has only {instances:,.0f} instances that are not retained")
        if subscriptions < self.subscriptions - DEPLOYING_SUBSCRIPTIONS:
            raise OSError(f"the nodes have only {subscriptions:,.0f} subscriptions")
        return True

    def describe_heaps(self) -> str:
        used = (node.metric("nacre_memory_used_bytes") for node in self.members.nodes)
        return "/".join(f"{it / MIB:.0f}" for it in used)

    def verify(self) -> None:
        self.lists.verify()
        self.outages.verify()
        for writer in self.writers:
            writer.verify(self.members, self.checks.writes)

    def inject(self, faults: list[Fault]) -> None:
        """Spreads the faults over the run. Each waits for the recovery from the previous one."""
        start = time.monotonic()
        seconds = self.options.minutes * 60
        for number, fault in enumerate(faults, 1):
            report(f"fault {number} of {len(faults)}: {fault}")
            fault.inject(self.members)

            lifted_at = time.monotonic()
            self.members.until("the recovery", self.has_recovered)
            recovery = f"recovered in {time.monotonic() - lifted_at:.0f} s"
            self.verify()

            resident = "/".join(str(node.memory_bytes() // MIB) for node in self.members.nodes)
            heap = self.members.until("the metrics", self.describe_heaps)
            failures = sum(len(check.failures) for check in self.checks.all)
            memory = f"heap {heap} MiB, resident {resident} MiB"
            report(f"  {recovery}; {memory}; {failures} failures so far")
            self.members.pause(start + seconds * number / len(faults) - time.monotonic())

    def stop_observing(self) -> None:
        # A live instance that is only retained would be removed later.
        for node in self.members.nodes:
            what = f"the end of all retentions on {node.name}"
            self.members.until(what, lambda it=node: it.metric("nacre_instances_retained") == 0)

        for worker in self.workers:
            worker.stop()
        self.verify()
        self.checks.writes.conclude(
            **{f"verified_through_{it.node.name}": it.verified for it in self.writers}
        )
        report(f"{sum(it.unacknowledged for it in self.writers)} writes were not acknowledged")

        self.lists.remove_beacon()
        self.outages.conclude()

        figures, faults = self.load.finish()
        self.lists.conclude(figures)
        self.load.report_figures(figures)
        for fault in faults:
            self.checks.run.fail(f"the generator reports: {fault}")

    def run(self) -> None:
        is_upgrade = self.options.upgrade_from is not None
        levels = self.measure_earlier_levels()
        data = StoredData(self.members, self.checks.data) if is_upgrade else None
        self.start_observing()

        faults = plan_faults(self.options.seed, self.options.minutes * 60)
        if data:
            data.record_timeline()
            for node in self.members.nodes:
                node.binary = Path(BINARY)
            faults = [RollingRestart([number]) for number in (1, 2, 3)]

        if self.options.sabotage:
            faults = []
            sabotage.drain_company_process(self.members)
            sabotage.remove_provider(self.members, self.lists)
            sabotage.delete_config(self.members, self.writers[0])
            sabotage.leak(self.members, self.options.generator)

        self.inject(faults)
        self.stop_observing()
        for writer in self.writers:
            writer.delete_configs(self.members)
        levels.conclude(TIMELINE_BYTES_DEFAULT if is_upgrade else TIMELINE_BYTES)

        for node in self.members.nodes:
            peak = node.memory_bytes("VmHWM") // MIB
            report(f"{node.name} since its start: {node.cpu_seconds():.0f} s of CPU, {peak} MiB")
        if data:
            data.conclude()
        self.checks.run.conclude(faults=len(faults))
