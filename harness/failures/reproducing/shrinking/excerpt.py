"""Cuts a short, self-contained plan out of a failed run.

The faults of an episode share their ``from_ns``. They name nodes by *aliases* such as ``@leader``, which are bound at
that time, so an episode can be moved to another time or seed.
"""

import re
from collections.abc import Collection, Iterable, Sequence

from msgspec.structs import replace

from harness.failures.reproducing.runner import Attempt, Begun
from nemesis.faults import Fault
from nemesis.faults.verify import VERIFY
from nemesis.plan import MILLISECOND, SECOND, Plan, members
from nemesis.plan.variations import with_occurrence
from nemesis.targets.aliases import FOLLOWERS, LEADER, bind_aliases, follower_aliases
from nemesis.triggers import ENDED, FAULT, event_of, parse_trigger
from nemesis.triggers.single_call import is_failed_call

WARM_UP_NS = SECOND
"""How long the load runs before the first fault."""
LONG_WARM_UP_NS = 3 * SECOND
COOL_DOWN_NS = SECOND
ARMED_EARLY_NS = MILLISECOND
GAP_NS = 2 * SECOND
"""The longest pause between faults that did not overlap."""


class FailedRun:
    """A plan, and the attempt in which it failed. Faults are identified by their index in the plan."""

    def __init__(self, plan: Plan, attempt: Attempt) -> None:
        self.plan = plan
        self.attempt = attempt
        self.begun = attempt.begun
        self.failed_ns = attempt.time_ns or plan.duration_ns
        self.suspects = [
            index
            for index, fault in enumerate(plan.faults)
            if fault.kind != VERIFY and index in self.begun and self.begun[index].time_ns <= self.failed_ns
        ]
        """The faults that began before the violation."""

    @property
    def needs_final_cut(self) -> bool:
        """Whether the final power cut may have caused the violation."""
        cut_ns = self.attempt.final_cut_ns
        return self.plan.final_power_cut and cut_ns is not None and cut_ns <= self.failed_ns

    def episodes(self) -> list[list[int]]:
        """The suspects, grouped as they were generated, in order.

        A fault that the user wrote is an episode of its own.
        """
        by_start: dict[int, list[int]] = {}
        for index in self.suspects:
            from_ns = self.plan.faults[index].from_ns
            by_start.setdefault(self.begun[index].time_ns if from_ns is None else from_ns, []).append(index)
        return [by_start[start_ns] for start_ns in sorted(by_start)]

    def first_suspect_episode(self) -> int:
        """The position of the episode that was in progress at the violation's earliest evidence."""
        since_ns = self.attempt.cause_ns or self.failed_ns
        starts_ns = [min(self.begun[index].time_ns for index in episode) for episode in self.episodes()]
        started = [position for position, time_ns in enumerate(sorted(starts_ns)) if time_ns <= since_ns]
        return max(started, default=0)

    def end_ns(self, index: int) -> int:
        """When the fault ended, or else shortly after the violation."""
        begun = self.begun[index]
        if is_throughout(self.plan.faults[index]) and len(self.suspects) > 1:
            return 0  # the other faults decide how long a plan must be
        length_ns = self.plan.faults[index].duration_ns
        planned_ns = self.plan.duration_ns if length_ns < 0 else begun.time_ns + length_ns
        return min(planned_ns, begun.end_ns or planned_ns, self.failed_ns + COOL_DOWN_NS)

    def names(self, from_ns: int | None) -> dict[str, str]:
        """Alias -> node for an episode, as far as its faults reveal it. Unused aliases get the remaining nodes."""
        names: dict[str, str] = {}
        leader = ""
        for index, begun in self.begun.items():
            fault = self.plan.faults[index]
            if fault.from_ns == from_ns:
                leader = leader or begun.leader
                names |= _revealed_aliases(fault, begun)
        if leader and leader not in names.values():
            names.setdefault(LEADER, leader)
        nodes = [name for name, _ in members(self.plan.cluster)]
        unused = [alias for alias in (LEADER, *follower_aliases(len(nodes))) if alias not in names]
        names.update(zip(unused, [node for node in nodes if node not in names.values()], strict=False))
        return names

    def aliases(self, nodes: Iterable[str], from_ns: int | None) -> str:
        """How a fault of that episode refers to these nodes."""
        if from_ns is None:
            return ",".join(nodes)
        alias_of = {node: alias for alias, node in self.names(from_ns).items()}
        return ",".join(alias_of.get(node, node) for node in nodes)

    def timed(self, index: int) -> Fault:
        """The fault at the time at which it began, instead of at its trigger. One before the load has no such time."""
        if self.plan.faults[index].while_forming:
            return self.plan.faults[index]
        fault = self.with_named_targets(index)
        at_ns = max(fault.from_ns or 0, self.begun[index].time_ns)
        return replace(fault, trigger=None, at_ns=at_ns, after_ns=0, wait_ns=0, within_ns=0)

    def with_named_targets(self, index: int) -> Fault:
        """The fault with a target that does not depend on its trigger."""
        fault = self.plan.faults[index]
        targets = self.begun[index].targets
        if targets and fault.target.startswith(("it", "others")):
            return replace(fault, target=f"agent:{self.aliases(targets, fault.from_ns)}")
        return fault

    def prefix(self) -> Plan:
        """The plan up to the violation.

        Nothing before the cut changes, so on a deterministic backend it still fails.
        """
        faults = tuple(fault for fault in self.plan.faults if (fault.at_ns or fault.from_ns or 0) <= self.failed_ns)
        return replace(self.plan, faults=faults, duration_ns=min(self.plan.duration_ns, self.failed_ns + COOL_DOWN_NS))

    def excerpt(self, kept: Sequence[int], *, warm_up_ns: int | None = None, same_nodes: bool = False) -> Plan:
        """The plan with only these faults, in this order. It ends soon after them.

        With ``warm_up_ns``, they move to that time, and long pauses shrink. With ``same_nodes`` they become one
        episode, so that faults which hit the same node still do, whoever leads.
        """
        faults = [self._standing_alone(index, kept) for index in kept]
        ends_ns = [self.end_ns(index) for index in kept]
        shifts_ns = [0] * len(faults) if warm_up_ns is None else shifts(faults, ends_ns, warm_up_ns)
        if same_nodes:
            faults = [self._in_aliases_of(faults[0].from_ns, fault) for fault in faults]
        faults = list(map(moved, faults, shifts_ns, strict=False))
        if same_nodes:
            faults = [_counted_from(faults[0].from_ns, fault) for fault in faults]
        quiet_ns = max((end - shift for end, shift in zip(ends_ns, shifts_ns, strict=True)), default=warm_up_ns or 0)
        quiet_ns = max(0, quiet_ns)  # all faults may be before the load
        duration_ns = quiet_ns + self._tail_ns(faults, max(ends_ns, default=0))
        return replace(self.plan, faults=tuple(faults), duration_ns=duration_ns // MILLISECOND * MILLISECOND)

    def _tail_ns(self, faults: Sequence[Fault], last_end_ns: int) -> int:
        """How long an excerpt goes on after its faults, of which the last ended at ``last_end_ns`` in this run.

        It leaves as much time as the violation took to show, and time for a trigger that fires later than it did here.
        """
        delay_ns = min(self.failed_ns, self.plan.duration_ns - COOL_DOWN_NS) - last_end_ns
        slack_ns = COOL_DOWN_NS if any(fault.trigger or fault.until for fault in faults) else 0
        if self.suspects or self.needs_final_cut:  # otherwise the bug needs nothing but time
            delay_ns = min(delay_ns, GAP_NS)
        return max(slack_ns, delay_ns) + COOL_DOWN_NS

    def _standing_alone(self, index: int, kept: Collection[int]) -> Fault:
        """The fault without its references to the faults that are left out."""
        fault = self.plan.faults[index]
        parent = self._parent(index)
        if fault.trigger and fault.from_ns is None and is_failed_call(fault):
            armed_ns = max(0, self.begun[index].time_ns - ARMED_EARLY_NS)
            fault = replace(fault, trigger=with_occurrence(fault.trigger, 1), from_ns=armed_ns)
        elif fault.trigger and fault.from_ns is None:
            fault = self.timed(index)  # a trigger that counts from the start of the run cannot be moved
        elif parent is not None and not any(self._can_replace(parent, other) for other in kept):
            fault = self._in_place_of(parent, index)
        episode = [self.plan.faults[other] for other in kept if self.plan.faults[other].from_ns == fault.from_ns]
        awaited = event_of(fault.until).removesuffix(ENDED)
        if awaited.startswith(FAULT) and all(FAULT + other.name != awaited for other in episode):
            length_ns = max(MILLISECOND, self.end_ns(index) - self.begun[index].time_ns)
            fault = replace(fault, until=None, least_ns=0, linger_ns=0, duration_ns=length_ns)
        return fault

    def _parent(self, index: int) -> int | None:
        """The fault whose start triggered this one."""
        fault = self.plan.faults[index]
        event = event_of(fault.trigger)
        fired_ns = self.begun[index].time_ns - fault.after_ns
        named = [other for other in self.begun if other != index and FAULT + self.plan.faults[other].name == event]
        return min(named, key=lambda other: abs(self.begun[other].time_ns - fired_ns), default=None)

    def _can_replace(self, parent: int, other: int) -> bool:
        """Whether a fault that waits for ``parent`` would also follow ``other``, on the same node."""
        first, second = self.plan.faults[parent], self.plan.faults[other]
        same_event = first.name == second.name and first.from_ns == second.from_ns
        return same_event and self.begun[parent].targets == self.begun[other].targets

    def _in_place_of(self, parent: int, index: int) -> Fault:
        """The fault with the trigger of the fault that it had waited for."""
        first = self.plan.faults[parent]
        fault = self.plan.faults[index]
        if first.trigger is None or event_of(first.trigger).startswith(FAULT):
            return self.timed(index)
        if first.target != "it":
            fault = self.with_named_targets(index)
        after_ns = first.after_ns + fault.after_ns
        return replace(fault, trigger=first.trigger, after_ns=after_ns, wait_ns=first.wait_ns, within_ns=0)

    def _in_aliases_of(self, from_ns: int | None, fault: Fault) -> Fault:
        """The fault on the same nodes, named as in the episode that starts at ``from_ns``."""
        renamed = {alias: self.aliases([node], from_ns) for alias, node in self.names(fault.from_ns).items()}
        followers = ",".join(new for old, new in renamed.items() if old != LEADER)
        return bind_aliases(fault, renamed | {FOLLOWERS: followers})


def _revealed_aliases(fault: Fault, begun: Begun) -> dict[str, str]:
    """Alias -> node, from comparing the planned target and trigger with the nodes in the record."""
    revealed = {}
    target = re.fullmatch(r"agent:(@leader|@follower\d+)", fault.target)
    if target and begun.targets:
        revealed[target[1]] = begun.targets[0]
    watched = parse_trigger(fault.trigger).agent if fault.trigger else ""
    if watched.startswith("@") and begun.triggered_by:
        revealed[watched] = begun.triggered_by
    return revealed


def nudge_ns(number: int) -> int:
    """A short delay that differs for each number. It gives a plan another course under the same seed."""
    return number * 37 % 200 * MILLISECOND  # coprime, so all 200 values occur, and neighbours are far apart


def start_ns(fault: Fault) -> int:
    """When the fault's episode starts, or else the fault itself."""
    if fault.from_ns is not None:
        return fault.from_ns
    return fault.at_ns or 0


def is_throughout(fault: Fault) -> bool:
    """Whether the fault lasts from the start of the load to its end."""
    return fault.at_ns == 0 and fault.duration_ns < 0


def shifts(faults: Sequence[Fault], ends_ns: Sequence[int], warm_up_ns: int) -> list[int]:
    """How much earlier each fault can be. An episode moves as a whole, and faults that overlapped still do."""
    movable = [place for place, fault in enumerate(faults) if not (is_throughout(fault) or fault.while_forming)]
    order = sorted(movable, key=lambda place: start_ns(faults[place]))
    busy_until_ns = start_ns(faults[order[0]]) if order else 0
    shift_ns = busy_until_ns - warm_up_ns
    shifts_ns = [0] * len(faults)
    for place in order:
        shift_ns += max(0, start_ns(faults[place]) - busy_until_ns - GAP_NS)
        busy_until_ns = max(busy_until_ns, ends_ns[place])
        shifts_ns[place] = shift_ns
    return shifts_ns


def moved(fault: Fault, earlier_ns: int) -> Fault:
    if fault.at_ns is not None:
        fault = replace(fault, at_ns=fault.at_ns - earlier_ns)
    if fault.from_ns is not None:
        fault = replace(fault, from_ns=fault.from_ns - earlier_ns)
    return fault


def _counted_from(from_ns: int | None, fault: Fault) -> Fault:
    """The fault at the same time, as part of the episode that starts at ``from_ns``."""
    if from_ns is None or fault.from_ns is None:
        return fault
    if fault.trigger:
        fault = replace(fault, wait_ns=fault.wait_ns + fault.from_ns - from_ns, within_ns=0)
    return replace(fault, from_ns=from_ns)
