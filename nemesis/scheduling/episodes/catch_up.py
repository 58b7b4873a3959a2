"""Follows how far the learners are, for the event ``step:caught-up``."""

from collections.abc import Callable

from nemesis.triggers.printed_steps import Party, PrintedStep

ENOUGH_DECISIONS = 2
"""A learner may notice what it lacks only from a later decision. Many more could rescue it, as by causing a snapshot."""


class CatchUp:
    def __init__(self, *, needs_all: bool) -> None:
        """Without ``needs_all``, one learner is enough."""
        self._needs_all = needs_all
        self._positions: dict[str, int] = {}
        """Instance -> how many others had been decided before it."""
        self._furthest: dict[tuple[int, str], int] = {}
        """Each learner's highest position. An agent of one program keeps its name when it gets a new process."""
        self._parties: dict[tuple[int, str], Party] = {}
        self._goal = 0

    def begin(self) -> None:
        """Only the instances that are decided from now on count."""
        self._goal = len(self._positions)

    @property
    def has_enough_decisions(self) -> bool:
        return len(self._positions) - self._goal >= ENOUGH_DECISIONS

    def add(self, step: PrintedStep, is_running: Callable[[Party], bool]) -> bool:
        """Returns whether the learner's step is the event."""
        position = self._positions.setdefault(step.instance, len(self._positions))
        learner = (step.party.node, step.agent if step.party.pid else "")
        self._parties[learner] = step.party
        self._furthest[learner] = max(position, self._furthest.get(learner, 0))
        if position < self._goal:
            return False
        behind = (self._parties[one] for one, furthest in self._furthest.items() if furthest < self._goal)
        return not self._needs_all or not any(map(is_running, behind))
