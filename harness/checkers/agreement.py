"""The agreement checker: all learners must learn the same value in each instance.

The evidence comes from the built-in Paxos's record (``paxos/checkers/learned_slots.py``), from the lines of the pattern
`learned` (``consensus/checkers/learned_lines.py``), or from those of a system's `agreement` (``checks/log_agreement.py``).
Each source only adds what its learners have learned, and words a conflict. An incomplete record will do, since two values
that differ are always a violation.

The simulator's oracle keeps less state, as it runs at every event. A test holds it to this definition.

Rules
-----
* agreement/two-values: all learners, also after restarts, learn the same value in an instance (Paxos Made Simple 2.1).
"""

from collections.abc import Callable, Hashable, Iterable
from typing import NamedTuple

from msgspec.structs import replace

from harness.record.results import TWO_VALUES, Coverage, Violation

NAME = "agreement"
ABOUT = "All learners learn the same value in each instance."
MAX_SIDES = 16


class Learned[Evidence](NamedTuple):
    learner: str
    value: object
    evidence: Evidence


class Side(NamedTuple):
    value: object
    learners: set[str]


class LearnedValues[Instance: Hashable, Evidence]:
    """Add the values in the order in which they were learned. A learner keeps its name when it restarts."""

    def __init__(self) -> None:
        self.count = 0
        self.first: dict[Instance, Learned[Evidence]] = {}
        self.conflicts: dict[Instance, Learned[Evidence]] = {}
        """The earliest value that differs from the instance's first."""
        self.compared: set[Instance] = set()
        """The instances that two learners have learned. Only these are evidence of agreement."""
        self.known: dict[str, set[Instance]] = {}
        """Learner -> the instances that it has learned."""
        self.sides: dict[Instance, list[Side]] = {}
        """For each instance in ``conflicts``: its first few values, in the order in which they appeared."""

    def copy(self) -> LearnedValues[Instance, Evidence]:
        copied: LearnedValues[Instance, Evidence] = LearnedValues()
        copied.count = self.count
        copied.first = self.first.copy()
        copied.conflicts = self.conflicts.copy()
        copied.compared = self.compared.copy()
        copied.known = {learner: instances.copy() for learner, instances in self.known.items()}
        for instance, sides in self.sides.items():
            copied.sides[instance] = [Side(value, learners.copy()) for value, learners in sides]
        return copied

    def add(self, learner: str, instance: Instance, value: object, evidence: Evidence) -> None:
        self.count += 1
        first = self.first.get(instance)
        if first is None:
            first = self.first[instance] = Learned(learner, value, evidence)
        elif first.learner != learner:
            self.compared.add(instance)
        if first.value != value and instance not in self.conflicts:
            self.conflicts[instance] = Learned(learner, value, evidence)
            agreeing = {name for name, known in self.known.items() if instance in known}
            self.sides[instance] = [Side(first.value, agreeing)]
        if instance in self.conflicts:
            _join_side(self.sides[instance], learner, value)
        if learner in self.known:
            self.known[learner].add(instance)
        else:
            self.known[learner] = {instance}

    def violations(
        self,
        describe: Callable[[Instance, Learned[Evidence], Learned[Evidence]], Violation],
        instances: Iterable[Instance] | None = None,
    ) -> list[Violation]:
        """One for each instance with two values. A source can limit them to some of these ``instances``."""
        disputed = self.conflicts if instances is None else instances
        described = (describe(instance, self.first[instance], self.conflicts[instance]) for instance in disputed)
        return [replace(violation, rule=TWO_VALUES) for violation in described]

    def coverage(self, unit: str) -> Coverage:
        """Only an instance that two learners have learned is evidence."""
        why = "no two learners learned the same one" if self.first and not self.compared else ""
        return Coverage(len(self.compared), len(self.first), unit, why=why, optional=True)

    def missed_by(self, learner: str) -> list[Instance]:
        """The instances that only other learners have learned, the oldest first."""
        known = self.known.get(learner, set())
        return [instance for instance in self.first if instance not in known] if len(known) < len(self.first) else []


def _join_side(sides: list[Side], learner: str, value: object) -> None:
    if side := next((side for side in sides if side.value == value), None):
        side.learners.add(learner)
    elif len(sides) < MAX_SIDES:
        sides.append(Side(value, {learner}))
