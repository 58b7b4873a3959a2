"""The result of comparing the newer code (head) with the older (base), and its exit code. ``decision`` computes it."""

from typing import Literal

import msgspec

from reports.statistics import (
    RatioInterval,
)
from reports.wording import count

Decision = Literal["same", "better", "worse", "unknown"]
DECISION_WORDS: dict[str, str] = {
    "same": "no regression",
    "better": "better",
    "worse": "worse",
    "unknown": "cannot tell",
}


class Finding(msgspec.Struct, frozen=True):
    """The comparison of one metric."""

    metric: str
    base: str
    """A typical value of base, with its unit."""
    head: str
    decision: Decision
    sentence: str
    interval: RatioInterval | None
    """None for a count, or if there is too little data."""
    noise: RatioInterval | None = None
    """The interval from comparing runs of base with each other."""
    pairs: tuple[float, ...] = ()
    """The ratio of each pair, for the picture."""


class Comparison(msgspec.Struct, frozen=True):
    kind: Literal["virtual time", "wall clock"]
    hard: bool
    """Whether its decisions determine the exit code. Otherwise they are advisory."""
    unit: str
    """The unit of comparison: plans or runs."""
    findings: tuple[Finding, ...]
    notes: tuple[str, ...] = ()

    def having(self, decision: Decision) -> list[str]:
        """The names of the metrics with this decision."""
        return [finding.metric for finding in self.findings if finding.decision == decision]


class Broken(msgspec.Struct, frozen=True):
    """A run that violated a rule."""

    what: str
    """Identifies the run, such as "plan 3, salt 0"."""
    rule: str
    sentence: str
    run_directory: str = ""


class GateResult(msgspec.Struct, frozen=True):
    base: str
    head: str
    schedules: int
    """The number of runs in virtual time."""
    broken: tuple[Broken, ...]
    comparisons: tuple[Comparison, ...]
    unknown: tuple[str, ...] = ()
    """The reason for each comparison that could not be made."""
    interrupted: bool = False

    @property
    def exit_code(self) -> int:
        """1 if a rule was broken, 4 if a hard metric is worse, 130 if interrupted, 3 if inconclusive, otherwise 0."""
        if self.broken:
            return 1
        if self._names("worse", hard=True):
            return 4
        if self.interrupted:
            return 130
        return 3 if self.unknown or self._undecided else 0

    def _names(self, decision: Decision, *, hard: bool) -> list[str]:
        comparisons = (comparison for comparison in self.comparisons if comparison.hard is hard)
        return [name for comparison in comparisons for name in comparison.having(decision)]

    @property
    def _undecided(self) -> list[str]:
        """The inconclusive metrics that decide the exit code, or the advisory ones if nothing else was compared."""
        return self._names("unknown", hard=any(comparison.hard for comparison in self.comparisons))

    @property
    def verdict(self) -> str:
        return {0: "PASS", 1: "FAIL", 4: "FAIL"}.get(self.exit_code, "INCONCLUSIVE")

    @property
    def sentence(self) -> str:
        """The result in one sentence, the most important reason first."""
        if self.broken:
            return f"{self.broken[0].rule} is broken in {count(len(self.broken), 'run')}: {self.broken[0].sentence}"
        if worse := self._names("worse", hard=True):
            return f"Worse than {self.base} in {', '.join(worse)}."
        if self.interrupted:
            return "Interrupted before everything was compared."
        if self.unknown:
            return f"Cannot tell: {self.unknown[0]}."
        if self._undecided:
            return f"Cannot tell: too noisy in {', '.join(self._undecided)}."
        if advice := self._names("worse", hard=False):
            return f"No hard regression; it looks worse than {self.base} in {', '.join(advice)} (advisory)."
        return f"Not worse than {self.base}."
