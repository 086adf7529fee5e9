"""Forms clusters, and runs nodes for the duration of a block."""

import secrets
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from .node import Node


def form_cluster(nodes: Sequence[Node], home: Path) -> None:
    """Gives the nodes the settings of one cluster. Its secret is kept in `home`."""
    secret = home.absolute() / "secret"
    if not secret.exists():
        secret.touch(0o600)
        secret.write_text(secrets.token_hex(32))

    settings = [
        "nacos.member.list=" + ",".join(node.address for node in nodes),
        "nacre.cluster.bootstrap=all",
        f"nacre.cluster.secret.file={secret}",
    ]
    for node in nodes:
        node.settings = settings + node.settings


def start_nodes(*nodes: Node) -> None:
    """Returns when all nodes are ready."""
    for node in nodes:
        node.start()
    for node in nodes:
        node.wait_until_ready()


@contextmanager
def running_nodes(*nodes: Node) -> Iterator[None]:
    """Runs the block once all nodes are ready, and then kills them."""
    try:
        start_nodes(*nodes)
        yield
    finally:
        for node in nodes:
            node.kill()


@contextmanager
def temporary_node(binary: Path, port: int, core: int = 0) -> Iterator[Node]:
    """Runs an empty standalone node on one core. It logs only errors."""
    with tempfile.TemporaryDirectory() as data:
        settings = [f"nacre.cores={core}", "nacre.log=error"]
        node = Node(binary, Path(data), port=port, settings=settings)
        with running_nodes(node):
            yield node
