"""Checks one *series* of reads that may lag, as if the run had ended with it.

A series repeats the final reads in rounds, while nothing is changed. A run has up to three: before the final power
cut, after it, and after the verification that follows.
"""

from typing import Literal, NamedTuple

import msgspec
from msgspec.structs import replace

from harness.checkers.calls import Call
from harness.checkers.case import Case
from harness.programs.checks import consistency
from harness.record.results import Verdict, Violation

FINAL_ROUND = "last_questions"
EARLY_ROUND = "early_questions"
"""The notes with which a round begins. An early one precedes the final power cut."""
NOTE = "read_series"
Outcome = Literal["right", "wrong", "doubtful", "unknown"]
"""``doubtful``: the reads look wrong, but the proof is too large. ``unknown``: the history has another problem."""


class Series(msgspec.Struct, frozen=True):
    """The evidence of the note that ends a series."""

    began_ns: int
    is_early: bool
    limit_ns: int
    outcome: Outcome
    is_extended: bool
    """Whether it got more time than the limit, because its results kept changing."""
    is_changing: bool
    """Whether its results changed shortly before its end."""


class Finding(NamedTuple):
    outcome: Outcome
    violation: Violation | None = None


def ending_with(case: Case, began_ns: int, ended_ns: int) -> Case:
    """The record until ``ended_ns``, in which only the rounds since ``began_ns`` are final reads."""
    part = Case(case.run, case.plan)
    part.operations = [row for row in case.operations if row.time_ns <= ended_ns]
    part.faults = []
    for row in (row for row in case.faults if row.time_ns <= ended_ns):
        if row.kind not in (FINAL_ROUND, EARLY_ROUND):
            part.faults.append(row)
        elif row.time_ns >= began_ns:
            part.faults.append(replace(row, kind=FINAL_ROUND))
    return part


def last_round(part: Case) -> list[Call]:
    """The answered reads. ``part`` is from ``ending_with``."""
    since_ns = consistency.final_reads_ns(part)
    return [call for call in part.calls if call.call_ns >= since_ns and call.type == "ok"]


def examine(part: Case, began_ns: int) -> Finding:
    """Check the last round against the workload's model. Raises UserError."""
    result = consistency.check(part, explains=False)
    if result is None:
        return Finding("unknown")
    if result.verdict is Verdict.PASS:
        return Finding("right")
    if not result.violations:
        suspects_series = result.stats.get("suspect_ns", 0) + part.started_ns >= began_ns
        return Finding("doubtful" if suspects_series else "unknown")
    violation = result.violations[0]
    if violation.time_ns < began_ns:
        before = consistency.check(ending_with(part, began_ns, began_ns - 1), explains=False)
        if before is not None and before.violations:
            return Finding("unknown")
    return Finding("wrong", violation)
