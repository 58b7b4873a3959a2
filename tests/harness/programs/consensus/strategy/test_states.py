"""The abstract states of the acceptors."""

import random

import pytest

from harness.programs.consensus.strategy.states import RESTARTED, Step, states_in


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


def test_order_in_which_the_acceptors_have_voted_does_not_matter():
    votes = (vote("A", 1, "x"), vote("B", 2, "y"))
    assert last_state(*votes) == last_state(*reversed(votes))


def test_acceptor_without_a_vote_does_not_make_the_order_of_the_votes_matter():
    votes = (vote("A", 1, "x"), vote("B", 2, "y"))
    assert last_state(promise("C", 2), *votes) == last_state(promise("C", 2), *reversed(votes))


def test_state_marks_who_has_learned_and_who_has_restarted_since_its_last_step():
    restart = Step(RESTARTED, "A")
    assert last_state(vote("A", 1, "x"), Step("learned", "A", "7"), Step("learned", "learner", "7")) == "!1:1a!"
    assert last_state(promise("A", 1), restart, promise("B", 1), vote("A", 1, "x")) == "1:-|1:1a"
    assert last_state(promise("A", 1, instance=""), restart, vote("B", 1, "x")) == "1:-*|1:1a"


def test_restart_concerns_no_decided_instance_but_the_latest():
    first = (vote("A", 1, "x", "1"), Step("learned", "learner", "1"))
    second = (vote("B", 1, "y", "2"), Step("learned", "learner", "2"))
    assert any("*" in state for state in states_in([*first, Step(RESTARTED, "A")]))
    assert not any("*" in state for state in states_in([*first, *second, Step(RESTARTED, "A")]))


def test_vote_in_a_lower_ballot_leaves_the_promise_as_it_was():
    assert last_state(promise("A", 2), vote("A", 1, "x")) == "2:1a"


def test_restart_of_a_node_without_a_step_does_not_make_it_an_acceptor():
    assert last_state(Step(RESTARTED, "learner"), vote("A", 1, "x")) == last_state(vote("A", 1, "x"))


def test_restart_concerns_the_latest_decided_instance_however_many_have_learned_it():
    learned = (Step("learned", name, "7") for name in ("first", "second"))
    assert "*" in last_state(vote("A", 1, "x"), *learned, Step(RESTARTED, "A"))
