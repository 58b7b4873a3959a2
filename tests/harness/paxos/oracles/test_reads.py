"""Reads that take no slot."""

import pytest

from harness.paxos.oracles.all_oracles import OnlineOracles
from tests.harness.checkers.conftest import Trace, X, Y

READ = (9, 4)


@pytest.fixture
def trace() -> Trace:
    """Replica 0 has led, and replica 1 does now. Slot 1 is applied everywhere, slot 2 without the old leader."""
    trace = Trace()
    trace.oracles = OnlineOracles(frozenset(range(3)), 2, learners=(0, 1, 2), reads="index")
    trace.lead((1, 0), 0, 1, 2)
    apply(trace, (1, 0), 1, X, 0, 1, 2)
    trace.lead((2, 1), 1, 2, slot=2)
    apply(trace, (2, 1), 2, Y, 1, 2)
    return trace


def apply(trace: Trace, ballot: tuple[int, int], slot: int, value: object, *learners: int) -> None:
    trace.propose(ballot, slot, value)
    trace.vote(ballot, slot, value, 1, 2)
    for learner in learners:
        trace(learner, "chosen", ballot, slot, value)
        trace(learner, "applied", None, slot, value, [slot, []])


def test_stale_read_from_a_deposed_leader_is_a_violation(trace: Trace) -> None:
    trace(0, "request", extra=READ)
    trace(0, "read", (1, 0), 1, extra=[*READ, "index", 1])
    assert trace.rules == ["read/old"]


def test_read_that_misses_slots_applied_after_its_arrival_is_legal(trace: Trace) -> None:
    trace(1, "request", extra=READ)
    trace(2, "told_snapshot", (2, 1))
    apply(trace, (2, 1), 3, X, 2)
    trace(1, "read", (2, 1), 2, extra=[*READ, "index", 1])
    trace(1, "told_answer", value="ok", extra=READ)
    assert trace.rules == []


def test_retried_read_is_checked_against_the_arrival_of_its_first_attempt(trace: Trace) -> None:
    trace(1, "request", extra=READ)
    trace(2, "told_snapshot", (2, 1))
    apply(trace, (2, 1), 3, X, 2)
    trace(1, "request", extra=READ)
    trace(1, "read", (2, 1), 2, extra=[*READ, "index", 1])
    assert trace.rules == []
    trace(1, "request", extra=READ)
    trace(1, "read", (2, 1), 2, extra=[*READ, "index", 1])
    assert trace.rules == ["read/old"], "that copy came after the answer"


@pytest.mark.parametrize(
    ("steps", "rules"),
    [
        (["request", "told_snapshot"], []),
        (["told_snapshot", "request"], ["read/not-confirmed"]),
        (["request", "disk_damaged", "memory_lost", "told_snapshot"], ["read/not-confirmed"]),
    ],
)
def test_read_must_be_confirmed_after_its_arrival_by_a_quorum_with_intact_memory(
    trace: Trace, steps: list[str], rules: list[str]
) -> None:
    for kind in steps:
        trace(1 if kind == "request" else 2, kind, (2, 1), extra=READ)
    trace(1, "read", (2, 1), 2, extra=[*READ, "index", 2])
    assert trace.rules == rules


@pytest.mark.parametrize(("first_own", "rules"), [(3, []), (4, ["read/inherited"])])
def test_new_leader_must_apply_inherited_slots_before_reading(trace: Trace, first_own: int, rules: list[str]) -> None:
    trace(1, "leader", (2, 1), first_own)
    trace(1, "request", extra=READ)
    trace(1, "read", (2, 1), 2, extra=[*READ, "lease", 2])
    assert trace.rules == rules
