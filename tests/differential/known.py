"""The known differences between Nacos 2.5.1 and nacre; docs/differences.md explains them.

An entry names the operation, the path in the response, and a condition that holds only for its
cause. The condition checks both values, or the earlier write that explains them.
"""

import json
import re
from collections.abc import Callable
from typing import Any, NamedTuple

from compare import ABSENT, Difference
from operations import Step

Condition = Callable[[Difference], bool]
BLANK = (None, "", ABSENT)


class Known(NamedTuple):
    reason: str
    operation: str  # a regular expression for `Step.operation`
    path: str  # a regular expression
    condition: Condition
    # Whether the servers now differ in state, so that later differences would be consequences.
    changes_state: bool = False


def values(nacos: Any, nacre: Any) -> Condition:
    return lambda d: (d.nacos, d.nacre) == (nacos, nacre)


KNOWN = []


def explain(difference: Difference) -> Known | None:
    for known in KNOWN:
        if (
            re.fullmatch(known.operation, difference.step.operation())
            and re.fullmatch(known.path, difference.path)
            and known.condition(difference)
        ):
            return known
    return None
