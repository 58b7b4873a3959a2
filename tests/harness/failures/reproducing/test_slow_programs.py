"""Shrinking a program of which only a few runs fit into the time limit."""

import math
import time
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from harness.failures.findings.symptoms import Failure
from harness.failures.reproducing.ongoing import ongoing_runs, reporting
from harness.failures.reproducing.runner import Attempt
from harness.failures.reproducing.shrinking import clock
from harness.failures.reproducing.shrinking import runs as shrink_runs
from harness.failures.reproducing.shrinking.clock import ShrinkClock
from harness.failures.reproducing.shrinking.goal import Goal
from harness.failures.reproducing.shrinking.runs import ShrinkRuns
from harness.failures.reproducing.shrinking.shrinker import Shrinker
from harness.record.results import Verdict
from harness.runs.progress import Status
from harness.runs.workers.deadline import OutOfTime, deadline
from nemesis.plan import SECOND
from tests.harness.failures.reproducing.bug_model import LOST, BugModel, plan_of

HARMLESS = "pause delay drop partition pause"
GUILTY = "pause sync_error delay kill drop"
EPISODES = 12


def plan_with_cause_in(position):
    return plan_of(*(GUILTY if number == position else HARMLESS for number in range(EPISODES)))


class Slow(BugModel):
    """The whole plan takes 50 s on the clock ``now_s``. Only the final reads notice the damage."""

    def __init__(self):
        super().__init__("disk")
        self.now_s = 0.0

    def attempt(self, plan, scratch, **_):
        self.now_s += 4.5 + 0.7 * plan.duration_ns / SECOND
        attempt = super().attempt(plan, scratch)
        begun = {index: replace(one, end_ns=one.time_ns + SECOND) for index, one in attempt.begun.items()}
        late = tuple(replace(one, time_ns=plan.duration_ns, since_ns=plan.duration_ns) for one in attempt.symptoms)
        return replace(attempt, begun=begun, symptoms=late)


class SlowWithWrittenFaults(Slow):
    """The two faults must be close in time, but nothing in the plan says that they belong together."""

    def _failures(self, plan):
        times_ns = {fault.kind: fault.at_ns or 0 for fault in plan.faults}
        if 0 < times_ns.get("kill", 0) - times_ns.get("sync_error", math.inf) < 2 * SECOND:
            yield Failure(LOST, "disk")


def written(plan):
    """Each fault ends before the next one begins."""
    faults = [
        replace(
            fault,
            target="agent:n1",
            from_ns=None,
            scenario="",
            at_ns=fault.from_ns + index % 5 * SECOND // 2,
            duration_ns=SECOND // 4,
        )
        for index, fault in enumerate(plan.faults)
    ]
    return replace(plan, faults=tuple(faults))


@pytest.mark.parametrize("position", [0, 3, 6, 10])
@pytest.mark.parametrize(("model", "form"), [(Slow, lambda plan: plan), (SlowWithWrittenFaults, written)])
def test_the_guilty_episode_is_found_in_the_time_of_three_runs(monkeypatch, tmp_path, position, model, form):
    runner = model()
    for module in (clock, shrink_runs):
        monkeypatch.setattr(module, "time", SimpleNamespace(monotonic=lambda: runner.now_s))
    plan = form(plan_with_cause_in(position))
    runs = ShrinkRuns(runner, clock=ShrinkClock(150), scratch=tmp_path)
    result = Shrinker(plan, 1000, runs=runs, goal=Goal(measure=True)).shrink()
    assert result.faults_before == 60
    assert result.faults_after <= 10
    assert {"sync_error", "kill"} <= {fault.kind for fault in result.plan.faults}
    assert runner.now_s <= 150 + 15


def test_a_costly_start_does_not_make_half_of_the_plan_seem_too_long():
    whole = plan_with_cause_in(0)
    timer = clock.ShrinkClock(limit_s=60)
    timer.note_batch(whole, took_s=50)
    timer.note_batch(replace(whole, duration_ns=4 * SECOND), took_s=20)
    half = replace(whole, duration_ns=whole.duration_ns // 2)
    assert timer.has_time_for(half)
    assert not timer.has_time_for(half, reserve_s=30)


class HangsFrom(BugModel):
    """A run of a plan with at most that many faults says that it has begun, and never ends."""

    def __init__(self, faults, begun):
        super().__init__("disk")
        self.faults = faults
        self.begun = begun

    def attempt(self, plan, scratch, **_):
        if len(plan.faults) <= self.faults:
            self.begun.touch()
            time.sleep(3600)
        return super().attempt(plan, scratch)


def shrink_until_a_run_hangs(folder, faults):
    runner = HangsFrom(faults, folder / "begun")
    with deadline(lambda: 0 if runner.begun.exists() else 0.02):
        runs = ShrinkRuns(runner, clock=ShrinkClock(600), scratch=folder, isolated=True)
        return Shrinker(plan_with_cause_in(2), 1000, runs=runs).shrink()


def test_a_deadline_ends_the_run_in_progress_and_keeps_the_best_plan(tmp_path):
    result = shrink_until_a_run_hangs(tmp_path, faults=4)
    assert (result.faults_after, result.minimal) == (5, False)
    assert "--for" in result.stopped


def test_a_deadline_in_the_first_run_is_no_pass(tmp_path):
    with pytest.raises(OutOfTime):
        shrink_until_a_run_hangs(tmp_path, faults=60)


def test_runs_that_end_in_an_error_are_not_measured_as_passes(tmp_path):
    plan = plan_of(GUILTY)

    class Broken(BugModel):
        def attempt(self, candidate, scratch, **_):
            return super().attempt(plan, scratch) if candidate == plan else Attempt("", "busy", verdict=Verdict.ERROR)

    runs = ShrinkRuns(Broken("disk"), scratch=tmp_path)
    result = Shrinker(plan, 1000, runs=runs, goal=Goal(measure=True)).shrink()
    assert (result.faults_after, result.variations) == (5, 0)


def test_a_run_shows_its_progress_until_it_ends(tmp_path):
    with reporting(tmp_path / "run-1", seed=7) as reporter:
        assert [run.in_words() for run in ongoing_runs(tmp_path)] == ["starting"]
        reporter.progress(Status("torture", 3 * SECOND, 10 * SECOND, {"invoke": 1200}, (), (), (), None, False))
        reporter.recorded(tmp_path)
        assert [(run.seed, run.in_words()) for run in ongoing_runs(tmp_path)] == [
            (7, "checking, 3 s, 1,200 operations")
        ]
    assert not list(tmp_path.iterdir())
