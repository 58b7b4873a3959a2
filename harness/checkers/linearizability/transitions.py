"""A cache of the model's transitions.

States are numbered, and so are *kinds* of operations: those with the same request and result.
"""

from collections.abc import Sequence
from typing import Any

from harness.checkers.linearizability.history import Op
from harness.checkers.linearizability.sequential import Illegal, Model

ILLEGAL = -1


class Transitions:
    def __init__(self, model: Model, ops: Sequence[Op]) -> None:
        self.model = model
        self.model_calls = 0
        self.state_id: dict[Any, int] = {}
        self.states: list[Any] = []
        self.kind_id: dict[Any, int] = {}
        self.kinds: list[Op] = []
        """An operation of each kind."""
        self._after: list[dict[int, int]] = []
        """Kind -> state -> next state."""
        self._hopeless: list[dict[int, bool]] = []
        self._dead = model.dead_ends(ops)
        self.prunes_hopeless = type(model).hopeless is not Model.hopeless

    def state(self, state: Any) -> int:
        known = self.state_id.get(state)
        if known is None:
            known = self.state_id[state] = len(self.states)
            self.states.append(state)
        return known

    def kind(self, op: Op) -> int:
        who = op.process if self.model.uses_process else None
        identity = (op.f, op.key, op.value, op.result, who, self.model.distinguishing_details(op))
        known = self.kind_id.get(identity)
        if known is None:
            known = self.kind_id[identity] = len(self.kinds)
            self.kinds.append(op)
            self._after.append({})
            self._hopeless.append({})
        return known

    def after(self, kind: int, state: int) -> int:
        """The next state, or ILLEGAL."""
        table = self._after[kind]
        after = table.get(state)
        if after is None:
            after = table[state] = self.take(self.kinds[kind], state)
        return after

    def take(self, op: Op, state: int) -> int:
        """Like ``after``, without the cache."""
        self.model_calls += 1
        result = self.model.step(self.states[state], op)
        if isinstance(result, Illegal) or (self._dead is not None and self._dead(result)):
            return ILLEGAL
        return self.state(result)

    def is_hopeless(self, kind: int, state: int) -> bool:
        """Whether an operation of this kind is illegal in ``state`` and in every state that can follow it."""
        known = self._hopeless[kind].get(state)
        if known is None:
            known = self._hopeless[kind][state] = self.model.hopeless(self.states[state], self.kinds[kind])
        return known

    def forget(self, kept: Sequence[int]) -> list[int]:
        """Keep only the states in ``kept``, and return their new numbers."""
        left = [self.states[state] for state in kept]
        self.state_id = {}
        self.states = []
        self._after = [{} for _ in self._after]
        self._hopeless = [{} for _ in self._hopeless]
        return [self.state(state) for state in left]
