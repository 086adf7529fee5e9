"""The faults, and their choice from a seed. A fault that has no effect ends the run."""

import signal
import time
from collections.abc import Callable
from dataclasses import dataclass
from random import Random
from typing import Protocol

from launcher import Node, RunError
from members import Members, metrics
from verdict import report

INTERVAL_SECONDS = 75
MEASURE_SECONDS = 3
# A restart would hide a leak, so only this share of the run has any.
RESTARTING_SHARE = 2 / 3

ONE_NODE = ["the leader", "the first follower", "the second follower"]
ALL_NODES = "all nodes"


class Fault(Protocol):
    def inject(self, members: Members) -> None:
        """Returns when the fault has been lifted."""


def select(members: Members, target: str) -> list[Node]:
    if target == ALL_NODES:
        return members.nodes

    leader = members.leader()
    by_role = [leader, *(node for node in members.nodes if node is not leader)]
    node = by_role[ONE_NODE.index(target)]
    report(f"  {target} is {node.name}")
    return [node]


@dataclass
class CpuLimit:
    target: str
    # Of the CPU that the node was using.
    share: float
    seconds: int

    @classmethod
    def choose(cls, random: Random) -> "CpuLimit":
        target = random.choice([*ONE_NODE, ALL_NODES])
        return cls(target, random.choice([0.5, 0.25, 0.1, 0.03]), random.randint(15, 60))

    def __str__(self) -> str:
        return f"limit {self.target} to {self.share:.0%} of the CPU in use, for {self.seconds} s"

    def inject(self, members: Members) -> None:
        cgroups = {node: members.cgroups[node] for node in select(members, self.target)}
        throttled = {node: cgroup.throttled_periods() for node, cgroup in cgroups.items()}
        used = {node: node.cpu_seconds() for node in cgroups}
        members.pause(MEASURE_SECONDS)

        for node, cgroup in cgroups.items():
            cores = (node.cpu_seconds() - used[node]) / MEASURE_SECONDS
            report(f"  {node.name}: {cgroup.limit(cores * self.share)}")
        members.pause(self.seconds)

        for node, cgroup in cgroups.items():
            cgroup.lift()
            if cgroup.throttled_periods() == throttled[node]:
                raise RunError(f"the CPU limit had no effect on {node.name}")


@dataclass
class Freeze:
    target: str
    seconds: int

    @classmethod
    def choose(cls, random: Random) -> "Freeze":
        return cls(random.choice([*ONE_NODE, ALL_NODES]), random.randint(2, 45))

    def __str__(self) -> str:
        return f"freeze {self.target} for {self.seconds} s"

    def inject(self, members: Members) -> None:
        nodes = select(members, self.target)
        for node in nodes:
            node.process.send_signal(signal.SIGSTOP)
        members.pause(self.seconds)
        for node in nodes:
            node.process.send_signal(signal.SIGCONT)


@dataclass
class SlowDisk:
    target: str
    delay_ms: int
    seconds: int

    @classmethod
    def choose(cls, random: Random) -> "SlowDisk":
        target = random.choice([*ONE_NODE, ALL_NODES])
        return cls(target, random.choice([100, 500, 2_000, 5_000]), random.randint(15, 45))

    def __str__(self) -> str:
        return f"delay each fsync of {self.target} by {self.delay_ms} ms, for {self.seconds} s"

    def inject(self, members: Members) -> None:
        def sync_seconds(node: Node) -> float:
            totals = members.until("the metrics", lambda: metrics(node))
            return totals["nacre_store_fsync_seconds_total"]

        before = {node: sync_seconds(node) for node in select(members, self.target)}
        for node in before:
            members.sync_delay_file(node).write_text(str(self.delay_ms))
        members.pause(self.seconds)

        for node in before:
            members.sync_delay_file(node).unlink()
        for node, earlier in before.items():
            if sync_seconds(node) - earlier < self.seconds / 10:
                raise RunError(f"the slow disk had no effect on {node.name}; is its binary static?")


@dataclass
class Kill:
    target: str
    seconds: int

    @classmethod
    def choose(cls, random: Random) -> "Kill":
        return cls(random.choice(ONE_NODE), random.randint(0, 45))

    def __str__(self) -> str:
        return f"kill {self.target}, and start it after {self.seconds} s"

    def inject(self, members: Members) -> None:
        [node] = select(members, self.target)
        node.kill()
        time.sleep(self.seconds)
        members.start(node)
        node.wait_until_ready()


@dataclass
class RollingRestart:
    order: list[int]

    @classmethod
    def choose(cls, random: Random) -> "RollingRestart":
        return cls(random.sample([1, 2, 3], 3))

    def __str__(self) -> str:
        return f"restart the nodes {self.order}, each as soon as the previous one is ready"

    def inject(self, members: Members) -> None:
        for number in self.order:
            node = members.nodes[number - 1]
            node.stop()
            members.start(node)
            node.wait_until_ready()
            report(f"  {node.name} is ready")


Chooser = Callable[[Random], Fault]
SLOWING: list[Chooser] = [CpuLimit.choose, Freeze.choose, SlowDisk.choose]
ALL_KINDS: list[Chooser] = [*SLOWING, Kill.choose, RollingRestart.choose]


def plan_faults(seed: int, seconds: float) -> list[Fault]:
    """Rounds with one fault of each kind. The first round is always complete."""
    random = Random(seed)
    count = max(len(ALL_KINDS), int(seconds / INTERVAL_SECONDS))
    faults: list[Fault] = []
    while len(faults) < count:
        may_restart = not faults or len(faults) + len(ALL_KINDS) <= count * RESTARTING_SHARE
        kinds = ALL_KINDS if may_restart else SLOWING
        faults += [choose(random) for choose in random.sample(kinds, len(kinds))]
    return faults[:count]
