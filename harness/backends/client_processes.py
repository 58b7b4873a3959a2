"""The harness's side of the processes that run a black-box system's client code (``harness/programs/clients/processes.py``).

The *load* process runs the workload.
The *probe* process calls the system's ``setup``, then polls for readiness and leadership.
"""

import queue
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import msgspec
from msgspec.structs import replace

from harness.backends.contract import BackendError
from harness.programs.clients.context import Context
from harness.system_kind import kind_declared_by
from harness.systems.launching.node_command import PROXIES
from harness.systems.launching.trusted import trust_in
from harness.systems.loading.find import folder_of
from harness.systems.loading.hooks import has_hook
from harness.systems.loading.setup_state import restore
from harness.systems.programs import search_path
from harness.systems.system import Cluster, System
from nemesis.backend_interface import AgentView, Evidence
from paxos_impl.ipc.seq_queue import SeqQueue

FINISH_S = 5.0
"""How long the load process may take to write its history and exit."""


class Helper:
    """A Python process that runs next to the nodes, and the queue that connects the harness to it."""

    def __init__(self, number: int, queue: SeqQueue) -> None:
        self.number = number
        self.queue = queue
        self.pid: int | None = None
        self.exit_code: int | None = None

    def alive(self) -> bool:
        return self.exit_code is None


def pending_reports(helper: Helper | None) -> Iterator[Any]:
    """Yield the messages that the helper has sent, without waiting."""
    with suppress(queue.Empty, EOFError):
        while helper is not None:
            yield msgspec.msgpack.decode(helper.queue.get(block=False))


class ClientProcesses:
    """Implements ``contract.ClientStatus``. The backend starts the processes, and sets ``load`` and ``probe``."""

    def __init__(
        self, system: System, cluster: Cluster, directory: Path, wait: Callable[[Callable[[], bool], float], bool]
    ) -> None:
        """``wait(done, timeout_s)`` advances the backend's clock until ``done()`` is true or the timeout expires."""
        self._system = system
        self._cluster = cluster
        self._trust = trust_in(system, cluster)
        self._logs = directory / "logs"
        self._wait = wait
        self._counted: dict[str, Any] = {}
        """The report from which ``_totals`` come."""
        self._totals: dict[str, int] = {}
        self.load: Helper | None = None
        self.probe: Helper | None = None
        self.nodes: dict[str, str] = {}
        self.offered: tuple[str, ...] = ()
        self.leaders: list[int] = []
        """The current leaders, the oldest first. A sharded system has several."""
        self.report: dict[str, Any] = {}
        """The latest report from the load process, even if it predates the last command."""
        self._commands_sent = 0
        """Commands are numbered. A report's ``order`` is the number of the last one that has been executed."""
        self.state = b""
        """The attributes that the system's ``setup`` has stored."""

    def context(self, inherited: Mapping[str, str]) -> Context:
        """Return what a new client process needs. ``inherited`` is the environment for client programs."""
        starts_programs = kind_declared_by(self._system).starts_client_programs(self._system)
        if not has_hook(self._system, "client_command") and not starts_programs:
            return Context(state=self.state)
        environment = {name: value for name, value in inherited.items() if name.lower() not in PROXIES}
        return Context(str(folder_of(self._system)), environment | {"PATH": search_path()}, self.state)

    # -- the probe ----------------------------------------------------------------------------------------------------

    def poll_probe(self) -> Iterator[int]:
        """Read the probe's reports, and yield each node that has become a leader."""
        for report in pending_reports(self.probe):
            self.nodes = report["nodes"]
            self.offered = tuple(report["offered"])
            if not self.state and (state := report.get("state")):
                self.adopt_state(state)
            current = [node.number for node in self._cluster.nodes if node.name in report["leaders"]]
            new = [number for number in current if number not in self.leaders]
            self.leaders = [number for number in self.leaders if number in current] + new
            yield from new

    def adopt_state(self, state: bytes) -> None:
        restore(self._system, state, classes=False)
        self.state = state

    def describe(self, views: list[AgentView]) -> list[AgentView]:
        """Add each node's role, whether it leads, and what is trusted there."""
        return [
            replace(
                view,
                system_role=self._cluster.nodes[view.id].role,
                leads=view.up and view.id in self.leaders,
                trust=self._trust.get(view.name, view.trust),
            )
            for view in views
        ]

    # -- the load -----------------------------------------------------------------------------------------------------

    def poll_load(self) -> bool:
        """Read the load's reports, and return whether there were any. Raises BackendError if its process has died."""
        before = self.report
        for report in pending_reports(self.load):
            self.report = report
        if self.load is not None and (code := self.load.exit_code):
            self.load = None
            raise BackendError(f"the client process died with exit code {code}; see {self._logs}")
        return self.report is not before

    def send(self, command: str) -> None:
        """See ``Backend.send_to_clients``."""
        load = self.load
        if load is None:
            return
        self._commands_sent += 1
        try:
            load.queue.put(msgspec.msgpack.encode([command, self._commands_sent]), timeout=1.0)
        except queue.Full, EOFError:
            raise BackendError(f"the client process has exited or is stuck; see {self._logs}") from None
        if command == "finish":
            self._wait(lambda: not load.alive(), FINISH_S)

    def after_restart(self, started: Evidence) -> Evidence:
        """Call the system's ``after_restart`` hook for the nodes in ``started``, and return ``started``."""
        if started and has_hook(self._system, "after_restart"):
            for node in self._cluster.nodes:
                if node.name in started:
                    self.send(f"restarted {node.number}")
        return started

    def has_reported(self) -> bool:
        return bool(self.report)

    def totals(self) -> dict[str, int] | None:
        report = self._current()
        if report is not self._counted:
            self._counted = report
            self._totals = {name: count for name, count in report.items() if isinstance(count, int)}
        return self._totals.copy() or None

    def final_reads(self) -> dict[str, str]:
        return dict(self._current().get("read_back", {}))

    def nothing_is_missing(self) -> bool:
        return self._current().get("whole") is True

    def _current(self) -> dict[str, Any]:
        """The latest report; empty if it predates the last command."""
        return self.report if self.report.get("order") == self._commands_sent else {}
