"""A lock that gives each holder an increasing fencing token, so that late requests of earlier holders can be recognised."""

from __future__ import annotations

from typing import Any

from harness.checkers.linearizability.history import Op, show_value
from harness.checkers.linearizability.models.fields import field, number
from harness.checkers.linearizability.models.owned_lock import OwnedLock, held_by
from harness.checkers.linearizability.sequential import Illegal


def fence(op: Op) -> Any:
    """The token that an acquire returned, or None."""
    token = number(op.result) if isinstance(op.result, (int, str)) else number(field(op.result, "fence", "token"))
    return token if isinstance(token, (int, float)) else None


class FencedLock(OwnedLock):
    name = "fenced-lock"
    about = "like owned-lock; acquire returns an increasing token (a number or {fence …})"

    def __init__(self, init: Any = None) -> None:
        self.init = (None, None if init is None else int(init))

    def describe(self, state: Any) -> str:
        last = "" if state[1] is None else f", the last fence was {state[1]}"
        return f"{held_by(state[0])}{last}"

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
