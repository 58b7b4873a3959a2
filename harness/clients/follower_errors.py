"""Distinguish a healthy follower, which refuses requests because it is not the leader, from a broken node.

This decides only whether the harness waits for a node, at the start and for the final reads. It never changes the
history: a write counts as failed only if the client raises ``Refused``.
"""

import re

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
    if isinstance(error, Refused) and not isinstance(error, ConnectionError):
        return True
    return bool(_NOT_THE_LEADER.search(f"{type(error).__name__} {error}"))


class FollowerErrors:
    """Learns which errors mean "not the leader", from nodes that fail a function which they have never served."""

    def __init__(self) -> None:
        self._served: set[tuple[int, str]] = set()
        self._learned: set[str] = set()

    def learn(self, node: int, function: str, error: BaseException | None) -> None:
        """Record an outcome. ``error`` is None if the operation succeeded."""
        if error is None:
            self._served.add((node, function))
        elif (node, function) not in self._served and not isinstance(error, (ConnectionError, TimeoutError, EOFError)):
            self._learned.add(_signature(error))

    def recognizes(self, error: BaseException) -> bool:
        return declines(error) or _signature(error) in self._learned


def _signature(error: BaseException) -> str:
    """Return the error's type and text with all numbers removed, since those vary with the key, node or term."""
    return re.sub(r"\d+", "", f"{type(error).__name__}: {error}")[:80]
