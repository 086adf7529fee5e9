"""Faults that are planted between the test and nacre, to prove that it finds them.

Each has the symptom of a known difference, but another cause.
"""

from typing import Any

from operations import Step
from session import Session


class LosesWeight(Session):
    """A registration over HTTP ignores the weight."""

    parity, symptom = 0, ".weight"

    async def send(self, step: Step) -> Any:
        if step.via == "POST" and step.target.endswith("/ns/instance"):
            step = step._replace(fields={k: v for k, v in step.fields.items() if k != "weight"})
        return await super().send(step)


class ShortensSearch(Session):
    """A search of configs omits its last result."""

    parity, symptom = 1, ".pageItems"

    async def send(self, step: Step) -> Any:
        response = await super().send(step)
        if "/configs?search=" in step.target and response["status"] == 200:
            del response["body"]["pageItems"][-1:]
        return response


# `parity` is that of the seeds that can reveal the fault, and `symptom` the end of the path.
FAULTS = [LosesWeight, ShortensSearch]
