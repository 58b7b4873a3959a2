"""The store as a sequential model, for arbitrary multi-key commands (``workloads/guarded.py``)."""

from typing import Any

import msgspec

from harness.checkers.linearizability.history import UNKNOWN, Op, freeze, show_value
from harness.checkers.linearizability.sequential import Illegal, Model
from harness.checkers.model import KeyValueModel
from harness.workloads.guarded import GUARDED


class Guarded(Model):
    """An operation's key is its group of keys, and a state is the JSON of their entries."""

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
