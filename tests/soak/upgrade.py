"""What an earlier release has stored must open whole: configs, history, timeline and backups."""

import subprocess
from pathlib import Path
from typing import Any

from launcher import Node, running_nodes
from members import Members, Row, call, now_ms, read_configs, read_pages, read_timeline
from testbed import Host, log_in
from verdict import Check, report
from writes import catch_up, write

BACKUP = Path("backup")
# The history is compared for one config in so many, and for all that the test itself has written.
HISTORY_STRIDE = 20
ARCHIVE_GROUP = "archive"
ARCHIVE_CONFIGS = 10
ARCHIVE_VERSIONS = 5
# The timeline is compared up to this long before the upgrade, so that its last rows are complete.
TIMELINE_MARGIN_SECONDS = 10

# The namespace, the group and the data ID.
Key = tuple[str, str, str]


def read_all_configs(node: Node) -> dict[Key, Row]:
    namespaces = [it["namespace"] for it in call(node, "GET", "v1/console/namespaces")["data"]]
    rows = [(name, row) for name in namespaces for row in read_configs(node, name)]
    return {(name, row["group"], row["dataId"]): row for name, row in rows}


def read_history(node: Node, key: Key) -> dict[str, Row]:
    """Each version by its ID, with its content."""
    query = dict(zip(["tenant", "group", "dataId"], key))
    ids = [row["id"] for row in read_pages(node, "v1/cs/history", **query)]
    return {it: call(node, "GET", "v1/cs/history", nid=it, **query) for it in ids}


def differences(old: Row, new: Row) -> dict[str, tuple[Any, Any]]:
    """A later release may add fields."""
    return {name: (value, new.get(name)) for name, value in old.items() if new.get(name) != value}


class StoredData:
    """Records the data and makes a backup, while no load changes them."""

    def __init__(self, members: Members, check: Check) -> None:
        self.members = members
        self.check = check
        node = members.nodes[0]

        for number in range(ARCHIVE_CONFIGS):
            for version in range(ARCHIVE_VERSIONS):
                write(node, ARCHIVE_GROUP, f"config-{number}", f"version {version}")
        write(node, ARCHIVE_GROUP, "config-0", None)

        self.configs = read_all_configs(node)
        archive = [("public", ARCHIVE_GROUP, f"config-{it}") for it in range(ARCHIVE_CONFIGS)]
        keys = archive + sorted(self.configs)[::HISTORY_STRIDE]
        self.history = {key: read_history(node, key) for key in keys}
        self.run(node.binary, "backup", BACKUP.absolute(), "--data", node.data)

    def run(self, *command: Path | str) -> bool:
        result = subprocess.run(command, capture_output=True, text=True)
        if result.returncode != 0:
            output = result.stdout + result.stderr
            self.check.fail(f"nacre {command[1]} exited with {result.returncode}: {output}")
        return result.returncode == 0

    def record_timeline(self) -> None:
        self.until_ms = now_ms()
        self.members.pause(TIMELINE_MARGIN_SECONDS)
        self.timeline = self.read_timeline(self.members.nodes[0])
        self.old_version = self.members.nodes[0].metric("nacre_cluster_version")

    def read_timeline(self, node: Node) -> dict[str, Row]:
        def read() -> list[Row]:
            return read_timeline(node, since=0, until=self.until_ms)

        return {row["id"]: row for row in self.members.until("the timeline", read)}

    def compare(self, what: str, old: dict[Any, Row], new: dict[Any, Row]) -> None:
        for key, row in old.items():
            if key not in new:
                self.check.fail(f"{what} lacks {key}: {str(row)[:300]}")
            elif changed := differences(row, new[key]):
                self.check.fail(f"{what} has another {key}: {str(changed)[:300]}")

    def compare_history(self, node: Node) -> None:
        for key, versions in self.history.items():
            self.compare(f"the history of {key} on {node.name}", versions, read_history(node, key))

    def compare_member(self, node: Node) -> None:
        """The history must have the earlier content of a config that the load has changed."""
        catch_up(self.members, node)
        configs = read_all_configs(node)
        unchanged = dict(self.configs)
        for key, old in self.configs.items():
            if key in configs and configs[key]["lastModified"] > old["lastModified"]:
                del unchanged[key]
                versions = read_history(node, key).values()
                if old["content"] not in (it["content"] for it in versions if "U" in it["opType"]):
                    self.check.fail(f"{node.name} has lost the earlier content of {key}")

        self.compare(node.name, unchanged, configs)
        self.compare_history(node)
        self.compare(f"the timeline on {node.name}", self.timeline, self.read_timeline(node))

    def compare_backup(self, binary: Path) -> None:
        """Restores it to a standalone node."""
        host = Host(4)
        node = Node(binary, Path("restored"), host=host.ip, network=host.network)
        node.settings = ["nacos.core.auth.enabled=true"]
        node.log = Path("restored.log")

        self.run(binary, "verify", BACKUP)
        if self.run(binary, "restore", BACKUP, "--data", node.data):
            with running_nodes(node):
                node.token = log_in(node, "nacos")
                self.compare("the restored backup", self.configs, read_all_configs(node))
                self.compare_history(node)

    def conclude(self) -> None:
        """Stops the nodes, to verify their files."""
        nodes = self.members.nodes
        version = nodes[0].metric("nacre_cluster_version_supported")
        self.members.until(
            "the new cluster version",
            lambda: all(node.metric("nacre_cluster_version") == version for node in nodes),
        )
        report(f"the cluster version was {self.old_version:.0f}, and is {version:.0f}")

        for node in nodes:
            self.compare_member(node)
        self.compare_backup(nodes[0].binary)
        for node in nodes:
            node.stop()
            self.run(node.binary, "verify", "--data", node.data)

        self.check.conclude(
            configs=len(self.configs),
            versions=sum(map(len, self.history.values())),
            timeline_rows=len(self.timeline),
        )
