"""Look up the notes that the harness recorded during a run, for the black-box checkers."""

from typing import Any

import msgspec

from harness.checkers.case import Case
from harness.record.rows import FaultEvent
from harness.systems.declared import NOTE, Declared
from harness.workloads.answers import is_unreadable
from nemesis.faults import KINDS
from nemesis.faults.disks import AFFECTED_CALLS
from nemesis.faults.verify import VERIFY

FINAL_FAULTS = ("power", "kill")
"""The kinds of the fault that ends a run: power loss on all nodes, or a kill where the backend cannot cut the power."""
LOSES_DATA = ("corrupt", "wipe")
"""Faults that damage what a node had made durable."""
IO_ERRORS = ("disk_full", "sync_error", "io_error")
_RECORDING_DELAY_NS = 250_000_000
"""A fault is recorded after it was injected, so its effects can be a little older than its record."""


def notes(case: Case, kind: str) -> list[FaultEvent]:
    """A note is a row of the fault log that belongs to no fault of the plan."""
    return [row for row in case.faults if row.fault == -1 and row.kind == kind]


def note(case: Case, kind: str) -> dict[str, Any]:
    """The evidence of the last note of this kind; empty if there is none."""
    rows = notes(case, kind)
    return rows[-1].evidence if rows else {}


def verifications(case: Case) -> list[FaultEvent]:
    """The fault log's closing row of each verification (the plan's ``verify`` steps,
    and the check after the final heal)."""
    return [row for row in case.faults if row.kind == VERIFY and "outcome" in row.evidence]


def declared(case: Case) -> Declared:
    """The log patterns and checkers that the user's system file declares."""
    return msgspec.convert(note(case, NOTE), Declared)


def final_fault(case: Case) -> tuple[FaultEvent, FaultEvent] | None:
    """The rows that begin and end the fault that ends the run."""
    own = [row for row in case.faults if row.fault == -1 and row.kind in FINAL_FAULTS]
    begins = [row for row in own if row.edge == "begin"]
    ends = [row for row in own if row.edge == "end"]
    return (begins[0], ends[-1]) if begins and ends else None


def last_reads(case: Case) -> dict[str, Any]:
    """The outcome of the final reads: ``read_back``, and ``last_reads`` by node."""
    fault = final_fault(case)
    if fault is None:
        return note(case, "last_reads")
    _, end = fault
    return end.evidence


def unreadable_answers(case: Case) -> list[str]:
    """For each answer of the wrong type, what was wrong with it."""
    return [str(call.error).partition(": ")[2] for call in case.calls if is_unreadable(call.error)]


def _hits(row: FaultEvent, name: str) -> bool:
    """Whether the row targets ``name``, which is a node or one of its processes."""
    return any(target in (name, _node_of(name)) or name == _node_of(target) for target in row.targets)


def _node_of(name: str) -> str:
    """A process is named NODE.PROCESS."""
    return name.partition(".")[0]


def restarts(case: Case, name: str) -> list[tuple[int, int]]:
    """The periods (begin, end) in which the node was down, by a fault or after an exit, on the record's clock."""
    periods: list[tuple[int, int]] = []
    down_since_ns: dict[int, int] = {}
    exited_ns: int | None = None
    for row in case.faults:
        if not _hits(row, name):
            continue
        takes_down = row.kind in KINDS and KINDS[row.kind].leaves == "down"
        if takes_down and row.edge == "begin":
            down_since_ns[row.fault] = row.time_ns
            exited_ns = None
        elif takes_down and row.edge == "end" and row.fault in down_since_ns:
            periods.append((down_since_ns.pop(row.fault), row.time_ns))
        elif row.kind == "exit":
            exited_ns = row.time_ns
        elif row.kind in ("heal", "restart") and exited_ns is not None:
            periods.append((exited_ns + 1, row.time_ns))
    return periods


def may_stop(case: Case, name: str, time_ns: int) -> bool:
    """Whether a disk fault excuses an exit of the node at ``time_ns`` (on the record's clock).

    Disk damage excuses exits for the rest of the run. An I/O error that the node has hit excuses them until the fault
    has ended and the harness has taken the node down again.
    """
    for begin in case.faults:
        if begin.edge != "begin" or begin.time_ns - _RECORDING_DELAY_NS > time_ns or not _hits(begin, name):
            continue
        if begin.kind in LOSES_DATA:
            return True
        if begin.kind in IO_ERRORS:
            ends = [row for row in case.faults if row.fault == begin.fault and row.edge == "end"]
            end_ns = max((row.time_ns for row in ends), default=time_ns)
            hit_error = all(row.evidence.get(AFFECTED_CALLS, {}).get(name, True) for row in ends)
            restarted_since = any(end_ns < down_ns < time_ns for down_ns, _ in restarts(case, name))
            if hit_error and not restarted_since:
                return True
    return False
