"""A scheduler whose plan grows while it runs.

It changes only the future: it appends faults, ends them early, and extends the plan's duration. Replaying the finished plan
therefore repeats the run on a deterministic backend.
"""

import heapq
from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from nemesis import aliases
from nemesis.chained_scheduler import EXPIRE, GRID_NS, ChainedScheduler
from nemesis.draws import stream
from nemesis.faults import Fault
from nemesis.scheduler import BEGIN, END

SOON_NS = 1000
"""A change takes effect this long after it is made, so that a replay applies it at the same point in the event order."""


class LivePlan(ChainedScheduler):
    def last_until(self, time_ns: int) -> None:
        if time_ns > self.plan.duration_ns:
            self.plan = replace(self.plan, duration_ns=time_ns)

    def append(self, faults: Sequence[Fault], from_ns: int, origin_ns: int, label: str) -> list[int]:
        """Add faults whose times count from ``origin_ns``, with aliases bound at ``from_ns``. Returns their indexes."""
        first = len(self.plan.faults)
        for fault in faults:
            if fault.at_ns is None:
                placed = replace(fault, wait_ns=origin_ns + fault.wait_ns - from_ns)
            else:
                placed = replace(fault, at_ns=origin_ns + fault.at_ns)
            self.last_until((placed.at_ns or from_ns + placed.wait_ns) + GRID_NS)
            self.plan = replace(self.plan, faults=(*self.plan.faults, replace(placed, from_ns=from_ns, scenario=label)))
            self._add(self.plan.faults[-1])
        return list(range(first, len(self.plan.faults)))

    def cut_off(self, indexes: Iterable[int]) -> None:
        """Among these faults, end the active ones that have no fixed duration, and disarm the triggers that have not fired."""
        time_ns, faults, waiting = self.backend.now_ns() + SOON_NS, list(self.plan.faults), self.waiting()
        for index in indexes:
            fault = faults[index]
            if index in waiting:
                faults[index] = replace(fault, within_ns=time_ns - (fault.from_ns or 0))
                heapq.heappush(self._windows, (time_ns, EXPIRE, index))
            elif index in self._active and fault.duration_ns < 0:
                faults[index] = replace(fault, duration_ns=time_ns - self._active[index].begun_ns)
                heapq.heappush(self._due, (time_ns, END, index))
        self.plan = replace(self.plan, faults=tuple(faults))

    def waiting(self) -> set[int]:
        """The faults whose triggers are armed but have not fired."""
        return set(self._triggers.waiting())

    def busy(self) -> set[int]:
        """The faults that are active, or whose start or trigger is scheduled."""
        due = {index for _, edge, index in self._due if edge == BEGIN}
        return {*self._active, *due, *(index for _, edge, index in self._windows if edge != EXPIRE)}

    def names_at(self, from_ns: int) -> dict[str, str]:
        """Alias -> node name at ``from_ns``. For a future time, this assumes that the leader does not change."""
        draw = stream(f"{self.plan.seed}/aliases/{from_ns}")
        return self._aliases_at.get(from_ns) or aliases.assign(self.backend.agents(), self.backend.leader(), draw)
