"""Leader election: each term has at most one leader.

Rules
* linearizability/two-leaders: all clients see the same leader for one term.
"""

from typing import Any

from harness.checkers.linearizability.history import UNKNOWN, History, Op, show_value
from harness.checkers.linearizability.models.fields import field, is_map
from harness.checkers.linearizability.models.invariant import InvariantModel, RuleViolation


def term_and_leader(answer: Any) -> tuple[Any, Any]:
    """The (term, leader) in a reply, which is a list of two or a map."""
    term = field(answer, "term", "epoch", "ballot", "view")
    leader = field(answer, "leader", "node", "id", "name")
    if term is None and isinstance(answer, tuple) and len(answer) == 2 and not is_map(answer):
        return answer
    return term, leader


class Leader(InvariantModel):
    name = "leader"
    about = "leader: returns [term leader] or {term leader}; never two leaders in one term"
    functions = frozenset({"leader"})

    def examine(self, history: History) -> tuple[str, dict[str, Any]] | None:
        first: dict[Any, tuple[Any, Op]] = {}
        for op in history.ops:
            term, leader = (None, None) if op.pending or op.result is UNKNOWN else term_and_leader(op.result)
            if term is None or leader is None:
                continue
            other, before = first.setdefault(term, (leader, op))
            if other != leader:
                two = f"{show_value(other)} and {show_value(leader)}"
                raise RuleViolation("two-leaders", f"term {show_value(term)} has two leaders: {two}", before, op)
        return (f"{len(first)} terms, never two leaders in one", {}) if first else None
