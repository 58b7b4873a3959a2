"""Explains one kept run in a campaign's worker, which may be on another machine."""

import math
import threading
import time
from functools import partial
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.campaigns.shrink_budget import UNLIMITED, Allowance
from harness.failures.reproducing.pinning.guard import pinned_attempt
from harness.failures.reproducing.recorded_runner import RecordedRunner
from harness.failures.reproducing.runner import Attempt, Runner
from harness.host import processor_time
from harness.host.temporary import PREFIX, TemporaryDirectory
from harness.record.archives import archived, extracted
from harness.record.explanation import Explanation
from harness.runs.failure_inbox import FailedRun, collected_if_remote, reproducing
from harness.runs.workers.deadline import OutOfTime, deadline_in
from harness.runs.workers.own_process import call_in_own_process
from harness.runs.workers.pool import call_within_deadline
from harness.stored.plans import load_plan
from harness.system_kind import kind_for
from nemesis.plan.reproducer import Symptom


class ExplainJob(msgspec.Struct, frozen=True):
    run: str
    symptom: Symptom
    archive: bytes = b""
    """The run's record, for a worker that may not see its directory."""
    allowance: Allowance = UNLIMITED


class ExplainOutcome(msgspec.Struct, frozen=True):
    explanation: Explanation | None
    """None if the job was cut off."""
    disks: bytes = b""
    """An archive of what a distant worker has added to the run's data/."""
    processor_s: float = 0.0
    wall_s: float = 0.0
    failed_runs: tuple[FailedRun, ...] = ()
    """From a distant worker: the replays that failed in another way."""


def run_explain_job(job: ExplainJob, runner: Runner, parent: Path | None = None) -> ExplainOutcome:
    """Replays are recorded below ``parent``, which the campaign deletes even if this worker is killed."""
    cutoff_s = job.allowance.cutoff_s
    forks = not runner.in_memory or cutoff_s < math.inf
    if forks and threading.current_thread() is not threading.main_thread():
        outcome: ExplainOutcome = call_in_own_process(run_explain_job, job, runner)  # backends also handle signals
        return outcome
    began_s = time.monotonic()
    with (
        collected_if_remote() as failed_runs,
        reproducing(job.symptom),
        TemporaryDirectory(parent, "torture-explain-" if parent else PREFIX) as scratch,
        deadline_in(cutoff_s),
    ):
        explain = partial(_explain, job, runner, scratch)
        try:
            outcome = call_within_deadline(explain) if cutoff_s < math.inf else explain()
        except OutOfTime:
            outcome = ExplainOutcome(None, processor_s=time.monotonic() - began_s)  # killed processes report nothing
    return replace(outcome, wall_s=time.monotonic() - began_s, failed_runs=tuple(failed_runs))


def _explain(job: ExplainJob, runner: Runner, scratch: Path) -> ExplainOutcome:
    began_s = processor_time.used_s()
    run = Path(extracted(job.archive, scratch) if job.archive else job.run)
    explanation = _explain_pinned_build(run, job.symptom, runner, scratch)
    has_disks = bool(job.archive) and (run / "data").is_dir()
    disks = archived(run / "data") if has_disks else b""
    return ExplainOutcome(explanation, disks, processor_time.used_s() - began_s)


def _explain_pinned_build(run: Path, symptom: Symptom, runner: Runner, scratch: Path) -> Explanation:
    """The replays see the campaign's build, and are repeated if a change to it has affected them."""
    plan = load_plan(run / "plan.json")
    explanations: list[Explanation] = []

    def attempt() -> Attempt:
        explanations.append(kind_for(plan).explain(plan, run, symptom, scratch, lambda _progress: None))
        return Attempt("", "")

    if isinstance(runner, RecordedRunner) and runner.pins is not None:
        pinned_attempt(runner.pins, attempt)
    else:
        attempt()
    return explanations[-1]
