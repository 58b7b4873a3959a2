"""Runs the checks of each active fault, and tells them what else happens on its nodes."""

from collections.abc import Callable, Sequence

from nemesis.backend_interface import Evidence
from nemesis.faults.evidence import CONTRADICTED, NOT_LANDED
from nemesis.faults.observation import Observer
from nemesis.faults.steps import Active


class Check(Observer):
    """Looks for one effect of a fault. It is created before the fault is injected."""

    def poll(self) -> None:
        """Called many times a second while the fault is active."""

    def on_exit(self, node: int) -> None:
        """Called when a node has died, before anything is done to its files."""


class Watch(Observer):
    """All checks of one fault. ``watches`` lists those of the active faults; it adds and removes itself."""

    def __init__(self, active: Active, watches: list[Watch]) -> None:
        self.active = active
        self.checks: Sequence[Check] = ()
        self._watches = watches
        self._overlapping = [other.active for other in watches]
        for other in watches:
            other._overlapping.append(active)
        watches.append(self)

    def overlapping(self, node: int) -> list[Active]:
        """The other faults that have been active on the node at any time during this one."""
        return [other for other in self._overlapping if node in other.targets]

    def active_on(self, node: int) -> list[Active]:
        """The faults that are active on the node now, including this one."""
        return [watch.active for watch in self._watches if node in watch.active.targets]

    def after_inject(self) -> Evidence:
        return self._first_objection(lambda check: check.after_inject())

    def before_heal(self) -> Evidence:
        return self._first_objection(lambda check: check.before_heal())

    def after_heal(self, evidence: Evidence) -> Evidence:
        self._watches.remove(self)
        return self._first_objection(lambda check: check.after_heal(evidence))

    def _first_objection(self, look: Callable[[Check], Evidence]) -> Evidence:
        if any(key in self.active.evidence for key in NOT_LANDED):
            return {}
        return next(filter(None, map(look, self.checks)), {})


class Counted(Check):
    """Links and disks are observed in other processes. This checks that their counts, under ``key``, came back."""

    def __init__(self, watch: Watch, key: str) -> None:
        self._active = watch.active
        self._key = key

    def after_heal(self, evidence: Evidence) -> Evidence:
        if self._key in evidence or "untouched" in self._active.evidence:
            return {}
        return {CONTRADICTED: "it never reached the link or disk that it was meant for"}
