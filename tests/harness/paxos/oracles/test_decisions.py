"""Learners agree, apply in order, and come to the same results and states."""

from random import Random

import pytest

from harness.checkers.agreement import LearnedValues
from tests.harness.checkers.conftest import Trace, X, Y


def test_learners_that_disagree_are_a_violation(trace: Trace) -> None:
    for ballot, value in (((1, 0), X), ((2, 1), Y)):
        trace.lead(ballot, 0, 1)
        trace.propose(ballot, 1, value)
        trace.vote(ballot, 1, value, 0, 1)
        trace(ballot[1], "chosen", ballot, 1, value)
    assert "decision/two-values" in trace.rules


def test_applying_unchosen_or_out_of_order_is_a_violation(trace: Trace) -> None:
    for slot in (1, 2):
        trace.lead((slot, 0), 0, 1, slot=slot)
        trace.propose((slot, 0), slot, X)
        trace.vote((slot, 0), slot, X, 0, 1)
        trace(0, "chosen", (slot, 0), slot, X)
    trace(0, "started", extra={"commit": 0})
    trace(0, "applied", None, 1, Y)
    trace(0, "applied", None, 1, X)
    assert trace.rules == ["decision/not-chosen", "decision/order"]


def test_differing_outcomes_or_states_of_a_slot_are_a_violation(trace: Trace) -> None:
    trace(0, "applied", None, 1, None, [1, []])
    trace(1, "applied", None, 1, None, [2, []])
    trace(0, "snapshot", None, 1, None, "a")
    trace(1, "installed", None, 1, None, "b")
    assert trace.rules == ["decision/outcomes", "decision/states"]


def test_restored_state_must_match_its_snapshot(trace: Trace) -> None:
    trace(0, "snapshot", None, 10, None, 77)
    trace.incarnation[0] = 1
    trace(0, "restored", None, 10, None, 77)
    assert trace.rules == []
    trace(1, "restored", None, 10, None, 78)
    assert trace.rules == ["decision/states"]


def test_learner_learns_a_slot_once_per_incarnation(trace: Trace) -> None:
    trace.lead((1, 0), 0, 1, 2)
    trace.propose((1, 0), 1, X)
    trace.vote((1, 0), 1, X, 0, 1)
    trace(0, "chosen", (1, 0), 1, X)
    trace(1, "chosen", (1, 0), 1, X)
    trace.incarnation[0] = 1
    trace(0, "chosen", None, 1, X)
    assert trace.rules == []
    trace(0, "chosen", None, 1, X)
    assert trace.rules == ["decision/forgotten"]


def test_learning_an_already_applied_slot_again_is_a_violation(trace: Trace) -> None:
    trace.lead((1, 0), 0, 1, 2)
    trace.propose((1, 0), 1, X)
    trace.vote((1, 0), 1, X, 0, 1)
    trace(0, "started", None, 0, None, {"commit": 0})
    trace(0, "chosen", (1, 0), 1, X)
    trace(0, "applied", None, 1, X)
    assert trace.rules == []
    trace(0, "chosen", (1, 0), 1, X)
    assert trace.rules == ["decision/forgotten"]


def test_outcomes_of_two_damaged_states_are_not_held_against_a_healthy_learner(trace):
    for agent in (0, 1):
        trace(agent, "state_rotted", None, 0)
    for agent in (0, 1, 2):
        trace(agent, "applied", None, 1, None, [agent, []])
    assert "decision/outcomes" not in trace.rules


def test_healthy_learners_must_agree_even_if_one_matches_a_damaged_state(trace):
    trace(0, "state_rotted", None, 0)
    for agent, checksum in enumerate((7, 7, 8)):
        trace(agent, "applied", None, 1, None, [checksum, []])
    assert "decision/outcomes" in trace.rules


@pytest.mark.parametrize("seed", range(20))
def test_oracle_follows_the_common_definition_of_agreement(seed: int) -> None:
    random = Random(seed)
    trace = Trace()
    definition: LearnedValues[int, None] = LearnedValues()
    for incarnation in range(12):
        agent = random.randrange(3)
        slot = random.randint(1, 6)
        value = Y if random.random() < 0.15 else X
        trace.incarnation[agent] = incarnation
        trace(agent, "chosen", None, slot, value)
        definition.add(str(agent), slot, value, None)
        assert trace.oracles.compared_slots() == len(definition.compared)
        assert ("decision/two-values" in trace.rules) == bool(definition.conflicts)
