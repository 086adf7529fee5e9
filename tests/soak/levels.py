"""Memory, descriptors and disk must return to their earlier level.

Both levels are measured after the company has come and gone, at first without any fault.
"""

import os
import time
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from launcher import Node
from members import Members, metrics
from verdict import Check, report

MIB = 1 << 20
# A checkpoint and the return of free memory happen within this time.
SETTLE_SECONDS = 15
SETTLE_SECONDS_MAX = 180


class Level(NamedTuple):
    heap_mib: float
    resident_mib: float
    descriptors: float
    # Without the timeline, which grows up to its limit.
    disk_mib: float

    def __str__(self) -> str:
        return ", ".join(f"{name} {value:.0f}" for name, value in self._asdict().items())


# The caches of the log and of the state file have 4 MiB each, and the history fills its limit.
# The nine SDK clients may all have moved to one node.
GROWTH_MAX = Level(heap_mib=12, resident_mib=48, descriptors=16, disk_mib=48)


def disk_bytes(directory: Path) -> int:
    total = 0
    for parent, _, names in os.walk(directory):
        for name in names:
            # A node replaces its files while it runs.
            with suppress(FileNotFoundError):
                total += Path(parent, name).stat().st_blocks * 512
    return total


def measure(node: Node) -> Level:
    totals = metrics(node)
    # The sockets of an io_uring have no descriptor.
    descriptors = len(os.listdir(f"/proc/{node.process.pid}/fd")) + totals["nacre_connections"]
    return Level(
        heap_mib=node.metric("nacre_memory_used_bytes") / MIB,
        resident_mib=node.memory_bytes("RssAnon") / MIB,
        descriptors=descriptors,
        disk_mib=(disk_bytes(node.data) - disk_bytes(node.data / "timeline")) / MIB,
    )


class Levels:
    """Measures the earlier level. `services` are those that outlast the company."""

    def __init__(self, members: Members, check: Check, services: int) -> None:
        self.members = members
        self.check = check
        self.services = services

        self.wait_until_company_is_gone()
        members.pause(SETTLE_SECONDS)
        self.before = self.measure_all()
        self.report("before", self.before)

    def wait_until_company_is_gone(self) -> None:
        def is_gone(node: Node) -> bool:
            counts = [node.metric("nacre_instances"), node.metric("nacre_services")]
            return max(counts) <= self.services

        what = "the removal of the company's instances and services"
        self.members.until(what, lambda: all(map(is_gone, self.members.nodes)))

    def measure_all(self) -> dict[Node, Level]:
        nodes = self.members.nodes
        return self.members.until("the metrics", lambda: {node: measure(node) for node in nodes})

    def report(self, label: str, levels: dict[Node, Level]) -> None:
        for node, level in levels.items():
            report(f"{label}, {node.name}: {level}")

    def find_excess(self, levels: dict[Node, Level]) -> list[str]:
        return [
            f"{name} of {node.name} rose from {old:.0f} to {new:.0f}, by more than {allowed}"
            for node, level in levels.items()
            for name, old, new, allowed in zip(Level._fields, self.before[node], level, GROWTH_MAX)
            if new > old + allowed
        ]

    def conclude(self, timeline_bytes_max: int) -> None:
        self.wait_until_company_is_gone()

        deadline = time.monotonic() + SETTLE_SECONDS_MAX
        while self.find_excess(after := self.measure_all()) and time.monotonic() < deadline:
            self.members.pause(1)

        self.report("after", after)
        for excess in self.find_excess(after):
            self.check.fail(excess)
        for node in after:
            size = disk_bytes(node.data / "timeline")
            if size > timeline_bytes_max:
                self.check.fail(f"the timeline of {node.name} exceeds its limit: {size:,} bytes")

        self.check.conclude(levels_compared=sum(map(len, after.values())))
