"""Chooses the findings that a campaign explains, and stores their explanations.

An explanation is an extra. Each run gets one try, and an error or a lack of time only leaves its finding without one.
A try that the budget has cut off is repeated after the search, if more time is left then.
"""

import shutil
from collections.abc import Callable, Collection, Iterator, Sequence
from concurrent.futures import Executor
from contextlib import suppress
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from harness.campaigns.explain_job import ExplainJob, ExplainOutcome, run_explain_job
from harness.campaigns.shrink_budget import UNLIMITED, Allowance
from harness.campaigns.views import MAX_REPORTS
from harness.errors import HarnessFault, UserError
from harness.failures.findings.finding import NEW, Finding
from harness.failures.reproducing.runner import Runner, discard_record
from harness.record.archives import archived, extracted
from harness.record.explanation import read_explanation, run_to_explain, write_explanation
from harness.record.replacing import add_to_record
from harness.runs.failure_inbox import forward
from harness.runs.workers.deadline import OutOfTime, seconds_left
from harness.runs.workers.pool import Pool


class Explainer:
    """``is_local``: whether the workers can use the campaign's directory, which includes ``scratch``."""

    def __init__(self, runner: Runner, scratch: Path, *, is_local: bool) -> None:
        self._scratch = scratch
        self._is_local = is_local
        self._considered: set[tuple[str, str]] = set()
        self._cut_off: list[ExplainJob] = []
        self.processor_s = 0.0
        """The cost of the explanations so far."""
        self.work = partial(run_explain_job, runner=runner, parent=scratch if is_local else None)
        """What a worker calls with a job."""

    def jobs(
        self,
        findings: Sequence[Finding],
        unsettled: Collection[str] = (),
        grant: Callable[[Finding], Allowance | None] = lambda _finding: UNLIMITED,
    ) -> Iterator[ExplainJob]:
        """A job for each run that needs one. ``unsettled``: the directories of runs that may yet be shrunk.

        ``grant`` gives a job its time. A finding that gets none is offered again by the next call.
        """
        for finding in findings[:MAX_REPORTS]:
            key = (finding.directory, finding.plan)
            if finding.status != NEW or finding.directory in unsettled or key in self._considered:
                continue
            run = _unexplained_run(finding)
            if run is None:
                self._considered.add(key)
            elif allowance := grant(finding):
                self._considered.add(key)
                with suppress(OSError):
                    yield ExplainJob(str(run), finding.symptoms[0], b"" if self._is_local else archived(run), allowance)

    def store(self, job: ExplainJob, outcome: ExplainOutcome) -> None:
        self.processor_s += outcome.processor_s
        forward(outcome.failed_runs)
        if outcome.explanation is None:
            self._cut_off.append(job)
            return
        with suppress(OSError):
            write_explanation(Path(job.run), outcome.explanation)
            if outcome.disks:
                disks = extracted(outcome.disks, self._scratch)
                shutil.copytree(disks, Path(job.run, "data"), dirs_exist_ok=True)
                add_to_record(Path(job.run), Path(job.run, "data"))
                discard_record(disks)

    def explain_rest(
        self, findings: Sequence[Finding], make_executor: Callable[[], Executor], jobs: int, step: Callable[[str], None]
    ) -> None:
        """Explain what the search has left, until the deadline or an interrupt."""
        with suppress(OutOfTime, HarnessFault, UserError, KeyboardInterrupt):
            rest = [*self.jobs(findings), *self._second_tries(findings)] if seconds_left() > 0 else []
            if rest:
                step("explaining the findings")
            with Pool[ExplainJob](make_executor) as pool:
                for job, result in pool.run(((job, self.work, job) for job in rest), jobs):
                    if outcome := outcome_of(result):
                        self.store(job, outcome)

    def _second_tries(self, findings: Sequence[Finding]) -> list[ExplainJob]:
        unexplained = {str(run) for run in map(_unexplained_run, findings[:MAX_REPORTS]) if run}
        hopeful = (job for job in self._cut_off if job.run in unexplained and job.allowance.cutoff_s < seconds_left())
        return [replace(job, allowance=UNLIMITED) for job in hopeful]


def _unexplained_run(finding: Finding) -> Path | None:
    if not finding.directory or finding.rule.startswith("harness/"):
        return None
    run = run_to_explain(Path(finding.directory).absolute())
    return run if (run / "results.json").is_file() and read_explanation(run) is None else None


def outcome_of(result: Callable[[], ExplainOutcome]) -> ExplainOutcome | None:
    """None if the job has failed. The finding then shows the command `torture explain`, which reports the error."""
    with suppress(Exception, SystemExit):
        return result()
    return None
