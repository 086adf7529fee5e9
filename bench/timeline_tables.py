"""The tables of bench/figures about the timeline."""

import json
import shutil
import subprocess
import time
from dataclasses import replace
from pathlib import Path
from typing import Any

from company_tables import CompanyWorkloads
from harness import (
    PASSWORD,
    PORT,
    SETTLE_SECONDS,
    Figures,
    Server,
    Setup,
    http,
    log_in,
    metric,
    wait_for,
)
from launcher import RunError, start_nodes
from tables import MIB, PUBLISH, REGISTER, Row, Table, Workload

ROUTE = "/nacos/v3/console/nacre/timeline"
SERVICE = "namespaceId=team-7&serviceName=com.example.Service7"
DAY_MS = 86_400_000

# The user and the request of each row.
QUERIES = {
    "first page": ("nacos", "?since=0"),
    "a service's last day": ("nacos", f"?{SERVICE}&since={{day}}"),
    "a service's week": ("nacos", f"?{SERVICE}"),
    "a namespace": ("nacos", "?namespaceId=team-7"),
    "an address": ("nacos", "?address=10.0.0.7"),
    "a user": ("nacos", "?user=user-0"),
    "a rare kind": ("nacos", "?kind=node-started"),
    "first page, for a reader of one service": ("reader", "?since=0"),
    "chart of the week": ("nacos", "/histogram?since={week}"),
}


def fetch(target: str) -> Any:
    return json.loads(http(PORT, ROUTE + target))["data"]


def create_reader(token: str) -> None:
    resource = "team-7:*:naming/com.example.Service7"
    for path, form in {
        "users": {"username": "reader", "password": PASSWORD},
        "roles": {"username": "reader", "role": "reader"},
        "permissions": {"role": "reader", "resource": resource, "action": "r"},
    }.items():
        http(PORT, f"/nacos/v1/auth/{path}", accessToken=token, **form)


def queries(server: Server, arguments: list[str], _out: Path) -> Figures:
    """Replaces the node's timeline by a generated one, and queries that."""
    [node] = server.nodes
    create_reader(log_in(node.process, "nacos"))
    tokens = {user: log_in(node.process, user) for user in ["nacos", "reader"]}
    node.stop()

    directory = next(server.data.glob("**/timeline"))
    shutil.rmtree(directory)
    subprocess.run([server.binaries / "fill_timeline", directory, *arguments], check=True)

    start_nodes(node)
    time.sleep(SETTLE_SECONDS)
    figures = {"disk": metric("nacre_timeline_bytes"), "before": node.memory_bytes("RssAnon")}
    now_ms = int(time.time() * 1000)
    for label, (user, template) in QUERIES.items():
        target = template.format(day=now_ms - DAY_MS, week=now_ms - 7 * DAY_MS)
        start = time.monotonic()
        fetch(f"{target}&accessToken={tokens[user]}")
        figures[label] = time.monotonic() - start

    time.sleep(SETTLE_SECONDS)
    return figures | {"after": node.memory_bytes("RssAnon")}


def crash(server: Server, arguments: list[str], _out: Path) -> Figures:
    """Publishes for some seconds, kills the node, and finds the last event that it has stored."""
    [node] = server.nodes
    token = log_in(node.process, "nacos")
    end = time.time() + float(arguments[0])
    while (now := time.time()) < end:
        http(
            PORT, "/nacos/v1/cs/configs", dataId="a", group="G", content=str(now), accessToken=token
        )
        time.sleep(0.02)
    node.kill()

    start_nodes(node)
    target = f"?kind=config&accessToken={token}"
    wait_for(node.process, PORT, ROUTE + target)
    rows = fetch(target)["rows"]
    if not rows:
        raise RunError("the node has stored no event")
    return {"lost_s": now - rows[0]["time"] / 1000}


def timeline_tables(scale: float) -> dict[str, Table]:
    load = CompanyWorkloads(scale)
    switched = {
        label: Setup(
            settings=(f"nacre.timeline.enabled={value}", "nacre.connection.idle-ms=900000")
        )
        for label, value in [("without a timeline", "false"), ("with a timeline", "true")]
    }
    company = replace(
        load.running(0.25),
        arguments=load.company(0.25, f"--hold {load.seconds(15, 3)}"),
        rows=[
            Row("company: CPU per starting process, ms", "server_cpu_us_per_process", 1e3),
            Row("company: cores used afterwards", "server_cpu_share"),
        ],
    )

    events = load.count(5_000_000)
    rows = [
        Row(f"**{events:,} events**: disk space, MiB", "disk", MIB),
        *(Row(f"{label}, ms", label, 1e-3) for label in QUERIES),
        Row("anonymous memory before the queries, MiB", "before", MIB),
        Row("… afterwards", "after", MIB),
    ]
    small = [Row("… afterwards, with a hundredth of the events", "after", MIB)]
    stored = [
        Workload(str(events), rows, needs_new_server=True, measure=queries),
        Workload(str(events // 100), small, needs_new_server=True, measure=queries),
        Workload(
            "3.5", [Row("lost by `kill -9`, s", "lost_s")], needs_new_server=True, measure=crash
        ),
    ]

    return {
        "timeline-cost": Table(switched, [company, *load.saturating(REGISTER, PUBLISH)]),
        "timeline-disconnects": Table(switched, [load.disconnects(300_000)]),
        "timeline-queries": Table({"nacre": Setup(permissions=1)}, stored),
    }
