"""Every node must answer again after the final power loss."""

from collections import defaultdict
from types import SimpleNamespace
from typing import Any

import pytest

from harness.checkers.blackbox import recovery
from harness.checkers.case import Call
from harness.record.results import Verdict
from harness.record.rows import FaultEvent


@pytest.mark.parametrize(
    ("states", "verdict"),
    [
        ({"n1": "answered", "n2": "TimeoutError: timed out"}, Verdict.FAIL),
        ({"n1": "answered", "n2": "asked"}, Verdict.FAIL),
        ({"n1": "answered", "n2": "refuses"}, Verdict.PASS),
        ({"n1": "answers"}, Verdict.PASS),
        ({"n1": "refuses"}, Verdict.FAIL),
    ],
)
def test_node_that_answers_final_reads_has_recovered(states: dict[str, str], verdict: Verdict) -> None:
    evidence = {"read_back": False, "last_reads": states}
    cut = [FaultEvent(1000, edge, -1, "power", tuple(states), evidence) for edge in ("begin", "end")]
    assert verdict_of(cut) is verdict


@pytest.mark.parametrize(
    ("time_ns", "evidence", "verdict"),
    [(500, {}, Verdict.PASS), (500, {"bug": "assertion failed"}, Verdict.FAIL), (950, {}, Verdict.FAIL)],
)
def test_node_exit_during_faults_is_tolerated_unless_the_node_logged_a_bug_message(
    time_ns: int, evidence: dict[str, str], verdict: Verdict
) -> None:
    assert verdict_of([FaultEvent(time_ns, "note", -1, "exit", ("n1",), evidence)]) is verdict


def verdict_of(faults: list[FaultEvent]) -> Verdict:
    call = Call(0, 1, 0, "read", "r", None, 10, 10, "ok", 20)
    case: Any = SimpleNamespace(
        calls=[call],
        faults=faults,
        healed_ns=900,
        ended_ns=2000,
        problems=defaultdict(list),
        plan=SimpleNamespace(settle_ns=20_000_000_000),
        roster=SimpleNamespace(names=["n1", "n2"]),
    )
    return recovery.check(case).verdict
