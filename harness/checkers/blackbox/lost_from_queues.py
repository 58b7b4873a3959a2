"""Find values that a queue acknowledged but never delivered, although it was drained at the end.

A dequeue that got no answer may have removed a value. So values count as lost only if more are missing than there were such
dequeues.
"""

from collections.abc import Iterable

from harness.checkers.case import Call, Case, conclude
from harness.record.results import CheckResult, Verdict, Violation


def check(case: Case, since_ns: int, name: str, about: str) -> CheckResult:
    """``since_ns``: when the final drain began. ``name`` and ``about`` are copied into the result."""
    queues = sorted({call.key for call in case.calls if call.f == "enqueue"})
    emptied = {
        queue: last for queue in queues if (last := _last_dequeue(case, queue, since_ns)) and last.result is None
    }
    if not emptied:
        return CheckResult(name, Verdict.INCONCLUSIVE, "no queue was drained at the end", (), {}, about)
    violations = [found for queue, last in emptied.items() for found in _lost(case, queue, last)]
    violations.sort(key=lambda one: -one.time_ns)
    acknowledged = sum(call.f == "enqueue" and call.type == "ok" for call in case.calls)
    stats = {"acknowledged_changes": acknowledged, "lost": len(violations)}
    delivered = {str(call.result) for call in case.calls if call.f == "dequeue" and call.type == "ok"}
    undelivered = sum(
        call.f == "enqueue" and call.type == "ok" and str(call.value) not in delivered for call in case.calls
    )
    summary = f"the final drain returned every remaining value ({acknowledged:,} enqueued)"
    summary += f", except for {undelivered:,} that dequeues without an answer may have taken" if undelivered else ""
    return conclude(name, about, case, ("history", "end"), violations, summary, stats)


def _last_dequeue(case: Case, queue: str, since_ns: int) -> Call | None:
    dequeues = (call for call in case.calls if call.f == "dequeue" and call.key == queue and call.type == "ok")
    return max((call for call in dequeues if call.call_ns >= since_ns), key=lambda call: call.call_ns, default=None)


def _lost(case: Case, queue: str, last: Call) -> Iterable[Violation]:
    dequeues = [call for call in case.calls if call.f == "dequeue" and call.key == queue]
    delivered = {str(call.result) for call in dequeues if call.type == "ok"}
    missing = [
        call
        for call in case.calls
        if call.f == "enqueue" and call.key == queue and call.type == "ok" and str(call.value) not in delivered
        if (call.ret_ns or 0) < last.call_ns
    ]
    unanswered = sum(call.type == "info" for call in dequeues)
    if len(missing) <= unanswered:
        return
    for call in missing:
        yield Violation(
            "durability/lost-write",
            f"{call.value!r} was acknowledged but never dequeued, although the queue was drained; {len(missing)} values "
            f"are missing, and at most {unanswered} can have been taken by dequeues that got no answer",
            call.ret_ns or call.call_ns,
            key=queue,
            operations=(call.as_dict(), last.as_dict()),
        )
