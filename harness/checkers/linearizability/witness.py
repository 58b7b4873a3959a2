"""The witness engine: a decided log *is* the order of operations, so it only needs to be verified. Vectorised.

The input is columns of register operations (kinds as in ``zones``) with their positions in the log. It checks that:
1. every completed operation that goes through the log is in it, each at its own position;
2. in log order, no operation returns before an earlier one was called;
3. replaying the log gives each read its result, and each compare-and-set its expected value;
4. reads that bypass the log (leases, followers) fit in. Each gets the lowest position that real time, its value and
   earlier reads allow, which is optimal because one read's position only sets lower bounds for the others.

A pass proves linearizability. A failure shows only that the log is not a witness;
``zones`` decides whether clients could notice.
"""

import heapq
from collections import defaultdict

import msgspec
import numpy as np
from numpy.typing import NDArray

from harness.checkers.linearizability.zones import CAS, NEVER, READ, WRITE, Columns, Ints

ABSENT = -1
LOCAL = -2


class _Span(msgspec.Struct):
    """A range of log positions, with both ends included."""

    first: int
    last: int


class WitnessFinding(msgspec.Struct):
    """The rule, and the operations (positions in the columns) that break it."""

    rule: str
    operations: tuple[int, ...]
    detail: str = ""


def check_witness(columns: Columns, place: Ints) -> WitnessFinding | None:
    """Returns None if the log is a legal order.

    ``place``: each operation's log position, ``ABSENT``, or ``LOCAL`` for a read that bypassed the log. Pending
    operations may be absent. Each compare-and-set is successful or pending, and a pending one in the log takes effect
    if the value fits.
    """
    done = columns.ret < NEVER
    missing = done & (place == ABSENT)
    if missing.any():
        return WitnessFinding("answer-without-place", (int(np.argmax(missing)),))
    logged = np.flatnonzero(place >= 0)
    order = logged[np.argsort(place[logged], kind="stable")]
    slots = place[order]
    twice = slots[1:] == slots[:-1]
    if twice.any():
        at = int(np.argmax(twice))
        return WitnessFinding("two-at-one-place", (int(order[at]), int(order[at + 1])))
    too_early = columns.ret[order[1:]] < np.maximum.accumulate(columns.call[order])[:-1]
    if too_early.any():
        at = int(np.argmax(too_early)) + 1
        return WitnessFinding("real-time-order", (int(order[at]), int(order[np.argmax(columns.call[order[:at]])])))
    return _replay(columns, place, order, done)


def _replay(columns: Columns, place: Ints, order: Ints, done: NDArray[np.bool_]) -> WitnessFinding | None:
    """Steps 3 and 4. ``order``: the logged operations in log order. ``done``: whether each operation completed."""
    key = columns.key_of[columns.cluster[order]]
    by_key = np.argsort(key, kind="stable")
    order = order[by_key]
    key = key[by_key]
    written = columns.kind[order] != READ
    initial = np.full(int(columns.key_of.max(initial=-1)) + 1, -1, np.int64)  # key -> the cluster of its initial value
    initial[columns.key_of[columns.initial]] = np.flatnonzero(columns.initial)
    pending_cas = (columns.kind[order] == CAS) & ~done[order]
    if pending_cas.any():
        _omit_unapplied(columns, order, key, written, initial)
    # The value before each operation is that of the latest write, if that is on the same key.
    latest_write = np.maximum.accumulate(np.where(written, np.arange(len(order)), -1))
    previous_write = np.concatenate(([-1], latest_write))[:-1]
    on_same_key = (previous_write >= 0) & (key[previous_write] == key)
    before = np.where(on_same_key, columns.cluster[order][previous_write], initial[key])
    return _wrong_answers(columns, order, before, done) or _place_local(columns, place, order[written])


def _omit_unapplied(columns: Columns, order: Ints, key: Ints, written: NDArray[np.bool_], initial: Ints) -> None:
    """Replay the writes, and clear ``written`` for each pending compare-and-set that finds another value."""
    current = initial.tolist()
    writes = np.flatnonzero(written)
    ops = order[writes]
    expected = np.where(columns.ret[ops] < NEVER, -1, columns.source[ops])  # -1: applies to any value
    rows = (column.tolist() for column in (writes, key[writes], expected, columns.cluster[ops]))
    for at, its_key, old, new in zip(*rows, strict=True):
        if old in (-1, current[its_key]):
            current[its_key] = new
        else:
            written[at] = False


def _wrong_answers(columns: Columns, order: Ints, before: Ints, done: NDArray[np.bool_]) -> WitnessFinding | None:
    kind = columns.kind[order]
    seen = np.where(kind == CAS, columns.source[order], columns.cluster[order])
    wrong = done[order] & (kind != WRITE) & (seen != before)
    if not wrong.any():
        return None
    at = int(np.argmax(wrong))
    return WitnessFinding("answer-differs", (int(order[at]),), f"the log holds value number {int(before[at])} there")


def _place_local(columns: Columns, place: Ints, writes: Ints) -> WitnessFinding | None:
    """Give each local read, in call order, the lowest position that fits."""
    local = np.flatnonzero(place == LOCAL)
    if not len(local):
        return None
    local = local[np.argsort(columns.call[local], kind="stable")]
    logged = np.flatnonzero(place >= 0)
    # A read follows all that had returned when it was called, and precedes all that was called after it had returned.
    by_ret = logged[np.argsort(columns.ret[logged])]
    by_call = logged[np.argsort(columns.call[logged])]
    highest = np.maximum.accumulate(np.append(-1, place[by_ret]))
    lowest = np.minimum.accumulate(np.append(place[by_call], NEVER)[::-1])[::-1]
    lows = highest[np.searchsorted(columns.ret[by_ret], columns.call[local], side="left")]
    highs = lowest[np.searchsorted(columns.call[by_call], columns.ret[local], side="right")]
    spans = _current_ranges(columns, place, writes)
    floor = -1
    in_flight: list[tuple[int, int]] = []  # a heap of (return, position) of the earlier local reads
    for at, low, high in zip(local.tolist(), lows.tolist(), highs.tolist(), strict=True):
        while in_flight and in_flight[0][0] < columns.call[at]:
            _, earlier_position = heapq.heappop(in_flight)
            floor = max(floor, earlier_position)
        low = max(low, floor)
        candidates = (max(span.first, low) for span in spans[int(columns.cluster[at])] if span.last >= low)
        position = next(candidates, high)
        if position >= high:
            return WitnessFinding("local-read", (at,), f"its value is not current at any position from {low} to {high}")
        heapq.heappush(in_flight, (int(columns.ret[at]), position))
    return None


def _current_ranges(columns: Columns, place: Ints, writes: Ints) -> dict[int, list[_Span]]:
    """Cluster -> the ranges of log positions after which its value is current."""
    initial = [(cluster, -1) for cluster in np.flatnonzero(columns.initial).tolist()]
    written = zip(columns.cluster[writes].tolist(), place[writes].tolist(), strict=True)
    spans: dict[int, list[_Span]] = defaultdict(list)
    open_span: dict[int, _Span] = {}
    for cluster, position in [*initial, *written]:
        key = int(columns.key_of[cluster])
        if key in open_span:
            open_span[key].last = position - 1
        open_span[key] = _Span(position, NEVER)
        spans[cluster].append(open_span[key])
    return spans
