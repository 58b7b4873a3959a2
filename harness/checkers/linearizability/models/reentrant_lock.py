"""A lock that its holder may acquire again, and must then release as often."""

from __future__ import annotations

from typing import Any

from harness.checkers.linearizability.history import Op, show_value
from harness.checkers.linearizability.models.owned_lock import OwnedLock, owner
from harness.checkers.linearizability.sequential import Illegal


class ReentrantLock(OwnedLock):
    """With ``--init N``, the holder may acquire the lock at most N times at once."""

    name = "reentrant-lock"
    about = "like owned-lock; the holder may acquire it again, at most --init times"

    def __init__(self, init: Any = None) -> None:
        self.init = None
        self.max_depth = None if init is None else int(init)

    def describe(self, state: Any) -> str:
        return "free" if state is None else f"held by {show_value(state[0])}, {state[1]} times"

    def step(self, state: Any, op: Op) -> Any:
        who = owner(op)
        if op.f == "acquire":
            if state is None:
                return who, 1
            if state[0] == who and (self.max_depth is None or state[1] < self.max_depth):
                return who, state[1] + 1
            return Illegal(f"{show_value(who)} cannot acquire a lock {self.describe(state)}")
        if op.f != "release":
            return Illegal(f"a lock does not support the function {op.f!r}")
        if state is None or state[0] != who:
            return Illegal(f"{show_value(who)} cannot release a lock that is {self.describe(state)}")
        return (who, state[1] - 1) if state[1] > 1 else None
