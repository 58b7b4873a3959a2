"""The store as a sequential model, for arbitrary multi-key commands (``workloads/guarded.py``)."""

from typing import Any

import msgspec

from harness.checkers.linearizability.history import UNKNOWN, Op, freeze, show_value
from harness.checkers.linearizability.sequential import Illegal, Model
from harness.checkers.model import KeyValueModel
from harness.workloads.guarded import GUARDED


class Guarded(Model):
    """``op.key`` names the group of store keys that the command uses.

    A state is those keys and their values as JSON.
    """

    name = GUARDED
    keyed = True
    uses_process = False
    init = b"{}"

    def describe(self, state: bytes) -> str:
        return state.decode()

    def step(self, state: bytes, op: Op) -> Any:
        store = KeyValueModel()
        store.state = msgspec.json.decode(state)
        guard, lists = op.value
        answer = freeze(store.step("multi", "", lists, guard).value)
        if op.result is not UNKNOWN and op.result != answer:
            return Illegal(f"it would answer {show_value(answer)}")
        return msgspec.json.encode(store.state, order="sorted")
