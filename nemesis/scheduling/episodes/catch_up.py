"""Follows how far the learners are, for the event ``step:caught-up``."""

from nemesis.triggers.printed_steps import Party, PrintedStep

ENOUGH_DECISIONS = 2
"""A learner may notice what it lacks only from a later decision. Many more could rescue it, as by causing a snapshot."""


class CatchUp:
    def __init__(self, *, needs_all: bool) -> None:
        """Without ``needs_all``, one learner is enough."""
        self._needs_all = needs_all
        self._positions: dict[str, int] = {}
        """Instance -> how many others had been decided before it."""
        self._parties: dict[tuple[int, str], Party] = {}
        """By the learner's node and name. An agent of one program keeps its name when it gets a new process."""
        self._goal = 0
        self._behind: set[tuple[int, str]] = set()

    def begin(self) -> None:
        """Only the instances that are decided from now on count."""
        self._goal = len(self._positions)
        self._behind = set(self._parties)

    @property
    def missing_decisions(self) -> int:
        return max(0, ENOUGH_DECISIONS + self._goal - len(self._positions))

    def awaited_learners(self) -> list[Party]:
        """The event needs a step of each of these, if it is running."""
        return [self._parties[learner] for learner in sorted(self._behind)] if self._needs_all and self._behind else []

    def add(self, step: PrintedStep) -> bool:
        """Returns whether the learner has printed an instance that counts."""
        position = self._positions.setdefault(step.instance, len(self._positions))
        learner = (step.party.node, step.agent if step.party.pid else "")
        counts = position >= self._goal
        if counts:
            self._behind.discard(learner)
        elif learner not in self._parties:
            self._behind.add(learner)
        self._parties[learner] = step.party
        return counts
