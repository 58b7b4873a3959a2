"""Each listed situation exposes its mistake: a run with a count of ten nearly always fails. `pytest -s` prints the shares."""

import itertools
from functools import cache

import pytest

from harness.programs.consensus.checkers import votes
from harness.programs.consensus.checkers.situations import counts
from harness.record import situations
from tests.harness.programs.consensus.checkers.planted_cluster import MISTAKES, PlantedCluster

COUNT = 10
NEARLY_ALWAYS = 0.9


@cache
def situations_in(instance, mistake, acceptors):
    return PlantedCluster(mistake, acceptors).play([instance]).situations()


def ten_instances(directory, situation, mistake, acceptors, first_number):
    """Only those in the situation are kept, so that no other instance can make the run fail."""
    instances = []
    for number in itertools.count(first_number):
        if not situations_in(number, mistake, acceptors)[situation]:
            continue
        instances.append(number)
        if len(instances) >= COUNT:  # a record may not show who proposed, and then counts fewer
            case = PlantedCluster(mistake, acceptors).play(instances).record(directory / str(number)).case()
            if counts(case)["reached"][situation] >= COUNT:
                break
    assert mistake or not votes.check(case).violations
    return instances


def share_that_fails(directory, mistake, runs, *, counts_correct_program):
    """The count is that of the faulty program, or that of the correct one under the same faults."""
    counted_with = "" if counts_correct_program else mistake
    failed = 0
    for run in range(runs):
        acceptors = (3, 3, 5)[run % 3]
        instances = ten_instances(directory, MISTAKES[mistake], counted_with, acceptors, run * 1_000_000)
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
