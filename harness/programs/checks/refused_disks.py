"""The nodes that refuse their disks after a power cut has left writes out of order.

Such a file looks corrupted, so a correct node may stop rather than guess. A cluster can spare a minority of its nodes.
If more of them refuse, or the only one does, a mere power cut has destroyed the system, and nothing is excused. All
times are on the record's clock.
"""

import math
from typing import NamedTuple

from harness.checkers.case import Case
from harness.programs.checks.disk_faults import damages
from harness.programs.checks.facts import node_of, notes, restarts
from harness.record.rows import FaultEvent
from nemesis.faults.power import OUT_OF_ORDER
from nemesis.tolerance.damaged_nodes import minority_of

START_NS = 10_000_000_000
"""A node refuses its disk within this time of its start."""
ACCEPTED_NS = 2_000_000_000
"""A node that has run for this long before another fault takes it down has accepted its disk."""
_REPORT_NS = 3_000_000_000
"""A node may log its reason this long before it exits."""


class Refusal(NamedTuple):
    node: str
    files: list[str]
    exit_ns: int
    """When the node exited for the first time."""


def refusals(case: Case) -> list[Refusal]:
    """At most one for each node."""
    found: dict[str, Refusal] = {}
    for cut in case.faults:
        if cut.kind != "power" or cut.edge != "begin":
            continue
        for node in cut.targets:
            if node not in found and (refusal := _refusal(case, cut, node)):
                found[node] = refusal
    return list(found.values())


def may_stay_down(case: Case, name: str, time_ns: int) -> bool:
    """Whether the node or process has refused its disk by then, and belongs to a minority of damaged nodes."""
    refused = refusals(case)
    own = next((one for one in refused if one.node == node_of(name)), None)
    if own is None or time_ns < own.exit_ns - _REPORT_NS or time_ns > _next_wipe_ns(case, own.node, own.exit_ns):
        return False
    names = case.roster.names
    lost = {one.node for one in refused} | {node for node in names if damages(case, node, case.ended_ns)}
    return len(lost) <= minority_of(len(names))


def _next_wipe_ns(case: Case, node: str, since_ns: int) -> float:
    """When the node got another disk; infinite if it did not."""
    wipes_ns = (fault.begin_ns for fault in damages(case, node, math.inf) if fault.kind == "wipe")
    return min((wipe_ns for wipe_ns in wipes_ns if wipe_ns >= since_ns), default=math.inf)


def _refusal(case: Case, cut: FaultEvent, node: str) -> Refusal | None:
    """The node must fail as it starts, and again after every restart. One that recovers has stopped for another reason."""
    files = cut.evidence.get(node, {}).get(OUT_OF_ORDER)
    if not files:
        return None
    wiped_ns = _next_wipe_ns(case, node, cut.time_ns)
    on_this_disk = (row for row in notes(case, "exit") if cut.time_ns < row.time_ns <= wiped_ns)
    exits = [row for row in on_this_disk if node_of(row.targets[0]) == node]
    if not exits:
        return None
    exit_ns = exits[0].time_ns
    downtimes = sorted(downtime for downtime in restarts(case, node) if cut.time_ns <= downtime.down_ns < wiped_ns)
    if any(downtime.down_ns > exits[-1].time_ns for downtime in downtimes):
        return None
    started_ns = cut.time_ns
    for down_ns, up_ns in downtimes:
        if down_ns > exit_ns:
            break
        if down_ns - started_ns > ACCEPTED_NS:
            return None
        started_ns = max(started_ns, up_ns)
    return Refusal(node, files, exit_ns) if exit_ns - started_ns <= START_NS else None
