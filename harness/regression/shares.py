"""Divides a search's time among its *arms*, which are the ways to run the code, by what each has executed.

Most of the time goes to the changed lines that have run. Each has a claim on it, the larger the fewer runs have executed the
line, and the arms that execute it split that claim. Some time goes to the arms that may yet reach a line that has not run.
The rest ignores the change.
"""

from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field

from harness.regression.aim import BRANCH_WEIGHT
from harness.regression.changed_lines import Line

FOR_EXECUTED_LINES = 0.7
FOR_MISSED_LINES = 0.2
UNAIMED = 0.1


@dataclass
class Tally:
    """One arm."""

    weight: float
    """Its share of an unaimed search, relative to the other arms."""
    can_run: Callable[[str], bool]
    """False for a file that it certainly does not use."""
    tries: int = 0
    tries_by_line: Counter[int] = field(default_factory=Counter)
    """How many tries have executed the line with each index."""

    def record(self, executed: Collection[int]) -> None:
        self.tries += 1
        self.tries_by_line.update(executed)

    def rate(self, index: int) -> float:
        return self.tries_by_line[index] / max(1, self.tries)


def shares_of(arms: Mapping[str, Tally], lines: Sequence[Line]) -> dict[str, float]:
    """The share of the time that each arm should get. They add up to 1."""
    for_executed: dict[str, float] = dict.fromkeys(arms, 0.0)
    for_missed: dict[str, float] = dict.fromkeys(arms, 0.0)
    for index, line in enumerate(lines):
        if tries := sum(arm.tries_by_line[index] for arm in arms.values()):
            claim = (1 if line.changed else BRANCH_WEIGHT) / tries
            _add(for_executed, claim, {name: arm.weight * arm.rate(index) for name, arm in arms.items()})
        elif line.changed:
            _add(for_missed, 1, {name: arm.weight for name, arm in arms.items() if arm.can_run(line.path)})
    shares = dict.fromkeys(arms, 0.0)
    _add(shares, FOR_EXECUTED_LINES, for_executed)
    _add(shares, FOR_MISSED_LINES, for_missed)
    _add(shares, UNAIMED, {name: arm.weight for name, arm in arms.items()})
    total = sum(shares.values())
    return {name: share / total for name, share in shares.items()}


def _add(totals: dict[str, float], amount: float, proportions: Mapping[str, float]) -> None:
    """Split the amount in these proportions. If they are all 0, nobody gets it."""
    if whole := sum(proportions.values()):
        for name, proportion in proportions.items():
            totals[name] += amount * proportion / whole
