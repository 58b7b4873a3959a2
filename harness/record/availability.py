"""Outages, computed from the history alone. The checker, the reports and the regression gate share this definition.

A request *waits* from the time when it is due until it ends. A *stop* is a gap between two successes in which
requests waited. It begins with the first of that waiting and ends with the last, which is normally the next success. So
idle time before a request is not part of it, but the pauses between failed requests are.

Every request waits a little, so a stop is an *outage* only if it exceeds a *threshold*, alone or in a series of frequent
stops. Outages that begin after the final heal do not count, and one that began earlier counts in full.
The wait for the first success is the cluster's start, and no stop, unless a fault begins during it.

*Weak reads*, which a node may answer without a quorum, neither begin nor end an outage. Nor is a stop an outage if a
node kept serving (``serving_nodes.py``). A kind of system with better evidence than the history finds its outages itself.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from itertools import accumulate, pairwise
from typing import Any, NamedTuple

import msgspec

from harness.record.periods import Period, total_ns
from harness.record.rows import NO_NODE, FaultEvent
from harness.record.serving_nodes import ServingNodes, Visit
from harness.system_kind import kind_for
from nemesis.plan import Plan

MIN_THRESHOLD_NS = 100_000_000
MAX_THRESHOLD_NS = 1_000_000_000
THRESHOLD_LATENCIES = 5
"""Within those limits, the threshold is this multiple of the latency of the fastest success."""
MIN_STOP_NS = 40_000_000
CALM_STOP_FACTOR = 2
"""A stop in a series must also exceed this multiple of the longest one in the calmest stretch of the run."""
STRETCH_SUCCESSES = 50
STRETCH_NS = 250_000_000
"""A stretch has at least that many successes, and at least this length."""
SERIES_GAP_NS = 1_000_000_000
"""Stops that are further apart belong to different series."""
MAX_WINDOWS = 120
READ_ONLY_TXN = "read-only txn"
READS: frozenset[str] = frozenset({"read", "local-read", "poll", "vread", "watch", READ_ONLY_TXN})
"""The kinds of operation that change nothing."""


class Attempt(NamedTuple):
    """An operation, with times in ns since the run began."""

    due_ns: int
    sent_ns: int
    ended_ns: int
    ok: bool
    is_read: bool = False
    is_weak: bool = False
    node: int = NO_NODE
    """The node that it went to, if its client tries no other."""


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


def weak_reads_in(plan: Plan | None, faults: Iterable[FaultEvent]) -> frozenset[str]:
    """The kinds of operation that need no quorum, as the kind of system and the workload declare them."""
    kinds = set(kind_for(plan).weak_reads if plan else ())
    for row in faults:
        if row.kind != "workload" or row.is_planned:
            continue
        if "weak_reads" in row.evidence:
            kinds.update(row.evidence["weak_reads"])
        elif row.evidence.get("must_converge"):  # all reads may lag
            kinds.update(reads_in([row]))
    return frozenset(kinds)


def without_weak_reads(attempts: Sequence[Attempt], until_ns: int | None) -> Sequence[Attempt]:
    """A load that consists of weak reads until the final heal, ``until_ns``, is measured by those."""
    strong = [attempt for attempt in attempts if not attempt.is_weak]
    has_load = any(until_ns is None or attempt.due_ns < until_ns for attempt in strong)
    return strong if has_load else attempts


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
    """From the end of the start to the final heal, or to the end of the outage that lasted beyond it."""
    threshold_ns: int = MIN_THRESHOLD_NS
    shortest_stop_ns: int = MIN_STOP_NS
    """The length that a stop had to exceed in a series."""
    longest_stop_ns: int = 0
    """The longest stop that began in ``period``, whether or not it is an outage."""

    @property
    def outage_ns(self) -> int:
        return total_ns(self.outages)

    @property
    def longest_outage_ns(self) -> int:
        return max((end - begin for begin, end in self.outages), default=0)


def availability(
    operations: Iterable[tuple[int, int, bool]],
    duration_ns: int,
    width_ns: int,
    until_ns: int | None = None,
    shortest_stop_ns: int = 0,
    nodes: ServingNodes | None = None,
    first_fault_ns: int | None = 0,
) -> Availability:
    """``operations``: (when it was due, when it ended, whether it succeeded). ``until_ns``: the final heal.

    By default, ``shortest_stop_ns`` follows from the operations. ``first_fault_ns`` is None in a run without faults.
    """
    ordered = sorted(operations)
    threshold_ns = _threshold_ns(ordered)
    load = [operation for operation in ordered if until_ns is None or operation[0] < until_ns]
    shortest_stop_ns = min(shortest_stop_ns or _shortest_stop_ns(load), threshold_ns)
    successes_ns = sorted(ended_ns for _, ended_ns, ok in ordered if ok)
    begin_ns = start_end_ns(ordered[0][0] if ordered else 0, successes_ns, first_fault_ns, until_ns)
    long_stops = []
    longest_stop_ns = 0
    for stop_ns, resumed_ns, longest_wait_ns in _stops(ordered, successes_ns, begin_ns):
        if until_ns is not None and stop_ns >= until_ns:
            break
        length_ns = resumed_ns - stop_ns
        # Up to the threshold, one request must have waited throughout. Otherwise the pause after each of a follower's
        # refusals would be a stop.
        is_long = length_ns > threshold_ns or longest_wait_ns > shortest_stop_ns
        if not is_long and longest_wait_ns <= longest_stop_ns:
            continue
        if nodes and nodes.kept_serving((stop_ns, resumed_ns), shortest_stop_ns):
            continue
        longest_stop_ns = max(longest_stop_ns, length_ns if is_long else longest_wait_ns)
        if is_long:
            long_stops.append((stop_ns, resumed_ns))
    outages = [stop for series in _series(long_stops) if total_ns(series) > threshold_ns for stop in series]
    end_ns = max((ended_ns for _, ended_ns, _ in ordered), default=0)
    if until_ns is not None:
        end_ns = max([begin_ns, min(end_ns, until_ns), *(end for _, end in outages)])
    limits_ns = (threshold_ns, shortest_stop_ns)
    return summarized(outages, (begin_ns, end_ns), successes_ns, duration_ns, width_ns, limits_ns, longest_stop_ns)


def start_end_ns(
    first_due_ns: int, successes_ns: Sequence[int], first_fault_ns: int | None, until_ns: int | None
) -> int:
    """When the cluster's start is over: at the first of the sorted successes, or at the first fault if that is earlier.

    A cluster that serves nothing before the final heal gets no time to start.
    """
    if not successes_ns or (until_ns is not None and successes_ns[0] >= until_ns):
        return first_due_ns
    started_ns = successes_ns[0] if first_fault_ns is None else min(successes_ns[0], first_fault_ns)
    return max(first_due_ns, started_ns)


def summarized(
    outages: Sequence[Period],
    period: Period,
    successes_ns: Iterable[int],
    duration_ns: int,
    width_ns: int,
    limits_ns: tuple[int, int],
    longest_stop_ns: int,
) -> Availability:
    """``limits_ns``: the length that a stop had to exceed, alone and in a series."""
    begin_ns, end_ns = period
    threshold_ns, shortest_stop_ns = limits_ns
    windows = range(max(1, (duration_ns + width_ns - 1) // width_ns))
    with_success = {min(ended_ns // width_ns, windows[-1]) for ended_ns in successes_ns}
    return Availability(
        width_ns=width_ns,
        tried=tuple(begin_ns < (window + 1) * width_ns and window * width_ns < end_ns for window in windows),
        succeeded=tuple(window in with_success for window in windows),
        share=1 - total_ns(outages) / (end_ns - begin_ns) if end_ns > begin_ns else None,
        outages=tuple(outages),
        period=period,
        threshold_ns=threshold_ns,
        shortest_stop_ns=shortest_stop_ns,
        longest_stop_ns=longest_stop_ns,
    )


def _threshold_ns(operations: Sequence[tuple[int, int, bool]]) -> int:
    """A system that is always slow is not always out. Unlike a quantile, its best latency does not grow with a backlog."""
    fast_ns = min((ended_ns - due_ns for due_ns, ended_ns, ok in operations if ok), default=0)
    return min(max(THRESHOLD_LATENCIES * fast_ns, MIN_THRESHOLD_NS), MAX_THRESHOLD_NS)


def _shortest_stop_ns(operations: Sequence[tuple[int, int, bool]]) -> int:
    """Stops that occur even at the best of times, as in a system that commits on a timer, are only latency."""
    successes = sorted((ended_ns, due_ns) for due_ns, ended_ns, ok in operations if ok)
    longest_ns = []
    stops_ns = []
    length_ns = 0
    for (before_ns, _), (ended_ns, due_ns) in pairwise(successes):
        stops_ns.append(ended_ns - max(before_ns, due_ns))
        length_ns += ended_ns - before_ns
        if len(stops_ns) >= STRETCH_SUCCESSES and length_ns >= STRETCH_NS:
            longest_ns.append(max(stops_ns))
            stops_ns.clear()
            length_ns = 0
    calm_ns = min(longest_ns, default=max(stops_ns, default=0))
    return max(CALM_STOP_FACTOR * calm_ns, MIN_STOP_NS)


def _stops(
    ordered: Sequence[tuple[int, int, bool]], successes_ns: Sequence[int], since_ns: int
) -> Iterator[tuple[int, int, int]]:
    """(begin, end, how long the oldest request that was open at its end had waited in it) of each stop.

    ``ordered`` is sorted by due time.
    """
    if not ordered:
        return
    dues_ns = [due_ns for due_ns, _, _ in ordered]
    latest_ends_ns = list(accumulate((ended_ns for _, ended_ns, _ in ordered), max))
    for before_ns, after_ns in pairwise([dues_ns[0] - 1, *successes_ns, latest_ends_ns[-1]]):
        if after_ns <= max(before_ns, since_ns):
            continue
        first = bisect_right(latest_ends_ns, before_ns)  # the first operation that had not ended when the gap began
        begin_ns = max(before_ns, dues_ns[first], since_ns)
        unanswered = bisect_left(latest_ends_ns, after_ns)  # the first one that waited until the gap ended
        yield begin_ns, after_ns, after_ns - max(begin_ns, dues_ns[unanswered])


def _series(stops: Iterable[Period]) -> list[list[Period]]:
    series: list[list[Period]] = []
    last_end_ns = 0
    for begin_ns, end_ns in stops:
        if not series or begin_ns - last_end_ns > SERIES_GAP_NS:
            series.append([])
        series[-1].append((begin_ns, end_ns))
        last_end_ns = end_ns
    return series


def quorum_availability(
    attempts: Sequence[Attempt],
    duration_ns: int,
    until_ns: int | None,
    shortest_stop_ns: int = 0,
    first_fault_ns: int | None = 0,
) -> Availability:
    counted = without_weak_reads(attempts, until_ns)
    operations = ((one.due_ns, one.ended_ns, one.ok) for one in counted)
    nodes = None
    if any(one.node != NO_NODE for one in counted):
        nodes = ServingNodes(Visit(one.due_ns, one.node, one.ended_ns, one.ok) for one in counted)
    width_ns = window_width_ns(duration_ns)
    return availability(operations, duration_ns, width_ns, until_ns, shortest_stop_ns, nodes, first_fault_ns)


def by_kind(
    operations: Iterable[Attempt],
    duration_ns: int,
    until_ns: int | None = None,
    shortest_stop_ns: int = 0,
    first_fault_ns: int | None = 0,
) -> dict[str, Availability]:
    """The availability of ``reads`` and of ``writes``, if there were any."""
    kinds: dict[str, list[Attempt]] = {"reads": [], "writes": []}
    for attempt in operations:
        kinds["reads" if attempt.is_read else "writes"].append(attempt)
    return {
        kind: quorum_availability(attempts, duration_ns, until_ns, shortest_stop_ns, first_fault_ns)
        for kind, attempts in kinds.items()
        if attempts
    }
