"""Builds the kinds of violation that several checkers report."""

from typing import Any

from harness.checkers.agreed_log import Entry
from harness.checkers.calls import Call
from harness.checkers.case import Case, rule_of_problem
from harness.record.results import Violation


def about_call(rule: str, sentence: str, call: Call, slot: int | None = None, **more: Any) -> Violation:
    """A violation at the time of the call's reply. ``more`` sets other fields, or overrides ``operations``."""
    fields: dict[str, Any] = {"key": call.key, "operations": (call.as_dict(),)} | more
    return Violation(rule, sentence, call.ret_ns or call.call_ns, slot, **fields)


def about_entry(rule: str, entry: Entry, what: str, **more: Any) -> Violation:
    """A violation by the node that first applied a command of the log. ``what`` says what that node did."""
    assert entry.applied is not None
    (agent, _), row = entry.applied
    return Violation(rule, f"slot {entry.slot}: {agent} {what}", row.time_ns, entry.slot, agents=(agent,), **more)


def problems_as_violations(case: Case) -> list[Violation]:
    """A simulated run cannot lose records, so there every problem of the record is a violation."""
    return [
        Violation(rule_of_problem(part, problem), problem)
        for part, problems in case.problems.items()
        for problem in problems
    ]
