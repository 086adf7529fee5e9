"""The load generator's scenario `company`, with the timeouts of an SDK."""

import json
import os
import subprocess
import time
from pathlib import Path

from clients import tls_file
from launcher import RunError
from members import WAIT_SECONDS, Members
from testbed import MEMBERS, NETWORK, ip, password_of, spawn
from verdict import report

# One address has too few ports for all connections to one node.
SOURCE_ADDRESSES = [f"{NETWORK}.{number}" for number in range(240, 248)]
# The generator fails after this time without progress.
PATIENCE_SECONDS = 300
# A generator that never sleeps for this long is behind, so its clients register late.
SATURATION_SECONDS = 10
SATURATED_SHARE = 0.95


def add_source_addresses() -> None:
    ip(*(f"address add {address}/24 dev lan" for address in SOURCE_ADDRESSES))


def start_generator(binary: Path, log: Path, *arguments: str) -> subprocess.Popen[str]:
    command = [str(binary), *arguments, f"--target=nacre={','.join(MEMBERS)}", "--username=nacos"]
    command += [f"--tls={tls_file('authority.pem')}", f"--bind={','.join(SOURCE_ADDRESSES)}"]
    passwords = {
        "NACRE_LOADGEN_PASSWORD": password_of("nacos"),
        "NACRE_LOADGEN_USER_PASSWORD": password_of("company"),
    }
    with open(log, "w") as output:
        return spawn(command, env=os.environ | passwords, stdout=output, stderr=output)


class Load:
    """Starts the generator, and returns when all its processes have their lists and configs."""

    def __init__(self, members: Members, name: str, binary: Path, options: list[str]) -> None:
        self.members = members
        self.out = Path(name)
        self.out.mkdir()
        self.log = Path(f"{name}.log")

        arguments = ["company", "--allow-disconnects", "--retry-unavailable", *options]
        arguments += ["--settle=0s", "--warmup=0s", "--hold=600m"]
        arguments += [f"--patience={PATIENCE_SECONDS}s"]
        arguments += [f"--out={name}", f"--ready-file={name}/ready", f"--stop-file={name}/stop"]
        self.process = start_generator(binary, self.log, *arguments)
        members.protect(name, self.process)

        members.monitors.append(self.check_process)
        members.until("the start of the company", (self.out / "ready").exists, 2 * WAIT_SECONDS)

        self.saturated_seconds = 0.0
        self.sample = self.sample_schedule()

    def sample_schedule(self) -> tuple[float, ...]:
        """The time, and how long the event loop has run and has waited for a CPU."""
        running, waiting, _ = Path(f"/proc/{self.process.pid}/schedstat").read_text().split()
        return time.monotonic(), int(running) / 1e9, int(waiting) / 1e9

    def note_saturation(self) -> None:
        """Helps to explain a failure, and excuses none."""
        previous, self.sample = self.sample, self.sample_schedule()
        seconds, running, waiting = (new - old for old, new in zip(previous, self.sample))
        if running + waiting > SATURATED_SHARE * seconds:
            self.saturated_seconds += seconds
            report(f"  the generator is saturated: it ran {running:.0f} s, waited {waiting:.0f} s")

    def check_process(self) -> None:
        if self.process.poll() is not None:
            raise RunError(f"the generator has exited: {self.log.read_text().splitlines()[-1:]}")

    def incomplete_lists(self) -> list[str]:
        """A sample, which the generator logs as it receives them."""
        lines = self.log.read_text().split("\n")[:-1]
        return [line for line in lines if line.startswith("incomplete list: ")]

    def finish(self) -> tuple[dict[str, float], list[str]]:
        """Lets the generator check its lists and configs. Returns its figures and its faults."""
        self.members.monitors.remove(self.check_process)
        (self.out / "stop").touch()
        self.members.until("the generator's result", lambda: self.process.poll() is not None)

        file = next(self.out.glob("*.hlog"), None)
        if not file:
            raise RunError(f"the generator has no result; see {self.log}")
        result = json.loads(file.read_text().splitlines()[0].removeprefix("#nacre-loadgen "))
        return result["figures"], result["faults"]

    def report_figures(self, figures: dict[str, float]) -> None:
        counts = ["instances", "disconnects", "asked_to_leave", "restarts", "published"]
        counts += ["expired_requests", "retried_requests"]
        report("company: " + ", ".join(f"{name} {figures[name]:,.0f}" for name in counts))
        report(
            f"the generator used {figures['own_cpu_share']:.0%} of a core, "
            f"and was saturated for {self.saturated_seconds:.0f} s; "
            f"its timeouts were paused for {figures['paused_timeouts_s']:.0f} s"
        )
