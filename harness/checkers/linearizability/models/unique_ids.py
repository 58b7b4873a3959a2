"""Unique ids: no id may be generated twice."""

from __future__ import annotations

from typing import Any

from harness.checkers.linearizability.history import UNKNOWN, History, Op, show_value
from harness.checkers.linearizability.models.own_check import Broken, OwnCheck


class UniqueIds(OwnCheck):
    name = "unique-ids"
    about = "generate: returns an id that was never returned before"
    queries = frozenset()
    functions = frozenset({"generate"})

    def examine(self, history: History) -> tuple[str, dict[str, Any]] | None:
        given: dict[object, Op] = {}
        for op in history.ops:
            if op.pending or op.result is UNKNOWN or op.result is None:
                continue
            before = given.setdefault(op.result, op)
            if before is not op:
                raise Broken("given-twice", f"{show_value(op.result)} was returned twice", before, op)
        return (f"{len(given)} ids, all unique", {}) if given else None
