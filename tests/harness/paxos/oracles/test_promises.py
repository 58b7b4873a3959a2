"""Promises: when acceptors may give them, and when they make a leader."""

from tests.harness.checkers.conftest import Trace, X, Y


def test_lowered_promise_is_a_violation(trace: Trace) -> None:
    trace(0, "promised", (2, 1))
    trace(0, "promised", (2, 1))
    trace(0, "promised", (1, 2))
    assert trace.rules == ["promise/lowered"]


def test_vote_below_the_promise_is_a_violation(trace: Trace) -> None:
    trace.lead((1, 0), 0, 1)
    trace.propose((1, 0), 1, X)
    trace(1, "promised", (2, 2))
    trace.vote((1, 0), 1, X, 1)
    assert trace.rules == ["promise/broken"]


def test_a_vote_raises_the_promise(trace: Trace) -> None:
    """The bug of the seed: ballot 2 is accepted by one who never promised it, then an old ballot 1 arrives."""
    trace.lead((1, 0), 0, 1)
    trace.propose((1, 0), 1, X)
    trace.lead((2, 1), 0, 1)
    trace.propose((2, 1), 1, Y)
    trace.vote((2, 1), 1, Y, 1, 2)
    trace.vote((1, 0), 1, X, 2)
    assert trace.rules == ["promise/broken"]


def test_leading_without_a_quorum_of_promises_is_a_violation(trace: Trace) -> None:
    trace.lead((1, 0), 0)
    assert trace.rules == ["promise/no-quorum"]


def test_durable_promise_counts_toward_the_quorum_after_its_acceptor_restarts(trace: Trace) -> None:
    trace(0, "prepare", (1, 0), 1)
    trace(0, "promised", (1, 0))
    trace(1, "promised", (1, 0))
    trace.restart(1, (1, 0), [])
    trace(0, "leader", (1, 0), 1)
    assert trace.rules == []


def test_forgetting_a_promise_outside_the_leaders_quorum_is_legal(trace: Trace) -> None:
    trace.lead((1, 0), 0, 1, 2, counted=[0, 2])
    trace.restart(1, None, [])
    assert trace.rules == []  # it may never have been told
    trace.restart(2, (1, 0), [])
    assert trace.rules == []


def test_votes_of_others_do_not_excuse_a_forgotten_promise(trace: Trace) -> None:
    trace.lead((1, 0), 0, 1, 2, counted=[0, 2])
    trace.restart(2, None, [])
    assert trace.rules == ["promise/forgotten"]
    assert "counted its promise of ballot 1.0" in trace.oracles.violations[0].sentence


def test_forgetting_a_promise_that_elected_a_leader_is_a_violation(trace: Trace) -> None:
    trace.lead((1, 0), 0, 1)
    trace.restart(1, (-1, -1), [])
    assert trace.rules == ["promise/forgotten"]


def test_losing_a_promise_that_no_leader_relied_on_is_legal(trace: Trace) -> None:
    trace.lead((1, 0), 0, 1, 2)
    trace.restart(2, (-1, -1), [])
    trace(1, "promised", (2, 2))
    trace.restart(1, (1, 0), [])
    assert trace.rules == []


def test_counting_a_promise_never_given_is_a_violation(trace: Trace) -> None:
    trace.lead((1, 0), 0, 1, counted=[0, 2])
    assert trace.rules == ["promise/no-quorum"]


def test_counting_one_promise_twice_is_a_violation(trace: Trace) -> None:
    trace.lead((1, 0), 0, 1, 2, counted=[0, 0])
    assert trace.rules == ["promise/no-quorum"]


# What was told lasts.
