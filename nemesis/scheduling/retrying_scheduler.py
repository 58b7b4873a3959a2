"""A scheduler that adapts a generated plan so that every fault takes effect.

A generated fault may have no effect by chance: its link may carry no messages, or its target may already be down. A
user's plan runs exactly as written (``scheduler.py``), but a generated one may be changed in these ways:

* A fault *waits* while all its targets are down or paused, unless they stay so until the end.
* A link fault that has affected no message is *extended*, up to ``EXTENSION_FACTOR`` times its duration. So is the last
  fault if no operation has succeeded during any fault.
* A fault that still had no effect is *retried* in a form that is more likely to take effect (``more_effective``).
  One that an observer has contradicted is not, because a later attempt could hide that the injection is broken.
* A kind that this machine cannot inject is *replaced* by another kind from the plan.
* A fault whose trigger has not fired by the planned end starts without it.

The run continues until all faults have taken effect, up to a limit that the caller sets. The record shows which have
not. ``plan`` is always what really ran. Attempts without effect are not part of it; a note in the record marks them,
and readers skip them (``harness.record.rows.last_tries``).
"""

from collections.abc import Callable
from typing import Any

from msgspec.structs import replace

from nemesis.backend_interface import FaultHost
from nemesis.faults import KINDS, Fault, fault_params
from nemesis.faults.evidence import BEGUN_AGAIN, CONTRADICTED, NOT_OBSERVED, took_effect
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.faults.steps import Active
from nemesis.plan import MILLISECOND, SECOND, Plan, members
from nemesis.scheduling.chained_scheduler import ChainedScheduler
from nemesis.scheduling.scheduler import BEGIN, END, Record
from nemesis.triggers import SIMULATOR_ONLY, parse_trigger

RECHECK_NS = 100 * MILLISECOND
"""The interval at which a postponed or extended fault is checked again."""
EXTENSION_FACTOR = 2
"""A fault without effect may last this many times its planned duration."""
LAST_FAULT_NS = 10 * SECOND
"""The last fault is extended for at most this long, until an operation succeeds during it."""
TRIES = 5
"""A fault is injected at most this many times."""
SPACING_NS = 300 * MILLISECOND
"""The interval between faults that begin without their triggers."""
FALLBACK_KINDS = ("pause", "kill", "drop")
"""A kind that this machine cannot inject is replaced by the first of these that occurs in the plan."""


class RetryingScheduler(ChainedScheduler):
    """``served()`` returns whether an operation is known to have succeeded during a fault.

    It is ignored for a single node.
    """

    def __init__(self, plan: Plan, backend: FaultHost, record: Record, served: Callable[[], bool]) -> None:
        super().__init__(plan, backend, record)
        self._served = served if len(members(plan.cluster)) > 1 else lambda: True
        self._planned_ns = plan.duration_ns
        self._tries = [1] * len(plan.faults)
        self._unsupported_kinds: set[str] = set()
        self._adapting = True

    def needs_more_time(self) -> bool:
        """Whether a fault has yet to begin, finish or take effect, or no operation has succeeded during a fault yet."""
        late = {index for index, active in self._active.items() if active.begun_ns >= self._planned_ns}
        if any(due.action == BEGIN or due.fault in late for due in self._due):
            return True
        if not all(map(self._is_simulator_only, self._triggers.waiting())):
            return True
        if not all(map(self._has_taken_effect, self._active.values())):
            return True
        return bool(self._active) and not self._served()

    def advance(self, now_ns: int) -> None:
        if now_ns >= self._planned_ns and not self.healed:
            late = [index for index in self._triggers.waiting() if not self._is_simulator_only(index)]
            for place, index in enumerate(late):
                self._triggers.forget(index)
                self._begin_later(index, now_ns + place * SPACING_NS)
        super().advance(now_ns)

    def heal_all(self, broken: frozenset[int] = frozenset()) -> None:
        self._adapting = False
        super().heal_all(broken)

    def _is_simulator_only(self, index: int) -> bool:
        trigger = self.plan.faults[index].trigger
        return trigger is not None and parse_trigger(trigger).kind in SIMULATOR_ONLY

    def _change(self, index: int, **fields: Any) -> None:
        faults = list(self.plan.faults)
        faults[index] = replace(faults[index], **fields)
        self.plan = replace(self.plan, faults=tuple(faults))

    def _begin_later(self, index: int, at_ns: int) -> None:
        """Begin the fault at that time, and drop its trigger."""
        target = self.plan.faults[index].target
        self._change(index, trigger=None, after_ns=0, at_ns=at_ns, target="one" if target == "it" else target)
        self._due.add(at_ns, BEGIN, index)

    # -- postponing a fault until a target is up

    def _begin(self, index: int, now_ns: int, trigger_node: int | None) -> None:
        if trigger_node is None and self._adapting and self._all_targets_down(index):
            self._begin_later(index, now_ns + RECHECK_NS)
            return
        super()._begin(index, now_ns, trigger_node)

    def _all_targets_down(self, index: int) -> bool:
        """Whether all of the fault's targets are already down or paused, and one of them will recover."""
        kind = self.plan.faults[index].kind
        if KINDS[kind].device == "link":
            return False
        up = {view.id for view in self.backend.agents() if view.up}
        targets, _ = self._targets(index, None)
        if KINDS[kind].leaves == "stopped":
            up = {node for node in up if not self.nodes.paused.get(node)}
        if up.intersection(targets):
            return False
        return any(self._will_recover(node) for node in targets)

    def _will_recover(self, node: int) -> bool:
        """Whether faults keep the node down or paused, and all of them end before the final heal."""
        faults = self.nodes.down.get(node) or self.nodes.paused.get(node) or set()
        return bool(faults) and all(self.plan.faults[index].duration_ns != UNTIL_THE_END for index in faults)

    # -- extending a fault

    def _time_is_up(self, index: int) -> None:
        active = self._active.get(index)
        if active is None:
            return
        lasted_ns = max(self.backend.now_ns() - active.begun_ns, active.fault.duration_ns)
        if self._should_extend(active, lasted_ns):
            self._change(index, duration_ns=lasted_ns + RECHECK_NS)
            self._due.add(active.begun_ns + lasted_ns + RECHECK_NS, END, index)
        else:
            self._end(index)

    def _should_extend(self, active: Active, lasted_ns: int) -> bool:
        if not self._has_taken_effect(active):
            # Extensions change only the plan, so `active.fault` still has the original duration.
            return lasted_ns < EXTENSION_FACTOR * active.fault.duration_ns
        others_remain = self._due or len(self._active) > 1 or self._triggers.waiting()
        return not self._served() and not others_remain and lasted_ns < LAST_FAULT_NS

    def _has_taken_effect(self, active: Active) -> bool:
        evidence = active.evidence
        if KINDS[active.fault.kind].device == "link":
            evidence = evidence | self.backend.links_so_far(active.index)
        return took_effect(active.fault.kind, active.names, evidence)

    # -- retrying a fault

    def _end(self, index: int) -> None:
        active = self._active.get(index)
        super()._end(index)
        if active is None or not self._adapting or "error" in active.evidence or self._tries[index] >= TRIES:
            return
        if CONTRADICTED not in active.evidence and not took_effect(active.fault.kind, active.names, active.evidence):
            self._try_again(active)

    def _try_again(self, active: Active) -> None:
        fault = self.plan.faults[active.index]
        why = active.evidence.get("unsupported")
        if why is None:
            why = active.evidence.get(NOT_OBSERVED) or active.evidence.get("untouched", "it had no target")
            fault = more_effective(replace(fault, duration_ns=active.fault.duration_ns), self.plan.timing.heartbeat_ns)
        else:
            self._unsupported_kinds.add(fault.kind)
            planned = {one.kind for one in self.plan.faults} - self._unsupported_kinds
            kind = next((kind for kind in FALLBACK_KINDS if kind in planned), None)
            if kind is None:
                return
            fault = replace(fault, kind=kind, params={})
        self._tries[active.index] += 1
        self._record("note", active.index, active.fault.kind, active.names, {BEGUN_AGAIN: str(why)})
        self._change(
            active.index, kind=fault.kind, target=fault.target, params=fault.params, duration_ns=fault.duration_ns
        )
        self._begin_later(active.index, self.backend.now_ns())


def more_effective(fault: Fault, heartbeat_ns: int) -> Fault:
    """A fault of the same kind and duration that is almost certain to take effect. Only link faults need this."""
    return KINDS[fault.kind].steps.more_effective(fault, fault_params(fault), heartbeat_ns)
