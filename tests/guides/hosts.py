"""Hosts on a private network, each with its own files, processes and systemd.

Each is a `tests/packages/machine`: nothing that a command installs or starts outlives it.
"""

import os
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[2]
TIMEOUT_SECONDS = 300

# Runs a script as in one terminal: the directory, the functions, and the exported and lowercase
# variables persist.
TERMINAL = """
source /given/terminal
save_terminal() {
    export -p
    for NAME in $(compgen -v -X '[![:lower:]]*'); do declare -p "$NAME"; done
    declare -f
    echo "cd ${PWD@Q}"
}
trap 'save_terminal >/given/terminal' EXIT
set -eo pipefail
source /given/script
"""

# Standard input of every script, for the commands that ask for a password.
PASSWORDS = "correct-horse-battery\n" * 8


@dataclass
class Result:
    code: int
    output: str


def wait_until(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(what)
        time.sleep(0.1)


def descendants(pid: int) -> Iterator[int]:
    for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
        yield int(child)
        yield from descendants(int(child))


@dataclass
class Host:
    address: str
    init_pid: int
    given: Path

    def path(self, name: str) -> Path:
        """A file of the host. A relative name starts in the home directory."""
        return Path(f"/proc/{self.init_pid}/root") / os.path.join("/home/work", name).lstrip("/")

    def run(self, script: str, *, online: bool = False) -> Result:
        """Runs a script as root. With `online`, it has this machine's network and environment."""
        (self.given / "script").write_text(script + "\n")
        (self.given / "input").write_text(PASSWORDS)
        enter = ["nsenter", "--target", str(self.init_pid), "--mount", "--pid", "--root", "--wd"]
        enter += [] if online else ["--net"]
        environment = dict(os.environ) if online else {"PATH": os.environ["PATH"]}
        shell = ["bash", "-c", f"cd /home/work\n{script}" if online else TERMINAL]

        # Files instead of pipes, which a background process would keep open.
        with open(self.given / "input") as stdin, open(self.given / "output", "w") as stdout:
            process = subprocess.run(
                [*enter, *shell],
                stdin=stdin,
                stdout=stdout,
                stderr=subprocess.STDOUT,
                env=environment,
                timeout=TIMEOUT_SECONDS,
                check=False,
            )
        return Result(process.returncode, (self.given / "output").read_text())

    def check(self, script: str) -> str:
        result = self.run(script)
        if result.code != 0:
            raise RuntimeError(f"{self.address}: {script}: {result.output}")
        return result.output


@contextmanager
def boot(address: str, given: Path) -> Iterator[Host]:
    given.mkdir()
    (given / "steps").write_text("mkdir -p /home/work && touch /given/booted && sleep infinity\n")
    (given / "terminal").write_text("export HOME=/home/work LC_ALL=C.UTF-8; cd\n")

    command = [REPOSITORY / "tests/packages/machine", given]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as machine:
        wait_until(address, lambda: (given / "booted").exists() or machine.poll() is not None)
        if machine.returncode is not None:
            raise RuntimeError(f"{address} did not boot: {machine.communicate()[1]}")

        names = ((pid, Path(f"/proc/{pid}/comm").read_text()) for pid in descendants(machine.pid))
        init_pid = next(pid for pid, name in names if name == "systemd\n")
        try:
            yield Host(address, init_pid, given)
        finally:
            os.kill(init_pid, signal.SIGKILL)
            machine.communicate()


@contextmanager
def network(addresses: list[str], work: Path) -> Iterator[dict[str, Host]]:
    """Boots a host for each address of a /24. The first has the bridge that connects them."""
    with ExitStack() as stack:
        hosts = [stack.enter_context(boot(address, work / address)) for address in addresses]

        first, *others = hosts
        first.check("ip link add eth0 type bridge")
        for number, host in enumerate(others):
            link = ["ip", "link", "add", f"port{number}", "type", "veth"]
            peer = ["peer", "name", "eth0", "netns", str(host.init_pid)]
            enter = ["nsenter", "--target", str(first.init_pid), "--net"]
            subprocess.run([*enter, *link, *peer], check=True)
            first.check(f"ip link set port{number} master eth0 up")
        for host in hosts:
            host.check(f"ip address add {host.address}/24 dev eth0; ip link set eth0 up")

        yield {host.address: host for host in hosts}
