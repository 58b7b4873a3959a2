"""Votes: what may be proposed and voted, what may be learned from it, and which votes may be lost."""

from typing import Any

import pytest

from harness.record.rows import Command
from tests.harness.checkers.conftest import Trace, X, Y, Z


def test_two_values_in_one_ballot_are_a_violation(trace: Trace) -> None:
    trace.lead((1, 0), 0, 1)
    trace.propose((1, 0), 1, X)
    trace.vote((1, 0), 1, Y, 1)
    assert trace.rules == ["vote/two-values"]


def test_values_are_compared_by_equality_not_identity(trace: Trace) -> None:
    trace.lead((1, 0), 0, 1)
    trace.propose((1, 0), 1, X)
    trace.vote((1, 0), 1, (Command(1, 1, 1, "write", "k", "x"),), 0, 1)
    assert trace.rules == []


def test_ignoring_a_reported_vote_is_a_violation(trace: Trace) -> None:
    trace.lead((1, 0), 0, 1)
    trace.propose((1, 0), 1, X)
    trace.vote((1, 0), 1, X, 1)
    trace.lead((2, 2), 1, 2)
    trace.propose((2, 2), 1, Y)
    assert trace.rules == ["vote/unsafe-value"]


def test_leader_is_allowed_to_ignore_a_vote_if_a_quorum_of_promises_reported_none(trace: Trace) -> None:
    """Three promised, one of them with a vote, but two suffice: the other two left the value free."""
    trace.lead((1, 0), 0, 1)
    trace.propose((1, 0), 1, X)
    trace.vote((1, 0), 1, X, 1)
    trace.lead((2, 2), 0, 1, 2)
    trace.propose((2, 2), 1, Y)
    assert trace.rules == []


def test_leader_must_propose_the_highest_voted_value(trace: Trace) -> None:
    def proposing(value: Any) -> list[str]:
        trace = Trace()
        trace.lead((1, 0), 0, 1)
        trace.propose((1, 0), 1, X)
        trace.vote((1, 0), 1, X, 0)
        trace.lead((2, 1), 1, 2)
        trace.propose((2, 1), 1, Y)
        trace.vote((2, 1), 1, Y, 1)
        trace.lead((3, 2), 0, 1)
        trace.propose((3, 2), 1, value)
        return trace.rules

    assert proposing(Y) == []
    assert proposing(X) == ["vote/unsafe-value"]


def test_later_vote_in_a_higher_ballot_does_not_constrain_a_slow_leader(trace: Trace) -> None:
    """A slow leader proposes after its promisers went on to a higher ballot and another value."""
    trace.lead((1, 0), 0, 1)
    trace.lead((2, 2), 1, 2)
    trace.propose((2, 2), 1, Y)
    trace.vote((2, 2), 1, Y, 1)
    trace.propose((1, 0), 1, X)
    assert trace.rules == []


def test_contradicting_a_chosen_value_is_a_violation(trace: Trace) -> None:
    trace.lead((1, 0), 0, 1)
    trace.propose((1, 0), 1, X)
    trace.vote((1, 0), 1, X, 0, 1)
    trace.lead((2, 2), 1, 2)
    trace.propose((2, 2), 1, Y)
    assert "vote/contradicts-quorum" in trace.rules


def test_unsynced_vote_lost_in_a_power_cut_is_not_binding(trace: Trace) -> None:
    trace.lead((1, 0), 0, 1)
    trace.propose((1, 0), 1, X)
    trace.vote((1, 0), 1, X, 0, 1)
    trace.restart(1, (1, 0), [])
    trace.lead((2, 2), 1, 2)
    trace.propose((2, 2), 1, Y)
    trace.vote((2, 2), 1, Y, 1, 2)
    trace(2, "chosen", (2, 2), 1, Y)
    assert trace.rules == []


def test_recovered_vote_counts_toward_the_quorum_even_if_it_was_not_traced(trace: Trace) -> None:
    trace.lead((1, 0), 0, 1)
    trace.propose((1, 0), 1, X)
    trace.vote((1, 0), 1, X, 0)
    trace.restart(1, (1, 0), [[1, [1, 0]]])
    trace(0, "chosen", None, 1, X)
    assert trace.rules == []


def test_forgetting_votes_that_chose_a_value_is_a_violation(trace: Trace) -> None:
    trace.lead((1, 0), 0, 1)
    trace.propose((1, 0), 1, X)
    trace.vote((1, 0), 1, X, 0, 1)
    trace(0, "chosen", (1, 0), 1, X)
    trace.restart(1, (1, 0), [])
    assert trace.rules == ["vote/forgotten"]


def test_compacted_votes_are_not_reported_as_lost(trace: Trace) -> None:
    trace.lead((1, 0), 0, 1)
    trace.propose((1, 0), 1, X)
    trace.vote((1, 0), 1, X, 0, 1)
    trace(0, "chosen", (1, 0), 1, X)
    trace(1, "cut", None, 1)
    trace.restart(1, (1, 0), [], floor=1)
    trace.restart(0, (1, 0), [], floor=1)
    assert trace.rules == []


def test_losing_a_vote_is_legal_if_a_quorum_of_votes_remains(trace: Trace) -> None:
    trace.lead((1, 0), 0, 1, 2)
    trace.propose((1, 0), 1, X)
    trace.vote((1, 0), 1, X, 0, 1, 2)
    trace(0, "chosen", (1, 0), 1, X)
    trace.restart(2, (1, 0), [])
    assert trace.rules == []


@pytest.mark.parametrize("ballot", [(1, 0), None])
def test_learning_without_a_quorum_is_a_violation(trace: Trace, ballot: Any) -> None:
    trace.lead((1, 0), 0, 1)
    trace.propose((1, 0), 1, X)
    trace.vote((1, 0), 1, X, 0)
    trace(0, "chosen", ballot, 1, X)
    assert trace.rules == ["decision/no-quorum"]


def test_votes_of_different_ballots_make_no_quorum(trace: Trace) -> None:
    trace.lead((1, 0), 0, 1)
    trace.propose((1, 0), 1, X)
    trace.vote((1, 0), 1, X, 0)
    trace.lead((2, 2), 0, 2)
    trace.propose((2, 2), 1, X)
    trace.vote((2, 2), 1, X, 2)
    trace(1, "chosen", (2, 2), 1, X)
    assert trace.rules == ["decision/no-quorum"]


def test_proposal_is_checked_against_the_promises_in_the_leaders_quorum(trace: Trace) -> None:
    trace.lead((1, 0), 0, 1, 2)
    trace.propose((1, 0), 1, X)
    trace.vote((1, 0), 1, X, 0)
    trace.lead((2, 1), 0, 1, 2, counted=[0, 1])
    trace.propose((2, 1), 1, Y)
    assert trace.rules == ["vote/unsafe-value"], "1 and 2 know of no vote, but it was 0 that it asked"


def test_leader_can_propose_any_value_if_its_quorum_reported_no_vote(trace: Trace) -> None:
    trace.lead((1, 0), 0, 1, 2)
    trace.propose((1, 0), 1, X)
    trace.vote((1, 0), 1, X, 0)
    trace.lead((2, 1), 0, 1, 2, counted=[1, 2])
    trace.propose((2, 1), 1, Y)
    assert trace.rules == []


def test_leader_must_take_the_highest_reported_vote(trace: Trace) -> None:
    trace.lead((1, 0), 0, 1, 2)
    trace.propose((1, 0), 1, X)
    trace.vote((1, 0), 1, X, 0)
    trace.lead((2, 1), 1, 2, counted=[1, 2])
    trace.propose((2, 1), 1, Y)
    trace.vote((2, 1), 1, Y, 1)
    trace.lead((3, 0), 0, 1, 2, counted=[0, 1])
    trace.propose((3, 0), 1, Y)
    assert trace.rules == []
    trace.lead((4, 2), 0, 1, 2, counted=[0, 1])
    trace.propose((4, 2), 1, X)
    assert trace.rules == ["vote/unsafe-value"]


def test_leader_is_allowed_to_use_votes_from_a_promise_outside_its_quorum() -> None:
    """A leader may use votes from a promise of which not all pages have come. A checker that overlooks this calls a
    safe value unsafe."""

    def proposing(value: Any) -> list[str]:
        trace = Trace(voters=5)
        trace.lead((1, 0), 0, 1, 2, counted=[0, 1, 2])
        trace.propose((1, 0), 1, X)
        trace.vote((1, 0), 1, X, 0)
        trace.lead((2, 3), 2, 3, 4, counted=[2, 3, 4])
        trace.propose((2, 3), 1, Y)
        trace.vote((2, 3), 1, Y, 3)
        trace.lead((3, 1), 0, 1, 2, 3, counted=[0, 1, 2])
        trace.propose((3, 1), 1, value)
        return trace.rules

    assert proposing(X) == []
    assert proposing(Y) == []
    assert proposing(Z) == ["vote/unsafe-value"]
