"""No acknowledged write may be lost.

A writer creates, changes and deletes configs through one node. It writes a config again only after
every node was seen to have the last write, so no loss is hidden by a later write.
"""

import threading
from itertools import count
from random import Random

from launcher import Node
from members import REQUEST_ERRORS, REQUEST_SECONDS, Members, call, now_ms, read_configs
from verdict import Check

WRITE_SECONDS = 3
NEW_CONFIG_SHARE = 0.05
DELETE_SHARE = 0.1


def write(
    node: Node, group: str, name: str, content: str | None, seconds: float = REQUEST_SECONDS
) -> bool:
    """Without content, deletes the config. Raises `OSError` unless the write is acknowledged."""
    method, fields = ("DELETE", {}) if content is None else ("POST", {"content": content})
    response = call(node, method, "v1/cs/configs", seconds, dataId=name, group=group, **fields)
    if response is not True:
        raise OSError(f"{node.name} responded to a write with {response}")
    return True


def catch_up(members: Members, node: Node) -> None:
    """A node responds to a write after it has applied it, and thus all earlier ones."""
    what = f"a write through {node.name}"
    members.until(what, lambda: write(node, "barriers", node.name, str(now_ms())))


class Writer:
    def __init__(self, node: Node, seed: int) -> None:
        self.node = node
        self.group = f"writes-{node.name}"
        self.random = Random(f"{seed} {node.name}")
        self.numbers = count()
        self.lock = threading.Lock()

        # The contents that each config may have. `None` is a config that does not exist.
        self.allowed: dict[str, set[str | None]] = {}
        self.unverified: list[str] = []
        self.reusable: list[str] = []
        self.verified = 0
        self.unacknowledged = 0

    def step(self) -> None:
        with self.lock:
            number = next(self.numbers)
            name = f"config-{number}"
            content: str | None = f"write {number} at {now_ms()}"
            if self.reusable and self.random.random() >= NEW_CONFIG_SHARE:
                name = self.reusable.pop(self.random.randrange(len(self.reusable)))
                if None not in self.allowed[name] and self.random.random() < DELETE_SHARE:
                    content = None

            try:
                write(self.node, self.group, name, content, WRITE_SECONDS)
            except REQUEST_ERRORS:
                # It may still commit at any time, so this config is not written again.
                self.allowed.setdefault(name, {None}).add(content)
                self.unacknowledged += 1
            else:
                self.allowed[name] = {content}
                self.unverified.append(name)

    def verify(self, members: Members, check: Check) -> None:
        with self.lock:
            lost = set()
            for node in members.nodes:
                catch_up(members, node)
                [rows] = members.until("the configs", lambda it=node: [self.read(it)])
                for name, allowed in self.allowed.items():
                    if (found := rows.get(name)) not in allowed:
                        config = f"{self.group}/{name}"
                        check.fail(f"{node.name} has {config} as {found!r} instead of {allowed}")
                        lost.add(name)

            self.verified += len(self.unverified)
            self.reusable = [it for it in self.reusable + self.unverified if it not in lost]
            self.unverified = []
            self.allowed = {name: it for name, it in self.allowed.items() if name not in lost}

    def read(self, node: Node) -> dict[str, str]:
        return {row["dataId"]: row["content"] for row in read_configs(node, group=self.group)}

    def delete_configs(self, members: Members) -> None:
        for name in self.allowed:
            members.until("a deletion", lambda it=name: write(self.node, self.group, it, None))
