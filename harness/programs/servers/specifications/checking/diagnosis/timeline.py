"""The longest legal order of one object's calls, and replays of it with a mistake."""

import copy
from collections.abc import Collection, Iterable, Mapping, Sequence, Set
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any, NamedTuple

from harness.checkers.anomalies.mistake_kinds import BREAKS_CONNECTIONS
from harness.checkers.linearizability.history import NEVER, UNKNOWN
from harness.programs.servers.specifications.checking.invocations import Invocation
from harness.programs.servers.specifications.checking.listings import unique_arguments
from harness.programs.servers.specifications.checking.repairs import DeadEnd, Step
from harness.programs.servers.specifications.checking.runner import Applied, Choices, Runner
from harness.programs.servers.specifications.checking.witness import Witness
from harness.programs.servers.specifications.execution import plain_result
from harness.programs.servers.specifications.states import Copier
from harness.workloads.equality.results import matches
from harness.workloads.equality.states import fingerprint
from harness.workloads.specified.values import atoms

RECENT_CHANGES = 32
MENTIONING_CHANGES = 8
CHANGES_BEFORE_FAULT = 4
RECENT_FAULTS = 4
LATER_CALLS = 60
UNANSWERED_CALLS = 12
TWIN_MARK = "\0"
"""The suffix of a *twin*: a second copy of a unique value, which a set or a dict keeps apart from the first."""


class Fault(NamedTuple):
    start: int
    end: int
    kind: str


@dataclass(frozen=True)
class Violation:
    """The input of a diagnosis: the longest legal order of one object's calls, its dead end, and the run's faults."""

    runner: Runner
    order: Sequence[Step]
    dead_end: DeadEnd
    queries: Collection[str]
    refused: Sequence[Invocation] = ()
    faults: Sequence[Fault] = ()
    objects: Mapping[str | None, Sequence[Invocation]] = field(default_factory=dict)
    """The calls of every key, including this one."""
    may_swallow_errors: bool = True


class Change(NamedTuple):
    """A step of the order that has changed the state."""

    position: int
    invocation: Invocation


class Replay(NamedTuple):
    saved: bytes
    """The saved state at the end of the replay."""
    contradicted: list[Invocation]
    """The calls that would have had another result."""


class Timeline:
    """The longest legal order, split at the call with the wrong result.

    ``past`` is the part that must precede that call, and ``concurrent`` is the rest. The *suspects* are the steps of
    the past that a hypothesis may blame (``_suspect_positions``).
    """

    def __init__(self, violation: Violation) -> None:
        description = violation.runner.description
        self.runner = _TwinRunner(description, Copier(description), violation.runner.invocations)
        self.dead_end = violation.dead_end
        self.wrong = violation.dead_end.invocation
        self.queries = set(violation.queries)
        self.all_faults = violation.faults
        self.faults = [fault for fault in violation.faults if fault.start <= self.wrong.ret]
        order = list(violation.order)
        cut = max((at + 1 for at, step in enumerate(order) if step.invocation.ret < self.wrong.call), default=0)
        self.past = order[:cut]
        self.concurrent = order[cut:]
        self._states: dict[int, bytes] = {}
        self.idle: set[Invocation] = set()
        """The suspects that have changed nothing, such as a booking that was turned down."""
        self.changes = self._find_changes()
        """The suspects that have changed the state, in order."""
        refused = [one for one in violation.refused if one.call <= self.wrong.ret]
        unanswered = [one for one in self.runner.invocations if one.is_pending and one.call <= self.wrong.ret]
        self._correct_queries([*refused[-UNANSWERED_CALLS:], *unanswered[-UNANSWERED_CALLS:]])
        self.refused = [one for one in refused if self.may_change(one)]

    def _correct_queries(self, calls: Iterable[Invocation]) -> None:
        """Remove from ``queries`` each operation for which one of these calls changes the state.

        Until now, an operation counted as a query if none of its answered calls had changed the state.
        """
        for call in (call for call in calls if not self.may_change(call)):
            instance = self.state_at(len(self.past))
            before = fingerprint(instance, skips_defaults=True)
            self.runner.apply(instance, call)
            if fingerprint(instance, skips_defaults=True) != before:
                self.queries.discard(call.operation.name)

    def may_change(self, invocation: Invocation) -> bool:
        return invocation.operation.name not in self.queries

    def may_have_lost_reply(self, invocation: Invocation) -> bool:
        """Whether a fault broke connections during the call or, if it is unanswered, at its start."""
        end = invocation.call if invocation.is_pending else invocation.ret
        breaking = (fault for fault in self.faults if fault.kind in BREAKS_CONNECTIONS)
        return any(fault.start <= end and fault.end >= invocation.call for fault in breaking)

    def mentions_difference(self, invocation: Invocation) -> bool:
        """Whether the call's arguments or result contain a value in which the wrong and the expected result differ."""
        values = [*atoms(list(invocation.arguments.values())), *atoms(invocation.result)]
        return not set(self.dead_end.hints).isdisjoint(values)

    def _suspect_positions(self) -> set[int]:
        changes = [Change(at, step.invocation) for at, step in enumerate(self.past) if self.may_change(step.invocation)]
        suspects = changes[-RECENT_CHANGES:]
        suspects += [one for one in changes if self.mentions_difference(one.invocation)][-MENTIONING_CHANGES:]
        for fault in self.faults[-RECENT_FAULTS:]:
            suspects += [one for one in changes if one.invocation.call < fault.start][-CHANGES_BEFORE_FAULT:]
        return {one.position for one in suspects}

    def _find_changes(self) -> list[Change]:
        """Replay the past, and return the suspects that change the state. Saves the state before and after each suspect."""
        runner = self.runner
        suspects = self._suspect_positions()
        instance = runner.description.new_instance()
        self._states[0] = runner.save(instance)
        changes = []
        for position, step in enumerate(self.past):
            if position not in suspects:
                runner.apply(instance, step.invocation, step.chosen)
                continue
            self._states[position] = runner.save(instance)
            before = fingerprint(instance, skips_defaults=True)
            runner.apply(instance, step.invocation, step.chosen)
            self._states[position + 1] = runner.save(instance)
            if fingerprint(instance, skips_defaults=True) != before:
                changes.append(Change(position, step.invocation))
            else:
                self.idle.add(step.invocation)
        self._states[len(self.past)] = runner.save(instance)
        runner.work = 0
        return changes

    def state_at(self, position: int) -> Any:
        """A new instance after this many steps of the past."""
        saved_at = max(at for at in self._states if at <= position)
        instance = self.runner.load(self._states[saved_at])
        for step in self.past[saved_at:position]:
            self.runner.apply(instance, step.invocation, step.chosen, checks=False)
        return instance

    def position_at(self, time: int) -> int:
        """The position after the calls that had been answered by then."""
        return max((at + 1 for at, step in enumerate(self.past) if step.invocation.ret <= time), default=0)

    @cached_property
    def unplaced(self) -> list[Invocation]:
        """The calls outside the past: the latest unanswered ones, the wrong one, and those around and after it."""
        placed = {step.invocation for step in self.past}
        others = sorted((one for one in self.runner.invocations if one not in placed), key=lambda one: one.call)
        earlier = [one for one in others if one.call <= self.wrong.ret]
        unanswered = [one for one in earlier if one.is_pending and self.may_change(one)]
        mentioning = [one for one in unanswered if self.mentions_difference(one)]
        kept = {*unanswered[-UNANSWERED_CALLS:], *mentioning[-MENTIONING_CHANGES:]}
        return [one for one in earlier if not one.is_pending or one in kept] + others[len(earlier) :]

    @cached_property
    def in_flight(self) -> list[Invocation]:
        """The changes outside the past that may have come before the wrong result, the latest first."""
        return [one for one in reversed(self.unplaced) if one.call <= self.wrong.ret and self.may_change(one)]

    @cached_property
    def horizon(self) -> int:
        """The time after which results are no longer compared: ``LATER_CALLS`` answers after the wrong one."""
        answers = sorted(one.ret for one in self.unplaced if self.wrong.ret < one.ret < NEVER)
        return answers[LATER_CALLS] if len(answers) > LATER_CALLS else NEVER

    def replay(self, instance: Any, steps: Iterable[Step]) -> Replay:
        """Apply the steps to the instance. A call that changed nothing in the legal order changes nothing here either."""
        runner = self.runner
        contradicted = []
        for step in steps:
            target = runner.load(runner.save(instance)) if step.invocation in self.idle else instance
            if not runner.apply(target, step.invocation, step.chosen).is_legal:
                contradicted.append(step.invocation)
        return Replay(runner.save(instance), contradicted)

    @cached_property
    def concurrent_changes(self) -> list[Invocation]:
        """The concurrent calls that have changed the state."""
        instance = self.state_at(len(self.past))
        changes = []
        for step in (step for step in self.concurrent if self.may_change(step.invocation)):
            before = fingerprint(instance, skips_defaults=True)
            self.runner.apply(instance, step.invocation, step.chosen, checks=False)
            if fingerprint(instance, skips_defaults=True) != before:
                changes.append(step.invocation)
        return changes

    def fits_without(self, saved: bytes, rival: Invocation) -> bool:
        """Whether the wrong result is right in place of the rival, or after all other concurrent changes."""
        runner = self.runner
        instance = runner.load(saved)
        for step in self.concurrent:
            if step.invocation is not rival:
                runner.apply(instance, step.invocation, step.chosen, checks=False)
            elif runner.apply(runner.load(runner.save(instance)), self.wrong).is_legal:
                return True
        return runner.apply(instance, self.wrong).is_legal

    def fits(self, saved: bytes) -> bool:
        """Whether the wrong result is right in this state, or after some of the concurrent changes."""
        runner = self.runner
        instance = runner.load(saved)
        for step in self.concurrent:
            if step.invocation in self.concurrent_changes:
                if runner.apply(runner.load(saved), self.wrong).is_legal:
                    return True
                runner.apply(instance, step.invocation, step.chosen, checks=False)
                saved = runner.save(instance)
        return runner.apply(instance, self.wrong).is_legal

    def first_misfit(self, saved: bytes, calls: Iterable[Invocation], work: int) -> Invocation | None:
        """Order the calls, starting from this state. Returns the first one that finds no place, up to the horizon."""
        continuation = copy.copy(self.runner)
        continuation.description = replace(self.runner.description, create=lambda: self.runner.load(saved))
        continuation.invocations = [one for one in calls if one.call <= self.horizon]
        witness = Witness(continuation, self.queries)
        witness.search(work, until=self.horizon)
        self.runner.work = continuation.work + len(continuation.invocations) // 4
        dead_end = witness.dead_end
        if dead_end is None or dead_end.deadline >= self.horizon:
            return None
        return self.wrong if dead_end.deadline <= self.wrong.ret else dead_end.invocation


def unanswered_copy(invocation: Invocation) -> Invocation:
    """A copy of the call without an answer, so that any result is legal."""
    return replace(invocation, result=UNKNOWN, ret=NEVER, is_pending=True)


def unique_values(invocation: Invocation) -> dict[str, str]:
    """The strings that the call passed for its ``unique()`` parameters, by parameter name."""
    return {name: value for name, value in unique_arguments(invocation).items() if type(value) is str}


def twin_of(invocation: Invocation) -> Invocation | None:
    """An unanswered copy of the call with twins of its unique values; None if it has no such values.

    This models a service that keeps a list where the specification has a set.
    """
    twins = {name: value + TWIN_MARK for name, value in unique_values(invocation).items()}
    return replace(unanswered_copy(invocation), arguments=invocation.arguments | twins) if twins else None


class _TwinRunner(Runner):
    """A runner that treats a twin in a result as the value that it copies."""

    def apply(self, instance: Any, invocation: Invocation, choices: Choices = (), *, checks: bool = True) -> Applied:
        applied = super().apply(instance, invocation, choices, checks=checks)
        if applied.is_legal or applied.expected is None:
            return applied
        expected = plain_result(invocation.operation, applied.expected)
        original = _without_twins(expected)
        if original == expected:
            return applied
        actual = invocation.result
        if isinstance(applied.expected, Set) and type(actual) is list:
            original, actual = sorted(original, key=repr), sorted(actual, key=repr)
        return applied._replace(is_legal=matches(original, actual))


def _without_twins(value: Any) -> Any:
    if type(value) is list:
        return [_without_twins(item) for item in value]
    if type(value) is dict:
        return {key: _without_twins(item) for key, item in value.items()}
    return value.removesuffix(TWIN_MARK) if type(value) is str else value
