"""A gap in the lines of acceptor C can hide a step only from the moment at which that step was possible."""

import math

import pytest

from harness.programs.consensus.checkers.step_order.hidden_steps import HiddenSteps
from harness.programs.consensus.checkers.step_order.uncertainty import Gap
from tests.harness.programs.consensus.checkers.step_order.given_uncertainty import (
    READING,
    Given,
    decision,
    promise,
    vote,
)

ALWAYS = -math.inf
NEVER = None
TIMES_NS = range(100)
VOTE = vote("A", 5, 50)
DECISION = decision(70)
LOWER = promise("A", 1, 5)
PHASE_1 = [promise("A", 5, 20), promise("B", 5, 30)]


def hiding_ends(question, steps, gaps=(), late=(), submitted_ns=None, known_ns=0, **fields):
    """The ends of the gap with which the answer is yes."""
    promises = [step for step in steps if not step.value]
    votes = [step for step in steps if step.value]
    submitted = {} if submitted_ns is None else {"x": submitted_ns}
    ends_ns = []
    for until_ns in (ALWAYS, *TIMES_NS):
        uncertainty = Given({"C": [Gap(known_ns, until_ns, **fields)], **dict(gaps)}, late)
        if question(HiddenSteps(2, READING, uncertainty, submitted, promises, votes)):
            ends_ns.append(until_ns)
    return ends_ns


def from_on(first_ns, last_ns=math.inf):
    return [] if first_ns is NEVER else [end_ns for end_ns in (ALWAYS, *TIMES_NS) if first_ns <= end_ns <= last_ns]


@pytest.mark.parametrize(
    ("steps", "options", "first_ns"),
    [
        ([], {}, ALWAYS),
        ([], {"known_ns": 50}, ALWAYS),
        ([], {"known_ns": 51}, NEVER),
        ([promise("C", 5, 60)], {}, NEVER),
        ([promise("C", 5, 60, instance="")], {}, NEVER),
        ([promise("C", 5, 60, instance="1")], {}, ALWAYS),
        ([promise("C", 5, 60)], {"has_replied": True}, ALWAYS),
        ([promise("C", 5, 60)], {"gaps": {"C": [Gap(0, 1), Gap(2, 3, has_replied=True)]}}, ALWAYS),
        ([promise("C", 3, 10), promise("C", 4, 15), promise("C", 4, 25)], {}, 15),
        ([promise("C", 4, 15), vote("C", 4, 25)], {}, 25),
        ([vote("C", 5, 55), promise("C", 6, 60), promise("B", 4, 15)], {}, ALWAYS),
        ([vote("C", 4, 25, instance="1")], {}, ALWAYS),
        ([vote("C", 4, 25, instance="1"), promise("A", 4, 5, instance="")], {}, 25),
        ([], {"needs_request": True}, 50),
        (PHASE_1, {"needs_request": True}, 20),
        ([*PHASE_1, promise("C", 4, 40)], {"needs_request": True}, 40),
        ([promise("C", 4, 15)], {"gaps": {"C": [Gap(0, 1), Gap(2, 20)]}}, ALWAYS),
    ],
)
def test_promise_may_be_hidden_after_the_last_step_in_a_lower_ballot(steps, options, first_ns):
    ends_ns = hiding_ends(lambda hidden: hidden.may_have_promised("C", VOTE), [*steps, VOTE], **options)
    assert ends_ns == from_on(first_ns)


@pytest.mark.parametrize(
    ("steps", "options", "first_ns"),
    [
        ([], {}, ALWAYS),
        ([], {"known_ns": 71}, NEVER),
        (PHASE_1, {}, ALWAYS),
        ([LOWER, PHASE_1[0]], {}, ALWAYS),
        ([LOWER, *PHASE_1], {}, 20),
        ([LOWER, *PHASE_1, promise("D", 5, 35)], {}, 20),
        ([LOWER, *PHASE_1], {"late": {PHASE_1[1]: 12}}, 12),
        ([LOWER, *PHASE_1], {"gaps": {"B": [Gap(8, 9, has_replied=True)]}}, 8),
        ([LOWER, *PHASE_1], {"gaps": {"B": [Gap(8, 9)]}}, 20),
        ([LOWER, *PHASE_1], {"submitted_ns": 10}, 20),
        ([LOWER, *PHASE_1], {"submitted_ns": 40}, 40),
        ([], {"submitted_ns": 60}, 50),
        ([], {"needs_request": True}, 50),
        ([], {"needs_request": True, "submitted_ns": 40}, 40),
    ],
)
def test_vote_may_be_hidden_once_its_ballot_has_begun_and_its_value_exists(steps, options, first_ns):
    def question(hidden):
        return hidden.may_have_voted("C", VOTE, DECISION, prints_it_later=False)

    assert hiding_ends(question, [*steps, VOTE], **options) == from_on(first_ns)


@pytest.mark.parametrize(
    ("printed", "prints_it_later", "options", "first_ns"),
    [
        (VOTE, True, {}, NEVER),
        (VOTE, True, {"has_replied": True}, ALWAYS),
        (None, False, {}, ALWAYS),
        (None, False, {"needs_request": True}, 70),
        (vote("A", 5, 80), False, {"needs_request": True}, 70),
    ],
)
def test_hidden_vote_that_is_printed_later_or_by_nobody(printed, prints_it_later, options, first_ns):
    def question(hidden):
        return hidden.may_have_voted("C", printed, DECISION, prints_it_later=prints_it_later)

    assert hiding_ends(question, [printed] if printed else [], **options) == from_on(first_ns)


@pytest.mark.parametrize(
    ("steps", "options", "first_ns"),
    [
        ([], {}, ALWAYS),
        (PHASE_1, {}, 20),
        (PHASE_1, {"submitted_ns": 35}, 35),
        (PHASE_1, {"submitted_ns": 10}, 20),
        ([], {"needs_request": True}, NEVER),
    ],
)
def test_vote_may_repeat_one_that_was_hidden_before_the_higher_promise(steps, options, first_ns):
    higher, late_vote = promise("C", 9, 60), vote("C", 5, 80)
    steps = [*steps, higher, late_vote]
    ends_ns = hiding_ends(lambda hidden: hidden.may_be_repeat(late_vote, higher), steps, **options)
    assert ends_ns == from_on(first_ns, last_ns=higher.time_ns)
