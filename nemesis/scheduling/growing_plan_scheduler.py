"""A scheduler whose plan grows while it runs.

It changes only the future: it appends faults, ends them early, and extends the plan's duration. Replaying the
finished plan therefore repeats the run on a deterministic backend.

A fault starts either at ``at_ns``, or, if that is None, at a trigger. ``at_ns`` and ``from_ns`` count from the start of
the run. A trigger is armed from ``from_ns + wait_ns`` to ``from_ns + within_ns``. The base classes keep two timetables:
``_due`` says when faults begin and end, and ``_windows`` when aliases are bound, and triggers are armed and expire.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Protocol, runtime_checkable

from msgspec.structs import replace

from nemesis.backend_interface import Evidence, FaultHost
from nemesis.draws import stream
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, Plan
from nemesis.scheduling.chained_scheduler import EXPIRE, GRID_NS, ChainedScheduler
from nemesis.scheduling.scheduler import BEGIN, END, Record
from nemesis.targets import aliases
from nemesis.triggers import ordinal, parse_trigger

SOON_NS = 1000
"""A change takes effect this long after it is made, so that a replay applies it at the same point among events."""


@runtime_checkable
class TrafficHost(Protocol):
    def network(self) -> Evidence:
        """Counters of the traffic so far."""


class GrowingPlanScheduler(ChainedScheduler):
    def __init__(self, plan: Plan, backend: FaultHost, record: Record) -> None:
        super().__init__(plan, backend, record)
        self.names = [view.name for view in backend.agents()]
        self.now_ns = 0
        """The time of the latest ``advance``, which is called at least every ``GRID_NS``."""
        self.presumed_leader: int | None = None
        """The node that has last logged its election, in a system that does not name its leader."""
        self._tick_ns = 0

    def next_time_ns(self) -> int | None:
        due_ns = super().next_time_ns()
        return self._tick_ns if due_ns is None else min(due_ns, self._tick_ns)

    def advance(self, now_ns: int) -> None:
        super().advance(now_ns)
        if not self.healed:
            self.now_ns = now_ns
            self._tick_ns = now_ns - now_ns % GRID_NS + GRID_NS

    def wake_at(self, time_ns: int) -> bool:
        """Whether that time has come. If not, ``advance`` will be called then."""
        if self.now_ns < time_ns:
            self._tick_ns = min(self._tick_ns, time_ns)
        return self.now_ns >= time_ns

    def next_start_ns(self) -> int:
        """A round time in the near future.

        If the backend knows no leader, ``@leader`` is a random node, and the time seeds that choice. This picks
        a time at which it is the ``presumed_leader``, so a replay needs no such guess.
        """
        start_ns = (self.backend.now_ns() // MILLISECOND + 2) * MILLISECOND
        if self.presumed_leader is not None and self.backend.leader() is None:
            while self.node_of(aliases.LEADER, start_ns) != self.presumed_leader:
                start_ns += MILLISECOND
        return start_ns

    def totals(self) -> Mapping[str, int]:
        """How many operations the clients have invoked (``invoke``), and how they have ended."""
        return self._client_totals()

    def bytes_sent(self) -> int:
        """How much the network has carried, or 0 if the backend does not count that."""
        counters = self.backend.network() if isinstance(self.backend, TrafficHost) else {}
        return int(counters.get("bytes", 0))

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
        """End those of the faults that have no fixed duration, and disarm the triggers that have not fired."""
        time_ns = self.backend.now_ns() + SOON_NS
        faults = list(self.plan.faults)
        waiting = self.waiting()
        open_ended = self.open_ended()
        for index in indexes:
            fault = faults[index]
            if index in waiting:
                within_ns = time_ns - (fault.from_ns or 0)
                if 0 < fault.within_ns <= within_ns:
                    continue  # it expires earlier in this run, so it must do so in a replay too
                faults[index] = replace(fault, within_ns=within_ns)
                self._windows.add(time_ns, EXPIRE, index)
            elif index in open_ended:
                faults[index] = replace(fault, duration_ns=time_ns - self._active[index].begun_ns)
                self._due.add(time_ns, END, index)
        self.plan = replace(self.plan, faults=tuple(faults))

    def end_now(self, index: int) -> None:
        """End an active fault whose duration is the limit for its ``until``."""
        time_ns = self.backend.now_ns() + SOON_NS
        self.rewrite(index, replace(self.plan.faults[index], duration_ns=time_ns - self._active[index].begun_ns))
        self._due.add(time_ns, END, index)

    def rewrite(self, index: int, fault: Fault) -> None:
        """Change the target or the parameters of a fault that has not begun yet."""
        faults = list(self.plan.faults)
        faults[index] = fault
        self.plan = replace(self.plan, faults=tuple(faults))

    def is_awaited(self, index: int, node: int, event: str) -> bool:
        """Whether the fault's trigger counts this event."""
        trigger = parse_trigger(str(self._fault(index).trigger))
        has_role = trigger.system_role in ("", self.backend.agents()[node].system_role)
        return trigger.kind == event and has_role and trigger.agent in ("", self.names[node])

    def skip_event(self, index: int) -> None:
        """The trigger is about to fire. Let it wait for one more event, as it then does in a replay."""
        fault = self.plan.faults[index]
        trigger = str(fault.trigger)
        self.rewrite(index, replace(fault, trigger=_with_count(trigger, parse_trigger(trigger).nth + 1)))
        self._triggers.add(index, _with_count(str(self._fault(index).trigger), 2))

    def waiting(self) -> set[int]:
        """The faults whose triggers are armed but have not fired."""
        return set(self._triggers.waiting())

    def busy(self) -> set[int]:
        """The faults that are active, or whose start or trigger is scheduled."""
        starting = {due.fault for due in self._due if due.action == BEGIN}
        not_yet_armed = {due.fault for due in self._windows if due.action != EXPIRE}
        return {*self._active, *starting, *not_yet_armed}

    def open_ended(self) -> set[int]:
        """The active faults that have no fixed duration."""
        return {index for index in self._active if self.plan.faults[index].duration_ns < 0}

    def node_of(self, alias: str, from_ns: int) -> int:
        return self.names.index(self._names_at(from_ns)[alias])

    def alias_of(self, node: int, from_ns: int) -> str:
        names = self._names_at(from_ns)
        return next(alias for alias in names if names[alias] == self.names[node] and alias != aliases.FOLLOWERS)

    def _names_at(self, from_ns: int) -> dict[str, str]:
        """Alias -> node name at ``from_ns``. For a future time, this assumes that the leader does not change."""
        draw = stream(f"{self.plan.seed}/aliases/{from_ns}")
        return self._aliases_at.get(from_ns) or aliases.assign(self.backend.agents(), self.backend.leader(), draw)


def _with_count(trigger: str, nth: int) -> str:
    rest = trigger.removeprefix(f"{ordinal(parse_trigger(trigger).nth)} ")
    return f"{ordinal(nth)} {rest}"
