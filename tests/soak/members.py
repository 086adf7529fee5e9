"""The cluster under test. Each node has a cgroup, and a disk that can be slowed down."""

import json
import subprocess
import time
from collections import defaultdict
from collections.abc import Callable
from contextlib import ExitStack
from http.client import HTTPException
from pathlib import Path
from typing import Any

from clients import create_nodes
from launcher import Cgroup, Node, RunError
from testbed import ROOT, add_user, kill, log_in

# What a request raises if a node is down, slow or unavailable.
REQUEST_ERRORS = (OSError, HTTPException)
REQUEST_SECONDS = 60
# Only ends a wait that would hang. It exceeds the longest retention of an instance.
WAIT_SECONDS = 1_000
POLL_SECONDS = 1
PAGE_SIZE = 500
TIMELINE = "v3/console/nacre/timeline"

Row = dict[str, Any]


def now_ms() -> int:
    return round(time.time() * 1000)


def metrics(node: Node) -> dict[str, float]:
    """The sum of each metric's series."""
    totals: dict[str, float] = defaultdict(float)
    for line in node.request("GET", "/metrics", REQUEST_SECONDS).splitlines():
        if line.startswith("nacre_"):
            series, value = line.rsplit(" ", 1)
            totals[series.partition("{")[0]] += float(value)
    return totals


def call(
    node: Node, method: str, path: str, seconds: float = REQUEST_SECONDS, /, **query: Any
) -> Any:
    return json.loads(node.request(method, f"/nacos/{path}", seconds, **query))


def read_pages(node: Node, path: str, **query: Any) -> list[Row]:
    """All items of a search of the v1 API."""
    items: list[Row] = []
    query |= {"search": "accurate", "pageSize": PAGE_SIZE, "pageNo": 1}
    while True:
        page = call(node, "GET", path, **query)
        items += page["pageItems"]
        if query["pageNo"] >= page["pagesAvailable"]:
            return items
        query["pageNo"] += 1


def read_configs(node: Node, namespace: str = "", group: str = "") -> list[Row]:
    return read_pages(node, "v1/cs/configs", tenant=namespace, group=group, dataId="")


def read_timeline(node: Node, **filters: Any) -> list[Row]:
    """Raises `OSError` if the events of a node are missing."""
    rows: list[Row] = []
    filters |= {"oldestFirst": "true", "pageSize": PAGE_SIZE}
    while True:
        page = call(node, "GET", TIMELINE, **filters)["data"]
        if page["silent"]:
            raise OSError(f"the timeline lacks the events of {page['silent']}")
        rows += page["rows"]
        if page["next"] is None:
            return rows
        filters["cursor"] = page["next"]


class Members:
    def __init__(self, cleanup: ExitStack, binary: Path, settings: list[str]) -> None:
        self.cleanup = cleanup
        self.nodes = create_nodes()
        self.cgroups: dict[Node, Cgroup] = {}
        # Each raises `RunError` if a process or a thread of the run has failed.
        self.monitors: list[Callable[[], None]] = [self.check_processes]

        library = Path("sync_fault.so").absolute()
        source = ROOT / "tests/crash/sync_fault.c"
        options = ["-std=c23", "-shared", "-fPIC", "-O1"]
        subprocess.run(["gcc", *options, "-o", library, source], check=True)

        for node in self.nodes:
            node.binary = binary
            node.settings = [it for it in node.settings if not it.startswith("nacre.shards=")]
            node.settings += settings
            node.environment["LD_PRELOAD"] = str(library)
            node.environment["NACRE_SYNC_DELAY"] = str(self.sync_delay_file(node))

            cgroup = self.cgroups[node] = Cgroup(node.name)
            # In reverse order. A node also needs CPU time to die.
            for action in (cgroup.remove, node.kill, cgroup.lift):
                cleanup.callback(action)
            cgroup.prefer()
            self.start(node)

        for node in self.nodes:
            node.wait_until_ready()
        token = log_in(self.nodes[0], "nacos")
        add_user(self.nodes[0], token, "apps", "rw")
        for node in self.nodes:
            node.token = token

    def start(self, node: Node) -> None:
        node.start()
        self.cgroups[node].add(node.process.pid)

    def protect(self, name: str, process: subprocess.Popen[str]) -> None:
        """Gives a client as much CPU as a node. A starved one would give up on a healthy node."""
        cgroup = Cgroup(name)
        self.cleanup.callback(cgroup.remove)
        self.cleanup.callback(kill, process)
        cgroup.prefer()
        cgroup.add(process.pid)

    def sync_delay_file(self, node: Node) -> Path:
        return Path(f"{node.name}.sync-delay").absolute()

    def check_processes(self) -> None:
        for node in self.nodes:
            if node.process.poll() is not None:
                raise RunError(f"{node.name} has exited with {node.process.returncode}")

    def until(self, what: str, condition: Callable[[], Any], seconds: float = WAIT_SECONDS) -> Any:
        """A condition whose request fails is not met. The last such error explains a timeout."""
        deadline = time.monotonic() + seconds
        while True:
            for monitor in self.monitors:
                monitor()

            reason = ""
            try:
                if value := condition():
                    return value
            except REQUEST_ERRORS as error:
                reason = f": {error}"

            if time.monotonic() > deadline:
                raise RunError(f"timed out after {seconds:.0f} s, waiting for {what}{reason}")
            time.sleep(POLL_SECONDS)

    def pause(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        self.until("the end of a pause", lambda: time.monotonic() >= end, seconds + WAIT_SECONDS)

    def leader(self) -> Node:
        def find() -> Node | None:
            return next((node for node in self.nodes if node.metric("nacre_raft_leader")), None)

        return self.until("a leader", find)
