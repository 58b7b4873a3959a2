"""Boxes with a small program in them, and a process in the clients' box that asks it.

Starting boxes costs more than most tests. So the tests of a module share one cluster (``run``), in which each has an
unused ``node``. A test that needs another system, or that affects the whole cluster, calls ``start``.
"""

import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest

from harness.backends.probe.abilities import why_no_boxes
from harness.programs.boxes.backend import BoxesBackend, Helper
from harness.systems.system import Cluster, Node, System
from nemesis.plan import Cluster as PlannedCluster
from nemesis.plan import Plan
from tests.harness.programs.boxes import echo

Start = Callable[..., BoxesBackend]
BYSTANDER = "n1"
"""The node of a shared cluster that is no test's own, and stays up."""


@pytest.fixture(scope="session", autouse=True)
def _boxes() -> None:
    if why := why_no_boxes():
        pytest.skip(f"no boxes here: {why}")


def echo_command(node: Node) -> list[str]:
    return [sys.executable, "-S", echo.__file__, node.address]


class Echo(System):
    log_events = {"marked": r"^mark"}  # noqa: RUF012
    bug_line = "BUG"

    def __init__(self) -> None:
        super().__init__()
        self.other_commands: dict[str, list[str]] = {}

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        return self.other_commands.get(node.name) or echo_command(node)

    def connect(self, node: Node, cluster: Cluster) -> object:
        raise NotImplementedError


class Running:
    """A cluster in boxes. ``ask(name, text)``: what the program of that node answers, or the error that the asker met."""

    def __init__(self, system: Echo, nodes: int, directory: Path, data: Path, shared_localhost: bool = False) -> None:
        plan = Plan(
            cluster=PlannedCluster(
                deployment="system",
                nodes=nodes,
                shared_localhost=shared_localhost,
                shared_unix_sockets=shared_localhost,
            )
        )
        self.notes: list[Any] = []
        self.backend = BoxesBackend(plan, system, directory, data, lambda *note: self.notes.append(note))
        self.unused_nodes = list(self.backend.cluster.nodes[1:])
        self._system = system
        self._helper: Helper | None = None

    def replace_program(self, node: Node, *command: str) -> None:
        self.backend.kill([node.number])
        self._system.other_commands[node.name] = list(command)
        self.backend.restart([node.number])

    def ask(
        self, name: str, text: str, timeout_s: float = 60.0, patience_s: float = 60.0, connect_s: float = 60.0
    ) -> str:
        """``timeout_s`` is only for the answer, so the program gets the question however short it is."""
        if self._helper is None:
            self._helper = self.backend.run_in_clients_box(echo.answer_questions)
        self._helper.queue.put(msgspec.msgpack.encode((name, text, timeout_s, patience_s, connect_s)))
        return self._helper.queue.get(timeout=180).decode()


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Callable[..., Running]]:
    """Start a cluster for this test alone."""
    runs: list[Running] = []

    def start(nodes: int = 1, system: Echo | None = None, data: Path | None = None) -> Running:
        runs.append(Running(system or Echo(), nodes, tmp_path, data or tmp_path / "data"))
        runs[-1].backend.start()
        return runs[-1]

    yield start
    for run in runs:
        run.backend.close()


@pytest.fixture(scope="module")
def shared_system() -> Echo:
    return Echo()


@pytest.fixture(scope="module")
def run(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory, shared_system: Echo
) -> Iterator[Running]:
    tests = [item for item in request.session.items if item.path == request.path and "node" in item.fixturenames]
    directory = tmp_path_factory.mktemp("boxes")
    run = Running(shared_system, 1 + len(tests), directory, directory / "data")
    try:
        run.backend.start()
        yield run
    finally:
        run.backend.close()


@pytest.fixture
def node(run: Running) -> Iterator[Node]:
    """A node that no other test has used. It is killed afterwards, so that later tests get no notes or events from it."""
    node = run.unused_nodes.pop(0)
    yield node
    run.backend.watch([])
    run.backend.kill([node.number])
    run.backend.listen()
    run.backend.events.clear()
    run.notes.clear()
