"""Who may answer a heartbeat."""

import pytest

from tests.harness.checkers.conftest import Trace


@pytest.mark.parametrize(("leader", "rules"), [((2, 0), ["leader/confirmed-deposed"]), ((2, 1), []), ((3, 0), [])])
def test_confirming_a_leader_whose_ballot_is_below_the_promise_is_a_violation(leader, rules):
    trace = Trace(learners=(0, 1, 2))
    trace(2, "told_promise", (2, 1))
    trace(2, "told_confirmation", leader)
    assert [rule for rule in trace.rules if rule.startswith("leader/")] == rules


@pytest.mark.parametrize(("commit", "rules"), [(7, ["leader/confirmed-by-new"]), (8, [])])
def test_new_member_must_confirm_only_leaders_that_have_reached_its_first_slot(commit, rules):
    trace = Trace(learners=(0, 1, 2))
    trace(2, "rejoined", slot=9, extra=2)
    trace(0, "told_heartbeat", (1, 0), commit, extra=[0, None])
    trace(2, "told_confirmation", (1, 0))
    assert [rule for rule in trace.rules if rule.startswith("leader/")] == rules
