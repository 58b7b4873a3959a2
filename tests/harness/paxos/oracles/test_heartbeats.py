"""What leaders say in their heartbeats is true."""

import pytest

from tests.harness.checkers.conftest import Trace, X, Y, Z

PROPOSER = 6
TIMEOUT = 10
"""In the time of these traces, which is the number of the event."""


@pytest.fixture
def trace() -> Trace:
    """Acceptors 0 to 2, learners 3 to 5, and a proposer that leads."""
    trace = Trace(learners=(3, 4, 5), election_timeout_ns=TIMEOUT)
    trace.lead((1, PROPOSER), 0, 1, 2)
    return trace


def beat(trace: Trace, commit: int = 0, stable: int = 0, heard: list[int] | None = None) -> None:
    trace(PROPOSER, "told_heartbeat", (1, PROPOSER), commit, None, [stable, heard])


def test_commit_index_above_the_chosen_slots_is_a_violation(trace: Trace) -> None:
    for slot, value, voters in ((1, X, (0, 1)), (2, Y, (0,)), (3, Z, (0, 2))):
        trace.propose((1, PROPOSER), slot, value)
        trace.vote((1, PROPOSER), slot, value, *voters)
    beat(trace, commit=1)
    assert trace.rules == []
    beat(trace, commit=3)
    assert trace.rules == ["commit/not-chosen"]
    assert "slot 2 is not" in trace.oracles.violations[0].sentence


def test_separate_proposer_is_allowed_to_announce_a_slot_that_a_learner_saw_chosen(trace: Trace) -> None:
    trace.propose((1, PROPOSER), 1, X)
    trace.vote((1, PROPOSER), 1, X, 0, 1)
    trace(3, "chosen", (1, PROPOSER), 1, X)
    trace(0, "cut", None, 0)
    beat(trace, commit=1)
    assert trace.rules == []


def test_declaring_a_slot_stable_that_only_one_learner_has_snapshotted_is_a_violation(trace: Trace) -> None:
    trace(3, "told_snapshot", (1, PROPOSER), 9)
    trace(4, "told_snapshot", (1, PROPOSER), 5)
    beat(trace, stable=5)
    assert trace.rules == []
    beat(trace, stable=6)
    assert trace.rules == ["stable/not-durable"]


def test_separate_acceptors_compact_only_stable_slots(trace: Trace) -> None:
    trace(3, "told_snapshot", (1, PROPOSER), 9)
    trace(4, "told_snapshot", (1, PROPOSER), 5)
    trace(3, "cut", None, 9)
    trace(0, "cut", None, 5)
    assert trace.rules == []
    trace(1, "cut", None, 9)
    assert trace.rules == ["cut/not-stable"]


def test_compaction_check_is_skipped_if_no_learner_reports_snapshots(trace: Trace) -> None:
    trace(1, "cut", None, 9)
    assert trace.rules == []


def test_leader_without_a_quorum_must_step_down(trace: Trace) -> None:
    beat(trace, heard=[0])
    trace.time += 2 * TIMEOUT
    beat(trace, heard=[0, 1])
    assert trace.rules == []
    beat(trace, heard=[0, 3, 4, 5])
    assert trace.rules == ["leader/deaf"]


def test_delayed_heartbeat_is_not_checked_for_quorum_contact(trace: Trace) -> None:
    trace.time += 5 * TIMEOUT
    beat(trace, heard=None)
    assert trace.rules == []


def test_new_leader_has_time_to_reach_a_quorum(trace: Trace) -> None:
    trace.time += 5 * TIMEOUT
    trace.lead((2, PROPOSER), 0, 1, 2)
    trace(PROPOSER, "told_heartbeat", (2, PROPOSER), 0, None, [0, []])
    assert trace.rules == []


def test_leader_that_is_an_acceptor_counts_toward_its_own_quorum() -> None:
    trace = Trace(learners=(0, 1, 2), election_timeout_ns=TIMEOUT)
    trace.lead((1, 0), 0, 1, 2)
    trace.time += 5 * TIMEOUT
    trace(0, "told_heartbeat", (1, 0), 0, None, [0, [2]])
    assert trace.rules == []
    trace(0, "told_heartbeat", (1, 0), 0, None, [0, []])
    assert trace.rules == ["leader/deaf"]


# -- what others have cut ---------------------------------------------------------------------------------------------------


def test_leader_that_keeps_proposing_after_learning_it_is_behind_a_compaction_is_a_violation(trace: Trace) -> None:
    trace(PROPOSER, "heard_cut", (1, PROPOSER), 7)
    trace(PROPOSER, "told_accept", (1, PROPOSER), 9, None, (0, 6))
    assert trace.rules == ["leader/overtaken"]


def test_leader_is_allowed_to_continue_if_it_knows_the_compacted_slots_are_chosen(trace: Trace) -> None:
    trace(PROPOSER, "heard_cut", (1, PROPOSER), 7)
    trace(PROPOSER, "told_accept", (1, PROPOSER), 9, None, (0, 7))
    assert trace.rules == []


def test_accept_sent_at_the_same_instant_as_a_compaction_notice_is_not_a_violation(trace: Trace) -> None:
    trace(PROPOSER, "heard_cut", (1, PROPOSER), 7)
    trace.time -= 1
    trace(PROPOSER, "told_accept", (1, PROPOSER), 9, None, (0, 6))
    assert trace.rules == []


def test_compaction_notice_for_an_old_ballot_does_not_restrict_a_new_ballot(trace: Trace) -> None:
    trace(PROPOSER, "heard_cut", (1, PROPOSER), 7)
    trace.lead((2, PROPOSER), 0, 1, 2)
    trace(PROPOSER, "told_accept", (2, PROPOSER), 9, None, (0, 6))
    assert trace.rules == []
