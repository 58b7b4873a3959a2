"""Whether a node's disk is damaged at a given time, and so whether the node or the cluster may stop.

Damage belongs to one disk. ``wipe`` gives the node a new one, which is as good as any other if the system's ``replace``
has accepted it. Nothing here excuses wrong data. All times are on the record's clock.

A node *works* once it serves a write, or its digest matches those of the others. After ``corrupt``, it may stop until its
current process works, and later only if its last lines name the damage. After a ``wipe`` that ``replace`` has not repaired,
it may stop until it works. So may a replaced node, once a majority has been damaged.
"""

import math
import re
from collections.abc import Collection

from harness.checkers.case import Case
from harness.programs.checks.disk_faults import DiskFault, damages
from harness.programs.checks.facts import first_write_ns, node_of, note, removals, restarts, starts, verifications
from harness.systems.loading.declared import QUORUM_NOTE
from nemesis.recovery.verification import PASSED
from nemesis.tolerance.damaged_nodes import was_replaced

_NAMES_DAMAGE = re.compile(
    r"corrupt|damage|checksum|crc|integrity|mismatch|magic|invalid|\bbad\b|malformed|truncat|short read|\bEOF"
    r"|decod|pars[ei]|unmarshal|deseriali[sz]|unpickl|decompress|decrypt|unreadable|(cannot|failed to) read|\bpage\b",
    re.IGNORECASE,
)


def lasting_damage(case: Case, name: str, time_ns: int) -> DiskFault | None:
    """The fault that has left the node's present disk damaged at that time."""
    node = node_of(name)
    faults = damages(case, name, time_ns)
    if not faults:
        return None
    latest = faults[-1]
    if latest.kind != "wipe":
        return latest
    if _replaced_ns(case, node, latest) is not None and not damaged_majority(case, time_ns):
        return None
    return latest if time_ns <= _works_again_ns(case, node, latest.end_ns) else None


def may_stop(case: Case, name: str, time_ns: int, last_words: str) -> bool:
    """Whether damage explains an exit.

    A process may come across a corrupted file at any time. But once it has worked on the damaged disk, it must say so.
    """
    fault = lasting_damage(case, name, time_ns)
    if fault is None:
        return False
    if _NAMES_DAMAGE.search(last_words):
        return True
    starts_ns = [downtime.up_ns for downtime in restarts(case, name) if downtime.down_ns < time_ns]
    return time_ns <= _works_again_ns(case, node_of(name), max([fault.end_ns, *starts_ns]))


def damaged_majority(case: Case, time_ns: int) -> list[str]:
    """The nodes that were first damaged together in such numbers that the system need not recover; usually empty."""
    faults = {node: damages(case, node, time_ns) for node in case.roster.names}
    moments_ns = {fault.begin_ns for of_node in faults.values() for fault in of_node}
    if moments_ns:  # an action may remove one of the intact nodes
        actions = (row for row in case.faults if row.kind == "action" and row.edge == "begin")
        moments_ns.update(row.time_ns for row in actions if row.time_ns <= time_ns)
    for moment_ns in sorted(moments_ns):
        damaged = [node for node, of_node in faults.items() if _lacks_data(case, node, of_node, moment_ns)]
        if damaged and (not can_spare(case, damaged) or _are_half_of_members(case, damaged, moment_ns)):
            return damaged
    return []


def _are_half_of_members(case: Case, damaged: Collection[str], time_ns: int) -> bool:
    """Whether actions have shrunk the cluster so far that it cannot spare these nodes."""
    for (since_ns, until_ns), removed in removals(case):
        members = set(case.roster.names) - removed
        if since_ns <= time_ns <= until_ns and 2 * len(members.intersection(damaged)) >= len(members):
            return True
    return False


def can_spare(case: Case, away: Collection[str]) -> bool:
    """Whether the system claims to work without these nodes."""
    if note(case, "workload").get("failover_s") == 0:  # it may need any one node
        return not away
    names = case.roster.names
    quorums = note(case, QUORUM_NOTE).get("quorums") or [(names, len(names) // 2 + 1)]
    return all(len(set(nodes).difference(away)) >= size for nodes, size in quorums)


def _lacks_data(case: Case, node: str, faults: list[DiskFault], time_ns: int) -> bool:
    """Whether the node has not yet regained its data after the latest of these faults.

    A replacement has its data once its digest matches, or once it has had the recovery time without a fault.
    """
    earlier = [fault for fault in faults if fault.begin_ns <= time_ns]
    if not earlier:
        return False
    replaced_ns = _replaced_ns(case, node, earlier[-1])
    if replaced_ns is None:
        return True
    has_matched = _first_match_ns(case, node, replaced_ns) < time_ns
    return not has_matched and _longest_calm_ns(case, replaced_ns, time_ns) < case.plan.settle_ns


def _replaced_ns(case: Case, node: str, fault: DiskFault) -> int | None:
    """When the node started as a new member after this fault. Another fault may have kept it down for longer."""
    if fault.kind != "wipe":
        return None
    for row in case.faults:
        if row.time_ns >= fault.end_ns and row.edge == "end" and starts(row, node):
            return row.time_ns if was_replaced(row.evidence, node) else None
    return None


def _works_again_ns(case: Case, node: str, since_ns: float) -> float:
    return min(first_write_ns(case, node, since_ns), _first_match_ns(case, node, since_ns))


def _first_match_ns(case: Case, node: str, since_ns: float) -> float:
    """When the node's digest first equalled those of the others. A follower has no other way to show that it works."""
    for row in verifications(case):
        digests = row.evidence.get("digests", {}).get("digests", {})
        if row.time_ns > since_ns and row.evidence["outcome"] == PASSED and node in digests and len(digests) > 1:
            return row.time_ns
    return math.inf


def _longest_calm_ns(case: Case, since_ns: int, until_ns: int) -> int:
    """The longest period without a fault. Another fault must begin at ``until_ns``."""
    active: set[int] = set()
    calm_since_ns = since_ns
    longest_ns = 0
    for row in case.faults:
        if not row.is_planned or row.time_ns > until_ns:
            continue
        if row.edge == "begin":
            if not active:
                longest_ns = max(longest_ns, row.time_ns - calm_since_ns)
            active.add(row.fault)
        elif row.edge == "end":
            active.discard(row.fault)
            calm_since_ns = max(calm_since_ns, row.time_ns)
    return longest_ns
