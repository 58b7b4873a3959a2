"""The costs that clients see, computed from their history."""

from collections.abc import Iterable
from itertools import pairwise
from statistics import fmean, median

from harness.paxos.meters.requests import GAP, LOST, MEAN, MEDIAN, RECOVERY, Sample
from harness.record.rows import Operation
from nemesis.plan import Plan

WEAK_READS = ("local-read",)
"""They need no quorum, and so end no gap. This repeats ``Plugin.weak_reads``, which older revisions lack."""


def client_costs(history: Iterable[Operation], from_ns: int, until_ns: int) -> Sample:
    """For the operations that were due in this interval."""
    due_ns: dict[tuple[int, int], int] = {}
    latencies_ns = []
    successes_ns = []
    for row in history:
        if row.type == "invoke" and from_ns <= row.intended_ns < until_ns:
            due_ns[row.process, row.seq] = row.intended_ns
        elif row.type == "ok" and (row.process, row.seq) in due_ns:
            latencies_ns.append(row.time_ns - due_ns[row.process, row.seq])
            if row.f not in WEAK_READS:
                successes_ns.append(min(row.time_ns, until_ns))
    lost_share = 1 - len(latencies_ns) / max(1, len(due_ns))
    gap_ns = max(later - earlier for earlier, later in pairwise([from_ns, *sorted(successes_ns), until_ns]))
    latencies_ns = latencies_ns or [until_ns - from_ns]
    costs = {MEDIAN: median(latencies_ns), MEAN: fmean(latencies_ns), GAP: gap_ns, LOST: lost_share}
    return {name: {"": float(value)} for name, value in costs.items()}


def wait_after_faults(history: Iterable[Operation], plan: Plan) -> Sample:
    """The mean time from the planned end of a fault to the next success. Empty for a plan without faults."""
    successes_ns = sorted(row.time_ns for row in history if row.type == "ok" and row.f not in WEAK_READS)
    waits_ns = []
    for fault in plan.faults:
        end_ns = (fault.at_ns or 0) + fault.duration_ns
        if end_ns < plan.duration_ns:
            next_ns = next((time_ns for time_ns in successes_ns if time_ns >= end_ns), plan.duration_ns)
            waits_ns.append(next_ns - end_ns)
    return {RECOVERY: {"": fmean(waits_ns)}} if waits_ns else {}
