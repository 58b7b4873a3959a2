"""The question whether a commit has the bug that a plan reproduces.

A run is a failure only if it has the plan's own symptom, and a pass only if it has reached the plan's sites and broken no
rule. Any other run may have been cut short by another bug, and counts as neither.
"""

from collections.abc import Iterable
from typing import NamedTuple

from harness.failures.findings.symptoms import is_same, title
from harness.failures.reproducing.odds import chance_of_passing
from harness.regression.bisecting.journal import Journal, NotShown, Trial
from harness.regression.bisecting.search import Standing, Untestable
from harness.text.plurals import count
from nemesis.plan.reproducer import Reproducer, Symptom

HIGHEST_RATE = 2 / 3
"""Other commits have other timing, so no plan is trusted to fail more often than this."""
MAX_EARLIER_FAILURES = 5
"""The plan's own rate was measured on one build. It weighs at most as much as this many failures in the bisection."""
LEAST_FAILURES = 3
"""BAD runs until the rate rests on this many failures."""
FUTILE_VISITS = 6
"""A commit is skipped if runs that should have reached the sites this often have given neither a pass nor a failure."""
BROKEN_RUNS = 2


class Tally(NamedTuple):
    failed: int
    passed: int
    undecided: int


class FindingQuestion:
    """``measured`` is the plan's record of its failure. Without symptoms, the first one at BAD is looked for."""

    def __init__(self, journal: Journal, bad: int, measured: Reproducer, max_runs: int) -> None:
        self._journal = journal
        self._bad = bad
        self._measured = measured
        self._max_runs = max_runs
        self._symptoms = measured.symptoms
        self._needs_faults = False
        self._tallies: dict[tuple[int, int], Tally] = {}
        """By the commit and the number of its runs."""

    @property
    def topic(self) -> str:
        return title(self._symptoms[0]) if self._symptoms else "the plan's failure"

    def begin(self) -> None:
        """Show that BAD is bad, and learn how it fails. Raises Untestable."""
        trials = self._journal.trials[self._bad]
        wanted = max(1, LEAST_FAILURES - self._measured.failed)
        while True:
            self._symptoms = self._symptoms or next((trial.symptoms[:1] for trial in trials if trial.symptoms), ())
            tally = self._tally(self._bad)
            if tally.failed >= wanted or (tally.failed and len(trials) >= self._max_runs):
                break
            if len(trials) >= self._max_runs:
                raise NotShown(f"none of its {count(len(trials), 'run')} failed in that way")
            self._must_be_worth_running(self._bad)
            self._journal.run_more(self._bad, wanted - tally.failed + tally.passed)
        self._needs_faults = not any(self._has_symptom(trial.without_faults) for trial in trials)
        self._tallies.clear()

    def standings(self) -> dict[int, Standing]:
        tallies = {commit: self._tally(commit) for commit in self._journal.trials}
        return {commit: Standing(tally.failed > 0, tally.passed) for commit, tally in tallies.items()}

    def chance(self, passes: int) -> float:
        measured = self._measured
        weight = min(1.0, MAX_EARLIER_FAILURES / max(1, measured.failed))
        failed = round(weight * measured.failed)
        reached = round(weight * measured.reached)
        for tally in map(self._tally, self._journal.trials):
            if tally.failed:
                failed += tally.failed
                reached += tally.failed + tally.passed
        rate = Reproducer((), "", reached=reached, failed=failed)
        return max(chance_of_passing(rate, passes), (1 - HIGHEST_RATE) ** passes)

    def test(self, commit: int, passes: int) -> None:
        while not (tally := self._tally(commit)).failed and tally.passed < passes:
            if sum(tally) >= self._max_runs:
                raise Untestable(f"it passed {tally.passed} runs, and the plan fails too rarely; raise --runs")
            self._must_be_worth_running(commit)
            self._journal.run_more(commit, min(passes - tally.passed, self._max_runs - sum(tally)))

    def describe(self, commit: int) -> str:
        tally = self._tally(commit)
        text = f"{tally.failed} of {count(tally.failed + tally.passed, 'run')} failed"
        return f"{text}; {tally.undecided} more did not count" if tally.undecided else text

    def evidence(self, commit: int) -> str:
        return next((trial.sentence for trial in self._journal.trials[commit] if self._shows_the_bug(trial)), "")

    def _must_be_worth_running(self, commit: int) -> None:
        tally = self._tally(commit)
        runs_per_visit = (self._measured.variations + 1) / (self._measured.reached + 1)
        is_futile = tally.undecided >= FUTILE_VISITS * runs_per_visit * (1 + tally.passed + tally.failed)
        if not is_futile and not self._is_broken(commit):
            return
        undecided = (one for one in self._journal.trials[commit] if _is_unclean(one) and not self._shows_the_bug(one))
        trial = next(undecided)
        if not trial.symptoms:
            raise Untestable(trial.obstacle)
        how = "even without faults" if self._has_symptom(trial.symptoms) else "in another way"
        raise Untestable(f"it fails {how}: {title(trial.symptoms[0])}")

    def _is_broken(self, commit: int) -> bool:
        """Whether all its runs so far have failed for another bug, even without faults. Such runs are often slow."""
        trials = self._journal.trials[commit]
        failing = [trial for trial in trials if trial.without_faults and not self._shows_the_bug(trial)]
        return len(failing) == len(trials) >= BROKEN_RUNS

    def _tally(self, commit: int) -> Tally:
        trials = self._journal.trials[commit]
        key = (commit, len(trials))
        if key not in self._tallies:
            failed = sum(map(self._shows_the_bug, trials))
            passed = sum(not _is_unclean(trial) for trial in trials)
            self._tallies[key] = Tally(failed, passed, len(trials) - failed - passed)
        return self._tallies[key]

    def _shows_the_bug(self, trial: Trial) -> bool:
        """If BAD needs the faults to fail, a failure that does not is another bug's, whatever its symptom."""
        is_other_cause = self._needs_faults and self._has_symptom(trial.without_faults)
        return self._has_symptom(trial.symptoms) and not is_other_cause

    def _has_symptom(self, symptoms: Iterable[Symptom]) -> bool:
        return any(is_same(wanted, symptom) for symptom in symptoms for wanted in self._symptoms)


def _is_unclean(trial: Trial) -> bool:
    return bool(trial.symptoms or trial.obstacle)
