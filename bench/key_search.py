"""The table of bench/figures that searches the configs of `company` by key."""

import json
import time
from pathlib import Path
from statistics import median
from urllib.parse import urlencode

from company import holding
from harness import PORT, Figures, Server, Setup, http, read_result
from launcher import RunError
from tables import Row, Table, Workload

TYPICAL_KEY = "spring.data.redis.host"
UNIVERSAL_KEY = "app.rate-limit"
HEALTH_CHECKS = "unary --request health-check --connections 16 --rate 1000 --warmup 1s --duration 5s"


def search(route: str, **parameters: str) -> tuple[float, int]:
    """Reads all pages. Returns the seconds until their arrival, and the number of configs found."""
    seconds = 0.0
    found = 0
    cursor: str | None = ""
    while cursor is not None:
        query = urlencode({**parameters, "from": cursor})
        start = time.monotonic()
        response = http(PORT, f"/nacos/v3/console/nacre/{route}?{query}")
        seconds += time.monotonic() - start

        page = json.loads(response)["data"]
        found += len(page["configs"])
        cursor = page["next"]

    if not found:
        raise RunError(f"{route} found nothing")
    return seconds, found


def median_seconds(route: str, **parameters: str) -> float:
    return median(search(route, **parameters)[0] for _ in range(3))


def measure(server: Server, arguments: list[str], out: Path) -> Figures:
    with holding(server, arguments, out):
        by_text = median_seconds("find", text="6379", contents="true", pageSize="500")
        typical = median_seconds("keys/search", key=TYPICAL_KEY)

        cpu_before = server.cpu_seconds()
        universal, configs = search("keys/search", key=UNIVERSAL_KEY)
        universal_cpu = server.cpu_seconds() - cpu_before

        alone = server.generate(HEALTH_CHECKS.split(), out / "alone")
        with server.generator(HEALTH_CHECKS.split(), out / "searching") as generator:
            while generator.poll() is None:
                search("keys/search", key=TYPICAL_KEY)
        searching = read_result(out / "searching")

    return {
        "configs": configs,
        "typical_s": typical,
        "text_ratio": typical / by_text,
        "universal_s": universal,
        "universal_cpu_s": universal_cpu,
        "check_ns": searching["latency_ns_p99"],
        "check_ratio": searching["latency_ns_p99"] / alone["latency_ns_p99"],
    }


def key_search_tables(scale: float) -> dict[str, Table]:
    rows = [
        Row("configs", "configs"),
        Row("search for a key that a tenth of them have, s", "typical_s"),
        Row("… relative to a text search with as many results", "text_ratio"),
        Row("search for a key that all have, s", "universal_s"),
        Row("… CPU time, s", "universal_cpu_s"),
        Row("health checks during continuous searches: p99, ms", "check_ns", 1e6),
        Row("… relative to no searches", "check_ratio"),
    ]
    arguments = f"company --scale {scale:g} --dubbo-applications 0"
    workload = Workload(arguments, rows, needs_new_server=True, measure=measure)
    return {"key-search": Table({"nacre": Setup()}, [workload])}
