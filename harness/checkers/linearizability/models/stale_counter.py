"""An eventually consistent counter: reads may be stale, but the final reads must return the sum of all changes.

Rules
* linearizability/wrong-sum: the final reads of a counter that may lag equal the sum of its changes.
"""

from collections.abc import Container
from typing import Any

from harness.checkers.linearizability.containers import Counter
from harness.checkers.linearizability.history import UNKNOWN, History, by_key
from harness.checkers.linearizability.models.invariant import InvariantModel, RuleViolation

amount = Counter.amount


class StaleCounter(InvariantModel):
    """Check each client's last read after all changes.

    It must equal the sum of the acknowledged changes plus some pending ones.
    """

    name = "stale-counter"
    about = "an eventually consistent counter: each client's final read must return the sum"
    functions = Counter.functions
    arguments = Counter.arguments
    results = Counter.results
    initial = Counter.initial
    keyed = True

    def __init__(self, init: Any = 0) -> None:
        self.init = init or 0

    def examine(self, history: History) -> tuple[str, dict[str, Any]] | None:
        last_reads = 0
        for key, ops in by_key(history.ops).items():
            changes = [op for op in ops if op.f != "read"]
            ended = max((op.ret for op in changes if not op.pending), default=-1)
            total = self.init + sum(amount(op) for op in changes if not op.pending)
            pending = [amount(op) for op in changes if op.pending]
            possible = possible_sums(total, pending)
            reads = [op for op in ops if op.f == "read" and not op.pending]
            last = {op.process: op for op in sorted(reads, key=lambda op: op.call)}
            for op in last.values():
                if op.result is UNKNOWN or op.call <= ended or op.call < (history.final_from or op.call):
                    continue
                last_reads += 1
                if (op.result or 0) not in possible:
                    more = f" (and {len(pending)} changes had no answer)" if pending else ""
                    why = f"after the last change it read {op.result}, but the acknowledged changes sum to {total}"
                    raise RuleViolation("wrong-sum", why + more, op, key=key)
        if last_reads:
            return (f"{last_reads} reads after the last change return the sum", {})
        return None


MAX_SUMS = 100_000


def possible_sums(total: Any, pending: list[Any]) -> Container[Any]:
    """The possible values after any subset of the pending changes."""
    sums = {total}
    for change in pending:
        sums |= {item + change for item in sums}
        if len(sums) > MAX_SUMS:  # nearly every number in the range is then possible
            least = total + sum(change for change in pending if change < 0)
            return range(least, total + sum(change for change in pending if change > 0) + 1)
    return sums
