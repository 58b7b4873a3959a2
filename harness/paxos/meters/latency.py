"""The costs that clients see, computed from their history."""

from collections.abc import Iterable
from itertools import pairwise
from statistics import fmean, median

from harness.paxos.meters.requests import GAP, LOST, MEAN, MEDIAN, Sample
from harness.record.rows import Operation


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
            successes_ns.append(min(row.time_ns, until_ns))
    lost_share = 1 - len(latencies_ns) / max(1, len(due_ns))
    gap_ns = max(later - earlier for earlier, later in pairwise([from_ns, *sorted(successes_ns), until_ns]))
    latencies_ns = latencies_ns or [until_ns - from_ns]
    costs = {MEDIAN: median(latencies_ns), MEAN: fmean(latencies_ns), GAP: gap_ns, LOST: lost_share}
    return {name: {"": float(value)} for name, value in costs.items()}
