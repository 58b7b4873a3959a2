"""A node that lost its disk rejoins only by decree, for later slots, and with new promises."""

import pytest

from harness.record.rows import Command
from tests.harness.checkers.conftest import Trace, X

DECREE = (Command(0, 7, 0, "member", "1", "7"),)
"""Agent 1 is a new member since its incarnation 7."""


@pytest.fixture
def decreed() -> Trace:
    """With a window of 2 the decree in slot 1 is in force from slot 3 on. Agents 0 and 1 had promised (1, 0)."""
    trace = Trace(window=2)
    trace.lead((1, 0), 0, 1, counted=[0, 1])
    trace.incarnation[1] = 7
    trace(1, "memory_lost", extra="its disk is empty")
    trace(2, "promised", (1, 0))
    trace.propose((1, 0), 1, DECREE)
    trace.vote((1, 0), 1, DECREE, 0, 2)
    trace(0, "chosen", (1, 0), 1, DECREE)
    trace(0, "applied", None, 1, DECREE, extra=[1, []])
    return trace


def rejoin(trace: Trace, slot: int, since: int = 7) -> None:
    trace(1, "rejoined", None, slot, extra=since)
    trace(1, "recovered", None, 0, extra=[])


def test_readmitted_node_is_not_bound_by_its_old_promises(decreed: Trace) -> None:
    rejoin(decreed, 3)
    decreed(1, "promised", (2, 2))
    assert decreed.rules == []


@pytest.mark.parametrize(("slot", "since"), [(2, 7), (4, 7), (3, 8)])
def test_rejoining_without_a_decree_is_a_violation(decreed: Trace, slot: int, since: int) -> None:
    rejoin(decreed, slot, since)
    assert decreed.rules == ["members/not-admitted"]


@pytest.mark.parametrize(("slot", "rules"), [(2, ["members/old-slot"]), (3, [])])
def test_vote_before_the_readmission_slot_is_a_violation(decreed: Trace, slot: int, rules: list[str]) -> None:
    rejoin(decreed, 3)
    decreed(1, "promised", (2, 2))
    decreed(1, "accepted", (2, 2), slot, X)
    assert decreed.rules == rules


@pytest.mark.parametrize(("slot", "rules"), [(2, []), (3, ["members/not-promised"])])
def test_promise_from_before_the_readmission_does_not_count(decreed: Trace, slot: int, rules: list[str]) -> None:
    """Only agents 0 and 1 were counted."""
    decreed.oracles.observe(0, 0, 99, "propose", (1, 0), slot, X)
    assert decreed.rules == rules


def test_promise_of_a_readmitted_node_is_valid_only_until_its_next_readmission(decreed: Trace) -> None:
    """It loses its memory once more. The decree in slot 2 is in force from slot 4 on."""
    again = (Command(0, 9, 0, "member", "1", "9"),)
    rejoin(decreed, 3)
    decreed.lead((2, 0), 0, 1, counted=[0, 1])
    decreed.propose((2, 0), 2, again)
    decreed(0, "applied", None, 2, again, extra=[2, []])
    decreed.propose((2, 0), 3, X)
    assert decreed.rules == []
    decreed.propose((2, 0), 4, X)
    assert decreed.rules[0] == "members/not-promised"


@pytest.mark.parametrize("has_voted", [False, True])
def test_rejoining_twice_by_one_decree_is_a_violation_if_the_node_voted_in_between(
    decreed: Trace, has_voted: bool
) -> None:
    rejoin(decreed, 3)
    if has_voted:
        decreed(1, "accepted", (1, 0), 3, X)
        decreed(1, "told_vote", (1, 0), 3)
    decreed(1, "memory_lost", extra="its log is short")
    rejoin(decreed, 3)
    assert decreed.rules == ["promise/forgotten", "vote/forgotten"] * has_voted
