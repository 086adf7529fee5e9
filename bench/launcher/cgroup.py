"""The CPU limit of a container, with cgroup v1 or v2."""

import os
import subprocess
from pathlib import Path

from .errors import HostError

V1 = Path("/sys/fs/cgroup/cpu")
V2 = Path("/sys/fs/cgroup")

# The default period, as in Kubernetes, and the kernel's bounds.
PERIOD_US = 100_000
PERIOD_US_MAX = 1_000_000
QUOTA_US_MIN = 1_000
CORES_MIN = QUOTA_US_MIN / PERIOD_US_MAX

# It ends with its parent at the latest.
BUSY_LOOP = ["sh", "-c", "while kill -0 $PPID; do :; done"]


def cpu_controller() -> Path | None:
    """The directory in which this process can create cgroups with a CPU limit."""
    if (V1 / "cpu.cfs_quota_us").exists():
        return V1 if os.access(V1, os.W_OK) else None

    controllers = V2 / "cgroup.subtree_control"
    is_enabled = controllers.exists() and "cpu" in controllers.read_text().split()
    return V2 if is_enabled and os.access(V2, os.W_OK) else None


class Cgroup:
    def __init__(self, name: str) -> None:
        controller = cpu_controller()
        if not controller:
            raise HostError("a CPU limit needs root and the CPU controller of cgroups")

        self.path = controller / f"nacre-test-{os.getpid()}-{name}"
        self.path.mkdir()
        self.busy_processes: list[subprocess.Popen[bytes]] = []

    def add(self, pid: int) -> None:
        (self.path / "cgroup.procs").write_text(str(pid))

    def prefer(self) -> None:
        """Lets its processes use their quota even on a busy host."""
        (self.path / ("cpu.weight" if self.path.parent == V2 else "cpu.shares")).write_text("10000")

    def limit(self, cores: float) -> str:
        """Describes the result. Below CORES_MIN, a call adds a process that shares the quota."""
        if cores < CORES_MIN:
            self.busy_processes.append(subprocess.Popen(BUSY_LOOP))
            self.add(self.busy_processes[-1].pid)

        cores = max(cores, CORES_MIN)
        quota_us = max(QUOTA_US_MIN, round(cores * PERIOD_US))
        self.write(quota_us, round(quota_us / cores))
        return f"{cores:.2%} of a core, {len(self.busy_processes)} busy processes"

    def throttled_periods(self) -> int:
        """How often its processes have used up their quota."""
        lines = (self.path / "cpu.stat").read_text().splitlines()
        return int(dict(line.split() for line in lines)["nr_throttled"])

    def lift(self) -> None:
        self.write(None, PERIOD_US)
        while self.busy_processes:
            with self.busy_processes.pop() as process:
                process.kill()

    def write(self, quota_us: int | None, period_us: int) -> None:
        if self.path.parent == V2:
            (self.path / "cpu.max").write_text(f"{quota_us or 'max'} {period_us}")
        else:
            (self.path / "cpu.cfs_quota_us").write_text(str(quota_us or -1))
            (self.path / "cpu.cfs_period_us").write_text(str(period_us))

    def remove(self) -> None:
        """Its processes must have ended."""
        self.path.rmdir()
