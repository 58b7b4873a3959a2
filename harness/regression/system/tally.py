"""Counts the runs in which the gate measures a build, and holds those that failed."""

from collections import Counter
from dataclasses import dataclass, field

from harness.regression.result import Broken


class Violated(Exception):
    """The change has broken a rule, and no known finding explains that."""

    def __init__(self, *broken: Broken) -> None:
        super().__init__(*broken)
        self.broken = broken


@dataclass
class Tally:
    runs: int = 0
    known: Counter[str] = field(default_factory=Counter)
    """The name of a known finding -> how many runs failed with it."""

    def add(self, other: Tally) -> None:
        self.runs += other.runs
        self.known.update(other.known)
