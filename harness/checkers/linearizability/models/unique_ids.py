"""Unique ids: no id may be generated twice.

Rules
* linearizability/given-twice: no id is returned twice.
"""

from typing import Any

from harness.checkers.linearizability.history import UNKNOWN, History, Op, show_value
from harness.checkers.linearizability.models.invariant import InvariantModel, RuleViolation


class UniqueIds(InvariantModel):
    name = "unique-ids"
    about = "generate: returns an id that was never returned before"
    queries = frozenset()
    functions = frozenset({"generate"})

    def unreadable(self, op: Op) -> str:
        return "generate must return an id" if op.result is None else ""

    def examine(self, history: History) -> tuple[str, dict[str, Any]] | None:
        first_returned: dict[object, Op] = {}
        for op in history.ops:
            if op.pending or op.result is UNKNOWN or op.result is None:
                continue
            before = first_returned.setdefault(op.result, op)
            if before is not op:
                raise RuleViolation("given-twice", f"{show_value(op.result)} was returned twice", before, op)
        return (f"{len(first_returned)} ids, all unique", {}) if first_returned else None
