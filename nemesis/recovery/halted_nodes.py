"""Nodes that answer a disk error by refusing all work until they are restarted, and say so in their logs.

That is as safe as exiting. The harness acts as their operator: it kills such a node, which is then restarted like one
that has exited. Without an injected error, the line is ignored, and the node must go on serving.
"""

from nemesis.faults import Trait, kinds_with
from nemesis.plan import SECOND
from nemesis.triggers import SAID

NEEDS_RESTART = "needs_restart"
"""The name of the log event, and of the note in the fault log."""
EVENT = SAID + NEEDS_RESTART
DISK_ERRORS = kinds_with(Trait.FAILS_DISK_CALLS)
NOTICED_WITHIN_NS = 5 * SECOND
"""A node may log the line this long after the fault has ended."""


class DiskErrors:
    """Which nodes may have a reason to halt."""

    def __init__(self) -> None:
        self._active: dict[int, list[int]] = {}
        """Fault -> its targets."""
        self._ended_ns: dict[int, int] = {}
        """Node -> when its latest disk error ended."""

    def begin(self, index: int, targets: list[int]) -> None:
        self._active[index] = targets

    def end(self, index: int, now_ns: int) -> None:
        self._ended_ns |= dict.fromkeys(self._active.pop(index, ()), now_ns)

    def are_active(self, node: int) -> bool:
        return any(node in targets for targets in self._active.values())

    def have_just_ended(self, node: int, now_ns: int) -> bool:
        return node in self._ended_ns and now_ns <= self._ended_ns[node] + NOTICED_WITHIN_NS
