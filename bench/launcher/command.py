"""Starts and stops the nodes of a shell script.

    bench/node start HOME BINARY PORT... [OPTION]... [-- ARGUMENT OF THE NODES...]
    bench/node stop HOME [--kill]

`start` returns when the nodes are ready. Several ports form a cluster. The data is in HOME/node, or
in HOME/node-0 and so on, and HOME/pid has a line with each process ID.
"""

import argparse
import os
import signal
import sys
import time
from contextlib import ExitStack, suppress
from pathlib import Path

from .cluster import form_cluster
from .errors import RunError
from .network import wait_until_closed
from .node import WAIT_SECONDS, Node

LOG_TAIL_CHARACTERS = 4000
EXIT_POLL_SECONDS = 0.002


def create_nodes(options: argparse.Namespace, arguments: list[str]) -> list[Node]:
    is_cluster = len(options.ports) > 1
    nodes = []
    for number, port in enumerate(options.ports):
        data = options.home / (f"node-{number}" if is_cluster else "node")
        log = (options.logs or options.home) / f"{data.name if is_cluster else 'server'}.log"
        nodes.append(
            Node(options.binary, data, port=port, arguments=arguments, log=log, cpus=options.cpus)
        )

    if is_cluster:
        form_cluster(nodes, options.home)
    return nodes


def abort(node: Node) -> None:
    node.kill()
    if node.log:
        print(node.log.read_text()[-LOG_TAIL_CHARACTERS:], file=sys.stderr)


def start(options: argparse.Namespace, arguments: list[str]) -> None:
    nodes = create_nodes(options, arguments)
    if options.replace:
        end_processes(options.home, signal.SIGKILL)
        for node in nodes:
            wait_until_closed(node.host, [node.port, node.grpc_port], WAIT_SECONDS)

    with ExitStack() as on_failure:
        for node in nodes:
            node.start()
            on_failure.callback(abort, node)
        started_at = time.monotonic()

        # The load generator may be reading the file.
        draft = options.home / "pid.new"
        draft.write_text("".join(f"{node.process.pid}\n" for node in nodes))
        draft.replace(options.home / "pid")

        for node in nodes:
            node.wait_until_ready(0.002 if options.timed else 0.05)
        on_failure.pop_all()

    if options.timed:
        print(f"serving after {(time.monotonic() - started_at) * 1000:.0f} ms")


def has_exited(pid: int) -> bool:
    """For a process that is not our child. Some builds of Python have no `os.pidfd_open`."""
    try:
        status = Path(f"/proc/{pid}/status").read_text()
    except (FileNotFoundError, ProcessLookupError):
        return True

    # The main thread can be a zombie while other threads still hold the data directory's lock.
    return "\nState:\tZ" in status and "\nThreads:\t1\n" in status


def end_processes(home: Path, signal_number: signal.Signals) -> None:
    for pid in map(int, (home / "pid").read_text().split()):
        # A script may have killed the node itself.
        with suppress(ProcessLookupError):
            os.kill(pid, signal_number)

        deadline = time.monotonic() + WAIT_SECONDS
        while not has_exited(pid):
            if time.monotonic() > deadline:
                raise RunError(f"process {pid} did not exit after {signal_number.name}")
            time.sleep(EXIT_POLL_SECONDS)


def stop(options: argparse.Namespace) -> None:
    if (options.home / "pid").exists():
        end_processes(options.home, signal.SIGKILL if options.kill else signal.SIGTERM)
        (options.home / "pid").unlink()


def parse_options(words: list[str]) -> argparse.Namespace:
    formatter = argparse.RawDescriptionHelpFormatter
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=formatter)
    actions = parser.add_subparsers(dest="action", required=True)

    starting = actions.add_parser("start")
    starting.add_argument("home", type=Path)
    starting.add_argument("binary", type=Path)
    starting.add_argument("ports", type=int, nargs="+")
    starting.add_argument("--cpus", default="", help="confine all threads to these CPUs")
    starting.add_argument("--logs", type=Path, help="the directory of the logs [HOME]")
    starting.add_argument("--replace", action="store_true", help="first kill the nodes of HOME")
    starting.add_argument("--timed", action="store_true", help="print the duration of the start")

    stopping = actions.add_parser("stop")
    stopping.add_argument("home", type=Path)
    stopping.add_argument("--kill", action="store_true", help="send SIGKILL instead of SIGTERM")
    return parser.parse_args(words)


def main(words: list[str]) -> int:
    end = words.index("--") if "--" in words else len(words)
    options = parse_options(words[:end])

    try:
        if options.action == "start":
            start(options, words[end + 1 :])
        else:
            stop(options)
    except (RunError, OSError) as error:
        print(f"bench/node: {error}", file=sys.stderr)
        return 2
    return 0
