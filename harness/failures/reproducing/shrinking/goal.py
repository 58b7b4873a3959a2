"""The goal of a shrink: the failure that it must preserve, and what the caller wants besides."""

from collections.abc import Callable, Sequence
from typing import NamedTuple

from harness.failures.findings.signature import Signature
from harness.failures.findings.symptoms import is_damage, is_same
from harness.failures.reproducing.runner import Attempt
from nemesis.plan import Plan
from nemesis.plan.reproducer import Symptom


class Goal(NamedTuple):
    measure: bool = False
    """Whether to measure the result's failure rate, and store it in the plan."""
    enough: Callable[[Plan, Attempt], bool] | None = None
    """Ends the search when it accepts a plan and its run."""
    is_other_bug: Callable[[Plan, Attempt], bool] | None = None
    """Rejects a candidate although it has the symptom."""
    older_findings: Sequence[Signature] = ()
    """Their causes are tried early."""


class Target(NamedTuple):
    """The failure of the original run."""

    symptom: Symptom = Symptom("", "")
    consequences: tuple[Symptom, ...] = ()

    @classmethod
    def of(cls, attempt: Attempt) -> Target:
        failure = attempt.failures[0]
        return cls(failure.symptom, tuple(filter(is_damage, failure.consequences)))

    def showing(self, attempt: Attempt) -> Attempt | None:
        """The attempt reduced to the original symptom, or else to one that followed it in the original run."""
        for one in attempt.failures:
            if any(is_same(one.symptom, later) for later in self.consequences):
                return attempt.showing(self.symptom) or attempt.showing(one.symptom)
        return attempt.showing(self.symptom)
