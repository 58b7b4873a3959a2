"""The harness's handle on a black-box system's client process (``harness/clients/processes.py``)."""

from __future__ import annotations

import queue
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

import msgspec

from harness.backends.contract import BackendError
from harness.clients.context import Context
from harness.ipc.seq_queue import SeqQueue
from harness.systems.find import folder_of
from harness.systems.hooks import has_hook
from harness.systems.incarnation import PROXIES
from harness.systems.programs import search_path
from harness.systems.state import restore
from harness.systems.system import Cluster, System
from nemesis.port import Evidence

FINISH_S = 5.0
"""Longest wait for the load's process to write down what it knows, and end."""


class Helper:
    """A process of Python beside the nodes. ``queue``: the near end of the one that its function got."""

    def __init__(self, number: int, queue: SeqQueue) -> None:
        self.number = number
        self.queue = queue
        self.pid: int | None = None
        self.exit_code: int | None = None

    def alive(self) -> bool:
        return self.exit_code is None


def reports_of(helper: Helper | None) -> Iterator[dict[str, Any]]:
    try:
        while helper is not None:
            yield msgspec.msgpack.decode(helper.queue.get(block=False))
    except (queue.Empty, EOFError):
        return


class WithLoad:
    """For a world: orders to the load's process, and what it reports."""

    directory: Path
    system: System
    cluster: Cluster
    _wait: Callable[..., bool]
    silent_probes: int
    start_date = ""
    _load: Helper | None = None
    _orders = 0
    _told: dict[str, Any] = {}  # noqa: RUF012 (it is replaced, never changed)
    _state = b""
    """What the system's ``setup`` has stored."""

    def client_context(self, inherited: Mapping[str, str]) -> Context:
        """``inherited``: the variables that client programs get."""
        if not has_hook(self.system, "client_command"):
            return Context(state=self._state)
        environment = {name: value for name, value in inherited.items() if name.lower() not in PROXIES}
        return Context(str(folder_of(self.system)), environment | {"PATH": search_path()}, self._state)

    def keep_state(self, report: dict[str, Any]) -> None:
        """Take the state from a report of the process that has called ``setup``."""
        if not self._state and (state := report.get("state")):
            restore(self.system, state, classes=False)
            self._state = state

    def after_restart(self, started: Evidence) -> Evidence:
        """Have the system's hook called for the nodes that ``started`` names. Returns ``started``."""
        for node in self.cluster.nodes if started and has_hook(self.system, "after_restart") else ():
            if node.name in started:
                self.order_clients(f"restarted {node.number}")
        return started

    def clients_are_there(self) -> bool:
        return bool(self._told)

    def order_clients(self, word: str) -> None:
        """start, mark, stop, read_back or finish."""
        if self._load is None:
            return
        self._orders += 1
        try:
            self._load.queue.put(msgspec.msgpack.encode([word, self._orders]), timeout=1.0)
        except (queue.Full, EOFError):
            raise BackendError(f"the client process has exited or is stuck; see {self.directory / 'logs'}") from None
        if word == "finish":
            load = self._load
            self._wait(lambda: not load.alive(), FINISH_S)

    def client_totals(self) -> dict[str, int] | None:
        """Counts of the load; None until it has reported since it obeyed the last order."""
        if self._told.get("order") != self._orders:
            return None
        return {name: count for name, count in self._told.items() if isinstance(count, int)}

    def client_report(self) -> dict[str, Any]:
        """The latest report of the load, even if it predates the last order."""
        return self._told

    def last_reads(self) -> dict[str, str]:
        """Node -> answered, answers (some), refuses, asked, or why its last reader was not answered; nothing until it has
        reported since the last order."""
        if self._told.get("order") != self._orders:
            return {}
        found: dict[str, str] = self._told.get("read_back", {})
        return found

    def all_is_there(self) -> bool:
        """Whether the last reads found at every node all that was acknowledged."""
        return self._told.get("order") == self._orders and self._told.get("whole") is True

    def hear_load(self) -> None:
        """Take in its reports. Raises BackendError if it has died."""
        for report in reports_of(self._load):
            self._told, self.silent_probes = report, 0
        if self._load is not None and self._load.exit_code:
            code = self._load.exit_code
            self._load = None
            raise BackendError(f"the client process died with exit code {code}; see {self.directory / 'logs'}")
