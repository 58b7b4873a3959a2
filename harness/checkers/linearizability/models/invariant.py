"""The base class of models that are not sequential objects. Each checks its own invariants, in linear time."""

from typing import Any

from harness.checkers.linearizability.history import History, Op
from harness.checkers.linearizability.result import Result
from harness.checkers.linearizability.sequential import Model


class RuleViolation(Exception):
    """A violation: its rule, explanation, key and operations."""

    def __init__(self, rule: str, why: str, *ops: Op, key: Any = None) -> None:
        super().__init__(why)
        self.rule = rule
        self.why = why
        self.ops = ops
        self.key = key


class InvariantModel(Model):
    """Subclasses implement ``examine`` instead of ``step``."""

    def examine(self, history: History) -> tuple[str, dict[str, Any]] | None:
        """(summary, statistics); None if nothing in the history could have shown a violation. Raises RuleViolation."""
        raise NotImplementedError

    def check_history(self, history: History) -> Result:
        try:
            outcome = self.examine(history)
        except RuleViolation as violation:
            return Result.violation(self.name, violation.rule, violation.key, violation.why, violation.ops)
        if outcome is None:
            return Result(None, "no reply could have revealed a violation, so nothing was checked", self.name)
        summary, stats = outcome
        return Result(True, summary, self.name, stats=stats)
