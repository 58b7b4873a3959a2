"""Shrinking and explaining leave the search its share of ``--for``, however long they would like to take."""

import itertools
import math
import signal
from concurrent.futures import Executor, Future
from pathlib import Path

import pytest
from msgspec.structs import replace

from harness.campaigns.campaign import run_campaign
from harness.campaigns.clock import CampaignClock
from harness.campaigns.explain_job import ExplainJob, ExplainOutcome, run_explain_job
from harness.campaigns.shrink_budget import Allowance, ShrinkBudget
from harness.campaigns.shrink_job import ShrinkJob, run_shrink_job
from harness.campaigns.tasks import Task
from harness.errors import UserError
from tests.harness.failures.reproducing.bug_model import LOST, BugModel, plan_of

pytestmark = pytest.mark.usefixtures("unwatched_source")

EPISODES = {"full": "disk_full", "disk": "sync_error kill"}
"""The bugs of the model: a crash, and a violation of safety."""


class StoppedClock(CampaignClock):
    now_s = 0.0

    def elapsed_s(self):
        return self.now_s


class RecordingModel(BugModel):
    def keep(self, plan, attempt, directory):
        super().keep(plan, attempt, directory)
        (directory / "results.json").write_text("{}")  # only a checked run is explained


class GreedyWorker(Executor):
    """One worker in modelled time. Each shrink and explanation goes on until it is cut off."""

    def __init__(self, clock, run_s):
        self.clock = clock
        self.run_s = run_s
        self.began = []
        """The kind of each call, and its time."""
        self.taken_s = 0.0
        """The time before the limit that has not gone to runs."""

    def submit(self, wrapper, function, job, *arguments):
        future = Future()
        self.began.append((type(job), self.clock.now_s))
        if isinstance(job, ShrinkJob):
            shrunk = function(replace(job, cutoff_s=math.inf, seconds=0), *arguments)
            future.set_result(replace(shrunk, result=replace(shrunk.result, wall_s=self._take(job.cutoff_s))))
        elif isinstance(job, ExplainJob):
            future.set_result(ExplainOutcome(None, wall_s=self._take(job.allowance.cutoff_s)))
        else:
            self.clock.now_s += self.run_s
            future.set_result([replace(row, processor_s=self.run_s) for row in function(job, *arguments)])
        return future

    def _take(self, cutoff_s):
        seconds = min(cutoff_s, max(0, self.clock.search_left_s()))
        self.clock.now_s += seconds
        self.taken_s += seconds
        return seconds

    def first_s(self, *kinds):
        return next((began_s for kind, began_s in self.began if kind in kinds), math.inf)


def search(store, bug, limit_s, run_s, shrink_s=None):
    """A campaign on one core whose first run fails."""
    clock = StoppedClock(limit_s)
    worker = GreedyWorker(clock, run_s)
    episodes = itertools.chain([EPISODES[bug]], itertools.repeat("delay"))
    tasks = (Task("given", seed, plan=plan_of(kinds, seed=seed)) for seed, kinds in enumerate(episodes))
    options = {"jobs": 1, "clock": clock, "shrink_s": shrink_s, "explain": True, "make_executor": lambda: worker}
    result = run_campaign(tasks, store=store, runner=RecordingModel(bug), **options)
    assert len(result.findings) == 1
    return worker


@pytest.fixture(autouse=True)
def _model_stands_in_for_real_runs(monkeypatch):
    monkeypatch.setattr("harness.failures.reproducing.shrinking.output.runner_for", lambda _: RecordingModel())
    monkeypatch.setattr("harness.campaigns.campaign.can_find_causes", lambda *_: False)


@pytest.mark.slow
@pytest.mark.parametrize("shrink_s", [None, 0, 10])
@pytest.mark.parametrize("limit_s", [30, 60, 200, 900])
@pytest.mark.parametrize(("bug", "share"), [("full", 0.25), ("disk", 0.5)])
def test_first_finding_takes_at_most_its_share_of_one_core(tmp_path, bug, share, limit_s, shrink_s):
    worker = search(tmp_path, bug, limit_s, limit_s / 15, shrink_s)
    assert 0 < worker.taken_s <= share * limit_s + 1e-6


@pytest.mark.slow
@pytest.mark.parametrize(("bug", "earliest_s", "latest_s"), [("full", 45, 50), ("disk", 5, 5)])
def test_crash_waits_for_the_search_but_unsafe_run_does_not(tmp_path, bug, earliest_s, latest_s):
    worker = search(tmp_path, bug, 60, 5)
    assert earliest_s <= worker.first_s(ShrinkJob, ExplainJob) <= latest_s


@pytest.mark.slow
@pytest.mark.parametrize("bug", EPISODES)
def test_shrink_leaves_time_for_the_explanation(tmp_path, bug):
    worker = search(tmp_path, bug, 300, 10)
    assert worker.first_s(ShrinkJob) < worker.first_s(ExplainJob) < 300


def test_crashes_leave_half_of_the_budget_to_violations_of_safety():
    budget = ShrinkBudget(jobs=4, limit_s=900)
    while budget.grant_explanation(100, is_minor=True, run_s=1):
        pass
    assert budget.spent_s == 900
    while budget.grant_shrink(240, 100, is_minor=False, run_s=0, may_overrun=False):
        pass
    assert budget.spent_s == 1800


def never_return(*_arguments, **_options):
    signal.pause()


class HangingModel(BugModel):
    attempt = never_return


@pytest.mark.slow
def test_shrink_is_cut_off_within_a_run_and_keeps_its_plan(tmp_path):
    plan = plan_of("pause delay", EPISODES["disk"])
    failed = BugModel("disk").attempt(plan, tmp_path)
    job = ShrinkJob(plan, failed, LOST, 3600, (), (), cutoff_s=0.2)
    result = run_shrink_job(job, HangingModel(), tmp_path).result
    assert (result.plan.faults, result.minimal) == (plan.faults, False)
    with pytest.raises(UserError, match="time ran out"):
        run_shrink_job(replace(job, recorded=None), HangingModel(), tmp_path)


@pytest.mark.slow
def test_explanation_is_cut_off_within_a_replay(tmp_path, monkeypatch):
    monkeypatch.setattr("harness.campaigns.explain_job._explain_pinned_build", never_return)
    job = ExplainJob(str(tmp_path), LOST, allowance=Allowance(0.2, 0.2, cutoff_s=0.2))
    assert run_explain_job(job, BugModel(), tmp_path).explanation is None
    assert list(Path(tmp_path).iterdir()) == []
