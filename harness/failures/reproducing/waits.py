"""Which of the events that end a plan's faults belong to its failure.

A partition with ``until: failover`` tests a new leader only if one is elected. But if the failing run got none either,
the partition has simply lasted for its limit, and a variation need not do better.
"""

from collections import Counter
from collections.abc import Iterator, Sequence

from harness.failures.reproducing.runner import Attempt, Begun
from nemesis.faults import Fault
from nemesis.plan import Plan
from nemesis.plan.reproducer import AFTER_FAILURE, BEFORE_FAILURE, NEVER, Wait
from nemesis.scheduling.missed_events import LOAD_ENDED

Run = tuple[Plan, dict[int, Begun]]
_Key = tuple[str, str, str, int]


def waits_of(plan: Plan, failure: Attempt, failing_variations: Sequence[Run] = ()) -> tuple[Wait, ...]:
    """``failure``: the plan's own run. It may be cut short at the failure, so its variations have a say too."""
    waits: dict[_Key, Wait] = {}
    for key, fault, begun in _begun_waits((plan, failure.begun)):
        votes = Counter(_has_come(key, run) for run in failing_variations)
        has_come = votes[True] > votes[False] or (not begun.missed_until and votes[True] == votes[False])
        if not has_come:
            waits[key] = Wait(*key, NEVER)
        elif _came_before(fault, begun, failure.time_ns):
            waits.setdefault(key, Wait(*key, BEFORE_FAILURE))
        else:
            waits.setdefault(key, Wait(*key, AFTER_FAILURE))
    return tuple(waits.values())


def when_it_came(fault: Fault, waits: Sequence[Wait]) -> str:
    """If that is unknown, the event is needed, but may be a part of the failure."""
    own = (wait.came for wait in waits if (wait.kind, wait.target, wait.until, wait.stage) == _key(fault))
    return next(own, AFTER_FAILURE)


def _key(fault: Fault) -> _Key:
    """It is the same in every variation, wherever the fault is in its list."""
    return fault.kind, fault.target, fault.until or "", fault.stage


def _begun_waits(run: Run) -> Iterator[tuple[_Key, Fault, Begun]]:
    plan, begun = run
    for index, fault in enumerate(plan.faults):
        if fault.until is not None and index in begun:
            yield _key(fault), fault, begun[index]


def _has_come(key: _Key, run: Run) -> bool | None:
    """None if no such wait has had its full time."""
    outcomes = {begun.missed_until for other, _, begun in _begun_waits(run) if other == key} - {LOAD_ENDED}
    return "" in outcomes if outcomes else None


def _came_before(fault: Fault, begun: Begun, failed_ns: int) -> bool:
    if begun.missed_until or begun.end_ns is None:
        return False
    return begun.end_ns - fault.linger_ns < failed_ns
