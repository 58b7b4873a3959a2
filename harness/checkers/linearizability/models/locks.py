"""Locks that only their holder may release: plain, reentrant, and with fencing tokens."""

from typing import Any

from harness.checkers.linearizability.history import Op, show_value
from harness.checkers.linearizability.models.fields import field, number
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
            if state is None:
                return who
            return Illegal(f"{show_value(who)} cannot acquire a lock {held_by(state)}")
        if op.f != "release":
            return Illegal(f"a lock does not support the function {op.f!r}")
        if state == who:
            return None
        return Illegal(f"{show_value(who)} cannot release a lock that is {held_by(state)}")


class ReentrantLock(OwnedLock):
    """The holder may acquire the lock again, up to ``--init`` times, and must release it as often."""

    name = "reentrant-lock"
    about = "like owned-lock; the holder may acquire it again, at most --init times"

    def __init__(self, init: Any = None) -> None:
        self.init = None
        self.max_depth = None if init is None else int(init)

    def describe(self, state: Any) -> str:
        if state is None:
            return "free"
        holder, depth = state
        return f"held by {show_value(holder)}, {depth} times"

    def step(self, state: Any, op: Op) -> Any:
        who = owner(op)
        holder, depth = state or (None, 0)
        if op.f == "acquire":
            if state is None:
                return who, 1
            if holder == who and (self.max_depth is None or depth < self.max_depth):
                return who, depth + 1
            return Illegal(f"{show_value(who)} cannot acquire a lock {self.describe(state)}")
        if op.f != "release":
            return Illegal(f"a lock does not support the function {op.f!r}")
        if state is None or holder != who:
            return Illegal(f"{show_value(who)} cannot release a lock that is {self.describe(state)}")
        return (who, depth - 1) if depth > 1 else None


def fence(op: Op) -> Any:
    """The token that an acquire returned, or None."""
    token = (
        number(op.result) if isinstance(op.result, (int, float, str)) else number(field(op.result, "fence", "token"))
    )
    return token if isinstance(token, (int, float)) else None


class FencedLock(OwnedLock):
    """Each holder gets a higher token, so that late requests of earlier holders can be recognised."""

    name = "fenced-lock"
    about = "like owned-lock; acquire returns an increasing token (a number or {fence …})"

    def __init__(self, init: Any = None) -> None:
        self.init = (None, None if init is None else int(init))

    def describe(self, state: Any) -> str:
        holder, last_fence = state
        last = "" if last_fence is None else f", the last fence was {last_fence}"
        return f"{held_by(holder)}{last}"

    def unreadable(self, op: Op) -> str:
        if op.f == "acquire" and fence(op) is None:
            return "acquire must return its fencing token as a number"
        return ""

    def step(self, state: Any, op: Op) -> Any:
        holder, last = state
        after = super().step(holder, op)
        if isinstance(after, Illegal):
            return after
        token = fence(op) if op.f == "acquire" else None
        if token is None:
            return after, last
        if last is not None and token <= last:
            return Illegal(f"{show_value(after)} cannot be given the fence {token}: an earlier holder had {last}")
        return after, token
