"""The oracle for replies to clients."""

import pytest

from harness.record.rows import Command
from tests.harness.checkers.conftest import Trace, X

KEY = (X[0].client, X[0].seq)


@pytest.fixture
def trace() -> Trace:
    trace = Trace(learners=(0, 1, 2))
    trace.lead((1, 0), 0, 1, 2)
    return trace


def ask(trace: Trace, agent: int = 0) -> None:
    trace(agent, "request", None, 0, None, KEY)


def answer(trace: Trace, status: str, agent: int = 0) -> None:
    trace(agent, "told_answer", None, 0, status, KEY)


def choose(trace: Trace, slot: int = 1, ballot: tuple[int, int] = (1, 0)) -> None:
    trace.propose(ballot, slot, X)
    trace.vote(ballot, slot, X, 0, 1, 2)


def test_ok_reply_after_execution_passes(trace: Trace) -> None:
    ask(trace)
    choose(trace)
    for learner in (1, 0):
        trace(learner, "chosen", (1, 0), 1, X)
        trace(learner, "applied", None, 1, X, [7, []])
    answer(trace, "ok")
    assert trace.rules == []


def test_ok_reply_before_execution_is_a_violation(trace: Trace) -> None:
    ask(trace)
    choose(trace)
    trace(0, "chosen", (1, 0), 1, X)
    answer(trace, "ok")
    assert trace.rules == ["answer/not-executed"]


def test_refusing_a_proposed_request_is_a_violation(trace: Trace) -> None:
    ask(trace)
    trace.propose((1, 0), 1, X)
    trace(0, "step_down", (1, 0))
    answer(trace, "not_leader")
    assert trace.rules == ["answer/refused"]


def test_proposing_a_refused_request_is_a_violation(trace: Trace) -> None:
    ask(trace)
    answer(trace, "busy")
    trace.propose((1, 0), 1, X)
    assert trace.rules == ["answer/refused"]


def test_refusing_a_retry_is_legal_even_if_the_first_attempt_was_proposed(trace: Trace) -> None:
    ask(trace)
    trace.propose((1, 0), 1, X)
    trace(0, "step_down", (1, 0))
    ask(trace)
    answer(trace, "not_leader")
    assert trace.rules == []
    answer(trace, "not_leader")
    assert trace.rules == ["answer/refused"]


def test_refusing_a_command_inherited_from_an_earlier_leader_is_legal(trace: Trace) -> None:
    trace.propose((1, 0), 1, X)
    trace.vote((1, 0), 1, X, 0)
    trace.prepare((2, 1), 1)
    for agent in (0, 1, 2):
        trace(agent, "promised", (2, 1))
    trace(1, "leader", (2, 1), 2)
    trace.propose((2, 1), 1, X)
    ask(trace, 1)
    answer(trace, "busy", 1)
    assert trace.rules == []


def test_restarted_node_is_allowed_to_refuse_a_request_it_proposed_before(trace: Trace) -> None:
    ask(trace)
    trace.propose((1, 0), 1, X)
    trace.restart(0, (1, 0), [])
    ask(trace)
    answer(trace, "not_leader")
    assert trace.rules == []


def test_expired_session_reply_needs_no_execution(trace: Trace) -> None:
    ask(trace)
    trace.propose((1, 0), 1, X)
    answer(trace, "expired")
    assert trace.rules == []


def test_refusing_one_command_is_legal_while_another_of_the_same_client_is_proposed(trace: Trace) -> None:
    ask(trace)
    trace.propose((1, 0), 1, (Command(X[0].client, X[0].seq + 1, 1, "write", "k", "x"),))
    answer(trace, "busy")
    assert trace.rules == []


def test_proposing_a_command_in_flight_again_is_a_violation(trace: Trace) -> None:
    ask(trace)
    trace.propose((1, 0), 1, X)
    trace.vote((1, 0), 1, X, 0)
    ask(trace)
    trace.propose((1, 0), 2, X)
    assert trace.rules == ["proposal/twice"]


def test_proposing_a_chosen_command_again_on_retry_is_legal(trace: Trace) -> None:
    ask(trace)
    choose(trace)
    ask(trace)
    trace.propose((1, 0), 2, X)
    assert trace.rules == []


def test_proposing_a_command_again_in_a_new_ballot_is_legal(trace: Trace) -> None:
    ask(trace)
    trace.propose((1, 0), 1, X)
    trace.lead((2, 0), 0, 1, 2)
    ask(trace)
    trace.propose((2, 0), 1, X)
    assert trace.rules == []


def test_proposing_a_late_duplicate_of_an_old_command_is_legal(trace: Trace) -> None:
    trace.propose((1, 0), 1, X)
    trace.propose((1, 0), 2, (Command(X[0].client, X[0].seq + 1, 1, "write", "k", "x"),))
    trace.propose((1, 0), 3, X)
    assert trace.rules == []


def test_proposing_an_inherited_command_again_is_legal(trace: Trace) -> None:
    trace(1, "request", None, 0, None, KEY)
    trace.prepare((2, 1), 1)
    for agent in (0, 1, 2):
        trace(agent, "promised", (2, 1))
    trace(1, "leader", (2, 1), 2)
    for slot in (1, 2, 3):
        trace.propose((2, 1), slot, X)
    assert trace.rules == []


def test_readmission_decrees_for_two_nodes_are_not_treated_as_duplicates(trace: Trace) -> None:
    for slot, agent in enumerate(("1", "2"), 1):
        trace.propose((1, 0), slot, (Command(0, 7, 0, "member", agent, "7"),))
    assert trace.rules == []
