"""The definition of agreement, which every checker and report uses: learners learn one value for each instance."""

from collections.abc import Hashable
from typing import Generic, NamedTuple, TypeVar

Instance = TypeVar("Instance", bound=Hashable)
Evidence = TypeVar("Evidence")


class Learned(NamedTuple, Generic[Evidence]):
    learner: str
    value: object
    evidence: Evidence


class LearnedValues(Generic[Instance, Evidence]):
    """Add the values in the order in which they were learned. A learner keeps its name when it restarts."""

    def __init__(self) -> None:
        self.first: dict[Instance, Learned[Evidence]] = {}
        self.conflicts: dict[Instance, Learned[Evidence]] = {}
        """The earliest value that differs from the instance's first."""
        self.compared: set[Instance] = set()
        """The instances that two learners have learned. Only these are evidence of agreement."""
        self.known: dict[str, set[Instance]] = {}
        """Learner -> the instances that it has learned."""

    def add(self, learner: str, instance: Instance, value: object, evidence: Evidence) -> None:
        learned = Learned(learner, value, evidence)
        first = self.first.setdefault(instance, learned)
        self.known.setdefault(learner, set()).add(instance)
        if first.learner != learner:
            self.compared.add(instance)
        if first.value != value:
            self.conflicts.setdefault(instance, learned)

    def missed_by(self, learner: str) -> list[Instance]:
        """The instances that only other learners have learned, the oldest first."""
        known = self.known.get(learner, set())
        return [instance for instance in self.first if instance not in known]
