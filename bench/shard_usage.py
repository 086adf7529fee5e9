"""Measures the CPU time and the longest turn of each shard of nacre during a load."""

import re
import time
import urllib.parse
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from harness import Figures, Server, http
from launcher import RunError, process_cpu_seconds

# The server may forget a turn after this time.
WINDOW_SECONDS_MAX = 60


def shard_cpu_ms(pid: int) -> list[float]:
    """In the order of the shards, whose threads are numbered by shard or by CPU."""
    threads = []
    for task in Path(f"/proc/{pid}/task").iterdir():
        try:
            name = (task / "comm").read_text()
        except (FileNotFoundError, ProcessLookupError):
            # A helper thread has ended.
            continue

        if found := re.fullmatch(r"core-(\d+)\n", name):
            cpu_ns = int((task / "schedstat").read_text().split()[0])
            threads.append((int(found[1]), cpu_ns / 1e6))
    return [cpu_ms for _, cpu_ms in sorted(threads)]


def longest_turns_ms(port: int) -> list[float]:
    text = http(port, "/nacos/actuator/prometheus").decode()
    values = re.findall(r"^nacre_core_longest_turn_seconds\S* (\S+)$", text, re.MULTILINE)
    return [float(it) * 1e3 for it in values]


def write_shards(cpu_ms: list[list[float]], turns_ms: list[list[float]], file: Path) -> None:
    lines = ["node\tshard\tcpu_ms\tshare\tlongest_turn_ms\n"]
    for node, (times, turns) in enumerate(zip(cpu_ms, turns_ms)):
        for shard, (used, turn) in enumerate(zip(times, turns, strict=True)):
            lines.append(f"{node}\t{shard}\t{used:.1f}\t{used / sum(times):.4f}\t{turn:.2f}\n")

    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text("".join(lines))


@contextmanager
def measuring_shards(server: Server, out: Path) -> Iterator[Figures]:
    """Measures the block, and then fills in the figures. In a cluster, the worst node counts.

    The values of every shard go to `shards.tsv` in `out`.
    """
    query = urllib.parse.urlencode(server.credentials("nacos"))
    for port in server.setup.ports():
        # This also resets the longest turns.
        http(port, f"/nacos/v3/admin/core/ops/histograms?{query}", "DELETE")

    figures: Figures = {}
    before = [shard_cpu_ms(pid) for pid in server.pids]
    process_before = [process_cpu_seconds(pid) for pid in server.pids]
    start = time.monotonic()
    yield figures

    seconds = time.monotonic() - start
    process_after = [process_cpu_seconds(pid) for pid in server.pids]
    after = [shard_cpu_ms(pid) for pid in server.pids]
    turns_ms = [longest_turns_ms(port) for port in server.setup.ports()]
    if seconds > WINDOW_SECONDS_MAX:
        raise RunError(f"the load took {seconds:.0f} s, so its longest turn may have expired")

    cpu_ms = [[new - old for old, new in zip(*it, strict=True)] for it in zip(before, after)]
    process_ms = [(new - old) * 1e3 for old, new in zip(process_before, process_after)]
    write_shards(cpu_ms, turns_ms, out / "shards.tsv")
    figures["busiest_share"] = max(max(it) / total for it, total in zip(cpu_ms, process_ms))
    figures["longest_turn_ms"] = max(map(max, turns_ms))
    figures["cpu_ms_per_s"] = sum(process_ms) / seconds
    figures["window_s"] = seconds
