"""Finds the differences between two responses."""

import json
import re
from collections.abc import Iterator
from typing import Any, NamedTuple

from operations import Step

ABSENT = "(absent)"
# Only the format of these fields is compared.
VOLATILE = re.compile(r"id|lastId|clientId|requestId|timestamp|lastModified|.*Time")
# The fields by which the items of two lists are paired.
IDENTITY = (
    "groupName group name serviceName dataId ip port clusterName metadata healthy valid "
    "weight enabled instanceId"
).split()


class Difference(NamedTuple):
    step: Step  # the request whose responses differ
    path: str  # such as `.body.hosts[].weight`; for the length of a list, the list's path
    nacos: Any
    nacre: Any
    # The objects that contain the two values, from the whole responses to the innermost.
    parents: tuple[tuple[Any, Any], ...]
    writes: tuple[Step, ...]  # the writes of the sequence so far, including `step` if it is one

    def name(self) -> str:
        return f"{self.step.operation()} {self.path}"


def identity(item: Any) -> str:
    if not isinstance(item, dict):
        return json.dumps(item, sort_keys=True)
    # In one list, Nacos has only `valid` for the health, and no cluster name.
    names = [n for n in IDENTITY if "valid" not in item or n not in ("healthy", "clusterName")]
    return json.dumps([item.get(name) for name in names], sort_keys=True)


def has_same_format(a: Any, b: Any) -> bool:
    return len({re.sub(r"[1-9]\d*|0\d+", "N", repr(value)) for value in (a, b)}) == 1


def compare(step: Step, nacos: Any, nacre: Any, writes: tuple[Step, ...]) -> list[Difference]:
    def walk(a: Any, b: Any, path: str, parents: tuple[Any, ...]) -> Iterator[Difference]:
        field = path.rpartition(".")[2]
        if field in ("extInfo", "gray_rule") and str(a)[:1] == str(b)[:1] == "{":
            a, b = json.loads(a), json.loads(b)

        if isinstance(a, dict) and isinstance(b, dict) and field != "metadata":
            # The rest of two responses is comparable only if their results are the same.
            codes = [n for n in ("status", "resultCode", "code") if a.get(n) != b.get(n)]
            for name in codes[:1] or sorted(a.keys() | b.keys()):
                values = a.get(name, ABSENT), b.get(name, ABSENT)
                yield from walk(*values, f"{path}.{name}", (*parents, (a, b)))
        elif isinstance(a, list) and isinstance(b, list) and len(a) == len(b):
            # The sort is stable, so the order of a config's history is compared.
            for pair in zip(sorted(a, key=identity), sorted(b, key=identity), strict=True):
                yield from walk(*pair, f"{path}[]", parents)
        elif a != b and not (VOLATILE.fullmatch(field) and has_same_format(a, b)):
            yield Difference(step, path, a, b, parents, writes)

    return list(walk(nacos, nacre, "", ()))
