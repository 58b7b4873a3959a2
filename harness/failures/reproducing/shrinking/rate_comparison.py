"""Decides whether one plan fails more often than another, in as few runs as possible.

Both plans run fresh variations, and Fisher's exact test compares the counts at a few *looks*. The looks share the
accepted error, so two plans with the same failure rate are told apart in at most 5 % of comparisons.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from math import comb

from harness.failures.reproducing.runner import Attempt
from nemesis.plan import Plan

LOOKS = (5, 10, 20, 40, 80)
"""How many variations of each plan have run at each look."""
SIGNIFICANCE = 0.05 / len(LOOKS)
HOPELESS_RUNS = 40
"""If a plan has passed this often and never failed, it will not turn out to fail more often than another."""
FIRST_COMPARED = 2_000_000
"""The number of the first variation. Neither the search nor the final measurement uses these."""

Outcome = tuple[Plan, Attempt | None]
"""A plan that has run, and its failure if it failed in the wanted way."""
RunPlans = Callable[[Sequence[Plan]], list[Outcome] | None]
"""Returns None once the time is up. Runs that end in an error have no outcome."""


@dataclass
class Sample:
    plan: Plan
    runs: int = 0
    failures: list[tuple[Plan, Attempt]] = field(default_factory=list)

    @property
    def failed(self) -> int:
        return len(self.failures)

    def add(self, outcomes: Sequence[Outcome]) -> None:
        self.runs += len(outcomes)
        self.failures += [(plan, failure) for plan, failure in outcomes if failure]

    def __str__(self) -> str:
        return f"{self.failed} of {self.runs}"


def fails_more_often(
    candidate: Sample, control: Sample, vary: Callable[[Plan, int], Plan], run: RunPlans, most_runs: int
) -> bool:
    """Add runs to both samples, up to ``most_runs`` each. Returns whether the candidate's rate is measurably higher."""
    done = 0
    for look in (look for look in LOOKS if look <= most_runs):
        for sample in (control, candidate):
            outcomes = run([vary(sample.plan, FIRST_COMPARED + number) for number in range(done, look)])
            if outcomes is None:
                return False
            sample.add(outcomes)
            if 2 * control.failed >= look:  # too often to be worth improving on
                return False
        if chance_of_lead(candidate.failed, candidate.runs, control.failed, control.runs) <= SIGNIFICANCE:
            return True
        is_close = control.failed > 1 and 2 * control.failed >= candidate.failed
        if is_close or (look >= HOPELESS_RUNS and not candidate.failed):
            return False
        done = look
    return False


def chance_of_lead(failed: int, runs: int, other_failed: int, other_runs: int) -> float:
    """The probability that the first plan has at least this many of all the failures, if both have the same rate."""
    total = failed + other_failed
    ways = sum(comb(runs, own) * comb(other_runs, total - own) for own in range(failed, total + 1))
    return ways / comb(runs + other_runs, total)
