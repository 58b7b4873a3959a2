"""What an acceptor has sent it still knows after a restart, and a promise reports all votes."""

from typing import Any

import pytest

from tests.harness.checkers.conftest import Trace, X


def test_sent_vote_missing_after_restart_is_a_violation(trace: Trace) -> None:
    trace.vote((1, 0), 3, X, 0)
    trace(0, "told_vote", (1, 0), 3)
    trace.restart(0, (1, 0), [])
    assert trace.rules == ["vote/forgotten"]


def test_sent_vote_recovered_with_an_older_ballot_is_a_violation(trace: Trace) -> None:
    trace.vote((1, 0), 3, X, 0)
    trace.vote((2, 1), 3, X, 0)
    trace(0, "told_vote", (2, 1), 3)
    trace.restart(0, (2, 1), [[3, [1, 0]]])
    assert trace.rules == ["vote/forgotten"]
    assert "restarts with a vote at ballot 1.0 in slot 3" in trace.oracles.violations[0].sentence


def test_recovery_passes_if_sent_votes_are_compacted_superseded_or_retained(trace: Trace) -> None:
    trace.vote((1, 0), 3, X, 0)
    trace.vote((1, 0), 4, X, 0)
    trace.vote((1, 0), 5, X, 0)
    for slot in (3, 4, 5):
        trace(0, "told_vote", (1, 0), slot)
    trace(0, "cut", None, 3)
    trace.vote((2, 1), 4, X, 0)
    trace.restart(0, (2, 1), [[4, [2, 1]], [5, [1, 0]]], floor=3)
    assert trace.rules == []


def test_losing_an_unsent_vote_is_not_a_violation(trace: Trace) -> None:
    trace.vote((1, 0), 3, X, 0)
    trace(1, "told_vote", (1, 0), 3)
    trace.restart(0, None, [])
    assert trace.rules == []


def test_sent_promise_missing_after_restart_is_a_violation(trace: Trace) -> None:
    trace(0, "promised", (2, 1))
    trace(0, "told_promise", (2, 1))
    trace.restart(0, (1, 2), [])
    assert trace.rules == ["promise/forgotten"]


def test_recovering_a_higher_promise_than_the_sent_one_is_not_a_violation(trace: Trace) -> None:
    trace(0, "promised", (2, 1))
    trace(0, "told_promise", (2, 1))
    trace(0, "promised", (3, 2))
    trace.restart(0, (3, 2), [])
    trace.restart(0, (2, 1), [])
    assert trace.rules == []


def test_sent_vote_implies_a_sent_promise(trace: Trace) -> None:
    trace.vote((2, 1), 3, X, 0)
    trace(0, "told_vote", (2, 1), 3)
    trace.restart(0, (1, 1), [[3, [2, 1]]])
    assert trace.rules == ["promise/forgotten"]


def test_lost_durable_snapshot_is_a_violation(trace: Trace) -> None:
    trace(0, "told_snapshot", (1, 0), 20)
    trace.incarnation[0] = 1
    trace(0, "started", None, 0, None, {"commit": 10})
    assert trace.rules == ["snapshot/forgotten"]


def test_recovering_a_newer_snapshot_than_the_reported_one_is_not_a_violation(trace: Trace) -> None:
    trace(0, "told_snapshot", (1, 0), 20)
    trace.incarnation[0] = 1
    trace(0, "started", None, 0, None, {"commit": 30})
    assert trace.rules == []


@pytest.mark.parametrize(
    ("pages", "rules"),
    [
        ([(1, True, [(3, (1, 0), False), (4, (1, 0), False)])], []),
        ([(1, False, [(3, (1, 0), False)]), (4, True, [(4, (1, 0), False)])], []),
        ([(1, True, [(3, (-1, -1), True), (4, (1, 0), False)])], []),
        ([(4, True, [(4, (1, 0), False)])], []),
        (
            [
                (1, False, [(3, (1, 0), False)]),
                (4, True, [(4, (1, 0), False)]),
                (1, False, [(3, (1, 0), False)]),
                (5, True, []),
            ],
            [],
        ),
        ([(1, True, [(3, (1, 0), False)])], ["promise/incomplete"]),
        (
            [(1, False, [(3, (1, 0), False), (4, (1, 0), False)]), (1, False, [(4, (1, 0), False)])],
            ["promise/incomplete"],
        ),
        ([(1, False, [(3, (1, 0), False)]), (5, True, [])], ["promise/incomplete"]),
        ([(1, True, [(3, (2, 1), False), (4, (1, 0), False)])], ["promise/incomplete"]),
    ],
    ids=[
        "whole",
        "in pages",
        "chosen instead",
        "from slot 4 on",
        "the first page repeated and the last one divided otherwise",
        "one missing",
        "missing when repeated",
        "lost between pages",
        "other ballot",
    ],
)
def test_promise_must_report_every_vote(trace: Trace, pages: list[Any], rules: list[str]) -> None:
    trace.vote((1, 0), 3, X, 0)
    trace.vote((1, 0), 4, X, 0)
    trace(0, "promised", (2, 1))
    for start, last, votes in pages:
        trace(0, "told_promise", (2, 1), start, None, [last, votes])
    assert trace.rules == rules


def test_promise_can_refer_to_an_earlier_report_only_if_no_vote_was_cast_since(trace: Trace) -> None:
    trace.vote((1, 0), 3, X, 0)
    trace(0, "promised", (4, 1))
    trace(0, "told_promise", (4, 1), 4, None, [True, [], (2, 1)])
    assert trace.rules == []
    trace(0, "promised", (5, 1))
    trace(0, "told_promise", (5, 1), 4, None, [True, [], (1, 0)])
    assert trace.rules == ["promise/incomplete"]


def test_promise_need_not_report_a_vote_cast_after_it(trace: Trace) -> None:
    trace(0, "promised", (2, 1))
    trace.vote((2, 1), 3, X, 0)
    trace(0, "told_promise", (2, 1), 1, None, [True, []])
    assert trace.rules == []


def test_compacted_votes_need_not_be_reported(trace: Trace) -> None:
    trace.vote((1, 0), 3, X, 0)
    trace(0, "cut", None, 3)
    trace(0, "promised", (2, 1))
    trace(0, "told_promise", (2, 1), 1, None, [True, []])
    assert trace.rules == []


def test_votes_must_be_reported_again_after_an_undone_compaction(trace: Trace) -> None:
    trace.vote((1, 0), 3, X, 0)
    trace(0, "cut", None, 3)
    trace.restart(0, (1, 0), [[3, [1, 0]]], floor=0)
    trace(0, "promised", (2, 1))
    trace(0, "told_promise", (2, 1), 1, None, [True, []])
    assert trace.rules == ["promise/incomplete"]


def test_repeating_a_compaction_that_a_restart_undid_is_not_a_violation(trace: Trace) -> None:
    trace.vote((1, 0), 3, X, 0)
    trace(0, "cut", None, 3)
    trace.restart(0, (1, 0), [[3, [1, 0]]], floor=0)
    trace.vote((2, 1), 3, X, 0)
    trace(0, "cut", None, 3)
    trace(0, "promised", (3, 2))
    trace(0, "told_promise", (3, 2), 1, None, [True, []])
    assert trace.rules == []


def test_recasting_a_vote_lost_with_an_undone_compaction_is_not_a_violation(trace: Trace) -> None:
    trace.vote((1, 0), 3, X, 0)
    trace.vote((2, 1), 3, X, 0)
    trace(0, "cut", None, 3)
    trace.restart(0, (2, 1), [[3, [1, 0]]], floor=0)
    trace.vote((2, 1), 3, X, 0)
    trace(0, "promised", (3, 2))
    trace(0, "told_promise", (3, 2), 1, None, [True, [(3, (2, 1), False)]])
    assert trace.rules == []


def test_promise_need_not_report_a_vote_cast_between_snapshot_install_and_compaction(trace: Trace) -> None:
    trace(0, "installed", None, 3)
    trace.vote((1, 0), 3, X, 0)
    trace(0, "cut", None, 3)
    trace(0, "promised", (2, 1))
    trace(0, "told_promise", (2, 1), 3, None, [True, []])
    assert trace.rules == []


def test_partly_sent_promise_does_not_affect_the_check_of_the_next_promise(trace: Trace) -> None:
    """A candidate that leads already, or gave up, does not ask for the last pages. The next one asks from a later slot on."""
    trace(0, "promised", (1, 0))
    trace(0, "told_promise", (1, 0), 1, None, [False, [(1, (-1, -1), True)]])
    trace.vote((1, 0), 3, X, 0)
    trace(0, "promised", (2, 1))
    trace(0, "told_promise", (2, 1), 4, None, [True, []])
    assert trace.rules == []
    trace(0, "told_promise", (2, 1), 3, None, [True, []])
    assert trace.rules == ["promise/incomplete"]
