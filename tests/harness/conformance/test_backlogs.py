"""A slow worker passes however long its backlog is, but the backlog hides no loss."""

import random

import pytest

from nemesis.chained_scheduler import ChainedScheduler
from tests.harness.conformance.generated import SHAPES, Service, excused, generate, results_of, specified

SEEDS = [pytest.param(seed, marks=pytest.mark.slow if seed < 1 else pytest.mark.nightly) for seed in range(14)]


class DropsOneJob(Service):
    accepted = 0

    def accept(self, job):
        self.accepted += 1
        if self.accepted != 3 + self.seed:
            super().accept(job)


class NeverSettles(Service):
    def spelled(self, result):
        return {*result, f"ghost {self.calls}"}


def results_with_backlog(service, seed, folder, monkeypatch):
    job_s = random.Random(seed).choice([0.3, 0.5, 0.9])
    row = generate(seed, folder, lags=True)
    return results_of(row, service, folder, monkeypatch, seed=seed, power_cut=seed % 2, recovery_s=1, job_s=job_s)


@pytest.mark.parametrize("seed", SEEDS)
def test_backlog_is_no_loss(seed, tmp_path, monkeypatch):
    results = results_with_backlog(Service, seed, tmp_path, monkeypatch)
    assert results.verdict == "PASS", results.sentence
    assert excused(results, "outage/late")


@pytest.mark.parametrize("seed", SEEDS)
def test_loss_within_a_backlog_fails(seed, tmp_path, monkeypatch):
    results = results_with_backlog(DropsOneJob, seed, tmp_path, monkeypatch)
    assert results.verdict == "FAIL", results.sentence
    assert "had stopped changing" in next(check.summary for check in results.checks if check.name == "eventually")


@pytest.mark.nightly
def test_results_that_never_settle_fail(tmp_path, monkeypatch):
    row = specified(tmp_path, SHAPES["whole"].format(key="key()", stale=True))
    assert results_of(row, NeverSettles, tmp_path, monkeypatch, power_cut=False, recovery_s=1).verdict == "FAIL"


@pytest.mark.slow
def test_search_learns_the_rate_of_the_workers(tmp_path, monkeypatch):
    rates = []
    monkeypatch.setattr("harness.runs.catching_up.StormScheduler", ChainedScheduler)
    monkeypatch.setattr(ChainedScheduler, "note_backlog", rates.append, raising=False)
    results_of(
        generate(0, tmp_path, lags=True), Service, tmp_path, monkeypatch, power_cut=False, recovery_s=1, job_s=0.2
    )
    [per_second] = rates
    assert 3 <= per_second <= 5
