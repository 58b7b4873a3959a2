"""Each listed situation exposes its mistake: a run with a count of ten nearly always fails. `pytest -s` prints the shares."""

import itertools

import pytest

from harness.checkers.consensus import votes
from harness.checkers.consensus.situations import counts
from harness.record import situations
from tests.harness.checkers.consensus.planted_cluster import MISTAKES, PlantedCluster

COUNT = 10
NEARLY_ALWAYS = 0.9


def instances_in_situation(mistake, run, acceptors, counted_with):
    numbers = itertools.count(run * 1_000_000)
    reached = ((number, PlantedCluster(counted_with, acceptors).play([number]).situations()) for number in numbers)
    return list(itertools.islice((number for number, found in reached if found[MISTAKES[mistake]]), COUNT))


def share_that_fails(directory, mistake, runs, *, counts_correct_program):
    """The count is that of the faulty program, or that of the correct one under the same faults."""
    counted_with = "" if counts_correct_program else mistake
    failed = 0
    for run in range(runs):
        acceptors = (3, 3, 5)[run % 3]
        instances = instances_in_situation(mistake, run, acceptors, counted_with)
        counted = PlantedCluster(counted_with, acceptors).play(instances).record(directory / f"counted{run}").case()
        assert counts(counted)["reached"][MISTAKES[mistake]] == COUNT
        assert counted_with or not votes.check(counted).violations
        faulty = PlantedCluster(mistake, acceptors).play(instances).record(directory / f"faulty{run}").case()
        failed += bool(votes.check(faulty).violations)
    print(f"{mistake}, counted in the {'faulty' if counted_with else 'correct'} program: {failed} of {runs} fail")
    return failed / runs


def test_each_listed_situation_has_a_planted_mistake():
    assert set(MISTAKES.values()) == set(situations.MISTAKES)


@pytest.mark.slow
@pytest.mark.parametrize("mistake", MISTAKES)
def test_run_with_a_count_of_ten_fails(tmp_path, mistake):
    assert share_that_fails(tmp_path, mistake, 2, counts_correct_program=False) == 1


@pytest.mark.nightly
@pytest.mark.parametrize("counts_correct_program", [False, True])
@pytest.mark.parametrize("mistake", MISTAKES)
def test_runs_with_a_count_of_ten_nearly_always_fail(tmp_path, mistake, counts_correct_program):
    assert share_that_fails(tmp_path, mistake, 30, counts_correct_program=counts_correct_program) >= NEARLY_ALWAYS


@pytest.mark.parametrize("mistake", ["", "ignores the reported votes"])
def test_retries_of_a_lone_proposer_are_no_rivals(tmp_path, mistake):
    reached = counts(PlantedCluster(mistake, proposers=1).play(range(30)).record(tmp_path / "run").case())["reached"]
    assert reached[situations.AFTER_CHOICE]
    assert reached[situations.ADOPTED] == reached[situations.REPORT_AFTER_RESTART] == 0
