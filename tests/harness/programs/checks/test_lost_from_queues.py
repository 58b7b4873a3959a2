"""A value that a drained queue never delivered is lost, unless an indeterminate dequeue may have taken it."""

from collections import defaultdict
from types import SimpleNamespace
from typing import Any

from harness.checkers.calls import Call
from harness.programs.checks.lost_from_queues import check
from harness.programs.checks.lost_writes import ABOUT, NAME
from harness.record.results import CheckResult, Verdict

END_NS = 100


def judged(*operations: tuple[str, Any, str]) -> CheckResult:
    """Function, its value or answer, and how it ended; one after the other. The last one belongs to the emptying."""
    calls = []
    for place, (f, value, ended) in enumerate(operations):
        begin_ns = 10 * place if place < len(operations) - 1 else END_NS
        asked, answer = (value, None) if f == "enqueue" else (None, value)
        calls.append(Call(place, 1, place, f, "queue", asked, begin_ns, begin_ns, ended, begin_ns + 5, answer))
    case: Any = SimpleNamespace(calls=calls, problems=defaultdict(list))
    return check(case, END_NS, NAME, ABOUT)


def test_value_never_dequeued_is_lost() -> None:
    result = judged(("enqueue", "a", "ok"), ("enqueue", "b", "ok"), ("dequeue", "a", "ok"), ("dequeue", None, "ok"))
    assert result.verdict is Verdict.FAIL
    assert [violation.operations[0]["value"] for violation in result.violations] == ["b"]


def test_missing_value_is_not_lost_if_an_indeterminate_dequeue_could_have_taken_it() -> None:
    result = judged(("enqueue", "a", "ok"), ("dequeue", None, "info"), ("dequeue", None, "ok"))
    assert result.verdict is Verdict.PASS


def test_value_of_an_indeterminate_enqueue_is_not_reported_as_lost() -> None:
    assert judged(("enqueue", "a", "info"), ("dequeue", None, "ok")).verdict is Verdict.PASS


def test_undrained_queue_is_inconclusive() -> None:
    assert (
        judged(("enqueue", "a", "ok"), ("enqueue", "b", "ok"), ("dequeue", "a", "ok")).verdict is Verdict.INCONCLUSIVE
    )
