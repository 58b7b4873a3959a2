"""A doubt names the acceptor whose uncertainty excuses the breach, and not one whose uncertainty is beside the point."""

import pytest

from harness.programs.consensus.checkers.doubts import Doubt, Doubts
from harness.programs.consensus.checkers.step_order.activity_timelines import ROUNDING_NS
from harness.programs.consensus.checkers.step_order.uncertainty import Cause, Gap
from harness.programs.consensus.checkers.vote_rules import VoteRules
from tests.harness.programs.consensus.checkers.step_order.given_uncertainty import (
    READING,
    Given,
    decision,
    promise,
    vote,
)

CRASH = Gap(0, 45)
QUEUE = Gap(0, 45, has_replied=True, cause=Cause.RELAYED)
AFTERWARDS = Gap(90, 95, cause=Cause.AFTER_OUTPUT)


def doubt_about(steps, decisions, uncertainty):
    promises = [step for step in steps if not step.value]
    votes = [step for step in steps if step.value]
    literal, cautious = (VoteRules(list("ABC"), 2, READING, one, {}, promises, votes) for one in (Given(), uncertainty))
    [breach] = literal.breaches(decisions)
    assert not cautious.breaches(decisions)
    return Doubts(cautious, uncertainty, promises, votes).about(breach)


HIGHER = promise("B", 9, 50)


@pytest.mark.parametrize(
    ("uncertainty", "cause"),
    [
        (Given(lost=[HIGHER]), Cause.CRASH_BEFORE_REPLY),
        (Given(unordered="B"), Cause.OVERLAP),
        (Given({"B": [CRASH]}), Cause.CRASH_BEFORE_LINE),
        (Given({"B": [CRASH, QUEUE, AFTERWARDS]}), Cause.RELAYED),
        (Given({"B": [Gap(50, 50)]}), Cause.CRASH_BEFORE_LINE),
    ],
)
def test_cause_of_a_broken_promise(uncertainty, cause):
    assert doubt_about([HIGHER, vote("B", 5, 60)], [], uncertainty) == Doubt("0", "promise/broken", "B", cause, 60)


EARLY_VOTE = vote("A", 5, 40)
LATE_VOTE = vote("C", 5, 80)
OTHER_VOTES = [vote("B", 5, 81, instance="1"), vote("B", 4, 82, value="w", instance="-1")]


@pytest.mark.parametrize(
    ("votes", "uncertainty", "agent", "cause"),
    [
        ([EARLY_VOTE, LATE_VOTE], Given(late={LATE_VOTE: 70, EARLY_VOTE: 0}), "C", Cause.BUFFERED),
        ([vote("A", 5, 70), LATE_VOTE], Given(late={LATE_VOTE: 0}), "C", Cause.BUFFERED),
        ([EARLY_VOTE, *OTHER_VOTES], Given({"C": [CRASH]}, dict.fromkeys(OTHER_VOTES, 0)), "C", CRASH.cause),
        ([EARLY_VOTE, LATE_VOTE], Given({"B": [CRASH]}), "B", CRASH.cause),
        ([EARLY_VOTE], Given({"A": [QUEUE], "C": [CRASH]}), "C", CRASH.cause),
        ([vote("B", 5, 40)], Given({"A": [CRASH]}), "A", CRASH.cause),
        ([vote("C", 5, 40)], Given({"C": [QUEUE], "B": [CRASH]}), "B", CRASH.cause),
        ([EARLY_VOTE], Given({"B": [Gap(0, 10, needs_request=True)], "C": [QUEUE]}), "C", QUEUE.cause),
        ([EARLY_VOTE, vote("B", 6, 60)], Given({"C": [Gap(0, 45, needs_request=True)]}), "C", CRASH.cause),
        ([], Given({"B": [QUEUE], "C": [QUEUE]}), "B", QUEUE.cause),
    ],
)
def test_cause_of_an_early_decision(votes, uncertainty, agent, cause):
    assert doubt_about(votes, [decision(70)], uncertainty) == Doubt("0", "decision/no-quorum", agent, cause, 70)


RIVAL = vote("A", 1, 20, value="w")
PROPOSAL = vote("B", 5, 50)
LATE_PROMISE = promise("C", 5, 60)
LATE_FOR_ALL = promise("C", 5, 60, instance="")
BESIDE_THE_POINT = [
    promise("A", 1, 55),
    promise("A", 5, 56, instance="1"),
    *(vote("A", 5, 57, instance=one) for one in ("1", "-1")),
]
ALL_BESIDE_THE_POINT = {"late": dict.fromkeys(BESIDE_THE_POINT, 0), "lost": BESIDE_THE_POINT}


@pytest.mark.parametrize(
    ("steps", "uncertainty", "agent", "cause"),
    [
        ([], Given(lost=[RIVAL]), "A", Cause.CRASH_BEFORE_REPLY),
        ([LATE_PROMISE], Given(late={LATE_PROMISE: 50}), "C", Cause.BUFFERED),
        ([LATE_FOR_ALL], Given(late={LATE_FOR_ALL: 50}), "C", Cause.BUFFERED),
        ([], Given({"B": [QUEUE], "C": [CRASH]}), "C", CRASH.cause),
        ([promise("B", 6, 70)], Given({"B": [QUEUE], "C": [CRASH]}), "C", CRASH.cause),
        ([promise("C", 1, 10)], Given({"A": [Gap(0, 15)], "C": [QUEUE]}), "C", QUEUE.cause),
        (BESIDE_THE_POINT, Given({"C": [CRASH]}, **ALL_BESIDE_THE_POINT), "C", CRASH.cause),
    ],
)
def test_cause_of_an_unsafe_proposal(steps, uncertainty, agent, cause):
    """A has voted in ballot 1, and only B has promised to ignore that ballot."""
    steps = [RIVAL, promise("B", 5, 40), PROPOSAL, *steps]
    assert doubt_about(steps, [], uncertainty) == Doubt("0", "vote/unsafe-value", agent, cause, 50)


def test_voter_may_have_promised_before_its_vote_if_its_lines_have_no_order():
    steps = [RIVAL, promise("C", 5, 40), PROPOSAL, promise("B", 5, PROPOSAL.time_ns)]
    assert doubt_about(steps, [], Given(unordered="B")) == Doubt("0", "vote/unsafe-value", "B", Cause.OVERLAP, 50)


def test_promise_of_one_acceptor_does_not_clear_another():
    steps = [vote("C", 1, 20, value="w"), promise("B", 5, 40), PROPOSAL]
    assert doubt_about(steps, [], Given({"A": [CRASH]})) == Doubt("0", "vote/unsafe-value", "A", CRASH.cause, 50)


def test_cause_is_not_invented_if_the_lines_show_none():
    promises = [promise("A", 5, 30), promise("C", 5, 40), promise("B", 5, 60)]
    votes = [RIVAL, PROPOSAL]
    rules = VoteRules(list("ABC"), 2, READING, Given(), {}, promises, votes)
    [breach] = rules.breaches([])
    assert Doubts(rules, Given(), promises, votes).about(breach).cause == Cause.NOT_OBSERVED


@pytest.mark.parametrize(
    ("newer_ns", "voted_ns", "is_after"),
    [(ROUNDING_NS + 1, 6000, True), (ROUNDING_NS, 6000, False), (ROUNDING_NS + 1, HIGHER.time_ns, False)],
)
def test_value_that_is_certainly_newer_than_a_promise_orders_a_later_line(newer_ns, voted_ns, is_after):
    rules = VoteRules(list("ABC"), 2, READING, Given(unordered="B"), {"x": HIGHER.time_ns + newer_ns}, [], [])
    assert rules.votes_after(HIGHER, vote("B", 5, voted_ns)) == is_after
