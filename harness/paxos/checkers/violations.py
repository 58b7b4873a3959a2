"""Builds the kinds of violation that several checkers report."""

from typing import Any

from harness.checkers.agreed_log import Entry
from harness.checkers.calls import Call, Mismatch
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
    """A simulated run cannot lose records, so there every problem of the record is a violation.

    A part that is missing has no time or node of its own, so it is about all nodes at the end of the run.
    """
    violations = [_about_mismatch(mismatch) for mismatch in case.mismatches]
    reported = {violation.sentence for violation in violations}
    names = tuple(case.roster.names)
    for part, problems in case.problems.items():
        others = [problem for problem in problems if problem not in reported]
        violations += [
            Violation(rule_of_problem(part, problem), problem, case.ended_ns, agents=names) for problem in others
        ]
    return violations


def _about_mismatch(mismatch: Mismatch) -> Violation:
    rule = rule_of_problem("history", mismatch.sentence)
    operations = tuple(call.as_dict() for call in mismatch.calls)
    return Violation(rule, mismatch.sentence, mismatch.event.time_ns, operations=operations)
