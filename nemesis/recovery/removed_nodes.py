"""Tracks the nodes that operator actions may have taken out of service. A verification demands nothing of them.

A removal counts whatever its outcome, because one that failed or still runs may take effect. It ends with an undo that
succeeds. A failed removal may even take effect after a prompt undo, which then had nothing to undo. So its undo counts
only if the system has passed a verification in between.

If the system does not declare its removals, some are assumed. That only postpones a node's verification until the undo:
a run that ends before it cannot pass (``harness/programs/checks/undeclared_removals.py``).
"""

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass

from nemesis.faults.clients import DONE, RUNNING, action_key
from nemesis.faults.steps import Active

REMOVES_NODE = re.compile(r"remove|decommission|leave|evict|expel|drain|retire|forget", re.IGNORECASE)
"""Matches actions that probably take a node out of service. It steers the search and words hints, and excuses nothing."""
ASSUMED_REMOVED = "assumed_removed"
"""In the evidence of a verification: the system has not declared the actions for which nodes were left out."""


def removing_actions(declared: Collection[str] | None, undoes: Mapping[str, str]) -> list[str]:
    """Without a declaration: the actions that have an undo, unless they seem to add something."""
    if declared is not None:
        return list(declared)
    return [action for action in undoes.values() if not action.startswith(("add", "create"))]


@dataclass
class _Call:
    """One action on one node."""

    key: str
    action: str
    node: int
    begun_ns: int
    outcome: str
    verified_ns: int | None = None
    """The end of the first passed verification that began after the call had ended."""

    def is_settled_at(self, time_ns: int) -> bool:
        return self.outcome == DONE or (self.verified_ns is not None and self.verified_ns <= time_ns)


class RemovedNodes:
    def __init__(self) -> None:
        self.undoes: dict[str, str] = {}
        """Operator action -> the action that it undoes."""
        self.declared: Collection[str] | None = None
        """The system's ``removes_node``."""
        self._calls: list[_Call] = []

    def note_action(self, active: Active) -> None:
        """Call this when the fault ``action`` has ended. The action itself may still be running."""
        action = str(active.params.get("name", ""))
        for node, outcome in zip(active.targets, active.evidence["outcomes"].values(), strict=False):
            self._calls.append(_Call(action_key(active.index, node), action, node, active.begun_ns, outcome))
        self._calls.sort(key=lambda call: call.begun_ns)

    def note_outcomes(self, outcomes: Mapping[str, str]) -> None:
        """Take in the clients' report."""
        for call in self._calls:
            call.outcome = outcomes.get(call.key, call.outcome)

    def note_verified(self, now_ns: int) -> None:
        """Call this when a verification has passed, and ``note_outcomes`` when it began."""
        for call in self._calls:
            if call.outcome != RUNNING and call.verified_ns is None:
                call.verified_ns = now_ns

    def note_settled(self, outcomes: Mapping[str, str], since_ns: int) -> None:
        """The calls that had ended at ``since_ns``, by these outcomes, can no longer take effect."""
        for call in self._calls:
            if outcomes.get(call.key, RUNNING) != RUNNING and call.verified_ns is None:
                call.verified_ns = since_ns

    def current(self) -> dict[int, str]:
        """Node -> an action that may have removed it."""
        removing = removing_actions(self.declared, self.undoes)
        removals: list[_Call] = []
        for call in self._calls:
            removals = [removal for removal in removals if not self._has_undone(call, removal)]
            if call.action in removing:
                removals.append(call)
        return {removal.node: removal.action for removal in removals}

    def ever(self) -> set[int]:
        """Also the nodes that are back."""
        removing = removing_actions(self.declared, self.undoes)
        return {call.node for call in self._calls if call.action in removing}

    def _has_undone(self, call: _Call, removal: _Call) -> bool:
        is_its_undo = call.node == removal.node and self.undoes.get(call.action) == removal.action
        return is_its_undo and call.outcome == DONE and removal.is_settled_at(call.begun_ns)
