"""Tries a user's model on operations, to learn what form it expects them in.

A trial decides no verdict. It runs the operations in the order of their returns, which is roughly a legal one.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from enum import Enum
from typing import Any

from harness.checkers.linearizability.history import UNKNOWN, Op
from harness.checkers.linearizability.own.states import COPY_FIRST, State
from harness.checkers.linearizability.own.values import Dict, thaw_op
from harness.checkers.linearizability.sequential import Illegal, Model
from harness.errors import UserError

OPERATIONS_PER_KIND = 100
NONSENSE = "a word that no system uses"


class Refusal(Enum):
    REJECTED = "rejected"
    RAISED = "raised"


class Trial:
    def __init__(self, model: Model, maps: type[Dict] | None) -> None:
        self._model = model
        self._maps = maps
        self._initial = State(model.init)
        self._content = self._initial.content()
        self._states: dict[Any, State] = {}

    def state_before(self, op: Op) -> State:
        return self._states.get(self._object_of(op), self._initial)

    def outcome(self, state: State, op: Op) -> State | Refusal:
        try:
            after = state.copy()
            for prepared in self._model.prepare([thaw_op(op, self._maps)]):
                after = self._model.step(after, prepared)
                if isinstance(after, Illegal):
                    return Refusal.REJECTED
            return State(after)
        except Exception:  # the real check reports it, if it happens there too
            return Refusal.RAISED

    def advance(self, op: Op) -> State | Refusal:
        after = self.outcome(self.state_before(op), op)
        self.keep(op, after)
        return after

    def keep(self, op: Op, after: State | Refusal) -> None:
        if self._initial.shares_objects and self._initial.content() != self._content:
            raise UserError(f"{type(self._model).__name__}.step changed an object in the initial state; {COPY_FIRST}")
        if isinstance(after, State):
            self._states[self._object_of(op)] = after

    def _object_of(self, op: Op) -> Any:
        return op.key if self._model.keyed else None


def overrides(model: Model, method: str) -> bool:
    return getattr(type(model), method) is not getattr(Model, method)


def sample(ops: Iterable[Op], conventional: Mapping[int, Op] | None = None) -> Iterator[Op]:
    """The first completed operations of each function and kind of result, however late in the history they come.

    A result that the ``conventional`` reading takes for a failure is a kind of its own.
    """
    taken: Counter[Any] = Counter()
    for op in sorted(ops, key=lambda op: op.ret):
        is_status = conventional is not None and conventional[op.index].result is UNKNOWN
        kind = op.f, type(op.value), op.result if is_status else type(op.result), bool(op.result)
        taken[kind] += 1
        if not op.pending and taken[kind] <= OPERATIONS_PER_KIND:
            yield op
