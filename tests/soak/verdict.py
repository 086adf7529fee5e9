"""The progress of a run, and the results of its checks."""

import sys
import time
from dataclasses import dataclass, field
from typing import TextIO

PRINTED_FAILURES_MAX = 20

# Each line is written to all of these.
OUTPUTS: list[TextIO] = [sys.stdout]


def report(text: str) -> None:
    """The time is in UTC, as in the nodes' logs."""
    line = f"{time.strftime('%T', time.gmtime())} {text}\n"
    for output in OUTPUTS:
        output.write(line)
        output.flush()


@dataclass
class Check:
    """Passes only if it was concluded, with evidence and without a failure."""

    name: str
    failures: list[str] = field(default_factory=list)
    missing_data: list[str] = field(default_factory=list)
    evidence: str = ""

    def fail(self, reason: str) -> None:
        self.failures.append(reason)
        if len(self.failures) <= PRINTED_FAILURES_MAX:
            report(f"FAILED {self.name}: {reason}")

    def lacks(self, data: str) -> None:
        self.missing_data.append(data)
        report(f"UNKNOWN {self.name}: {data}")

    def conclude(self, **counts: float) -> None:
        """Takes the amount of each kind of evidence. None may be zero."""
        labelled = {name.replace("_", " "): count for name, count in counts.items()}
        for label, count in labelled.items():
            if not count:
                self.lacks(f"no {label}")
        self.evidence = ", ".join(f"{label}: {count:,.0f}" for label, count in labelled.items())

    def result(self) -> tuple[str, str]:
        if self.failures:
            return "FAILED", f"{len(self.failures)} in all, first: {self.failures[0]}"
        if self.missing_data or not self.evidence:
            return "unknown", "; ".join(self.missing_data[:3]) or "the run ended before the check"
        return "ok", self.evidence


def summarize(checks: list[Check]) -> bool:
    """Returns whether all have passed."""
    for check in checks:
        result, detail = check.result()
        report(f"{result:8}{check.name:21}{detail}")
    return all(check.result()[0] == "ok" for check in checks)
