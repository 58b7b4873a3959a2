"""Distinguish a healthy follower, which refuses requests because it is not the leader, from a broken node.

This decides whether the harness waits for a node, at the start and after the faults. It never changes the history: a
write counts as failed only if the client raises ``Refused``. An error that stems from a lost connection is no answer of
the node, whatever its class and its text.
"""

import re

from harness.programs.clients.lost_connections import stems_from_lost_connection
from harness.systems.system import Refused

_NOT_THE_LEADER = re.compile(
    r"not.{0,14}(leader|primary|master)|\bmoved\b|redirect|follower|secondary|standby|read.?only(?! file)",
    re.IGNORECASE,
)
_STARTING = re.compile(
    r"join|starting|loading|initiali[sz]|bootstrap|catching.up|syncing|recovering|not.(yet.)?ready", re.IGNORECASE
)


def is_starting(error: str) -> bool:
    """Whether the message gives a reason that must pass, unlike a role."""
    return bool(_STARTING.search(error)) and not _NOT_THE_LEADER.search(error)


def declines(error: BaseException) -> bool:
    """Whether the error itself says that another node is responsible."""
    if stems_from_lost_connection(error):
        return False
    return isinstance(error, Refused) or bool(_NOT_THE_LEADER.search(f"{type(error).__name__} {error}"))


class FollowerErrors:
    """Learns which errors mean "not the leader", from nodes that fail a function which they have never served."""

    def __init__(self) -> None:
        self._served: set[tuple[int, str]] = set()
        self._learned: set[str] = set()

    def learn(self, node: int, function: str, error: BaseException | None) -> None:
        """Record an outcome. ``error`` is None if the operation succeeded."""
        if error is None:
            self._served.add((node, function))
        elif (node, function) not in self._served and not stems_from_lost_connection(error):
            self._learned.add(_signature(error))

    def recognizes(self, error: BaseException) -> bool:
        is_learned = _signature(error) in self._learned and not stems_from_lost_connection(error)
        return is_learned or declines(error)


def _signature(error: BaseException) -> str:
    """Return the error's type and text with all numbers removed, since those vary with the key, node or term."""
    return re.sub(r"\d+", "", f"{type(error).__name__}: {error}")[:80]
