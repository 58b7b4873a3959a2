"""The question whether a commit has the slowdown of BAD.

GOOD and BAD are measured with the same seeds, which gives the size of the slowdown and the noise. A run of another
commit is *slow* if it exceeds GOOD's run of that seed by over half of the slowdown. So a smaller, unrelated change of
the metric does not count.
"""

import math
from statistics import NormalDist, fmean, stdev

from harness.regression.bisecting.graph import GOOD
from harness.regression.bisecting.journal import Journal, NotShown
from harness.regression.bisecting.search import SMALL_SHARE, Standing, Untestable
from harness.regression.units import Unit, change_between, written
from harness.text.plurals import count

ROUNDS = (6, 16, 40)
"""The numbers of seeds after which the noise is estimated."""
SMALLEST_SLOWDOWN = math.log(1.02)
LEAST_T = 4.0
"""The slowdown must be this many standard errors."""
LEAST_ERROR_RATE = 0.02
"""Few seeds may hide the noise, so a run is assumed to be on the wrong side at least this often."""
SMALL_ERROR_RATE = 0.05
"""Up to this rate, the first round has enough seeds for any commit."""
FUTILE_RUNS = 3
NEAR_ZERO = 0.001
"""This share of BAD's value is added to all values, so that a cost of zero has a logarithm."""


class SlowdownQuestion:
    def __init__(self, journal: Journal, bad: int, metric: str, unit: Unit, odds: int) -> None:
        self._journal = journal
        self._bad = bad
        self._metric = metric
        self._unit = unit
        self._odds = odds
        self._seeds = 0
        self._slowdown = 0.0
        """The logarithm of the ratio of BAD to GOOD."""
        self._error_rate = LEAST_ERROR_RATE

    @property
    def topic(self) -> str:
        return f"the growth of {self._metric}"

    def begin(self) -> None:
        """Show that BAD is slower than GOOD. Raises Untestable."""
        is_clear = False
        for seeds in ROUNDS:
            self._seeds = seeds
            for commit in (self._bad, GOOD):
                self._measure_all_seeds(commit)
            growths = self._growths(self._bad)
            if len(growths) < FUTILE_RUNS:
                continue
            self._slowdown = fmean(growths)
            noise = max(stdev(growths), 1e-9)
            margin = LEAST_T * noise / math.sqrt(len(growths))
            self._error_rate = max(LEAST_ERROR_RATE, NormalDist().cdf(-self._slowdown / 2 / noise))
            is_clear = self._slowdown > max(margin, SMALLEST_SLOWDOWN)
            if self._slowdown + margin < SMALLEST_SLOWDOWN or (is_clear and self._error_rate <= SMALL_ERROR_RATE):
                break
        if not is_clear:
            raise NotShown(f"it is not measurably worse than GOOD: {self.describe(self._bad)}")

    def standings(self) -> dict[int, Standing]:
        standings = {commit: self._standing(commit) for commit in list(self._journal.trials)}
        return standings | {GOOD: Standing(False, 2 * self._decisive_lead), self._bad: Standing(True)}

    def chance(self, passes: int) -> float:
        """A commit's passes are its fast runs less its slow ones."""
        return (self._error_rate / (1 - self._error_rate)) ** passes

    def test(self, commit: int, passes: int) -> None:
        while not (standing := self._standing(commit)).is_bad and standing.passes < passes:
            seeds_left = self._seeds - len(self._journal.trials[commit])
            if seeds_left <= 0 or commit == GOOD:
                raise Untestable(f"its runs are too noisy to place it: {self.describe(commit)}")
            self._must_be_measurable(commit)
            self._journal.run_more(commit, min(seeds_left, passes - standing.passes))

    def describe(self, commit: int) -> str:
        pairs = self._pairs(commit)
        if not pairs:
            return "no run could be measured"
        before, after = (fmean(values) for values in zip(*pairs, strict=True))
        runs = count(len(pairs), "run")
        if commit == GOOD:
            return f"{written(after, self._unit)} in {runs}"
        values = f"{written(before, self._unit)} → {written(after, self._unit)}"
        return f"{values}, {change_between(before, after)} in {runs}"

    def evidence(self, commit: int) -> str:
        return f"Against GOOD, it has {self.describe(commit)}; BAD has {self.describe(self._bad)}."

    @property
    def _decisive_lead(self) -> int:
        """By how many its slow runs must outnumber its fast ones for a commit to be bad."""
        return math.ceil(math.log(SMALL_SHARE / self._odds) / math.log(self.chance(1)))

    def _standing(self, commit: int) -> Standing:
        lead = sum(1 if growth > self._slowdown / 2 else -1 for growth in self._growths(commit))
        return Standing(lead >= self._decisive_lead, max(0, -lead))

    def _measure_all_seeds(self, commit: int) -> None:
        try:
            while (missing := self._seeds - len(self._journal.trials[commit])) > 0:
                self._must_be_measurable(commit)
                self._journal.run_more(commit, missing)
        except Untestable as why:
            if commit == GOOD:
                raise NotShown(f"it cannot be compared with GOOD, where {why}") from why
            raise

    def _must_be_measurable(self, commit: int) -> None:
        trials = self._journal.trials[commit]
        if len(trials) >= FUTILE_RUNS and all(trial.value is None for trial in trials):
            raise Untestable(trials[0].obstacle)

    def _pairs(self, commit: int) -> list[tuple[float, float]]:
        """The values of GOOD and of the commit, for each seed that both have."""
        trials = zip(self._journal.trials[GOOD], self._journal.trials[commit], strict=False)
        return [(good.value, own.value) for good, own in trials if good.value is not None and own.value is not None]

    def _growths(self, commit: int) -> list[float]:
        largest = max((value for _, value in self._pairs(self._bad)), default=0.0)
        offset = NEAR_ZERO * largest or 1.0
        return [math.log((after + offset) / (before + offset)) for before, after in self._pairs(commit)]
