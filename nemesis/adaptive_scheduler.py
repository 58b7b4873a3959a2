"""Execute a generated plan, and adapt it so that every fault takes effect.

A generated fault may have no effect by chance: its link may carry no messages, or its target may already be down. A user's
plan runs exactly as written (``scheduler.py``), but a generated one may be changed in these ways:

* A fault *waits* while all its targets are down or paused, unless they stay so until the end.
* A link fault that has affected no message is *extended*, up to ``LONGER`` times its duration. So is the last fault if no
  operation has succeeded during any fault.
* A fault that still had no effect is *retried* in a form that is more likely to take effect (``surer``).
* A kind that this machine cannot inject is *replaced* by another kind from the plan.
* A fault whose trigger has not fired by the planned end starts without it.

The run continues until all faults have taken effect, up to a limit that the caller sets. The record shows which have not.
``plan`` is always what really ran. Attempts without effect are not part of it; a note in the record marks them, and readers
skip them (``harness.record.rows.last_tries``).
"""

from __future__ import annotations

import heapq
from collections.abc import Callable
from typing import Any

from msgspec.structs import replace

from nemesis.chained_scheduler import ChainedScheduler
from nemesis.evidence import BEGUN_AGAIN, landed
from nemesis.faults import KINDS, Fault, fault_params
from nemesis.faults.steps import Active
from nemesis.plan import MILLISECOND, SECOND, Plan, members
from nemesis.port import World
from nemesis.scheduler import BEGIN, END, Record
from nemesis.triggers import FORESEEN, parse_trigger

LOOK_AGAIN_NS = 100 * MILLISECOND
"""Between two looks at a fault that waits or lasts longer."""
LONGER = 2
"""How many times its planned length a fault may last until it has touched something."""
LAST_FAULT_NS = 10 * SECOND
"""Longest that the last fault goes on for an operation to succeed meanwhile."""
TRIES = 5
"""How often a fault is begun at most."""
APART_NS = 300 * MILLISECOND
"""Between the faults that begin without their triggers."""
STAND_INS = ("pause", "kill", "drop")
"""What replaces a kind that this machine cannot inject: the first of these that the plan has."""


class AdaptiveScheduler(ChainedScheduler):
    """``served``: whether an operation is known to have succeeded during a fault. A single node is not expected to."""

    def __init__(self, plan: Plan, world: World, record: Record, served: Callable[[], bool]) -> None:
        super().__init__(plan, world, record)
        self._served = served if len(members(plan.cluster)) > 1 else lambda: True
        self._planned_ns = plan.duration_ns
        self._tries = [1] * len(plan.faults)
        self._impossible: set[str] = set()
        """Kinds that this machine cannot inject."""
        self._patient = True

    def owes(self) -> bool:
        """Whether a fault has yet to begin, finish or take effect, or no operation has succeeded during the last ones."""
        return (
            any(edge == BEGIN or self._is_late(index) for _, edge, index in self._due)
            or any(not self._foreseen(index) for index in self._triggers.waiting())
            or any(not self._has_landed(active) for active in self._active.values())
            or (bool(self._active) and not self._served())
        )

    def _is_late(self, index: int) -> bool:
        return index in self._active and self._active[index].begun_ns >= self._planned_ns

    def advance(self, now_ns: int) -> None:
        if now_ns >= self._planned_ns and not self.healed:
            late = [index for index in self._triggers.waiting() if not self._foreseen(index)]
            for place, index in enumerate(late):
                self._triggers.forget(index)
                self._begin_later(index, now_ns + place * APART_NS)
        super().advance(now_ns)

    def heal_all(self, broken: frozenset[int] = frozenset()) -> None:
        self._patient = False
        super().heal_all(broken)

    def _foreseen(self, index: int) -> bool:
        trigger = self.plan.faults[index].trigger
        return trigger is not None and parse_trigger(trigger).kind in FORESEEN

    def _change(self, index: int, **fields: Any) -> None:
        faults = list(self.plan.faults)
        faults[index] = replace(faults[index], **fields)
        self.plan = replace(self.plan, faults=tuple(faults))

    def _begin_later(self, index: int, at_ns: int) -> None:
        """Begin it at that time, whatever it waited for before."""
        target = self.plan.faults[index].target
        self._change(index, trigger=None, after_ns=0, at_ns=at_ns, target="one" if target == "it" else target)
        heapq.heappush(self._due, (at_ns, BEGIN, index))

    # Waiting until there is an agent to hit.

    def _begin(self, index: int, now_ns: int, it: int | None) -> None:
        if it is None and self._patient and self._nobody_to_hit(index):
            self._begin_later(index, now_ns + LOOK_AGAIN_NS)
            return
        super()._begin(index, now_ns, it)

    def _nobody_to_hit(self, index: int) -> bool:
        """All agents that the fault would hit are down or stopped already, and one of them will return."""
        kind = self.plan.faults[index].kind
        if KINDS[kind].device == "link":
            return False
        up = {view.id for view in self.world.agents() if view.up}
        targets, _ = self._targets(index, None)
        if any(one in up and not (KINDS[kind].leaves == "stopped" and self.nodes.paused.get(one)) for one in targets):
            return False
        return any(self._comes_back(one) for one in targets)

    def _comes_back(self, agent: int) -> bool:
        holds = self.nodes.down.get(agent) or self.nodes.paused.get(agent) or set()
        return bool(holds) and all(self.plan.faults[fault].duration_ns >= 0 for fault in holds)

    # Lasting longer.

    def _time_is_up(self, index: int) -> None:
        active = self._active.get(index)
        if active is None:
            return
        lasted_ns = max(self.world.now_ns() - active.begun_ns, active.fault.duration_ns)
        longest_ns = LONGER * active.fault.duration_ns
        if self._has_landed(active):
            longest_ns = 0 if self._served() or self._others_come(index) else LAST_FAULT_NS
        if lasted_ns < longest_ns:
            self._change(index, duration_ns=lasted_ns + LOOK_AGAIN_NS)
            heapq.heappush(self._due, (active.begun_ns + lasted_ns + LOOK_AGAIN_NS, END, index))
            return
        self._end(index)

    def _others_come(self, index: int) -> bool:
        return bool(self._due) or len(self._active) > 1 or bool(self._triggers.waiting())

    def _has_landed(self, active: Active) -> bool:
        evidence = active.evidence
        if KINDS[active.fault.kind].device == "link":
            evidence = evidence | self.world.links_so_far(active.index)
        return landed(active.fault.kind, active.names, evidence)

    # Beginning again.

    def _end(self, index: int) -> None:
        active = self._active.get(index)
        super()._end(index)
        if active is None or not self._patient or "error" in active.evidence or self._tries[index] >= TRIES:
            return
        if not landed(active.fault.kind, active.names, active.evidence):
            self._try_again(active)

    def _try_again(self, active: Active) -> None:
        fault = self.plan.faults[active.index]
        why = active.evidence.get("unsupported")
        if why is None:
            why = active.evidence.get("untouched", "it had no target")
            fault = surer(replace(fault, duration_ns=active.fault.duration_ns), self.plan.timing.heartbeat_ns)
        else:
            self._impossible.add(fault.kind)
            planned = {one.kind for one in self.plan.faults} - self._impossible
            kind = next((kind for kind in STAND_INS if kind in planned), None)
            if kind is None:
                return
            fault = replace(fault, kind=kind, params={})
        self._tries[active.index] += 1
        self._record("note", active.index, active.fault.kind, active.names, {BEGUN_AGAIN: str(why)})
        self._change(
            active.index, kind=fault.kind, target=fault.target, params=fault.params, duration_ns=fault.duration_ns
        )
        self._begin_later(active.index, self.world.now_ns())


def surer(fault: Fault, heartbeat_ns: int) -> Fault:
    """A fault of the same kind and length that can hardly miss. Only link faults can miss."""
    return KINDS[fault.kind].steps.surer(fault, fault_params(fault), heartbeat_ns)
