"""What the runs of one strategy add up to in a campaign."""

from collections import Counter
from dataclasses import dataclass, field
from typing import Protocol


class Row(Protocol):
    @property
    def rule(self) -> str: ...
    @property
    def events(self) -> int: ...
    @property
    def faults(self) -> int: ...


@dataclass
class StrategyTotals:
    name: str
    runs: int = 0
    failures: int = 0
    events: int = 0
    faults: int = 0
    first_failure: int | None = None
    """How many runs of this strategy it took to find the first failure."""
    rules: dict[str, int] = field(default_factory=dict)

    def add(self, row: Row) -> None:
        self.runs += 1
        self.events += row.events
        self.faults += row.faults
        if row.rule:
            self.failures += 1
            self.rules[row.rule] = self.rules.get(row.rule, 0) + 1
            self.first_failure = self.first_failure or self.runs

    def commonest_rules(self, most: int) -> list[tuple[str, int]]:
        return Counter(self.rules).most_common(most)
