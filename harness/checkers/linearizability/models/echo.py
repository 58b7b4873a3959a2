"""Echo: each reply must equal its request.

Rules
* linearizability/other-answer: an echo returns the value that was sent.
"""

from typing import Any

from harness.checkers.linearizability.history import UNKNOWN, History, show_value
from harness.checkers.linearizability.models.fields import field
from harness.checkers.linearizability.models.invariant import InvariantModel, RuleViolation


class Echo(InvariantModel):
    name = "echo"
    about = "echo: the reply equals the request"
    queries = frozenset()
    functions = frozenset({"echo"})

    def examine(self, history: History) -> tuple[str, dict[str, Any]] | None:
        answered = [op for op in history.ops if not op.pending and op.result is not UNKNOWN]
        for op in answered:
            echoed = op.result if op.result == op.value else field(op.result, "echo")  # Maelstrom keeps the whole reply
            if echoed != op.value:
                raise RuleViolation("other-answer", f"{show_value(op.value)} came back as {show_value(op.result)}", op)
        return (f"{len(answered)} replies equal their requests", {}) if answered else None
