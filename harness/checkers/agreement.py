"""The definition of agreement, which every checker and report uses: learners learn one value for each instance.

The online oracle of the built-in Paxos keeps less state, as it runs at every event. A test holds it to this definition.
"""

from collections.abc import Hashable
from typing import NamedTuple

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

    def add(self, learner: str, instance: Instance, value: object, evidence: Evidence) -> None:
        self.count += 1
        learned = Learned(learner, value, evidence)
        first = self.first.setdefault(instance, learned)
        if first.learner != learner:
            self.compared.add(instance)
        if first.value != value and instance not in self.conflicts:
            self.conflicts[instance] = learned
            agreeing = {name for name, known in self.known.items() if instance in known}
            self.sides[instance] = [Side(first.value, agreeing)]
        if instance in self.conflicts:
            _join_side(self.sides[instance], learner, value)
        self.known.setdefault(learner, set()).add(instance)

    def missed_by(self, learner: str) -> list[Instance]:
        """The instances that only other learners have learned, the oldest first."""
        known = self.known.get(learner, set())
        return [instance for instance in self.first if instance not in known]


def _join_side(sides: list[Side], learner: str, value: object) -> None:
    if side := next((side for side in sides if side.value == value), None):
        side.learners.add(learner)
    elif len(sides) < MAX_SIDES:
        sides.append(Side(value, {learner}))
