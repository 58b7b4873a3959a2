"""The decisions of a bisection, on modelled histories."""

from random import Random

import pytest

from harness.regression.bisecting.graph import GOOD
from harness.regression.bisecting.journal import NotShown, Trial
from tests.harness.regression.bisecting import models
from tests.harness.regression.bisecting.models import (
    CRASH,
    LOST,
    STALE,
    Model,
    bug,
    find_bug,
    find_slowdown,
    graph_of,
    line,
)

HISTORIES = 40


def wrong_answers(histories, odds):
    wrong = 0
    for seed in range(histories):
        random = Random(seed)
        graph = models.with_merges(30, random) if seed % 2 else line(30)
        culprit = random.randint(1, graph.bad)
        rate = random.choice([0.15, 0.3, 0.6, 1.0])
        model = Model(bug(graph, culprit, rate), seed)
        wrong += find_bug(graph, model, models.measured(rate, random), odds=odds).suspects != (culprit,)
    return wrong


@pytest.mark.slow
def test_flaky_bug_is_found_in_straight_and_merged_histories():
    assert wrong_answers(HISTORIES, odds=1000) == 0


@pytest.mark.nightly
def test_wrong_answers_are_no_more_frequent_than_stated():
    assert wrong_answers(1000, odds=20) <= 1000 / 20


def test_commits_that_do_not_build_are_skipped():
    graph = line(30)
    for culprit in (3, 9, 22, 30):
        assert find_bug(graph, Model(bug(graph, culprit, 1), broken=range(10, 21))).suspects == (culprit,)


def test_culprit_among_broken_commits_is_given_as_a_range():
    graph = line(30)
    assert find_bug(graph, Model(bug(graph, 12, 1), broken=range(11, 14))).suspects == (11, 12, 13, 14)


@pytest.mark.parametrize("other", [Trial((CRASH,)), Trial((STALE,)), Trial((LOST,), without_faults=(LOST,))])
@pytest.mark.parametrize(("culprit", "second_bug"), [(5, range(8, 25)), (25, range(3, 20))])
def test_second_bug_counts_as_neither_good_nor_bad(other, culprit, second_bug):
    graph = line(30)
    first = bug(graph, culprit, 1)
    model = Model(lambda commit, random: other if commit in second_bug else first(commit, random))
    assert find_bug(graph, model).suspects == (culprit,)


def test_runs_that_miss_the_sites_do_not_clear_a_commit():
    graph = line(30)
    first = bug(graph, 5, 1)
    model = Model(lambda commit, random: Trial(obstacle="not reached") if 8 < commit < 25 else first(commit, random))
    assert find_bug(graph, model).suspects == (5,)


def test_symptom_that_was_fixed_and_came_back_is_blamed_on_its_return():
    model = Model(lambda commit, _: Trial((LOST,) if 10 <= commit <= 16 or commit >= 24 else ()))
    conclusion = find_bug(line(30), model)
    assert conclusion.suspects == (24,)
    assert 10 in conclusion.earlier


def test_merge_of_two_good_branches_can_be_the_culprit():
    graph = graph_of([[], [0], [1], [0], [3], [2, 4], [5]])
    assert find_bug(graph, Model(bug(graph, 5, 1))).suspects == (5,)


def test_bug_on_two_branches_is_not_blamed_on_their_common_ancestor():
    graph = graph_of([[], [0], [1], [2], [1], [4], [3, 5]])
    model = Model(lambda commit, _: Trial((LOST,) if commit in (3, 5, 6) else ()))
    assert find_bug(graph, model).suspects in [(3,), (5,)]


def test_bad_good_commit_is_noticed():
    graph = line(30)
    assert find_bug(graph, Model(bug(graph, GOOD, 1))).suspects == (GOOD,)


def test_good_bad_commit_is_noticed():
    with pytest.raises(NotShown):
        find_bug(line(30), Model(lambda *_: Trial()), max_runs=50)


@pytest.mark.parametrize("runs", [0, 3, 11])
def test_resumed_search_repeats_no_run(tmp_path, runs):
    graph = line(30)
    behave = bug(graph, 17, 0.7)
    whole = Model(behave)
    find_bug(graph, whole)
    with pytest.raises(KeyboardInterrupt):
        find_bug(graph, Model(behave, interrupt_after=runs), file=tmp_path / "runs.jsonl")
    resumed = Model(behave)
    assert find_bug(graph, resumed, file=tmp_path / "runs.jsonl").suspects == (17,)
    assert runs + resumed.runs <= whole.runs + 2


@pytest.mark.slow
def test_noisy_slowdown_is_told_from_a_smaller_one():
    for seed in range(HISTORIES):
        culprit, smaller = Random(seed).sample(range(1, 31), 2)

        def behave(commit, random, culprit=culprit, smaller=smaller):
            factor = (1.5 if commit >= culprit else 1) * (1.05 if commit >= smaller else 1)
            return Trial(value=factor * random.lognormvariate(0, 0.05))

        assert find_slowdown(line(30), Model(behave, seed)).suspects == (culprit,)


def test_noise_is_no_slowdown():
    for seed in range(HISTORIES):
        with pytest.raises(NotShown):
            find_slowdown(line(30), Model(lambda _, random: Trial(value=random.lognormvariate(0, 0.1)), seed))
