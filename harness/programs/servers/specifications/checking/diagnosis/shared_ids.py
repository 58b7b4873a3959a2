"""Finds an id that the service has issued on two keys. Each key is checked alone, so no replay can show that."""

from bisect import bisect
from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Any, NamedTuple

from harness.checkers.anomalies.mistake_kinds import RESTARTS, Kind
from harness.programs.servers.specifications.checking.diagnosis.mistake import Mistake
from harness.programs.servers.specifications.checking.diagnosis.timeline import Timeline, Violation
from harness.programs.servers.specifications.checking.invocations import Invocation
from harness.programs.servers.specifications.checking.runner import ISSUED
from harness.workloads.specified.values import atoms, error_of

MAX_IDS = 4
MAX_SHARE_OF_REPEATS = 0.1
"""If more ids than this repeat without a restart, the service does not mean them to be unique across keys."""


class _Issue(NamedTuple):
    id: Any
    key: str | None
    call: Invocation


def shared_id(violation: Violation, timeline: Timeline) -> Mistake | None:
    """A reused id, if the wrong result involves an id that a call on another key has also received."""
    wrong = timeline.wrong
    for value, own in islice(_involved_ids(timeline), MAX_IDS):
        issues = list(_issues_like(violation, own, value))
        others = [one.call for one in issues if one.id == value and one.call not in violation.runner.invocations]
        earlier = [call for call in others if call.call <= wrong.ret]
        if earlier and _are_unique_across_keys(violation, issues):
            other = max(earlier, key=lambda call: call.call)
            blamed = tuple(sorted((own, other), key=lambda call: call.call))
            return Mistake(Kind.REUSED_ID, blamed, wrong, value=value)
    return None


def _involved_ids(timeline: Timeline) -> Iterator[tuple[Any, Invocation]]:
    """The ids in the wrong call's arguments or in the mismatch, each with the call that returned it."""
    issued = vars(timeline.state_at(len(timeline.past))).get(ISSUED, set())
    arguments = atoms(list(timeline.wrong.arguments.values()))
    involved = set(map(str, (*arguments, *timeline.dead_end.hints)))  # the key of a dict is recorded as a string
    for step in reversed(timeline.past):
        for value in issued.intersection(step.chosen):
            if str(value) in involved and not step.invocation.is_pending and value in atoms(step.invocation.result):
                yield value, step.invocation


def _issues_like(violation: Violation, example: Invocation, value: Any) -> Iterator[_Issue]:
    """The ids that this operation has returned on all keys, taken from the same place in the result."""
    position = list(atoms(example.result)).index(value)
    for key, calls in violation.objects.items():
        for call in calls:
            if call.operation is example.operation and not call.is_pending and not error_of(call.result):
                found = list(atoms(call.result))[position : position + 1]
                yield from (_Issue(one, key, call) for one in found if type(one) is type(value))


def _are_unique_across_keys(violation: Violation, issues: Sequence[_Issue]) -> bool:
    """Whether the service means its ids to be unique across keys.

    Each period between restarts is counted separately, because a counter that a restart resets repeats most ids.
    """
    restarts = sorted(fault.start for fault in violation.faults if fault.kind in RESTARTS)
    periods: dict[int, list[_Issue]] = defaultdict(list)
    for issue in issues:
        periods[bisect(restarts, issue.call.ret)].append(issue)
    mixed = [period for period in periods.values() if len({issue.key for issue in period}) > 1]
    total = sum(len({(issue.id, issue.key) for issue in period}) for period in mixed)
    distinct = sum(len({issue.id for issue in period}) for period in mixed)
    return bool(mixed) and total - distinct <= MAX_SHARE_OF_REPEATS * total
