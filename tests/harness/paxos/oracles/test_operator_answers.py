"""The oracle for replies to membership requests."""

import pytest

from harness.paxos.oracles.electorate import Electorate
from harness.paxos.oracles.operator_answers import OperatorAnswers
from harness.paxos.oracles.oracle import Sink
from paxos_impl.extensions.members import Change

ADD, REMOVE = (3, -1), (-1, 3)


@pytest.mark.parametrize(
    ("wish", "asked_after", "answered_after", "status", "is_wrong"),
    [
        (ADD, 5, 12, "ok", True),
        (ADD, 5, 13, "ok", False),
        (ADD, 5, 12, "busy", False),
        (REMOVE, 13, 20, "ok", True),
        (REMOVE, 12, 20, "ok", False),
    ],
)
def test_ok_reply_to_the_operator_requires_the_membership_change_to_be_in_effect(
    wish, asked_after, answered_after, status, is_wrong
):
    """Agent 3 is a member from slot 14 on."""
    sink, electorate = Sink(None), Electorate(frozenset((0, 1, 2)), 2, window=4)
    assert electorate.apply_decree(10, Change(3, 0, -1, 0).decree(7, 1))
    answers = OperatorAnswers(sink, electorate, dict.fromkeys(range(3), answered_after))
    for slot in (asked_after, answered_after):
        answers.on_first_applied(0, 1, 0, None, slot, (), None)
        answers.on_heard_change(0, 1, 0, None, 0, wish, (8, 1))
    answers.on_told_change(0, 1, 0, None, 0, status, (8, 1))
    assert [one.rule for one in sink.violations] == ["members/wrong-answer"] * is_wrong


@pytest.mark.parametrize(("knowing", "rules"), [((0, 1, 4), ["members/answered-early"]), ((0, 1, 3), [])])
def test_ok_reply_to_the_operator_requires_a_caught_up_quorum_of_the_new_members(knowing, rules):
    sink, electorate = Sink(None), Electorate(frozenset((0, 1, 2)), 2, window=4)
    electorate.apply_decree(10, Change(3, 0, -1, 0).decree(7, 1))
    answers = OperatorAnswers(sink, electorate, {agent: 13 if agent in knowing else 12 for agent in range(5)})
    answers.on_heard_change(0, 1, 0, None, 0, ADD, (8, 1))
    answers.on_first_applied(0, 1, 0, None, 13, (), None)
    answers.on_told_change(0, 1, 0, None, 0, "ok", (8, 1))
    assert [one.rule for one in sink.violations] == rules
