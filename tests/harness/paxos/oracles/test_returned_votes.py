"""A vote that was missing after one restart must not reappear after another."""

from tests.harness.checkers.conftest import Trace, X, Y


def test_lost_vote_that_reappears_after_a_later_restart_is_a_violation(trace: Trace) -> None:
    trace.lead((1, 0), 0, 1, 2)
    trace.vote((1, 0), 1, X, 2)
    trace(2, "sync_begun")
    trace.vote((1, 0), 2, Y, 2)
    trace.restart(2, (1, 0), [(1, (1, 0))])
    assert trace.rules == []
    trace.restart(2, (1, 0), [(1, (1, 0)), (2, (1, 0))])
    assert trace.rules == ["vote/returned"]


def test_lost_promise_that_reappears_after_a_later_restart_is_a_violation(trace: Trace) -> None:
    trace(2, "promised", (1, 0))
    trace(2, "sync_begun")
    trace(2, "promised", (2, 1))
    trace.restart(2, (1, 0), [])
    trace.restart(2, (2, 1), [])
    assert trace.rules == ["vote/returned"]


def test_reappearance_of_an_older_compacted_or_recast_vote_is_legal(trace: Trace) -> None:
    for ballot in ((1, 0), (2, 1)):
        trace.lead(ballot, 0, 1, 2)
        trace.vote(ballot, 5, X, 2)
    trace(2, "sync_begun")
    trace.vote((2, 1), 6, Y, 2)
    trace.restart(2, (2, 1), [(5, (2, 1))], floor=4)
    trace.vote((2, 1), 6, Y, 2)
    trace.restart(2, (2, 1), [(3, (1, 0)), (5, (1, 0)), (6, (2, 1))])
    assert trace.rules == []
