"""What the run itself noted about a program that is not ours."""

from __future__ import annotations

from typing import Any

from harness.checkers.case import Case
from harness.record.rows import FaultEvent

LAST_BLOWS = ("power", "kill")
"""What the end of a run does to all nodes; kill where power cannot be cut."""


def notes(case: Case, kind: str) -> list[FaultEvent]:
    return [row for row in case.faults if row.fault == -1 and row.kind == kind]


def note(case: Case, kind: str) -> dict[str, Any]:
    """Evidence of the last such note; empty if there is none."""
    found = notes(case, kind)
    return found[-1].evidence if found else {}


def last_blow(case: Case) -> tuple[FaultEvent, FaultEvent] | None:
    """Begin and end of the power cut of all nodes at the end."""
    own = [row for row in case.faults if row.fault == -1 and row.kind in LAST_BLOWS]
    begins = [row for row in own if row.edge == "begin"]
    ends = [row for row in own if row.edge == "end"]
    return (begins[0], ends[-1]) if begins and ends else None


def last_reads(case: Case) -> dict[str, Any]:
    """What became of the last questions, asked through every node: ``read_back`` and, by node, ``last_reads``."""
    blow = last_blow(case)
    return note(case, "last_reads") if blow is None else blow[1].evidence
