"""Memory, descriptors and disk must return to their earlier level.

Both levels are measured after the company has come and gone, at first without any fault.
"""

import os
import time
from collections.abc import Iterator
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
    # Without the timeline, the instances file and the log, which grow up to their limits.
    disk_mib: float

    def __str__(self) -> str:
        return ", ".join(f"{name} {value:.0f}" for name, value in self._asdict().items())


# The caches of the log and of the state file have 4 MiB each, and the history fills its limit.
# The nine SDK clients may all have moved to one node.
GROWTH_MAX = Level(heap_mib=12, resident_mib=48, descriptors=16, disk_mib=32)
# A page of the allocator stays resident while it has one live block, such as a config that was
# published under load. So a node may keep this share of the memory that the company took.
KEPT_SHARE_MAX = 0.5
# A compressed snapshot of the company, and the changes that may follow it.
INSTANCES_FILE_BYTES_MAX = (32 + 128) * MIB
# The entries that are kept for other members, those since the last checkpoint, the free slots, and
# the two slots that are partly used. See src/storage/raft/limits.rs.
LOG_BYTES_MAX = (32 + 8 + 16 + 4) * MIB


def stat_files(directory: Path, suffixes: tuple[str, ...] = ("",)) -> Iterator[os.stat_result]:
    for parent, _, names in os.walk(directory):
        for name in (it for it in names if it.endswith(suffixes)):
            # A node replaces its files while it runs.
            with suppress(FileNotFoundError):
                yield Path(parent, name).stat()


def disk_bytes(directory: Path) -> int:
    return sum(it.st_blocks * 512 for it in stat_files(directory))


def timeline_bytes(node: Node) -> int:
    """Its limit counts the lengths of the files with events and of their indexes."""
    return sum(it.st_size for it in stat_files(node.data / "timeline", (".events", ".index")))


def instances_file_bytes(node: Node) -> int:
    return (node.data / "instances").stat().st_blocks * 512


def log_bytes(node: Node) -> int:
    return (node.data / "raft/log.wal").stat().st_blocks * 512


def measure(node: Node) -> Level:
    totals = metrics(node)
    # The sockets of an io_uring have no descriptor.
    descriptors = len(os.listdir(f"/proc/{node.process.pid}/fd")) + totals["nacre_connections"]
    limited_bytes = disk_bytes(node.data / "timeline") + instances_file_bytes(node) + log_bytes(node)
    return Level(
        heap_mib=node.metric("nacre_memory_used_bytes") / MIB,
        resident_mib=node.memory_bytes("RssAnon") / MIB,
        descriptors=descriptors,
        disk_mib=(disk_bytes(node.data) - limited_bytes) / MIB,
    )


def allowed_growth(node: Node) -> Level:
    """Call it when the company has come and gone."""
    taken_mib = (node.memory_bytes("VmHWM") - node.memory_bytes()) / MIB
    resident_mib = max(GROWTH_MAX.resident_mib, round(KEPT_SHARE_MAX * taken_mib))
    return GROWTH_MAX._replace(resident_mib=resident_mib)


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
        self.growth_max = {node: allowed_growth(node) for node in members.nodes}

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
            for name, old, new, allowed in zip(
                Level._fields, self.before[node], level, self.growth_max[node]
            )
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
            for name, size, limit in [
                ("timeline", timeline_bytes(node), timeline_bytes_max),
                ("instances file", instances_file_bytes(node), INSTANCES_FILE_BYTES_MAX),
                ("log", log_bytes(node), LOG_BYTES_MAX),
            ]:
                report(f"the {name} of {node.name}: {size // MIB} MiB")
                if size > limit:
                    self.check.fail(f"the {name} of {node.name} exceeds its limit: {size:,} bytes")

        self.check.conclude(levels_compared=sum(map(len, after.values())))
