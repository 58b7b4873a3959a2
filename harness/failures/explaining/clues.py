"""A candidate line of an explanation."""

from collections.abc import Hashable
from dataclasses import dataclass, field
from typing import NamedTuple

from harness.record.explanation import Event
from harness.record.log_lines import LogLine
from harness.record.observations import Observation

# A weight says how directly the failure depends on an event. Each step away from the violation multiplies it by one of
# these, so it only falls.
CERTAIN = 1.0
DIRECT = 0.95
STRONG = 0.85
LIKELY = 0.7
POSSIBLE = 0.55
WEAK = 0.35

Fact = Observation | LogLine


def identity_of(fact: Fact) -> Hashable:
    if isinstance(fact, LogLine):
        return fact.node, fact.time_ns // 1000, fact.text  # logs have µs
    return fact.number


class Clue(NamedTuple):
    weight: float
    event: Event
    about: Fact | None = None
    """The walk goes on from this fact. Of several clues about it, the heaviest is shown."""
    likeness: Hashable = None
    """Clues with the same likeness make one line. By default, those with the same text do."""
    printed_at: int | None = None
    """For a log line whose stack is wanted: the number of the observation of its write."""

    @property
    def identity(self) -> Hashable:
        if self.about is not None:
            return identity_of(self.about)
        return self.event.time_ns, self.event.node, self.event.text, self.event.stack

    @property
    def stack_at(self) -> int | None:
        """The number of the observation at which a replay can take this line's stack."""
        if self.printed_at is not None:
            return self.printed_at
        about = self.about
        has_stack = isinstance(about, Observation) and about.has_stack and about.node == self.event.node
        return about.number if isinstance(about, Observation) and has_stack else None


class State(NamedTuple):
    """The failure depends on what a node was like at that time."""

    weight: float
    node: str
    time_ns: int


@dataclass
class Clues:
    """What the violation depends on directly. The walk begins with these."""

    lines: list[Clue] = field(default_factory=list)
    states: list[State] = field(default_factory=list)
    absences: list[State] = field(default_factory=list)
    """When a node should have got something, but did not. Only the faults of that moment matter."""
    summary: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    knows_copies: bool = False
    """Whether the summary says which disks have the missing value, which the checker could only guess."""
    has_mechanism: bool = False
    """Whether the summary says how the wrong answer came about. Then the roots say it all."""

    def add(self, weight: float, event: Event, about: Fact | None = None, likeness: Hashable = None) -> None:
        self.lines.append(Clue(weight, event, about, likeness))
