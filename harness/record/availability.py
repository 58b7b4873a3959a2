"""Availability: how well clients were served over time. The checker and all reports share this definition.

The run is divided into windows of equal width. A window *counts* if an operation was pending in it, and it begins
before both the scheduled start of the last operation and the final heal. It is *available* if an operation succeeded in
it. An *outage* is a sequence of windows that count and are not available.
"""

from collections.abc import Iterable
from itertools import accumulate, pairwise
from statistics import median_low
from typing import Any

import msgspec

MAX_WINDOWS = 120
GAPS_PER_WINDOW = 7
"""A window should span this many typical gaps between two successes."""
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


def window_width_ns(duration_ns: int) -> int:
    """A round width (1, 2 or 5 times a power of ten, at least 1 ms) that cuts the run into 48 to 120 windows."""
    decade = 1_000_000
    while True:
        for width in (decade, 2 * decade, 5 * decade):
            if duration_ns <= width * MAX_WINDOWS:
                return width
        decade *= 10


class Availability(msgspec.Struct, frozen=True):
    """Windows of equal width from time 0."""

    width_ns: int
    tried: tuple[bool, ...]
    """Whether each window counts."""
    succeeded: tuple[bool, ...]
    share: float | None
    """The share of available windows among those that count; None if none counts."""
    outages: tuple[tuple[int, int], ...]
    """(begin, end) in ns."""

    @property
    def outage_ns(self) -> int:
        return sum(end - begin for begin, end in self.outages)

    @property
    def longest_outage_ns(self) -> int:
        return max((end - begin for begin, end in self.outages), default=0)


def availability(
    operations: Iterable[tuple[int, int, bool]], duration_ns: int, width_ns: int, until_ns: int | None = None
) -> Availability:
    """``operations``: (when it was due, when it ended, whether it succeeded), in ns since the run began.

    Windows that begin after ``until_ns``, the final heal, do not count.
    """
    windows = max(1, (duration_ns + width_ns - 1) // width_ns)
    pending_change = [0] * (windows + 1)  # its running sum is the number of operations pending in each window
    succeeded = [False] * windows
    last_ns = 0
    for intended_ns, ended_ns, ok in operations:
        last_ns = max(last_ns, intended_ns)
        ended = _window(ended_ns, width_ns, windows)
        pending_change[_window(intended_ns, width_ns, windows)] += 1
        pending_change[ended + 1] -= 1
        if ok:
            succeeded[ended] = True
    if until_ns is not None:
        last_ns = min(last_ns, until_ns)
    last_window = last_ns // width_ns
    tried = [pending > 0 and window <= last_window for window, pending in enumerate(accumulate(pending_change[:-1]))]
    counted = sum(tried)
    unavailable = [window for window in range(windows) if tried[window] and not succeeded[window]]
    share = (counted - len(unavailable)) / counted if counted else None
    return Availability(width_ns, tuple(tried), tuple(succeeded), share, _outages(unavailable, width_ns, duration_ns))


def _outages(unavailable: list[int], width_ns: int, duration_ns: int) -> tuple[tuple[int, int], ...]:
    """Merge consecutive windows into periods."""
    outages: list[tuple[int, int]] = []
    previous = None
    for window in unavailable:
        begin_ns = window * width_ns
        end_ns = min(begin_ns + width_ns, duration_ns)
        if previous == window - 1:
            begin_ns, _ = outages.pop()
        outages.append((begin_ns, end_ns))
        previous = window
    return tuple(outages)


def by_kind(
    operations: Iterable[tuple[int, int, bool, bool]], duration_ns: int, until_ns: int | None = None
) -> dict[str, Availability]:
    """The availability of ``reads`` and of ``writes``, if there were any.

    ``operations``: as for ``availability``, plus whether each is a read. Under a light load the windows are wider, so
    that a healthy system rarely has one without a success.
    """
    kinds: dict[str, list[tuple[int, int, bool]]] = {"reads": [], "writes": []}
    for intended_ns, ended_ns, ok, reads in operations:
        kinds["reads" if reads else "writes"].append((intended_ns, ended_ns, ok))
    needed_ns = max(_needed_width_ns(ops, until_ns or duration_ns) for ops in kinds.values())
    needed_ns = min(needed_ns, duration_ns // 20)  # leave enough windows to show an outage
    # To get a round width of at least ``needed_ns``, ask for that of a run with MAX_WINDOWS such windows.
    width_ns = window_width_ns(max(duration_ns, needed_ns * MAX_WINDOWS))
    return {
        kind: availability(ops, duration_ns, width_ns, _recovered_ns(ops, until_ns))
        for kind, ops in kinds.items()
        if ops
    }


def _needed_width_ns(operations: list[tuple[int, int, bool]], until_ns: int) -> int:
    successes_ns = sorted(ended_ns for _, ended_ns, ok in operations if ok and ended_ns <= until_ns)
    gaps_ns = [after - before for before, after in pairwise(successes_ns)]
    return GAPS_PER_WINDOW * median_low(gaps_ns) if gaps_ns else 0


def _recovered_ns(operations: list[tuple[int, int, bool]], healed_ns: int | None) -> int | None:
    """The first success after the final heal. Windows count until then, so a lasting outage is measured in full."""
    if healed_ns is None:
        return None
    return min((ended_ns for _, ended_ns, ok in operations if ok and ended_ns >= healed_ns), default=None)


def _window(time_ns: int, width_ns: int, windows: int) -> int:
    return max(0, min(time_ns // width_ns, windows - 1))
