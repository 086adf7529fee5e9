"""The table `applications` of bench/figures: `nacre app` under the whole company."""

import asyncio
import time
import urllib.request
from pathlib import Path
from statistics import median

from company import holding
from harness import PORT, SETTLE_SECONDS, Figures, Server
from naming_client import ClientPool, run_load
from tables import Row
from wide_outage import WATCH_SECONDS, probe

TARGETS = {
    "list": "applications?namespaceId=team-01",
    "page": "application?namespaceId=team-01&name=app-001",
}

ROWS = [
    Row("list of a namespace, median, ms", "list_median", 1e-3),
    Row("… maximum, ms", "list_max", 1e-3),
    Row("one application, median, ms", "page_median", 1e-3),
    Row("… maximum, ms", "page_max", 1e-3),
    Row("keepalive of another client before, p99, ms", "before_p99", 1e-3),
    Row("… during continuous requests, ms", "during_p99", 1e-3),
]


def request_continuously() -> Figures:
    seconds: dict[str, list[float]] = {name: [] for name in TARGETS}
    end = time.monotonic() + WATCH_SECONDS
    while time.monotonic() < end:
        for name, target in TARGETS.items():
            start = time.monotonic()
            url = f"http://127.0.0.1:{PORT}/nacos/v3/console/nacre/{target}"
            with urllib.request.urlopen(url) as response:
                response.read()
            seconds[name].append(time.monotonic() - start)

    medians = {f"{name}_median": median(times) for name, times in seconds.items()}
    return medians | {f"{name}_max": max(times) for name, times in seconds.items()}


def p99(latencies: list[float]) -> float:
    return sorted(latencies)[len(latencies) * 99 // 100]


def measure(server: Server, arguments: list[str], out: Path) -> Figures:
    async def load(pool: ClientPool) -> Figures:
        client = await pool.connect(PORT)
        before = await probe(client)
        during, times = await asyncio.gather(probe(client), asyncio.to_thread(request_continuously))
        return times | {"before_p99": p99(before), "during_p99": p99(during)}

    with holding(server, arguments, out):
        time.sleep(SETTLE_SECONDS)
        return run_load(server, load)
