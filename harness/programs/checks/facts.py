"""Look up the notes that the harness recorded during a run, for the black-box checkers.

A *note* is a row of the fault log that belongs to no fault of the plan; ``lifecycle.py`` and ``black_box.py`` in
``harness/runs`` write most of them.
A run ends in this order: the *final heal* of all faults, the *final fault*, a restart, one or more rounds of
*final reads* at every node, a *verification* that every kind of operation works, more final reads, changes of old
keys, and the shutdown.
All times here are on the record's clock.
"""

import math
from collections.abc import Iterator
from typing import Any, NamedTuple

import msgspec

from harness.checkers.case import Case
from harness.record import rewrites
from harness.record.log_lines import LogFile
from harness.record.periods import Period
from harness.record.rows import FaultEvent
from harness.systems.loading.declared import NOTE, ROLES_NOTE, TRUSTED_NOTE, Declared
from harness.workloads.answers import is_unreadable
from nemesis.faults import KINDS, Trait, kinds_with
from nemesis.faults.disks import DiskCondition
from nemesis.faults.verify import VERIFY
from nemesis.targets.child_processes import HIT

FINAL_FAULTS = kinds_with(Trait.CRASHES)
"""The kinds of the fault that ends a run: power loss on all nodes, or a kill where the backend cannot cut the power."""
LOSES_DATA = kinds_with(Trait.DAMAGES_DATA)
"""Faults that damage what a node had made durable."""
IO_ERRORS = kinds_with(Trait.FAILS_DISK_CALLS)
SIGNAL_NOTE = "fatal_signal"
"""In virtual time: some process of a program has died of a bad pointer or a division by zero, whatever its exit code.

The evidence has the ``signal``, and what the program last ``said``.
"""
FINISHED_NOTE = "finished"
"""A program has ended by itself with exit code 0, and is not started again. The evidence has what it last ``said``."""
CHILD_EXIT_NOTE = "child_exit"
"""In virtual time: a forked process has ended by itself, and its program lives on. ``child_exits.py`` reads it."""
THREAD_EXIT_NOTE = "thread_exit"
"""In virtual time, if the system prints its log: a thread that has printed something has ended."""
READY_NOTE = "ready"
"""The nodes have started. The load begins later, after the start of the clients or after a warm-up."""
EXIT_CAUSE = "cause"
"""In the evidence of an exit: the kind of fault that had hit a dependency. The supervisor restarts such a process."""
FIRST_BOOT = "first boot"
"""The cause before the load, while the dependencies are starting."""
KEPT_DOWN_BY = "kept_down_by"
"""In its place, if the service's restart policy forbids that: the policy."""


class FinalFault(NamedTuple):
    begin: FaultEvent
    end: FaultEvent
    """Recorded after the final reads, because its evidence holds their outcome."""


class Downtime(NamedTuple):
    down_ns: int
    up_ns: int


def notes(case: Case, kind: str) -> list[FaultEvent]:
    return case.notes(kind)


def note(case: Case, kind: str) -> dict[str, Any]:
    """The evidence of the last note of this kind; empty if there is none."""
    rows = notes(case, kind)
    return rows[-1].evidence if rows else {}


def verifications(case: Case) -> list[FaultEvent]:
    """The fault log's closing row of each verification.

    These are the plan's ``verify`` steps, and the check after the final heal.
    """
    return [row for row in case.faults if row.kind == VERIFY and "outcome" in row.evidence]


def removals(case: Case) -> Iterator[tuple[Period, frozenset[str]]]:
    """Yield (period, nodes) for each verification that lists removed nodes.

    The exact times are unknown, so the period lasts from the previous verification until the next one.
    """
    rows = [row for row in verifications(case) if "took_ns" in row.evidence]
    times_ns = [case.started_ns, *(row.time_ns for row in rows), case.ended_ns]
    for row, previous_ns, next_ns in zip(rows, times_ns, times_ns[2:], strict=False):
        if removed := row.evidence.get("removed"):
            yield (previous_ns, next_ns), frozenset(removed)


def declared(case: Case) -> Declared:
    """The log patterns and checkers that the user's system file declares."""
    return msgspec.convert(note(case, NOTE), Declared)


def trusted(case: Case) -> dict[str, str]:
    """NODE or NODE.PROCESS -> the name under which it is trusted."""
    return note(case, TRUSTED_NOTE)


def tested_nodes(case: Case) -> list[str]:
    names = trusted(case)
    return [node for node in case.roster.names if node not in names]


def node_roles(case: Case) -> dict[str, str]:
    """Node -> role, if the system declares ``roles`` and ``agreement``."""
    return note(case, ROLES_NOTE)


def tested_logs(case: Case) -> list[LogFile]:
    """The logs of all but the trusted programs."""
    names = trusted(case)
    return [file for file in case.logs.files if file.source not in names]


def final_fault(case: Case) -> FinalFault | None:
    rows = [row for row in case.faults if row.edge != "note" and not row.is_planned and row.kind in FINAL_FAULTS]
    begins = [row for row in rows if row.edge == "begin"]
    ends = [row for row in rows if row.edge == "end"]
    return FinalFault(begins[0], ends[-1]) if begins and ends else None


def left_broken(case: Case) -> list[str]:
    """The nodes on which a fault stayed active after the final heal, with ``heal: majority``."""
    return list(note(case, "heal").get("left_broken", ()))


def final_rounds_ns(case: Case) -> list[int]:
    """When each round of final reads began."""
    return [row.time_ns for row in notes(case, "last_questions")]


def final_reads_end_ns(case: Case) -> float:
    """When the final reads were over, if the history goes on with changes of old keys."""
    return min((row.time_ns for row in notes(case, rewrites.BEGIN)), default=math.inf)


def ready_ns(case: Case) -> int:
    """When the nodes had started. Without that note, when the load began."""
    return min((row.time_ns for row in notes(case, READY_NOTE)), default=case.started_ns)


def shutdown_ns(case: Case, default: float) -> float:
    """When the harness began to stop the nodes. It notes the state of their disks just before."""
    return max((row.time_ns for row in notes(case, "disks")), default=default)


def last_reads(case: Case) -> dict[str, Any]:
    """The outcome of the final reads: ``read_back``, and ``last_reads`` by node."""
    fault = final_fault(case)
    if fault is None:
        return note(case, "last_reads")
    return fault.end.evidence


def unreadable_answers(case: Case) -> list[str]:
    """For each answer of the wrong type, what was wrong with it."""
    return [str(call.error).partition(": ")[2] for call in case.calls if is_unreadable(call.error)]


def hits(row: FaultEvent, name: str) -> bool:
    """Whether the row targets ``name``, which is a node or one of its processes."""
    return name in row.targets or node_of(name) in row.targets or name in map(node_of, row.targets)


def node_of(name: str) -> str:
    """A process is named NODE.PROCESS."""
    return name.partition(".")[0]


def first_write_ns(case: Case, node: str, since_ns: float) -> float:
    """When the node got the first write since then that it served; infinite if there is none."""
    number = case.roster.names.index(node) if node in case.roster.names else None
    served = (call for call in case.calls if call.node == number and call.type == "ok" and call.call_ns > since_ns)
    return next((call.call_ns for call in served if not case.is_read(call)), math.inf)


def lacks_child(case: Case, name: str, time_ns: int) -> bool:
    """Whether a fault that has killed a child of this process is active. Its end restarts a node that has exited."""
    node = node_of(name)
    active: set[int] = set()
    for row in case.faults:
        if row.time_ns > time_ns:
            break
        if row.edge == "begin" and row.kind == "kill" and node in row.evidence.get(HIT, ()):
            active.add(row.fault)
        elif row.edge == "end" and row.time_ns < time_ns:
            active.discard(row.fault)
            if starts(row, node):
                active.clear()
    return bool(active) and not case.plan.spares_parents


def starts(row: FaultEvent, node: str) -> bool:
    """Whether the row records a new incarnation of the node."""
    evidence = row.evidence.get(node)
    return isinstance(evidence, dict) and "incarnation" in evidence


def restarts(case: Case, name: str) -> list[Downtime]:
    """The periods in which the node was down, by a fault or after an exit."""
    periods: list[Downtime] = []
    down_since_ns: dict[int, int] = {}  # by fault index
    exited_ns: int | None = None
    for row in case.faults:
        if not row.targets or not hits(row, name):
            continue
        takes_down = row.kind in KINDS and KINDS[row.kind].leaves == "down"
        if takes_down and row.edge == "begin":
            down_since_ns[row.fault] = row.time_ns
            exited_ns = None
        elif takes_down and row.edge == "end" and row.fault in down_since_ns:
            periods.append(Downtime(down_since_ns.pop(row.fault), row.time_ns))
        elif row.kind == "exit" and row.evidence.get(EXIT_CAUSE) != FIRST_BOOT:
            exited_ns = row.time_ns
        elif exited_ns is not None and _restarts_exited_nodes(row):
            periods.append(Downtime(exited_ns + 1, row.time_ns))  # the exit itself belongs to the time before
            exited_ns = None
    return periods


def _restarts_exited_nodes(row: FaultEvent) -> bool:
    is_disk_condition = row.kind in KINDS and isinstance(KINDS[row.kind].steps, DiskCondition)
    return row.kind in ("heal", "restart") or (is_disk_condition and row.edge == "end")
