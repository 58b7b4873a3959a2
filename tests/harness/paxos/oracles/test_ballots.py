"""Ballots: what a node may do with them, before and after a restart."""

from tests.harness.checkers.conftest import Trace, X, Y


def test_ballot_used_by_another_node_is_a_violation(trace: Trace) -> None:
    trace(1, "prepare", (1, 0), 1)
    assert trace.rules == ["ballot/not-owner"]


def test_ballot_reused_after_restart_is_a_violation(trace: Trace) -> None:
    trace.lead((1, 0), 0, 1)
    trace.incarnation[0] = 1
    trace(0, "prepare", (1, 0), 1)
    assert trace.rules == ["ballot/reused"]


def test_reusing_a_ballot_whose_prepare_was_never_sent_is_legal(trace: Trace) -> None:
    trace(0, "prepare", (1, 0), 1)
    trace(0, "promised", (1, 0))
    trace.restart(0, (-1, -1), [])
    trace.lead((1, 0), 0, 1)
    assert trace.rules == []


def test_proposal_without_phase_1_is_a_violation(trace: Trace) -> None:
    trace(0, "prepare", (1, 0), 1)
    trace.propose((1, 0), 1, X)
    assert trace.rules == ["ballot/not-led"]


def test_proposal_below_the_first_slot_of_phase_1_is_a_violation(trace: Trace) -> None:
    trace.lead((1, 0), 0, 1, slot=5)
    trace.propose((1, 0), 5, X)
    trace.propose((1, 0), 4, Y)
    assert trace.rules == ["ballot/below-phase-1"]


def test_forgetting_a_round_that_other_nodes_have_seen_is_a_violation(trace: Trace) -> None:
    trace.lead((3, 0), 1, 2)
    trace.incarnation[0] = 1
    trace(0, "recovered_round", (2, 0))
    assert trace.rules == ["ballot/forgotten"]


def test_forgetting_a_round_that_no_other_node_has_seen_is_legal(trace: Trace) -> None:
    trace.lead((3, 0), 1, 2)
    trace(0, "prepare", (4, 0), 1)
    trace(0, "promised", (4, 0))
    trace.incarnation[0] = 1
    trace(0, "recovered_round", (3, 0))
    assert trace.rules == []
