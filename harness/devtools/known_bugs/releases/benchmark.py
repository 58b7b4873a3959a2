"""Searches and scores each release for which the record has no score of this side yet."""

import math
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

import msgspec

from harness.devtools.known_bugs.matrix import Progress
from harness.devtools.known_bugs.releases.catalogue import Bug, Release, may_have, read_releases
from harness.devtools.known_bugs.releases.recorder import failed_run, used_s
from harness.devtools.known_bugs.releases.scoring import FailedRun, score
from harness.devtools.known_bugs.releases.side import Side
from harness.devtools.known_bugs.state import Score, read_lines
from harness.devtools.known_bugs.trial import OutOfTime, check_deadline
from harness.errors import UserError
from harness.failures.reproducing.retest import PlanRetest
from harness.record.results import EXIT_CODES, EXIT_INTERRUPTED, Verdict
from harness.record.state_file import append

BUDGET_S = 600


class Outcome(msgspec.Struct):
    scores: list[Score] = []
    skipped: dict[str, str] = {}
    """Release id -> why it has no score."""
    interrupted: bool = False
    out_of_time: bool = False

    @property
    def exit_code(self) -> int:
        """0 if every release has a score, however low."""
        if self.interrupted:
            return EXIT_INTERRUPTED
        return EXIT_CODES[Verdict.INCONCLUSIVE] if self.skipped or self.out_of_time else 0


@dataclass(frozen=True)
class Benchmark:
    side: Side
    bugs: Sequence[Bug]
    file: Path
    progress: Progress
    budget_s: int = BUDGET_S
    """Processor time for each release. Retests come on top."""
    jobs: int = 1
    deadline: float = math.inf
    again: bool = False
    """Whether to score the kept campaigns again, as is needed after a bug's conditions have changed."""

    def run(self, releases: Sequence[Release]) -> Outcome:
        outcome = Outcome()
        for release in releases:
            bugs = [bug for bug in self.bugs if may_have(release, bug)]
            try:
                outcome.scores.append(self._recorded(release, bugs) or self._measure(release, bugs))
            except UserError as error:
                outcome.skipped[release.id] = str(error)
            except OutOfTime:
                outcome.out_of_time = True
            except KeyboardInterrupt:
                outcome.interrupted = True
                break
        return outcome

    def _recorded(self, release: Release, bugs: Sequence[Bug]) -> Score | None:
        if self.again:
            return None
        scores = (line for line in reversed(read_lines(self.file)) if isinstance(line, Score))
        for line in scores:
            is_same_side = line.side == (self.side.code, self.side.strategy)
            is_same_campaign = (line.row, line.settings, line.budget_s) == (release.id, release.settings, self.budget_s)
            if is_same_side and is_same_campaign and line.bugs.keys() == {bug.id for bug in bugs}:
                return line
        return None

    def _measure(self, release: Release, bugs: Sequence[Bug]) -> Score:
        check_deadline(self.deadline)
        directory = self.side.directory(release)
        self.progress(f"{release.id}: searching, in {directory}")
        journal = self.side.search(release, self.budget_s, self.deadline, self.jobs)
        if used_s(journal) < self.budget_s:
            check_deadline(self.deadline)
            raise UserError(f"the campaign ended early; see campaign.log and campaign.err in {directory}")

        runs = [run for run in journal if run.at_s <= self.budget_s]
        failed = [
            FailedRun(run.seed, run.at_s, failed_run(directory, run.seed)) for run in runs if run.verdict == "FAIL"
        ]
        by_bug, unmatched = score(bugs, failed, self._retest)
        line = Score(
            row=release.id,
            settings=release.settings,
            measured_by=self.side.version,
            code=self.side.code,
            strategy=self.side.strategy,
            budget_s=self.budget_s,
            verdicts=dict(Counter(run.verdict for run in runs)),
            bugs=by_bug,
            unmatched=unmatched,
        )
        append(self.file, line)
        return line

    def _retest(self, run: Path, fixed: str) -> PlanRetest:
        check_deadline(self.deadline)
        self.progress(f"  retesting seed {run.name} on {fixed}")
        return self.side.retest(run, read_releases()[fixed])
