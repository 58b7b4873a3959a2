"""The base of models that are not sequential objects. Each has its own rules, checked in linear time."""

from __future__ import annotations

from typing import Any

from harness.checkers.linearizability.history import History, Op, show
from harness.checkers.linearizability.result import Result
from harness.checkers.linearizability.sequential import Model


class Broken(Exception):
    """A violation: its rule, explanation, key and operations."""

    def __init__(self, rule: str, why: str, *ops: Op, key: Any = None) -> None:
        super().__init__(why)
        self.rule, self.why, self.ops, self.key = rule, why, ops, key


class OwnCheck(Model):
    """Subclasses implement ``examine`` instead of ``step``."""

    def examine(self, history: History) -> tuple[str, dict[str, Any]] | None:
        """(summary, statistics); None if nothing in the history could have shown a violation. Raises Broken."""
        raise NotImplementedError

    def judge(self, history: History) -> Result:
        try:
            found = self.examine(history)
        except Broken as broken:
            where = "" if broken.key is None else f"{broken.key}: "
            told = f"{where}{broken.why} ({show(broken.ops[0])})"
            return Result(False, told, self.name, broken.rule, broken.key, broken.ops, (broken.why,))
        if found is None:
            return Result(None, "no reply could have revealed a violation, so nothing was checked", self.name)
        return Result(True, found[0], self.name, stats=found[1])
