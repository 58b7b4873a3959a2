"""Finds the effects of faults on the nodes' disks, and which process got an injected I/O error.

Nothing here excuses wrong data. All times are on the record's clock.
"""

import math
import re
from collections.abc import Collection, Iterator
from typing import Any, NamedTuple

from harness.checkers.case import Case
from harness.programs.checks.facts import IO_ERRORS, LOSES_DATA, hits, node_of, notes, restarts
from harness.record.rows import FaultEvent, joint_evidence
from nemesis.faults import Trait, has_trait
from nemesis.faults.disks import AFFECTED_CALLS, DISK_ERRORS, LAST_ERROR
from nemesis.faults.evidence import NOT_LANDED

DISK_ERROR = re.compile(
    r"input/output error|i/o error|no space left on device|disk (is )?full|\b(EIO|ENOSPC|fsync|fdatasync|msync)\b",
    re.IGNORECASE,
)
_LOSSES = ("lost_bytes", "garbled_bytes", "lost_names")
"""In the evidence of a power cut."""
_RECORDING_DELAY_NS = 250_000_000
"""A fault is recorded after it was injected, so its effects can be a little older than its record."""


class DiskFault(NamedTuple):
    kind: str
    begin_ns: int
    end_ns: float
    """Infinite if the fault did not end."""
    evidence: dict[str, Any]


class MetError(NamedTuple):
    time_ns: int
    is_exact: bool
    """Otherwise the time is the latest possible one."""
    has_exited: bool
    """Whether the process went on to exit by itself."""


def _faults_on(case: Case, name: str, time_ns: float, kinds: Collection[str]) -> Iterator[DiskFault]:
    """The faults of these kinds that had been injected into the node by then."""
    rows = [row for row in case.faults if row.kind in kinds]
    for begin in rows:
        if begin.edge != "begin" or begin.time_ns - _RECORDING_DELAY_NS > time_ns or not hits(begin, name):
            continue
        ends = [row for row in rows if _ends(row, begin)]
        evidence = joint_evidence([begin, *ends])
        if not any(key in evidence for key in NOT_LANDED):
            end_ns = max((row.time_ns for row in ends), default=math.inf)
            yield DiskFault(begin.kind, begin.time_ns, end_ns, evidence)


def _ends(row: FaultEvent, begin: FaultEvent) -> bool:
    return row.edge == "end" and (row.fault, row.kind) == (begin.fault, begin.kind)


def damages(case: Case, name: str, time_ns: float) -> list[DiskFault]:
    """The faults that had damaged the node's files by then."""
    faults = _faults_on(case, name, time_ns, LOSES_DATA)
    return [fault for fault in faults if node_of(name) not in fault.evidence.get("intact", ())]


def io_errors(case: Case, name: str, time_ns: float) -> list[DiskFault]:
    """The faults that had made a call of the node fail by then."""
    faults = _faults_on(case, name, time_ns, IO_ERRORS)
    return [fault for fault in faults if fault.evidence.get(AFFECTED_CALLS, {}).get(node_of(name), True)]


def met_io_error(case: Case, name: str, time_ns: int) -> MetError | None:
    """The last injected error that the process which runs at that time has got.

    Its exit says how many errors it got. Without an exit, and in older records, it must have run during the fault.
    """
    downtimes = restarts(case, name)
    started_ns = max((up_ns for down_ns, up_ns in downtimes if max(down_ns, up_ns) <= time_ns), default=0)
    ends_ns = [fault.end_ns for fault in io_errors(case, name, time_ns) if fault.end_ns > started_ns]
    if not ends_ns:
        return None
    latest_ns = int(min(max(ends_ns), time_ns))
    killed_ns = min((down_ns for down_ns, _ in downtimes if down_ns > time_ns), default=math.inf)
    for row in notes(case, "exit"):
        if row.targets[0] == name and time_ns <= row.time_ns < killed_ns:
            if row.evidence.get(DISK_ERRORS) == 0:
                return None
            return MetError(row.evidence.get(LAST_ERROR, latest_ns), LAST_ERROR in row.evidence, has_exited=True)
    return MetError(latest_ns, is_exact=False, has_exited=False)


def changed_files(case: Case, name: str, since_ns: int, until_ns: float) -> bool:
    """Whether a fault in that period has removed or changed anything on the node's disk."""
    for row in case.faults:
        if row.edge != "begin" or not since_ns <= row.time_ns < until_ns or not hits(row, name):
            continue
        if has_trait(row.kind, Trait.EMPTIES_DISK):
            return True
        if row.kind == "power" and any(row.evidence.get(node_of(name), {}).get(key) for key in _LOSSES):
            return True
    return False
