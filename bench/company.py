"""Measurements of bench/figures around the load generator's scenario `company`."""

import re
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import replace
from pathlib import Path

from harness import RUN_SECONDS_MAX, SETTLE_SECONDS, Figures, Server, metric, read_result
from launcher import Node, RunError, start_nodes

UNCHANGING = ["--deploy-rate=0", "--publish-rate=0", "--warmup=0s", "--settle=0s"]
IDLE_SECONDS = 5

Load = AbstractContextManager[subprocess.Popen[str]]


@contextmanager
def started_load(
    server: Server, arguments: list[str], out: Path, has_started: Callable[[], bool], poll_s: float
) -> Iterator[subprocess.Popen[str]]:
    with server.generator(arguments, out) as generator:
        while not has_started():
            if generator.poll() is not None:
                raise RunError("the load did not start; see generator.log")
            time.sleep(poll_s)
        yield generator


def started_fleet(server: Server, arguments: list[str], out: Path) -> Load:
    """Starts the generator, and waits until all processes have registered and subscribed."""
    ready = out / "ready"
    ready.unlink(missing_ok=True)
    return started_load(server, [*arguments, f"--ready-file={ready}"], out, ready.exists, 0.05)


@contextmanager
def during(load: Load, out: Path, may_be_late: bool = False) -> Iterator[Figures]:
    """Runs the block within a load. Then waits for the load's end, and fills in its figures."""
    figures: Figures = {}
    with load as generator:
        yield figures

        if generator.poll() is not None:
            raise RunError("the load ended during the measurement; see generator.log")
        generator.wait(RUN_SECONDS_MAX)

    figures.update(read_result(out, may_be_late))


@contextmanager
def running_company(
    server: Server, arguments: list[str], out: Path, warmup_s: float, hold_s: float
) -> Iterator[Figures]:
    """Like `during`, for a block that begins after the warm-up and takes less than `hold_s`."""
    times = [f"--warmup={warmup_s:g}s", f"--hold={hold_s:g}s"]

    with during(started_fleet(server, [*arguments, *times], out), out) as figures:
        # The block begins between two deployments, which are a second apart.
        time.sleep(warmup_s - 0.25)
        yield figures


@contextmanager
def holding(server: Server, arguments: list[str], out: Path) -> Iterator[None]:
    """Holds a fleet whose processes have all registered and subscribed."""
    with started_fleet(server, [*arguments, *UNCHANGING, f"--hold={RUN_SECONDS_MAX}s"], out):
        yield


def only_node(server: Server, node: Node) -> Server:
    """Directs the load at one node, and counts only its CPU."""
    setup = replace(server.setup, nodes=1, port=node.port)
    return replace(server, setup=setup, nodes=[node], data=server.data.with_name(str(node.port)))


def restart_last_node(server: Server) -> Server:
    node = server.nodes[-1]
    node.stop()
    start_nodes(node)
    return only_node(server, node)


def logins(server: Server, arguments: list[str], out: Path) -> Figures:
    """A login storm on a node that knows the passwords, and on one that has just restarted."""
    known = only_node(server, server.nodes[0]).generate(arguments, out)
    cold = restart_last_node(server).generate([*arguments, "--logins=storm"], out / "cold")

    return known | {f"cold_{name}": value for name, value in cold.items()}


def fleet_after_restart(server: Server, arguments: list[str], out: Path) -> Figures:
    """The CPU that a restarted node needs to start a known fleet, including its logins."""
    arguments = [*arguments, *UNCHANGING, "--hold=1s"]
    only_node(server, server.nodes[0]).generate(arguments, out / "known")

    restarted = restart_last_node(server)
    restarted.wait_until_idle()
    cpu_before = restarted.cpu_seconds()
    with during(started_fleet(restarted, [*arguments, "--logins=storm"], out), out) as figures:
        cpu_seconds = restarted.cpu_seconds() - cpu_before

    return figures | {"cpu_ms_per_process": cpu_seconds * 1e3 / figures["processes"]}


def member_restart(server: Server, arguments: list[str], out: Path) -> Figures:
    """Restarts a member that has no clients, so that it must fetch every instance."""
    *others, member = server.nodes
    peer_setup = replace(server.setup, nodes=server.setup.nodes - 1)
    peers = replace(server, setup=peer_setup, nodes=others)

    with holding(peers, arguments, out):
        time.sleep(SETTLE_SECONDS)
        instances = metric("nacre_instances")
        steady_bytes = member.memory_bytes("VmRSS")
        cpu_before = peers.cpu_seconds()

        # The member stops cleanly, so it also has to load a complete `instances` file.
        member.stop()
        start_nodes(member)
        cpu_seconds = server.cpu_seconds() - cpu_before

        # The metrics follow within a second.
        time.sleep(1)
        if (found := metric("nacre_instances", member.port)) < instances:
            raise RunError(f"the member is ready with {found:.0f} of {instances:.0f} instances")
        received = metric("nacre_distro_bytes_total", member.port, 'direction="received"')
        peak_bytes = member.memory_bytes("VmHWM")

    return {
        "received_bytes": received,
        "cpu_us_per_instance": cpu_seconds * 1e6 / instances,
        "steady_bytes": steady_bytes,
        "peak_ratio": peak_bytes / steady_bytes,
    }


def compressions(server: Server, arguments: list[str], out: Path) -> Figures:
    """Nothing changes after the registrations, so each list is sent in one version."""
    figures = server.generate([*arguments, *UNCHANGING, "--hold=2s"], out)
    count = metric("nacre_gzip_compressions_total")
    return {"compressions_per_list": count / figures["subscribed_services"]}


def sleep_count(pid: int) -> int:
    statuses = "".join(it.read_text() for it in Path(f"/proc/{pid}/task").glob("*/status"))
    return sum(map(int, re.findall(r"\nvoluntary_ctxt_switches:\s*(\d+)", statuses)))


def shard_costs(server: Server, arguments: list[str], out: Path) -> Figures:
    """The wake-ups of a node without clients, and its memory with a small fleet."""
    time.sleep(IDLE_SECONDS)
    before = sleep_count(server.pids[0])
    time.sleep(IDLE_SECONDS)
    wakeups = sleep_count(server.pids[0]) - before

    with holding(server, arguments, out):
        time.sleep(SETTLE_SECONDS)
        anonymous_bytes = server.memory_bytes("RssAnon")

    return {"wakeups_per_s": wakeups / IDLE_SECONDS, "anonymous_bytes": anonymous_bytes}


def budget_use(server: Server, arguments: list[str], out: Path) -> Figures:
    """The highest use of the memory budget during a run. Any rejection fails the run."""
    share = 0.0
    with server.generator(arguments, out) as generator:
        while generator.poll() is None:
            used = metric("nacre_memory_used_bytes") / metric("nacre_memory_state_limit_bytes")
            share = max(share, used)
            time.sleep(0.5)

    if rejections := metric("nacre_memory_rejected_total"):
        raise RunError(f"the memory budget rejected {rejections:.0f} requests")

    limit_bytes = metric("nacre_memory_limit_bytes")
    return read_result(out) | {"budget_share": share, "limit_bytes": limit_bytes}
