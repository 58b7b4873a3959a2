"""The fault ``stutter``: an agent is paused for a part of every period."""

from typing import Any, NamedTuple

from harness.paxos.backends.simulated.cluster import SimulatedCluster
from harness.paxos.backends.simulated.process import SimulatedProcess


class _Stutter(NamedTuple):
    processes: list[SimulatedProcess]
    stopped_ns: int
    period_ns: int


class Stutters:
    def __init__(self, cluster: SimulatedCluster) -> None:
        self._cluster = cluster
        self._active: dict[int, _Stutter] = {}
        self._held: dict[int, int] = {}
        """Agent -> its incarnation that the fault ``pause`` has stopped. A stutter must not resume that one."""

    def begin(self, fault: int, agents: list[int], running: float, period_ns: int) -> None:
        processes = [self._cluster.processes[agent] for agent in agents]
        self._active[fault] = _Stutter(processes, int(period_ns * (1 - running)), period_ns)
        self._stop(fault)

    def end(self, fault: int) -> None:
        self._continue(fault)
        self._active.pop(fault, None)

    def hold(self, process: SimulatedProcess) -> None:
        self._held[process.id] = process.incarnation

    def release(self, process: SimulatedProcess) -> None:
        self._held.pop(process.id, None)

    def is_held(self, process: SimulatedProcess) -> bool:
        return self._held.get(process.id) == process.incarnation

    def stopped_ns(self, process: SimulatedProcess) -> int:
        """For how long at a time the active stutters stop this agent."""
        return sum(stutter.stopped_ns for stutter in self._active.values() if process in stutter.processes)

    def _stop(self, fault: int, *_unused: Any) -> None:
        stutter = self._active.get(fault)
        if stutter is None:
            return
        for process in stutter.processes:
            if process.up:
                process.paused = True
                self._cluster.note_delay(process, stutter.stopped_ns)
        loop = self._cluster.loop
        loop.at(loop.now_ns + stutter.stopped_ns, self._continue, fault)
        loop.at(loop.now_ns + stutter.period_ns, self._stop, fault)

    def _continue(self, fault: int, *_unused: Any) -> None:
        stutter = self._active.get(fault)
        if stutter is None:
            return
        for process in stutter.processes:
            if process.paused and not self.is_held(process):
                self._cluster.resume(process)
