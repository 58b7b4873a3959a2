"""A *draft* is a selection from the calls and faults of a failed run, with rules for timing them. It yields a plan."""

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from dataclasses import replace as changed
from enum import Enum, auto
from functools import cached_property
from typing import Any, Self

from msgspec.structs import replace

from harness.failures.reproducing.runner import Attempt
from harness.failures.reproducing.shrinking.excerpt import FailedRun, is_throughout
from harness.failures.reproducing.shrinking.rewrites import CONDITIONS
from harness.programs.servers.specifications.scripting.origins import Origins
from harness.programs.servers.specifications.scripting.timeline import GAP_NS, Span, Timeline
from harness.programs.servers.specifications.scripting.transcript import RecordedCall
from nemesis.faults import KINDS, Fault, ignores_target
from nemesis.plan import MILLISECOND, Plan, members
from nemesis.plan.client_script import Call, Reference
from nemesis.plan.variations import with_occurrence
from nemesis.targets.aliases import FOLLOWERS, LEADER, bind_aliases, uses_aliases
from nemesis.triggers import ENDED, FAULT, event_of, parse_trigger
from nemesis.triggers.request_steps import is_request

ARMING_NS = MILLISECOND // 10
"""A trigger is armed this long before the call that is to fire it."""


class Overlaps(Enum):
    NONE = auto()
    """One call at a time, in the order in which they ended. A call that a fault interrupts keeps its times."""
    TOGETHER = auto()
    """Calls that overlapped begin at the same moment."""
    RECORDED = auto()


class Aim(Enum):
    """When a fault begins."""

    CALL = auto()
    """A trigger that fired during a call is armed just before that call. Without that call, the fault gets a time."""
    ANCHOR = auto()
    """In addition, a timed fault that interrupted a call waits for the site that came just before it."""
    FIRST = auto()
    """Triggers are armed from the start. Another call may now reach the site, such as the one that fills a log."""
    TIME = auto()


@dataclass(frozen=True, eq=False)
class Source:
    """The failed run that drafts select from."""

    run: FailedRun
    calls: tuple[RecordedCall, ...]
    proof: tuple[RecordedCall, ...]
    origins: Origins
    queries: frozenset[str]

    @property
    def failing_keys(self) -> set[str]:
        """Empty if the violation cites no calls, as with a crash."""
        return {call.key for call in self.proof}


@dataclass(frozen=True, eq=False)
class Draft:
    source: Source
    base: Plan
    """The source's plan, perhaps with another seed, other settings or milder faults."""
    calls: tuple[RecordedCall, ...]
    faults: tuple[int, ...]
    """Indexes in ``base``."""
    overlaps: Overlaps = Overlaps.NONE
    aim: Aim = Aim.CALL
    later_occurrences: int = 0
    """How many of their events the triggers skip, for a site that one call passes several times."""
    is_tidy: bool = True
    """Whether it uses a ``Timeline``, or the recorded times."""
    names_nodes: bool = False
    """Whether faults hit the nodes that they hit before, whichever roles those have now."""

    def with_calls(self, calls: Iterable[RecordedCall]) -> Self:
        """The draft with these calls, and those whose results they need."""
        chosen = {call.id: call for call in calls}
        known = {call.id: call for call in (*self.source.calls, *self.calls)}
        waiting = list(chosen)
        while waiting:
            for origin in self.source.origins[waiting.pop()].values():
                if origin.is_certain and origin.call not in chosen:
                    chosen[origin.call] = known[origin.call]
                    waiting.append(origin.call)
        return changed(self, calls=tuple(sorted(chosen.values(), key=lambda call: call.start_ns)))

    def without(self, calls: Iterable[RecordedCall]) -> Self:
        """The draft without these calls, and without those that need their results."""
        gone = {call.id for call in calls}
        for call in self.calls:
            if any(origin.is_certain and origin.call in gone for origin in self.source.origins[call.id].values()):
                gone.add(call.id)
        return changed(self, calls=tuple(call for call in self.calls if call.id not in gone))

    def faults_during(self, calls: Iterable[RecordedCall]) -> tuple[int, ...]:
        """The faults that were active while one of these calls was in flight."""
        flights = [(call.start_ns, call.end_ns) for call in calls]

        def overlaps_a_call(index: int) -> bool:
            begin_ns, end_ns = self._span(index)
            return any(begin_ns <= answered_ns and sent_ns <= end_ns for sent_ns, answered_ns in flights)

        return tuple(index for index in self.faults if index not in self._placed_faults or overlaps_a_call(index))

    def is_at_request(self, index: int) -> bool:
        return is_request(event_of(self.base.faults[index].trigger))

    def fired_ns(self, index: int) -> int:
        return self.source.run.begun[index].time_ns - self.base.faults[index].after_ns

    def interrupted(self, calls: Iterable[RecordedCall]) -> list[RecordedCall]:
        """The calls that were in flight when one of the faults was triggered, or began."""
        strikes = [index for index in self._placed_faults if self.base.faults[index].kind not in CONDITIONS]
        times_ns = [time_ns for index in strikes for time_ns in (self.fired_ns(index), self._span(index)[0])]
        return [call for call in calls if any(map(call.is_in_flight, times_ns))]

    @property
    def strikes_between_calls(self) -> bool:
        begins_ns = [self._span(index)[0] for index in self._placed_faults]
        return not any(call.is_in_flight(time_ns) for call in self.calls for time_ns in begins_ns)

    def has_struck_as_planned(self, attempt: Attempt) -> bool:
        """Whether each fault began at its place in this run of ``plan``. Another call may have fired its trigger."""
        for position, index in enumerate(self.faults):
            if index in self._placed_faults and position in attempt.begun:
                planned_ns = self._timeline.moved_ns(self._span(index)[0])
                if abs(attempt.begun[position].time_ns - planned_ns) >= GAP_NS:
                    return False
        return True

    @cached_property
    def plan(self) -> Plan:
        final_reads = [call for call in self.calls if call.is_final]
        faults = tuple(map(self._fault, self.faults))
        ends_ns = [call.end_ns for call in self._timed_calls] + [self._span(index)[1] for index in self._placed_faults]
        end_ns = max(map(self._timeline.moved_ns, ends_ns), default=0)
        if not final_reads and not self.source.proof:  # a crash may come long after the last call
            end_ns = max(end_ns, self._timeline.moved_ns(self.source.run.failed_ns))
        return replace(
            self.base,
            calls=(*self._script(), *(Call(call.operation, self._arguments(call), final=True) for call in final_reads)),
            faults=faults,
            duration_ns=(end_ns // GAP_NS + 2) * GAP_NS,
            final_power_cut=self.base.final_power_cut and self.source.run.needs_final_cut,
            heal="all",
            storm=None,
            reproducer=None,
            workload=replace(self.base.workload, operations=0),
        )

    # -- times

    @cached_property
    def _placed_faults(self) -> list[int]:
        """The faults that have a place among the calls."""
        faults = self.base.faults
        return [index for index in self.faults if not (faults[index].while_forming or is_throughout(faults[index]))]

    def _span(self, index: int) -> Span:
        run = self.source.run
        begun = run.begun[index]
        if not self.base.faults[index].duration_ns:
            return begun.time_ns, begun.time_ns
        end_ns = min(begun.end_ns or run.plan.duration_ns, run.failed_ns + 1)
        return begun.time_ns, max(end_ns, begun.time_ns + MILLISECOND)

    @cached_property
    def _timed_calls(self) -> list[RecordedCall]:
        """The calls before the final reads, with the overlaps that the draft asks for."""
        calls = [call for call in self.calls if not call.is_final]
        if self.overlaps is Overlaps.NONE:
            fixed = set() if self.aim is Aim.FIRST else set(self.interrupted(calls))
            calls = [call if call in fixed else _instantaneous(call) for call in calls]
        elif self.overlaps is Overlaps.TOGETHER:
            calls = _started_together(calls)
        return sorted(calls, key=lambda call: call.start_ns)

    @cached_property
    def _timeline(self) -> Timeline:
        if not self.is_tidy:
            return Timeline()
        calls = [(call.start_ns, call.end_ns) for call in self._timed_calls]
        return Timeline(calls, [self._span(index) for index in self._placed_faults])

    # -- calls

    @cached_property
    def _names(self) -> dict[tuple[int, int], str]:
        """The labels of the calls whose results are needed, such as ``book-2``."""
        needed = {origin.call for call in self.calls for origin in self.source.origins[call.id].values()}
        numbers: Counter[str] = Counter()
        names = {}
        for call in self._timed_calls:
            if call.id in needed:
                numbers[call.operation] += 1
                names[call.id] = f"{call.operation}-{numbers[call.operation]}"
        return names

    def _arguments(self, call: RecordedCall) -> dict[str, Any]:
        arguments = dict(call.arguments)
        for parameter, origin in self.source.origins[call.id].items():
            if origin.call in self._names:
                arguments[parameter] = Reference(self._names[origin.call], origin.path).as_argument()
        return arguments

    def _script(self) -> list[Call]:
        """Each call goes to the first client that is idle."""
        nodes = [name for name, _ in members(self.base.cluster)]
        latest: dict[int, RecordedCall] = {}
        script = []
        for call in self._timed_calls:
            busy = {client for client, other in latest.items() if other.end_ns > call.start_ns}
            client = min(set(range(1, len(latest) + 2)) - busy)
            script.append(
                Call(
                    call.operation,
                    self._arguments(call),
                    at_ns=max(0, self._timeline.moved_ns(call.start_ns)),
                    client=client,
                    node=nodes[call.node] if len(nodes) > 1 and call.node >= 0 else "",
                    name=self._names.get(call.id, ""),
                    overlaps=bool(busy),
                    reconnect=client in latest and self._needs_new_connection(call, latest[client]),
                    retry=call.outcome != "fail",
                )
            )
            latest[client] = call
        return script

    def _needs_new_connection(self, call: RecordedCall, previous: RecordedCall) -> bool:
        """Whether the client must reconnect before this call, because a fault may have broken its connection."""
        strikes = (index for index in self._placed_faults if KINDS[self.base.faults[index].kind].device != "clock")
        has_struck = any(previous.start_ns <= self._span(index)[0] <= call.start_ns for index in strikes)
        return has_struck or self.aim is Aim.FIRST

    # -- faults

    def _fault(self, index: int) -> Fault:
        if index not in self._placed_faults:
            return self.base.faults[index]
        begin_ns, end_ns = map(self._timeline.moved_ns, self._span(index))
        fault = replace(self._aimed(index), until=None, least_ns=0, linger_ns=0, within_ns=0)
        fault = replace(fault, duration_ns=end_ns - begin_ns)
        trigger = self._trigger(index, fault)
        if trigger is None:
            fault = replace(fault, at_ns=begin_ns, trigger=None, after_ns=0, wait_ns=0)
            start_ns = begin_ns
        else:
            text, after_ns, start_ns = trigger
            fault = replace(fault, at_ns=None, trigger=text, after_ns=after_ns)
        if uses_aliases(fault):
            from_ns = min(start_ns, self._timeline.moved_ns(fault.from_ns or 0))
            return replace(fault, from_ns=from_ns, wait_ns=start_ns - from_ns if trigger else 0)
        return replace(fault, from_ns=start_ns if trigger else None, wait_ns=0)

    def _aimed(self, index: int) -> Fault:
        """The fault with targets that depend neither on chance nor on its trigger."""
        run = self.source.run
        fault = self.base.faults[index]
        if self.is_at_request(index) and fault.target == "it":
            return fault
        targets = run.begun[index].targets
        names_nodes = self.names_nodes or self.base.cluster.nodes == 1
        follows_role = fault.target in ("leader", "all") or fault.target.startswith("agent:")
        if targets and not ignores_target(fault) and (names_nodes or not follows_role):
            nodes = ",".join(targets) if names_nodes else run.aliases(targets, fault.from_ns)
            fault = replace(fault, target=f"agent:{nodes}")
        if not names_nodes or fault.from_ns is None:
            return fault
        names = run.names(fault.from_ns)
        followers = ",".join(node for alias, node in names.items() if alias != LEADER)
        return bind_aliases(fault, names | {FOLLOWERS: followers})

    def _trigger(self, index: int, fault: Fault) -> tuple[str, int, int] | None:
        """The trigger, the fault's delay after it, and when it is armed. None if the fault is to have a time."""
        needs_site = fault.kind == "stall" or self.is_at_request(index)
        if self.aim is Aim.TIME and not needs_site:
            return None
        if fault.trigger is None:
            return self._anchor(index) if self.aim is Aim.ANCHOR else None
        event = event_of(fault.trigger).removesuffix(ENDED)
        if event.startswith(FAULT):
            has_parent = any(FAULT + self.base.faults[other].name == event for other in self.faults if other != index)
            return (fault.trigger, fault.after_ns, 0) if has_parent else None
        occurrence = parse_trigger(fault.trigger).nth if self.base.calls else 1
        text = with_occurrence(fault.trigger, occurrence + self.later_occurrences)
        if self.aim is Aim.FIRST:
            return text, fault.after_ns, 0
        fired_ns = self.fired_ns(index)
        is_needed = any(call.is_in_flight(fired_ns) for call in self._timed_calls)
        is_background = not any(call.is_in_flight(fired_ns) for call in self.source.calls)
        if needs_site or is_needed or is_background:
            return text, fault.after_ns, self._arming_ns(index, fired_ns)
        return None

    def _anchor(self, index: int) -> tuple[str, int, int] | None:
        begun = self.source.run.begun[index]
        for anchor in begun.anchors:
            passed_ns = begun.time_ns - anchor.delay_ns
            if any(call.is_in_flight(passed_ns) for call in self._timed_calls):
                return f"agent {anchor.node} {anchor.site}", anchor.delay_ns, self._arming_ns(index, passed_ns)
        return None

    def _arming_ns(self, index: int, fired_ns: int) -> int:
        """Just before the call that has fired the trigger, or else before the latest call or fault."""
        starts_ns = [call.start_ns for call in self._timed_calls if call.is_in_flight(fired_ns)]
        if not starts_ns:
            starts_ns = [call.start_ns for call in self._timed_calls]
            starts_ns += [self._span(other)[0] for other in self._placed_faults if other != index]
        latest_ns = max((start_ns for start_ns in starts_ns if start_ns <= fired_ns), default=0)
        return max(0, self._timeline.moved_ns(latest_ns) - ARMING_NS)


def _instantaneous(call: RecordedCall) -> RecordedCall:
    """Shrink the call to an instant: its end if it succeeded, or else its start, when it probably took effect."""
    time_ns = call.end_ns if call.outcome == "ok" else call.start_ns
    return changed(call, start_ns=time_ns, end_ns=time_ns)


def _started_together(calls: list[RecordedCall]) -> list[RecordedCall]:
    """A call joins the calls before it if it overlaps all of them."""
    moved = []
    group: list[RecordedCall] = []
    for call in calls:
        if not group or any(other.end_ns <= call.start_ns for other in group):
            group = []
        group.append(call)
        moved.append(changed(call, start_ns=group[0].start_ns))
    return moved
