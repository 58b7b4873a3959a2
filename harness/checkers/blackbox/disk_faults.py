"""What the faults have done to the nodes' disks, and so what may no longer be demanded of those nodes.

Nothing here excuses wrong data. All times are on the record's clock.
"""

import math
import re
from collections.abc import Collection, Iterator
from typing import Any, NamedTuple

from harness.checkers.blackbox.facts import IO_ERRORS, LOSES_DATA, Downtime, hits, node_of, note, restarts
from harness.checkers.case import Case
from harness.runs.record.availability import READS, kind_of
from harness.runs.record.rows import FaultEvent, joint_evidence
from harness.systems.declared import QUORUM_NOTE
from nemesis.evidence import NOT_LANDED
from nemesis.faults.disks import AFFECTED_CALLS

DISK_ERROR = re.compile(r"input/output error|i/o error|no space left on device|\bEIO\b|\bENOSPC\b", re.IGNORECASE)
REACTION_NS = 5_000_000_000
"""How long a node may take to stop after it has met a disk fault."""
_RECORDING_DELAY_NS = 250_000_000
"""A fault is recorded after it was injected, so its effects can be a little older than its record."""


class DiskFault(NamedTuple):
    kind: str
    begin_ns: int
    end_ns: float
    """Infinite if the fault did not end."""
    evidence: dict[str, Any]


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


def lasting_damage(case: Case, name: str, time_ns: int) -> DiskFault | None:
    """The fault for whose damage the node may stop at that time.

    A node may read a damaged file at any later time. An emptied disk holds no such surprise once the node works again.
    """
    for fault in damages(case, name, time_ns):
        if fault.kind != "wipe" or time_ns <= _first_write_ns(case, node_of(name), fault.end_ns) + REACTION_NS:
            return fault
    return None


def _first_write_ns(case: Case, node: str, since_ns: float) -> float:
    number = case.roster.names.index(node) if node in case.roster.names else None
    served = (call for call in case.calls if call.node == number and call.type == "ok" and call.call_ns > since_ns)
    return next((call.call_ns for call in served if kind_of(call.f, call.value) not in READS), math.inf)


def damaged_majority(case: Case, time_ns: int) -> list[str]:
    """The damaged nodes, if they are so many that the system need not serve at that time; otherwise empty."""
    names = case.roster.names
    damaged = [name for name in names if damages(case, name, time_ns)]
    if note(case, "workload").get("failover_s") == 0:  # it may need any one node
        return damaged
    quorums = note(case, QUORUM_NOTE).get("quorums") or [(names, len(names) // 2 + 1)]
    lacks_quorum = any(len(set(nodes) - set(damaged)) < size for nodes, size in quorums)
    return damaged if lacks_quorum else []


def io_errors(case: Case, name: str, time_ns: float) -> list[DiskFault]:
    """The faults that had made a call of the node fail by then."""
    faults = _faults_on(case, name, time_ns, IO_ERRORS)
    return [fault for fault in faults if fault.evidence.get(AFFECTED_CALLS, {}).get(node_of(name), True)]


def fatal_io_error(case: Case, name: str, time_ns: int, output: str) -> DiskFault | None:
    """The fault for whose I/O error the process may stop at that time, after printing ``output``."""
    faults = io_errors(case, name, time_ns)
    downtimes = restarts(case, name) if faults else []
    for fault in faults:
        is_prompt = time_ns <= fault.end_ns + REACTION_NS
        if (is_prompt or DISK_ERROR.search(output)) and not _is_later_process(downtimes, fault, time_ns):
            return fault
    return None


def _is_later_process(downtimes: list[Downtime], fault: DiskFault, time_ns: int) -> bool:
    """Whether the process that runs at that time was started when the disk worked again."""
    return any(down_ns <= time_ns and fault.end_ns <= up_ns <= time_ns for down_ns, up_ns in downtimes)
