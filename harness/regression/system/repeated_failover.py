"""Measures failovers that follow each other. A timeout that backs off too far looks normal in the first one.

Each node that could lead is removed in turn, twice round, so the run has several takeovers whichever nodes win them.
"""

from collections.abc import Iterator, Mapping
from statistics import fmean

from msgspec.structs import replace

from harness.checkers.case import Case
from harness.checkers.recording import Recording
from harness.record.rows import RecordedRun
from harness.regression.decision import RECOVERY
from harness.regression.system.bench import Bench
from harness.regression.system.failover import (
    ABSENCES_PER_RECOVERY,
    CALM_REQUESTS,
    NOTHING_SERVED,
    Stall,
    least_gap_ns,
    plan_with_removals,
    stall_in,
)
from harness.regression.system.runs import CostRun, recorded
from harness.regression.system.service import Service
from harness.runs.opened_files import planned_cluster
from harness.systems.loading.from_plan import system_of
from nemesis.faults import Fault

REPEATED_FAILOVER = "repeated failover"
ROUNDS = 2
LEAST_REMOVALS = 4
REQUESTS_PER_ABSENCE = 15


def removals_in_turn(bench: Bench) -> list[Fault]:
    """They have no times yet. There are none without a takeover, or if a removed node may never return."""
    takeover = bench.fit.takeover
    if takeover is None:
        return []
    cluster = planned_cluster(bench.first_plan, system_of(bench.first_plan))
    roles = {node.name: node.role for node in cluster.nodes}
    rivals = [
        fault
        for name, fault in bench.service().removals().items()
        if roles.get(name) == roles.get(takeover.node) and fault.kind != "kill"
    ]
    count = max(LEAST_REMOVALS, ROUNDS * len(rivals)) if rivals else 0
    return [rivals[turn % len(rivals)] for turn in range(count)]


def measure_repeated_failover(bench: Bench, seed: int) -> CostRun:
    """Its cost is the mean recovery time of the removals that stalled the others. If none did, the longest wait counts."""
    removals = removals_in_turn(bench)
    if not removals or bench.fit.takeover is None:
        return CostRun({}, "the system has no leader that can be removed and return")
    service = bench.service()
    gap_ns = max(least_gap_ns(bench), ABSENCES_PER_RECOVERY * bench.fit.takeover.recovery_ns // REQUESTS_PER_ABSENCE)
    absence_ns = REQUESTS_PER_ABSENCE * gap_ns
    turn_ns = absence_ns + absence_ns // ABSENCES_PER_RECOVERY
    first_ns = service.lead_in_ns + CALM_REQUESTS * gap_ns
    faults = [
        replace(fault, at_ns=first_ns + turn * turn_ns, duration_ns=absence_ns) for turn, fault in enumerate(removals)
    ]
    plan = plan_with_removals(bench, REPEATED_FAILOVER, seed, faults, gap_ns)
    with recorded(bench, plan, REPEATED_FAILOVER) as (directory, _):
        stalls = dict(_stalls(service, Case(RecordedRun(directory), plan), absence_ns))
    if not stalls:
        return CostRun({}, NOTHING_SERVED)
    return CostRun({RECOVERY: {"": _recovery_ns(stalls, absence_ns)}})


def _stalls(service: Service, case: Case, absence_ns: int) -> Iterator[tuple[int, Stall]]:
    """The time of each removal, and what the requests show about it."""
    faults = [fault for fault in Recording(case).faults if fault.index >= 0]  # not the power cut that ends a run
    calm_until_ns = min((fault.start_ns for fault in faults), default=0)
    for fault in faults:
        removed_ns = fault.start_ns
        requests = [one for one in service.requests(case, removed_ns) if not calm_until_ns <= one.sent_ns < removed_ns]
        stall = stall_in(requests, () if fault.process else fault.nodes, removed_ns, removed_ns + absence_ns)
        if stall is not None:
            yield removed_ns, stall


def _recovery_ns(stalls: Mapping[int, Stall], absence_ns: int) -> float:
    """If nobody has taken over when the node returns, its whole absence counts."""
    recoveries_ns = []
    waits_ns = []
    for removed_ns, stall in stalls.items():
        silence_ns = absence_ns if stall.resumed_ns is None else stall.resumed_ns - removed_ns
        if stall.is_noticeable:
            recoveries_ns.append(silence_ns)
        else:
            waits_ns.append(silence_ns - stall.idle_ns)
    return fmean(recoveries_ns) if recoveries_ns else max(waits_ns)
