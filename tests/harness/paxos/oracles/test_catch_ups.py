"""A learner that has a chosen value sends it to those that ask."""

import pytest

from tests.harness.checkers.conftest import Trace, X

ASKER = 2
PATIENCE = 10


@pytest.fixture
def trace() -> Trace:
    """Three replicas; the first has applied slots 1 and 2 and holds slot 4 chosen."""
    trace = Trace(learners=(0, 1, 2), election_timeout_ns=2 * PATIENCE)
    trace(0, "started", None, 0, None, {"role": "replica", "commit": 0})
    trace.lead((1, 0), 0, 1, 2)
    for slot in (1, 2, 3, 4):
        trace.propose((1, 0), slot, X if slot == 1 else ())
        trace.vote((1, 0), slot, X if slot == 1 else (), 0, 1)
    for slot in (1, 2):
        trace(0, "chosen", (1, 0), slot, X if slot == 1 else ())
        trace(0, "applied", None, slot, X if slot == 1 else (), [slot, []])
    trace(0, "chosen", (1, 0), 4, ())
    return trace


def ask(trace: Trace, slot: int, is_free: bool = True, later: int = 0) -> None:
    trace.time += later
    trace(0, "heard_catch_up", None, slot, None, (ASKER, is_free))


@pytest.mark.parametrize("slot", [1, 2, 4])
def test_withholding_a_chosen_value_is_a_violation(trace: Trace, slot: int) -> None:
    ask(trace, slot)
    ask(trace, slot, later=PATIENCE - 2)
    assert trace.rules == []
    ask(trace, slot, later=PATIENCE)
    assert trace.rules == ["catch-up/unanswered"]


def test_each_catch_up_request_needs_its_own_answer(trace: Trace) -> None:
    for _ in range(3):
        ask(trace, 2, later=2 * PATIENCE)
        trace(0, "told_learn", None, 2)
    assert trace.rules == []


def test_answer_to_another_catch_up_request_does_not_satisfy_this_one(trace: Trace) -> None:
    ask(trace, 2)
    trace(0, "told_learn", None, 1)
    ask(trace, 2, later=2 * PATIENCE)
    assert trace.rules == ["catch-up/unanswered"]


@pytest.mark.parametrize(("covers", "to", "answered"), [(2, ASKER, True), (1, ASKER, False), (2, 1, False)])
def test_snapshot_page_answers_a_catch_up_request_only_if_it_includes_the_slot(
    trace: Trace, covers: int, to: int, answered: bool
) -> None:
    """Whoever asks for a value may get a snapshot instead, also if the value was still there."""
    ask(trace, 2)
    trace(0, "told_page", None, covers, None, to)
    ask(trace, 2, later=2 * PATIENCE)
    assert trace.rules == ([] if answered else ["catch-up/unanswered"])


def test_missing_or_compacted_value_need_not_be_sent(trace: Trace) -> None:
    trace(0, "cut", None, 1)
    for _ in range(2):
        ask(trace, 1, later=2 * PATIENCE)
        ask(trace, 3)
        ask(trace, 5)
    assert trace.rules == []


def test_unanswered_catch_up_is_excused_if_the_node_was_delayed_or_restarted(trace: Trace) -> None:
    ask(trace, 2)
    ask(trace, 2, is_free=False, later=2 * PATIENCE)
    ask(trace, 2)
    trace.restart(0, (1, 0), [[slot, (1, 0)] for slot in (1, 2, 3, 4)])
    trace(0, "started", None, 0, None, {"role": "replica", "commit": 2})
    ask(trace, 2, later=2 * PATIENCE)
    ask(trace, 2, later=2 * PATIENCE)
    assert trace.rules == []


# -- whom is asked ----------------------------------------------------------------------------------------------------


def ask_in_turn(trace: Trace, *peers: int, slot: int = 3, tellers: int = 1) -> list[str]:
    for peer in peers:
        trace(0, "told_catch_up", None, slot, None, (peer, tellers))
    return trace.rules


def test_asking_only_one_peer_is_a_violation() -> None:
    trace = Trace(learners=(0, 1, 2))
    assert ask_in_turn(trace, *([1] * 5)) == []
    assert ask_in_turn(trace, 1) == ["catch-up/one-peer"]
    assert ask_in_turn(trace, *([1] * 20)) == ["catch-up/one-peer"]


def test_asking_peers_in_turn_passes() -> None:
    assert ask_in_turn(Trace(learners=(0, 1, 2)), *([1, 2] * 20)) == []


def test_repeatedly_asking_the_same_peer_is_legal_if_there_is_no_other() -> None:
    assert ask_in_turn(Trace(learners=(0, 1)), *([1] * 20)) == []


def test_learner_must_not_ask_a_separate_proposer_forever() -> None:
    assert ask_in_turn(Trace(learners=(0, 1)), *([4] * 6)) == ["catch-up/one-peer"]


def test_progress_resets_the_request_count() -> None:
    trace = Trace(learners=(0, 1, 2))
    for slot in range(1, 20):
        ask_in_turn(trace, 1, 1, slot=slot)
    assert trace.rules == []


def test_request_count_resets_when_the_reporting_peer_changes() -> None:
    trace = Trace(learners=(0, 1, 2))
    for tellers in range(20):
        assert ask_in_turn(trace, 1, tellers=tellers) == []
    assert ask_in_turn(trace, *([1] * 5), tellers=19) == ["catch-up/one-peer"]


@pytest.mark.parametrize("kind", ["leader", "step_down"])
def test_request_count_resets_when_leadership_changes(kind: str) -> None:
    trace = Trace(learners=(0, 1, 2))
    for _ in range(5):
        ask_in_turn(trace, 1, 1, 1)
        trace(0, kind, (1, 0), 1, None, None)
    assert "catch-up/one-peer" not in trace.rules


def test_request_count_resets_on_restart() -> None:
    trace = Trace(learners=(0, 1, 2))
    for _ in range(5):
        ask_in_turn(trace, 1, 1, 1)
        trace(0, "started", None, 0, None, {"role": "replica", "commit": 2})
    assert trace.rules == []


@pytest.mark.parametrize("between", ["", "heard_page", "told_catch_up"])
def test_repeatedly_fetching_from_a_peer_that_sends_no_page_is_a_violation(between: str) -> None:
    trace = Trace(learners=(0, 1, 2))
    for count in range(6):
        trace(0, "told_fetch", slot=9, extra=(1, 4))
        if between and count == 3:
            trace(0, between, slot=1, extra=(2, 0))
    assert trace.rules == ([] if between else ["catch-up/one-peer"])
