"""The mistakes to try, each with the replay that simulates it.

A cost says how unusual a mistake is. It decides only between mistakes that explain the same results.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from harness.checkers.anomalies.mistake_kinds import RESTARTS, Kind
from harness.programs.servers.specifications.checking.diagnosis.timeline import (
    Change,
    Timeline,
    twin_of,
    unanswered_copy,
)
from harness.programs.servers.specifications.checking.invocations import Invocation
from harness.programs.servers.specifications.checking.repairs import Step
from harness.programs.servers.specifications.checking.runner import ISSUED, NOT_BEFORE
from harness.workloads.equality.states import fingerprint
from harness.workloads.specified.values import atoms

LONGEST_SERIES = 8
RECENT_REFUSALS = 8
MAX_PARTS = 6
MAX_ATTEMPTS = 5
COST_OF_FURTHER_CALL = 0.3
_ABSENT = sentinel("_ABSENT")


@dataclass(frozen=True)
class Hypothesis:
    """Replay the past from ``start``, with ``inserted`` first, and without ``removed``."""

    kind: Kind
    blamed: tuple[Invocation, ...]
    cost: float
    start: int
    inserted: tuple[Invocation, ...] = ()
    removed: tuple[Invocation, ...] = ()
    damage: Callable[[Any], None] | None = None
    """Changes the instance at ``start``."""
    value: Any = None
    times: int = 2

    def instance(self, timeline: Timeline) -> Any:
        instance = timeline.state_at(self.start)
        if self.damage is not None:
            self.damage(instance)
        return instance

    def steps(self, timeline: Timeline) -> list[Step]:
        kept = (step for step in timeline.past[self.start :] if step.invocation not in self.removed)
        return [*map(Step, self.inserted), *kept]


def hypotheses(timeline: Timeline) -> Iterator[Hypothesis]:
    """Yield the hypotheses to try. Single mistakes come first, because the work is limited."""
    changes = sorted(
        timeline.changes, key=lambda one: (not timeline.mentions_difference(one.invocation), -one.position)
    )
    end = len(timeline.past)
    yield from _reused_ids(timeline)
    for invocation in timeline.in_flight:
        copies = 2 if invocation.is_pending else 1
        yield Hypothesis(Kind.TWICE, (invocation,), 2.0, end, (unanswered_copy(invocation),) * copies)
    for change in changes:
        yield _lost([change])
        yield from _repeated(timeline, change)
    yield from _retried(timeline)
    for refused in reversed(timeline.refused[-RECENT_REFUSALS:]):
        yield Hypothesis(Kind.REFUSED, (refused,), 1.5, timeline.position_at(refused.ret), (unanswered_copy(refused),))
    yield from _total_losses(timeline)
    for series in _series(timeline):
        yield _lost(series)
        invocations = tuple(change.invocation for change in series)
        cost = 2.0 + COST_OF_FURTHER_CALL * len(series)
        yield Hypothesis(
            Kind.TWICE, invocations, cost, series[-1].position + 1, tuple(map(unanswered_copy, invocations))
        )
    for invocation in (one for one in timeline.in_flight if one.is_pending):
        yield from _partial(timeline, Step(invocation), timeline.position_at(invocation.call))
    for change in changes:
        yield from _partial(timeline, timeline.past[change.position], change.position)


def _lost(series: Sequence[Change]) -> Hypothesis:
    invocations = tuple(change.invocation for change in series)
    cost = 1.0 + COST_OF_FURTHER_CALL * (len(series) - 1) + sum(one.is_pending for one in invocations) / 2
    return Hypothesis(Kind.LOST, invocations, cost, series[0].position, removed=invocations)


def _total_losses(timeline: Timeline) -> Iterator[Hypothesis]:
    """Yield hypotheses in which a restart has reset the state, and so lost more changes than the longest series."""
    for fault in [fault for fault in timeline.faults if fault.kind in RESTARTS][-2:]:
        position = timeline.position_at(fault.start)
        blamed = tuple(change.invocation for change in timeline.changes if change.position < position)
        if len(blamed) > LONGEST_SERIES:
            reset = partial(_reset, timeline)
            yield Hypothesis(Kind.LOST, blamed, 1.0 + COST_OF_FURTHER_CALL * LONGEST_SERIES, position, damage=reset)


def _reset(timeline: Timeline, instance: Any) -> None:
    vars(instance).clear()
    vars(instance).update(vars(timeline.state_at(0)))


def _repeated(timeline: Timeline, change: Change) -> Iterator[Hypothesis]:
    """Yield hypotheses in which the change is applied twice: at once, as by a retry, or later, as by a recovery."""
    blamed = (change.invocation,)
    again = (unanswered_copy(change.invocation),)
    after = change.position + 1
    yield Hypothesis(Kind.TWICE, blamed, 2.0, after, again)
    if twin := twin_of(change.invocation):
        yield Hypothesis(Kind.TWICE, blamed, 2.2, after, (twin,))
    later = {len(timeline.past), *(timeline.position_at(fault.start) for fault in timeline.faults[-2:])}
    for position in sorted(position for position in later if position > after):
        yield Hypothesis(Kind.TWICE, blamed, 2.5, position, again)


def _retried(timeline: Timeline) -> Iterator[Hypothesis]:
    """Yield hypotheses in which a client got no reply and resent its call. Only the last attempt's result is recorded."""
    end = len(timeline.past)
    positions = {change.invocation: change.position + 1 for change in timeline.changes}
    positions |= dict.fromkeys(timeline.in_flight, end)
    for call, position in positions.items():
        if not (call.is_pending or timeline.may_have_lost_reply(call)):
            continue
        is_applied = not (call.is_pending and call in timeline.in_flight)
        for times in range(3, MAX_ATTEMPTS + 1):
            copies = (unanswered_copy(call),) * (times - is_applied)
            cost = 2.0 + COST_OF_FURTHER_CALL * (times - 2)
            yield Hypothesis(Kind.TWICE, (call,), cost, position, copies, times=times)
    for call in (step.invocation for step in reversed(timeline.past)):
        if call in timeline.idle and not call.is_pending and timeline.may_have_lost_reply(call):
            yield Hypothesis(Kind.TWICE, (call,), 2.0, timeline.position_at(call.call - 1), (unanswered_copy(call),))


def _series(timeline: Timeline) -> Iterator[list[Change]]:
    """The last few changes before a fault, or before the wrong call."""
    changes = timeline.changes
    before_faults = (
        max((at + 1 for at, change in enumerate(changes) if change.invocation.call < fault.start), default=0)
        for fault in reversed(timeline.faults)
    )
    ends = list(dict.fromkeys([len(changes), *before_faults]))
    for length in range(2, len(changes) + 1):
        for end in ends if length <= LONGEST_SERIES else ends[:2]:
            if length <= end:
                yield changes[end - length : end]


def _reused_ids(timeline: Timeline) -> Iterator[Hypothesis]:
    name = timeline.wrong.operation.name
    end = len(timeline.past)
    reused = vars(timeline.state_at(end)).get(ISSUED, set()).intersection(atoms(timeline.wrong.result))
    for step in timeline.past if reused else ():
        for value in reused.intersection(step.chosen) if step.invocation.operation.name == name else ():
            forget = partial(_forget_id, value)
            yield Hypothesis(Kind.REUSED_ID, (step.invocation,), 1.5, end, damage=forget, value=value)


def _forget_id(value: Any, instance: Any) -> None:
    vars(instance)[ISSUED].discard(value)


def _partial(timeline: Timeline, step: Step, position: int) -> Iterator[Hypothesis]:
    """The step without its change to one attribute, or to one entry of a dict."""
    before = timeline.state_at(position)
    after = timeline.state_at(position)
    timeline.runner.apply(after, step.invocation, step.chosen, checks=False)
    paths = list(_changed_parts(before, after))
    for path in paths if 2 <= len(paths) <= MAX_PARTS else ():
        damage = partial(_apply_partly, timeline, step, path)
        name = path[0] + "".join(f"[{key!r}]" for key in path[1:])
        blamed = (step.invocation,)
        yield Hypothesis(Kind.PARTIAL, blamed, 3.0, position, removed=blamed, damage=damage, value=name)


def _changed_parts(before: Any, after: Any) -> Iterator[tuple[Any, ...]]:
    """Yields (attribute,) or (attribute, key)."""
    for name in _changed_keys(vars(before), vars(after)):
        old, new = vars(before).get(name), vars(after).get(name)
        if isinstance(old, dict) and isinstance(new, dict):
            yield from ((name, key) for key in _changed_keys(old, new))
        elif name not in (ISSUED, NOT_BEFORE):
            yield (name,)


def _changed_keys(old: dict[Any, Any], new: dict[Any, Any]) -> Iterable[Any]:
    unequal = (key for key in {**old, **new} if (old.get(key, _ABSENT) == new.get(key, _ABSENT)) is not True)
    return [
        key for key in unequal if key not in old or key not in new or fingerprint(old[key]) != fingerprint(new[key])
    ]


def _apply_partly(timeline: Timeline, step: Step, path: tuple[Any, ...], instance: Any) -> None:
    runner = timeline.runner
    old = vars(runner.load(runner.save(instance)))
    runner.apply(instance, step.invocation, step.chosen, checks=False)
    new = vars(instance)
    *attributes, key = path
    for attribute in attributes:
        old, new = old[attribute], new[attribute]
    if key in old:
        new[key] = old[key]
    else:
        del new[key]
