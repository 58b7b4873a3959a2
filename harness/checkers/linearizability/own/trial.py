"""Tries a user's model on a few operations of each function, to learn what form it expects them in.

A trial decides no verdict. It runs the operations in the order of their returns, which is roughly a legal one.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from enum import Enum
from typing import Any

from harness.checkers.linearizability.history import Op
from harness.checkers.linearizability.own.states import COPY_FIRST, State
from harness.checkers.linearizability.own.values import Dict, Pairs, has_map, thaw_op
from harness.checkers.linearizability.own.vocabulary import Vocabulary
from harness.checkers.linearizability.sequential import Illegal, Model
from harness.errors import UserError

OPERATIONS_PER_FUNCTION = 100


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
        if self._initial.shares_objects and self._initial.content() != self._content:
            raise UserError(f"{type(self._model).__name__}.step changed an object in the initial state; {COPY_FIRST}")
        if isinstance(after, State):
            self._states[self._object_of(op)] = after
        return after

    def _object_of(self, op: Op) -> Any:
        return op.key if self._model.keyed else None


def sample(ops: Iterable[Op]) -> Iterator[Op]:
    """The first completed operations of each function."""
    taken: Counter[str] = Counter()
    for op in sorted(ops, key=lambda op: op.ret):
        taken[op.f] += 1
        if not op.pending and taken[op.f] <= OPERATIONS_PER_FUNCTION:
            yield op


class _WholeKey(str):
    """A key such as "a1" could be unpacked as a pair without an error."""

    __slots__ = ()

    def __iter__(self) -> Iterator[str]:
        raise TypeError("a key is not a pair")


class _WholeKeys(Dict):
    def __iter__(self) -> Iterator[Any]:
        return (_WholeKey(key) if isinstance(key, str) else key for key in self.keys())


def type_of_maps(model: Model, vocabulary: Vocabulary, ops: Sequence[Op]) -> type[Dict] | None:
    """``Dict``, unless the model works only with ``Pairs``. None if it is written for frozen values."""
    if vocabulary.expects_frozen_values:
        return None
    if not any(has_map(op.value) or has_map(op.result) for op in ops):
        return Dict
    tried = list(sample(ops))
    errors_with_keys, accepted_with_keys = _run(Trial(model, _WholeKeys), tried)
    errors_with_pairs, accepted_with_pairs = _run(Trial(model, Pairs), tried)
    if errors_with_keys != errors_with_pairs:
        return Pairs if errors_with_pairs < errors_with_keys else Dict
    return Pairs if accepted_with_pairs > accepted_with_keys else Dict


def _run(trial: Trial, ops: list[Op]) -> tuple[int, set[str]]:
    """The number of exceptions, and the functions that were accepted at least once with a result that is not empty."""
    errors = 0
    accepted = set()
    for op in ops:
        outcome = trial.advance(op)
        if outcome is Refusal.RAISED:
            errors += 1
        elif isinstance(outcome, State) and op.result != ():
            accepted.add(op.f)
    return errors, accepted
