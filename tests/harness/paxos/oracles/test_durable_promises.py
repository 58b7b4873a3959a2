"""Promises and ballots are durable before they are sent, or counted."""

import pytest

from tests.harness.checkers.conftest import Trace, X

ALL = (0, 1, 2)


@pytest.fixture
def trace() -> Trace:
    """Three replicas that have just started; nothing is written yet."""
    trace = Trace(learners=ALL)
    for agent in ALL:
        trace(agent, "recovered", None, 0, None, [])
        trace(agent, "recovered_round", (0, agent))
        trace(agent, "started", None, 0, None, {"role": "replica", "commit": 0})
    return trace


def sync(trace: Trace, agent: int) -> None:
    trace(agent, "sync_begun")
    trace(agent, "sync_ended")


def tell(trace: Trace, agent: int, ballot: tuple[int, int]) -> list[str]:
    trace(agent, "told_promise", ballot, 1, None, [True, []])
    return trace.rules


# -- promises ---------------------------------------------------------------------------------------------------------


def test_promise_sent_after_its_sync_passes(trace: Trace) -> None:
    trace(1, "promised", (1, 0))
    sync(trace, 1)
    assert tell(trace, 1, (1, 0)) == []


def test_promise_sent_before_any_sync_is_a_violation(trace: Trace) -> None:
    trace(1, "promised", (1, 0))
    assert tell(trace, 1, (1, 0)) == ["promise/not-durable"]


def test_sync_begun_before_a_promise_does_not_make_it_durable(trace: Trace) -> None:
    trace(1, "sync_begun")
    trace(1, "promised", (1, 0))
    trace(1, "sync_ended")
    assert tell(trace, 1, (1, 0)) == ["promise/not-durable"]


def test_sync_on_another_node_does_not_make_a_promise_durable(trace: Trace) -> None:
    trace(1, "promised", (1, 0))
    sync(trace, 2)
    assert tell(trace, 1, (1, 0)) == ["promise/not-durable"]


def test_sending_a_durable_promise_is_legal_while_a_higher_one_is_unsynced(trace: Trace) -> None:
    trace(1, "promised", (1, 0))
    sync(trace, 1)
    trace(1, "promised", (2, 2))
    assert tell(trace, 1, (1, 0)) == []


def test_vote_implies_a_promise(trace: Trace) -> None:
    trace.lead((1, 0), 0, 2)
    trace.propose((1, 0), 1, X)
    trace.vote((1, 0), 1, X, 1)
    sync(trace, 1)
    assert tell(trace, 1, (1, 0)) == []


def test_promise_recovered_from_the_page_cache_needs_a_sync(trace: Trace) -> None:
    trace(1, "promised", (1, 0))
    trace.restart(1, (1, 0), [])
    assert tell(trace, 1, (1, 0)) == ["promise/not-durable"]


def test_first_sync_after_a_kill_makes_the_promise_durable(trace: Trace) -> None:
    trace(1, "promised", (1, 0))
    trace.restart(1, (1, 0), [])
    sync(trace, 1)
    assert tell(trace, 1, (1, 0)) == []


def test_durable_promise_stays_durable_after_a_kill(trace: Trace) -> None:
    trace(1, "promised", (1, 0))
    sync(trace, 1)
    trace.restart(1, (1, 0), [])
    assert tell(trace, 1, (1, 0)) == []


def test_promise_surviving_a_power_cut_is_durable(trace: Trace) -> None:
    trace(1, "promised", (1, 0))
    trace(1, "power_lost")
    trace.restart(1, (1, 0), [])
    assert tell(trace, 1, (1, 0)) == []


def test_sync_interrupted_by_a_kill_does_not_make_a_promise_durable(trace: Trace) -> None:
    trace(1, "promised", (1, 0))
    trace(1, "sync_begun")
    trace.restart(1, (1, 0), [])
    trace(1, "sync_ended")
    assert tell(trace, 1, (1, 0)) == ["promise/not-durable"]


# -- the own promise --------------------------------------------------------------------------------------------------


def lead(trace: Trace, *counted: int) -> list[str]:
    trace(0, "heard_promise", (1, 0), 1, None, (1, None))
    trace(0, "leader", (1, 0), 1, None, list(counted))
    return trace.rules


def promise(trace: Trace) -> None:
    trace.prepare((1, 0), 1)
    trace(0, "promised", (1, 0))
    trace(1, "promised", (1, 0))


def test_own_promise_counts_toward_the_quorum_once_it_is_durable(trace: Trace) -> None:
    promise(trace)
    sync(trace, 0)
    assert lead(trace, 0, 1) == []


def test_earlier_sync_does_not_make_the_candidates_own_promise_durable(trace: Trace) -> None:
    trace(0, "sync_begun")
    promise(trace)
    trace(0, "sync_ended")
    assert lead(trace, 0, 1) == ["promise/not-durable"]


def test_own_promise_outside_the_quorum_need_not_be_durable(trace: Trace) -> None:
    promise(trace)
    trace(2, "promised", (1, 0))
    trace(0, "heard_promise", (1, 0), 1, None, (2, None))
    assert lead(trace, 1, 2) == []


# -- ballots ----------------------------------------------------------------------------------------------------------


def prepare(trace: Trace, round_: int = 1) -> None:
    trace.prepare((round_, 0), 1)


def told(trace: Trace, round_: int = 1) -> list[str]:
    trace(0, "told_prepare", (round_, 0), 1)
    return trace.rules


def test_prepare_after_the_sync_of_its_round_passes(trace: Trace) -> None:
    prepare(trace)
    sync(trace, 0)
    assert told(trace) == []
    assert told(trace) == []


def test_prepare_before_any_sync_is_a_violation(trace: Trace) -> None:
    prepare(trace)
    assert told(trace) == ["ballot/not-durable"]


def test_prepare_during_its_sync_is_a_violation(trace: Trace) -> None:
    prepare(trace)
    trace(0, "sync_begun")
    assert told(trace) == ["ballot/not-durable"]


def test_earlier_sync_does_not_make_the_round_of_a_prepare_durable(trace: Trace) -> None:
    trace(0, "sync_begun")
    prepare(trace)
    trace(0, "sync_ended")
    assert told(trace) == ["ballot/not-durable"]


def test_late_prepare_passes_when_a_higher_round_is_durable(trace: Trace) -> None:
    prepare(trace, 1)
    prepare(trace, 2)
    sync(trace, 0)
    assert told(trace, 1) == []


def test_syncing_a_lower_round_does_not_make_a_higher_round_durable(trace: Trace) -> None:
    prepare(trace, 1)
    sync(trace, 0)
    prepare(trace, 2)
    assert told(trace, 2) == ["ballot/not-durable"]


def test_round_must_be_synced_again_after_a_restart(trace: Trace) -> None:
    prepare(trace, 1)
    trace(0, "sync_begun")
    trace.incarnation[0] = 1
    trace(0, "recovered_round", (1, 0))
    prepare(trace, 2)
    trace(0, "sync_ended")
    assert told(trace, 2) == ["ballot/not-durable"]
