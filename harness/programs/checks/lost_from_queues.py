"""Find values that a queue acknowledged but never delivered, although it was drained at the end.

A dequeue that got no answer may have removed a value.
So values count as lost only if more are missing than there were such dequeues.
"""

from collections.abc import Iterable

from harness.checkers.calls import Call
from harness.checkers.case import Case, conclude
from harness.record.results import CheckResult, Coverage, Verdict, Violation


def check(case: Case, since_ns: int, name: str, about: str) -> CheckResult:
    """``since_ns``: when the final drain began. ``name`` and ``about`` are copied into the result."""
    enqueues = [call for call in case.calls if call.f == "enqueue"]
    dequeues = [call for call in case.calls if call.f == "dequeue"]
    drained = [call for call in dequeues if call.type == "ok" and call.call_ns >= since_ns]
    last_of = {call.key: call for call in sorted(drained, key=lambda call: (call.call_ns, -call.index))}
    queues = sorted({call.key for call in enqueues} & last_of.keys())
    emptied = [last_of[queue] for queue in queues if last_of[queue].result is None]
    if not emptied:
        return CheckResult(
            name, Verdict.INCONCLUSIVE, summary="no queue was drained at the end", violations=(), stats={}, about=about
        )
    acknowledged = [call for call in enqueues if call.type == "ok"]
    violations = [loss for last in emptied for loss in _lost(acknowledged, dequeues, last)]
    violations.sort(key=lambda violation: -violation.time_ns)
    stats = {"acknowledged_changes": len(acknowledged), "lost": len(violations)}
    undelivered = len(_undelivered(acknowledged, dequeues))
    summary = f"the final drain returned every remaining value ({len(acknowledged):,} enqueued)"
    if undelivered:
        summary += f", except for {undelivered:,} that dequeues without an answer may have taken"
    coverage = Coverage(len(acknowledged) - undelivered, len(acknowledged), "acknowledged writes")
    return conclude(name, about, case, ("history", "end"), violations, summary, stats, coverage)


def _undelivered(enqueues: list[Call], dequeues: list[Call]) -> list[Call]:
    delivered = {str(call.result) for call in dequeues if call.type == "ok"}
    return [call for call in enqueues if str(call.value) not in delivered]


def _lost(acknowledged: list[Call], dequeues: list[Call], last: Call) -> Iterable[Violation]:
    """The values missing from the queue that ``last``, its final dequeue, found empty."""
    dequeues = [call for call in dequeues if call.key == last.key]
    before = [call for call in acknowledged if call.key == last.key and (call.ret_ns or 0) < last.call_ns]
    missing = _undelivered(before, dequeues)
    unanswered = sum(call.type == "info" for call in dequeues)
    if len(missing) <= unanswered:
        return
    for call in missing:
        yield Violation(
            "durability/lost-write",
            f"{call.value!r} was acknowledged but never dequeued, although the queue was drained; {len(missing)} "
            f"values are missing, and at most {unanswered} can have been taken by dequeues that got no answer",
            call.ret_ns or call.call_ns,
            key=last.key,
            operations=(call.as_dict(), last.as_dict()),
        )
