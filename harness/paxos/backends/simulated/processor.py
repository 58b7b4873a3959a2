"""The processor of one simulated agent, for plans with ``costs``: work takes time in proportion to its size.

An agent has one core. A step's effects happen when the core starts it, and its messages leave one by one as the core
gets to them. Whatever arrives meanwhile waits, and is then handled as one batch.

Injects: time for messages, commands, logged bytes, snapshots and checksums; a slow machine; other programs on the core.
Does not inject: the clients' work, or a core shared by agents.
"""

from typing import Any, Protocol

from harness.paxos.backends.simulated.disk import SimulatedDisk
from nemesis.plan import Costs
from paxos_impl.node import Node
from paxos_impl.replica import learner_of
from paxos_impl.runtime.context import Trace
from paxos_impl.state.sessions import StateMachine
from paxos_impl.storage.marker import is_marker

KB = 1000
"""Bytes per kilobyte, the unit of the plan's ``costs``."""
USUAL_STEP_NS = 1_000_000
"""A slowdown fault adds its ``step_costs_ns`` once for every this many nanoseconds of work."""


class _Process(Protocol):
    disk: SimulatedDisk
    step_costs_ns: dict[int, int]


class Processor:
    """``free_ns``: when the core will finish its current work."""

    def __init__(self, costs: Costs, process: _Process) -> None:
        self.costs = costs
        self.process = process
        self.free_ns = 0
        self.sync_waits = False
        """True while a finished sync waits for the core.

        It goes before new work, or a busy agent would never handle it.
        """
        self._owed_ns = 0.0
        """Processing time that has been incurred but not yet added to ``free_ns``."""
        self._node: Node | None = None
        self._machine: StateMachine | None = None
        self._coded_bytes = 0
        self._logged_bytes = 0
        self._synced_bytes = 0

    def receive(self, size: int) -> None:
        """Charge for decoding a message."""
        self._owed_ns += self.costs.message_ns + self.costs.coding_ns_per_kb * size / KB

    def counting(self, trace: Trace) -> Trace:
        """Wrap ``trace`` so that it also charges for the commands that the agent executes."""

        def counted(kind: str, ballot: Any = None, slot: int = 0, value: Any = None, extra: Any = None, /) -> None:
            if kind == "applied":
                self._owed_ns += self.costs.command_ns * len(value)
            trace(kind, ballot, slot, value, extra)

        return counted

    def send(self, size: int, now_ns: int) -> int:
        """Charge for a message, and return when it leaves.

        ``size`` is 0 if it was already encoded for another target.
        """
        return self._take(self.costs.message_ns + self.costs.coding_ns_per_kb * size / KB, now_ns)

    def work(self, node: Node, now_ns: int) -> None:
        """Charge for everything that the last step did, except sending."""
        costs = self.costs
        disk = self.process.disk
        if node is not self._node:
            self._begin(node, now_ns)
        coded = 0 if self._machine is None else self._machine.coded_bytes
        logged = disk.appended_bytes
        owed_ns = self._owed_ns + costs.log_ns_per_kb * (logged - self._logged_bytes) / KB
        owed_ns += costs.state_ns_per_kb * (coded - self._coded_bytes) / KB
        self._coded_bytes = coded
        self._logged_bytes = logged
        self._owed_ns = 0.0
        if owed_ns:
            self._take(owed_ns, now_ns)

    def sync(self, now_ns: int) -> int:
        """The extra time of a sync: the wait for the core, plus the cost of its bytes."""
        appended = self.process.disk.appended_bytes
        size = appended - self._synced_bytes
        self._synced_bytes = appended
        return max(0, self.free_ns - now_ns) + int(self.costs.sync_ns_per_kb * size / KB)

    def _begin(self, node: Node, now_ns: int) -> None:
        """Charge for reading the files at start-up."""
        self._node = node
        self.free_ns = now_ns
        self.sync_waits = False
        learner = learner_of(node.agent)
        self._machine = None if learner is None else learner.machine
        self._coded_bytes = 0
        read = sum(len(file.data) for name, file in self.process.disk.files.items() if not is_marker(name))
        self._owed_ns = self.costs.log_ns_per_kb * read / KB

    def _take(self, work_ns: float, now_ns: int) -> int:
        slower = self.costs.slower
        if self.process.step_costs_ns:
            slower *= 1 + max(self.process.step_costs_ns.values()) / USUAL_STEP_NS
        self.free_ns = max(self.free_ns, now_ns) + int(work_ns * slower)
        return self.free_ns
