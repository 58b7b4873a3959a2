"""Every node must answer again after the final power loss."""

from collections import defaultdict
from types import SimpleNamespace
from typing import Any

import pytest

from harness.checkers.calls import Call
from harness.programs.checks import recovery
from harness.record.results import Verdict
from harness.record.rows import FaultEvent
from nemesis.recovery.deadline import STARVED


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


STARVATION = {STARVED: {"waited_ns": 80 * 10**9, "starved_ns": 75 * 10**9}}
TIMEOUTS = {
    "last_reads": {"read_back": False, "last_reads": {"n1": "answered", "n2": "asked"}},
    "settled": {"every_client_progressed": False},
}


@pytest.mark.parametrize("kind", TIMEOUTS)
def test_timeout_fails_unless_the_nodes_were_starved(kind: str) -> None:
    assert verdict_of([FaultEvent(1000, "note", -1, kind, (), TIMEOUTS[kind])]) is Verdict.FAIL
    result = check([FaultEvent(1000, "note", -1, kind, (), TIMEOUTS[kind] | STARVATION)])
    assert result.verdict is Verdict.INCONCLUSIVE
    assert "overloaded" in result.summary


def test_starved_verification_is_inconclusive_but_excuses_nothing_else() -> None:
    starved = FaultEvent(1000, "note", -1, "verify", (), {"outcome": "skipped", "why": "overloaded"} | STARVATION)
    assert verdict_of([starved]) is Verdict.INCONCLUSIVE
    assert verdict_of([starved, FaultEvent(950, "note", -1, "exit", ("n1",), {})]) is Verdict.FAIL
    assert verdict_of([starved, FaultEvent(1500, "note", -1, "last_reads", (), TIMEOUTS["last_reads"])]) is Verdict.FAIL


def test_stalled_consumer_is_dated_at_the_start_of_its_silence():
    note = FaultEvent(20_000_001_000, "note", -1, "consumers", (), {"behind": ["consumer 0 is at offset 4"]})
    (violation,) = check([note]).violations
    assert (violation.rule, violation.time_ns) == ("recovery/consumer-stalled", 1000)


def verdict_of(faults: list[FaultEvent]) -> Verdict:
    return check(faults).verdict


def check(faults: list[FaultEvent]):
    call = Call(0, 1, 0, "read", "r", None, 10, 10, "ok", 20)
    case: Any = SimpleNamespace(
        calls=[call],
        faults=faults,
        notes=lambda kind: [row for row in faults if row.kind == kind and not row.is_planned],
        logs=SimpleNamespace(files=[], between=lambda *_: [], last=lambda *_: []),
        started_ns=0,
        healed_ns=900,
        ended_ns=2000,
        problems=defaultdict(list),
        plan=SimpleNamespace(
            strategy="",
            faults=(),
            calls=(),
            settle_ns=20_000_000_000,
            workload=SimpleNamespace(rate=0, clients=2),
        ),
        roster=SimpleNamespace(names=["n1", "n2"]),
        is_read=lambda call: call.f == "read",
    )
    return recovery.check(case)
