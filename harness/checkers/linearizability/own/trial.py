"""Runs one step of a user's model outside the search, to recognize a mistake. A trial decides no verdict."""

from enum import Enum

from harness.checkers.linearizability.history import Op
from harness.checkers.linearizability.own.states import State
from harness.checkers.linearizability.sequential import Illegal, Model


class Refusal(Enum):
    REJECTED = "rejected"
    RAISED = "raised"


def try_step(model: Model, state: State, op: Op) -> State | Refusal:
    try:
        after = state.copy()
        for prepared in model.prepare([op]):
            after = model.step(after, prepared)
            if isinstance(after, Illegal):
                return Refusal.REJECTED
        return State(after)
    except Exception:  # the real check reports it, if it happens there too
        return Refusal.RAISED


def overrides(model: Model, method: str) -> bool:
    return getattr(type(model), method) is not getattr(Model, method)
