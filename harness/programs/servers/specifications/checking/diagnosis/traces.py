"""Mistakes that leave traces in the results. A replay may miss them: no specification puts three guests into two beds."""

from collections import Counter
from collections.abc import Iterator
from typing import Any

from harness.checkers.anomalies.mistake_kinds import Kind
from harness.programs.servers.specifications.checking.diagnosis.mistake import Mistake
from harness.programs.servers.specifications.checking.diagnosis.timeline import Timeline, unique_values
from harness.programs.servers.specifications.checking.invocations import Invocation
from harness.programs.servers.specifications.checking.repairs import Step
from harness.programs.servers.specifications.execution import plain_result
from harness.workloads.specified.values import atoms


def _origins(timeline: Timeline) -> dict[str, Invocation]:
    """Each unique value so far -> the call that brought it."""
    earlier = (one for one in timeline.runner.invocations if one.call <= timeline.wrong.ret)
    return {value: one for one in earlier for value in unique_values(one).values()}


def _repeated_strings(result: Any) -> list[str]:
    counts = Counter(atom for atom in atoms(result) if type(atom) is str)
    return [value for value, number in counts.items() if number > 1]


def listed_twice(timeline: Timeline) -> Mistake | None:
    """A repeated call, if the wrong result or a later one lists a unique value twice.

    Operations whose correct results also repeat such values are ignored.
    """
    wrong = timeline.wrong
    origins = _origins(timeline)
    right = [(step.invocation.operation.name, step.invocation.result) for step in timeline.past]
    right.append((wrong.operation.name, timeline.dead_end.expected))
    may_repeat = {name for name, result in right if not origins.keys().isdisjoint(_repeated_strings(result))}
    later = (one for one in timeline.unplaced if wrong.ret < one.ret < timeline.horizon)
    for call in (wrong, *later):
        for value in () if call.operation.name in may_repeat else _repeated_strings(call.result):
            if value in origins:
                witness = None if call is wrong else call
                return Mistake(Kind.TWICE, (origins[value],), wrong, witness, value, is_evident=True)
    return None


def without_effect(timeline: Timeline) -> Iterator[Invocation]:
    """The calls whose unique value the wrong result has, although the specification has turned them down."""
    expected = set(atoms(timeline.dead_end.expected))
    origins = _origins(timeline)
    effective = {change.invocation for change in timeline.changes}
    for value in atoms(timeline.wrong.result):
        if type(value) is str and value in origins and value not in expected and origins[value] not in effective:
            yield origins[value]


def is_excluded_by(timeline: Timeline, call: Invocation, rival: Invocation) -> bool:
    """Whether the wrong call would return the value of ``call`` if that ran in place of the rival, but not after it."""
    shows_after_rival = _would_show(timeline, call, rival, keeps_rival=True)
    return not shows_after_rival and _would_show(timeline, call, rival, keeps_rival=False)


def _would_show(timeline: Timeline, call: Invocation, rival: Invocation, *, keeps_rival: bool) -> bool:
    runner = timeline.runner
    steps = [*timeline.past, *timeline.concurrent]
    position = next(at for at, step in enumerate(steps) if step.invocation is rival)
    start = min(position, len(timeline.past))
    instance = timeline.state_at(start)
    steps.insert(position + 1, Step(call))
    if not keeps_rival:
        del steps[position]
    for step in steps[start:]:
        runner.apply(instance, step.invocation, step.chosen, checks=False)
    expected = plain_result(timeline.wrong.operation, runner.apply(instance, timeline.wrong).expected)
    return not set(unique_values(call).values()).isdisjoint(atoms(expected))
