"""The abstract states of the acceptors."""

import random

import pytest

from nemesis.strategies.consensus.states import RESTARTED, Step, states_in


def promise(agent, ballot, instance="7"):
    return Step("promised", agent, instance, (ballot,))


def vote(agent, ballot, value, instance="7"):
    return Step("accepted", agent, instance, (ballot,), value)


def last_state(*steps):
    states = states_in(steps)
    return max(states, key=states.get)


def generated_steps(rng):
    for _ in range(30):
        agent, ballot, instance = rng.choice("ABC"), rng.randint(1, 4), rng.choice("12")
        learned = Step("learned", agent, instance)
        choices = (promise(agent, ballot, instance), vote(agent, ballot, "xyzx"[ballot - 1], instance), learned)
        yield rng.choice((*choices, Step(RESTARTED, agent)))


@pytest.mark.parametrize("seed", range(10))
def test_names_and_the_sizes_of_ballots_do_not_matter(seed):
    steps = list(generated_steps(random.Random(seed)))
    names = dict(zip("ABCxyz12", "QPOcab98", strict=True)) | {"": ""}
    renamed = [
        Step(one.kind, names[one.agent], names[one.instance], tuple(10**n for n in one.ballot), names[one.value])
        for one in steps
    ]
    assert states_in(renamed) == states_in(steps)


def test_each_difference_that_a_mistake_may_need_is_another_state():
    start = (vote("A", 1, "x"), vote("B", 2, "y"))
    states = [
        last_state(*start),
        last_state(vote("A", 1, "x"), vote("B", 2, "x")),
        last_state(*start, promise("A", 2)),
        last_state(*start, promise("A", 3)),
        last_state(*start, Step(RESTARTED, "A")),
        last_state(*start, Step(RESTARTED, "B")),
        last_state(*start, Step("learned", "A", "7")),
        last_state(*start, Step("learned", "learner", "7")),
    ]
    assert len(set(states)) == len(states)


def test_promise_for_all_instances_counts_in_open_and_later_ones():
    own = last_state(vote("A", 1, "x"), promise("B", 2))
    assert last_state(vote("A", 1, "x"), promise("B", 2, instance="")) == own
    assert last_state(promise("B", 2, instance=""), vote("A", 1, "x")) == own
