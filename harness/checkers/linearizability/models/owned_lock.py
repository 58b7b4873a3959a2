"""A lock that only its holder may release."""

from __future__ import annotations

from typing import Any

from harness.checkers.linearizability.history import Op, show_value
from harness.checkers.linearizability.models.fields import field
from harness.checkers.linearizability.sequential import Illegal, Model


def owner(op: Op) -> Any:
    """The client named in the value, or else the process."""
    named = field(op.value, "client", "owner")
    return op.process if named is None else named


def held_by(holder: Any) -> str:
    return "free" if holder is None else f"held by {show_value(holder)}"


class OwnedLock(Model):
    name = "owned-lock"
    about = "a lock: acquire, release; only the holder may release it"
    queries = frozenset()
    functions = frozenset({"acquire", "release"})
    keyed = True

    def __init__(self, init: Any = None) -> None:
        self.init = None

    def describe(self, state: Any) -> str:
        return held_by(state)

    def step(self, state: Any, op: Op) -> Any:
        who = owner(op)
        if op.f == "acquire":
            return who if state is None else Illegal(f"{show_value(who)} cannot acquire a lock {held_by(state)}")
        if op.f != "release":
            return Illegal(f"a lock does not support the function {op.f!r}")
        if state == who:
            return None
        return Illegal(f"{show_value(who)} cannot release a lock that is {held_by(state)}")
