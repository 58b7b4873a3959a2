"""Outages, computed from the history alone. The checker, the reports and the regression gate share this definition.

A request *waits* from the time when it is due until it ends. An *outage* is a gap between two successes in which
requests waited. It begins with the first of that waiting and ends with the last, which is normally the next success. So
idle time before a request is not part of it, but the pauses between failed requests are.

Every request waits a little, so a gap must exceed a *threshold* to count. Outages that begin after the final heal do
not count, and one that began earlier counts in full.
"""

from bisect import bisect_right
from collections.abc import Iterable, Sequence
from itertools import accumulate, pairwise
from typing import Any

import msgspec

from harness.record.periods import Period, total_ns
from harness.record.rows import FaultEvent

Attempt = tuple[int, int, bool, bool]
"""An operation: when it was due, when it ended, whether it succeeded, and whether it is a read."""

MIN_THRESHOLD_NS = 100_000_000
MAX_THRESHOLD_NS = 1_000_000_000
THRESHOLD_LATENCIES = 5
"""Within those limits, the threshold is this multiple of the latency of the fastest success."""
MAX_WINDOWS = 120
READ_ONLY_TXN = "read-only txn"
READS = frozenset({"read", "local-read", "poll", "vread", "watch", READ_ONLY_TXN})
"""The kinds of operation that change nothing."""


def kind_of(function: str, value: Any) -> str:
    """The kind of an operation: its function, except that transactions without writes are a kind of their own."""
    if function == "txn" and isinstance(value, list | tuple):
        if all(isinstance(step, list | tuple) and "r" in step[:1] for step in value):
            return READ_ONLY_TXN
        return function
    return "watch" if function == "final-watch" else function


def reads_in(faults: Iterable[FaultEvent]) -> frozenset[str]:
    """The kinds of operation that change nothing in the run with this fault log, with the queries of its specification."""
    notes = (row for row in faults if row.kind == "workload" and not row.is_planned)
    return READS.union(*(row.evidence.get("queries", ()) for row in notes))


def window_width_ns(duration_ns: int) -> int:
    """A round width (1, 2 or 5 times a power of ten, at least 1 ms) that cuts the run into 48 to 120 windows."""
    decade = 1_000_000
    while True:
        for width in (decade, 2 * decade, 5 * decade):
            if duration_ns <= width * MAX_WINDOWS:
                return width
        decade *= 10


class Availability(msgspec.Struct, frozen=True):
    """Times are in ns since the run began. No figure depends on the windows, which only summarize the run."""

    width_ns: int
    tried: tuple[bool, ...]
    """For each window from time 0: whether it overlaps ``period``."""
    succeeded: tuple[bool, ...]
    """For each window: whether an operation succeeded in it."""
    share: float | None
    """The share of ``period`` that is in no outage; None without operations."""
    outages: tuple[Period, ...]
    period: Period = (0, 0)
    """From the first due operation to the final heal, or to the end of the outage that lasted beyond it."""
    threshold_ns: int = MIN_THRESHOLD_NS

    @property
    def outage_ns(self) -> int:
        return total_ns(self.outages)

    @property
    def longest_outage_ns(self) -> int:
        return max((end - begin for begin, end in self.outages), default=0)


def availability(
    operations: Iterable[tuple[int, int, bool]], duration_ns: int, width_ns: int, until_ns: int | None = None
) -> Availability:
    """``operations``: (when it was due, when it ended, whether it succeeded). ``until_ns``: the final heal."""
    ordered = sorted(operations)
    threshold_ns = _threshold_ns(ordered)
    outages = _outages(ordered, threshold_ns)
    begin_ns = ordered[0][0] if ordered else 0
    end_ns = max((ended_ns for _, ended_ns, _ in ordered), default=0)
    if until_ns is not None:
        outages = [(begin, end) for begin, end in outages if begin < until_ns]
        end_ns = max([begin_ns, min(end_ns, until_ns), *(end for _, end in outages)])

    windows = range(max(1, (duration_ns + width_ns - 1) // width_ns))
    with_success = {min(ended_ns // width_ns, windows[-1]) for _, ended_ns, ok in ordered if ok}
    return Availability(
        width_ns=width_ns,
        tried=tuple(begin_ns < (window + 1) * width_ns and window * width_ns < end_ns for window in windows),
        succeeded=tuple(window in with_success for window in windows),
        share=1 - total_ns(outages) / (end_ns - begin_ns) if end_ns > begin_ns else None,
        outages=tuple(outages),
        period=(begin_ns, end_ns),
        threshold_ns=threshold_ns,
    )


def _threshold_ns(operations: Sequence[tuple[int, int, bool]]) -> int:
    """A system that is always slow is not always out. Unlike a quantile, its best latency does not grow with a backlog."""
    fast_ns = min((ended_ns - due_ns for due_ns, ended_ns, ok in operations if ok), default=0)
    return min(max(THRESHOLD_LATENCIES * fast_ns, MIN_THRESHOLD_NS), MAX_THRESHOLD_NS)


def _outages(ordered: Sequence[tuple[int, int, bool]], threshold_ns: int) -> list[Period]:
    """``ordered`` is sorted by due time."""
    if not ordered:
        return []
    dues_ns = [due_ns for due_ns, _, _ in ordered]
    latest_ends_ns = list(accumulate((ended_ns for _, ended_ns, _ in ordered), max))
    successes_ns = sorted(ended_ns for _, ended_ns, ok in ordered if ok)
    outages = []
    for before_ns, after_ns in pairwise([dues_ns[0] - 1, *successes_ns, latest_ends_ns[-1]]):
        if after_ns - before_ns <= threshold_ns:
            continue
        first = bisect_right(latest_ends_ns, before_ns)  # the first operation that had not ended when the gap began
        begin_ns = max(before_ns, dues_ns[first])
        if after_ns - begin_ns > threshold_ns:
            outages.append((begin_ns, after_ns))
    return outages


def by_kind(operations: Iterable[Attempt], duration_ns: int, until_ns: int | None = None) -> dict[str, Availability]:
    """The availability of ``reads`` and of ``writes``, if there were any."""
    kinds: dict[str, list[tuple[int, int, bool]]] = {"reads": [], "writes": []}
    for due_ns, ended_ns, ok, reads in operations:
        kinds["reads" if reads else "writes"].append((due_ns, ended_ns, ok))
    width_ns = window_width_ns(duration_ns)
    return {kind: availability(ops, duration_ns, width_ns, until_ns) for kind, ops in kinds.items() if ops}
