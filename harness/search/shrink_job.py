"""Shrinks one failure in a campaign's worker, which may be on another machine."""

import sys
import tempfile
import threading
from functools import partial
from pathlib import Path

import msgspec

from harness.findings.signature import Cause, Signature
from harness.search.causes import suspected_cause
from harness.search.own_process import call_in_own_process
from harness.search.runner import Attempt, Runner
from harness.search.shrink import BUDGET, Shrinker, ShrinkResult
from harness.search.tasks import archived
from nemesis.plan import Plan
from nemesis.reproducer import Symptom


class ShrinkJob(msgspec.Struct, frozen=True):
    plan: Plan
    recorded: Attempt | None
    symptom: Symptom
    seconds: float
    signatures: tuple[Signature, ...]
    """Shrinking ends as soon as one of these explains the failure."""
    ruled_out: tuple[Signature, ...]
    """Findings whose cause the failed run lacked. A candidate that one of them explains has run into that bug instead."""

    def is_explained_by(self, signatures: tuple[Signature, ...], plan: Plan, attempt: Attempt) -> bool:
        before = suspected_cause(plan, attempt)
        return any(one.explains(self.symptom, before) for one in signatures)


class Shrunk(msgspec.Struct, frozen=True):
    result: ShrinkResult
    cause: Cause
    archive: bytes
    """The record of the result's run; empty if there is none."""


def run_shrink_job(job: ShrinkJob, runner: Runner, parent: Path | None = None) -> Shrunk:
    """Runs are recorded below ``parent``, which the campaign deletes even if this worker is killed."""
    if not runner.in_memory and threading.current_thread() is not threading.main_thread():
        shrunk: Shrunk = call_in_own_process(run_shrink_job, job, runner)  # backends fork and handle signals
        return shrunk
    with tempfile.TemporaryDirectory(prefix="torture-shrink-", dir=parent) as scratch:
        shrinker = Shrinker(
            job.plan,
            BUDGET if runner.in_memory else sys.maxsize,
            runner=runner,
            seconds=job.seconds,
            scratch=Path(scratch),
            measure=True,
            enough=partial(job.is_explained_by, job.signatures),
            is_other_bug=partial(job.is_explained_by, job.ruled_out),
            older_findings=[one for one in job.signatures if one not in job.ruled_out],
        )
        result = shrinker.shrink(job.recorded)
        last = shrinker.last
        archive = archived(Path(last.directory)) if last.directory else b""
        return Shrunk(result, suspected_cause(result.plan, last), archive)
