"""The witness engine: a decided log *is* the order of operations, so it only needs to be verified. Vectorised.

The input is register operations as ``zones.Columns``, in which a *cluster* is the number of a (key, value) pair. An
operation has a *position* in the columns, and a *place* in the log. The engine checks that:
1. every completed operation that goes through the log is in it, each at its own place;
2. in log order, no operation returns before an earlier one was called;
3. replaying the log gives each read its result, and each compare-and-set its expected value;
4. *local* reads, which bypass the log (leases, followers), fit in. Each gets the lowest place that real time, its value
   and earlier reads allow, which is optimal because one read's place only sets lower bounds for the others.

A pass proves linearizability. A failure shows only that the log is not a witness; ``zones`` decides whether clients
could notice.
"""

import heapq
from collections import defaultdict

import msgspec
import numpy as np

from harness.checkers.linearizability.zones import CAS, NEVER, READ, WRITE, Columns, Flags, Ints

ABSENT = -1
LOCAL = -2
_BEFORE_LOG = -1
"""The place of the initial values."""
_NONE = -1


class _Span(msgspec.Struct):
    """A range of log places, with both ends included."""

    first: int
    last: int


class WitnessFinding(msgspec.Struct):
    """The rule, and the operations (positions in the columns) that break it."""

    rule: str
    operations: tuple[int, ...]
    detail: str = ""


def check_witness(columns: Columns, place: Ints) -> WitnessFinding | None:
    """Returns None if the log is a legal order.

    ``place``: each operation's log place, ``ABSENT``, or ``LOCAL`` for a read that bypassed the log. Pending
    operations may be absent. Each compare-and-set is successful or pending, and a pending one in the log takes effect
    if the value fits.
    """
    missing = (columns.ret < NEVER) & (place == ABSENT)
    if missing.any():
        return WitnessFinding("answer-without-place", (int(np.argmax(missing)),))
    logged = np.flatnonzero(place >= 0)  # neither ABSENT nor LOCAL
    log = logged[np.argsort(place[logged], kind="stable")]
    finding = _shared_place(place, log) or _against_real_time(columns, log)
    if finding:
        return finding
    replay = _Replay(columns, log)
    return replay.wrong_answer() or _misplaced_local_read(columns, place, log, replay.writes())


def _shared_place(place: Ints, log: Ints) -> WitnessFinding | None:
    """Here and below, ``log`` holds the positions of the logged operations, sorted by place."""
    same_as_next = np.diff(place[log]) == 0
    if not same_as_next.any():
        return None
    index = int(np.argmax(same_as_next))
    return WitnessFinding("two-at-one-place", (int(log[index]), int(log[index + 1])))


def _against_real_time(columns: Columns, log: Ints) -> WitnessFinding | None:
    calls = columns.call[log]
    latest_call = np.maximum.accumulate(calls)
    next_is_too_early = columns.ret[log[1:]] < latest_call[:-1]
    if not next_is_too_early.any():
        return None
    returned = int(np.argmax(next_is_too_early)) + 1
    called = int(np.argmax(calls[:returned]))
    return WitnessFinding("real-time-order", (int(log[returned]), int(log[called])))


class _Replay:
    """The log, replayed key by key. ``ops``, ``key``, ``kind``, ``completed`` and ``is_write`` are parallel arrays."""

    def __init__(self, columns: Columns, log: Ints) -> None:
        self.columns = columns
        key = columns.key_of[columns.cluster[log]]
        by_key = np.argsort(key, kind="stable")
        self.ops = log[by_key]
        self.key = key[by_key]
        self.kind = columns.kind[self.ops]
        self.completed = columns.ret[self.ops] < NEVER
        self.initial = np.full(int(columns.key_of.max(initial=0)) + 1, _NONE, np.int64)
        """Key -> the cluster of its initial value."""
        self.initial[columns.key_of[columns.initial]] = np.flatnonzero(columns.initial)
        self.is_write = self._find_writes()

    def _find_writes(self) -> Flags:
        """Which operations set their key: all except reads, and pending compare-and-sets that find another value."""
        is_write: Flags = self.kind != READ
        is_pending_cas = (self.kind == CAS) & ~self.completed
        if not is_pending_cas.any():
            return is_write
        # The outcome of each depends on the earlier ones, so this needs a loop.
        current = self.initial.tolist()
        indexes = np.flatnonzero(is_write)
        ops = self.ops[indexes]
        rows = zip(
            indexes.tolist(),
            self.key[indexes].tolist(),
            is_pending_cas[indexes].tolist(),
            self.columns.source[ops].tolist(),
            self.columns.cluster[ops].tolist(),
            strict=True,
        )
        for index, key, may_fail, expected, new in rows:
            if may_fail and current[key] != expected:
                is_write[index] = False
            else:
                current[key] = new
        return is_write

    def writes(self) -> Ints:
        return self.ops[self.is_write]

    def wrong_answer(self) -> WitnessFinding | None:
        """Find a read or compare-and-set that saw another value than the previous write to its key."""
        cluster = self.columns.cluster[self.ops]
        latest_write = np.maximum.accumulate(np.where(self.is_write, np.arange(len(self.ops)), _NONE))
        previous_write = np.concatenate(([_NONE], latest_write))[:-1]
        on_same_key = (previous_write != _NONE) & (self.key[previous_write] == self.key)
        current = np.where(on_same_key, cluster[previous_write], self.initial[self.key])
        seen = np.where(self.kind == CAS, self.columns.source[self.ops], cluster)
        wrong = self.completed & (self.kind != WRITE) & (seen != current)
        if not wrong.any():
            return None
        index = int(np.argmax(wrong))
        detail = f"the log holds value number {int(current[index])} there"
        return WitnessFinding("answer-differs", (int(self.ops[index]),), detail)


def _misplaced_local_read(columns: Columns, place: Ints, log: Ints, writes: Ints) -> WitnessFinding | None:
    """Give each local read, in call order, the lowest place that fits. A read at place p runs just after entry p."""
    reads = np.flatnonzero(place == LOCAL)
    if not len(reads):
        return None
    reads = reads[np.argsort(columns.call[reads], kind="stable")]
    lows = _highest_place_returned_before(columns.call[reads], columns, place, log)
    highs = _lowest_place_called_after(columns.ret[reads], columns, place, log)
    spans = _current_ranges(columns, place, writes)
    highest_returned_read = _BEFORE_LOG
    in_flight: list[tuple[int, int]] = []  # a heap of (return time, place) of the earlier local reads
    for read, low, high in zip(reads.tolist(), lows.tolist(), highs.tolist(), strict=True):
        while in_flight:
            returned, its_place = in_flight[0]
            if returned >= columns.call[read]:
                break
            heapq.heappop(in_flight)
            highest_returned_read = max(highest_returned_read, its_place)
        low = max(low, highest_returned_read)
        candidates = (max(span.first, low) for span in spans[int(columns.cluster[read])] if span.last >= low)
        chosen = next(candidates, None)
        if chosen is None or chosen >= high:
            detail = f"its value is not current at any position from {low} to {high}"
            return WitnessFinding("local-read", (read,), detail)
        heapq.heappush(in_flight, (int(columns.ret[read]), chosen))
    return None


def _highest_place_returned_before(times: Ints, columns: Columns, place: Ints, log: Ints) -> Ints:
    by_return = log[np.argsort(columns.ret[log])]
    highest_of_first_n = np.maximum.accumulate(np.append(_BEFORE_LOG, place[by_return]))
    returned_count = np.searchsorted(columns.ret[by_return], times, side="left")
    return highest_of_first_n[returned_count]


def _lowest_place_called_after(times: Ints, columns: Columns, place: Ints, log: Ints) -> Ints:
    by_call = log[np.argsort(columns.call[log])]
    latest_first = np.append(place[by_call], NEVER)[::-1]
    lowest_after_first_n = np.minimum.accumulate(latest_first)[::-1]
    called_count = np.searchsorted(columns.call[by_call], times, side="right")
    return lowest_after_first_n[called_count]


def _current_ranges(columns: Columns, place: Ints, writes: Ints) -> dict[int, list[_Span]]:
    """Cluster -> the ranges of log places after which its value is current."""
    initial = [(cluster, _BEFORE_LOG) for cluster in np.flatnonzero(columns.initial).tolist()]
    written = zip(columns.cluster[writes].tolist(), place[writes].tolist(), strict=True)
    spans: dict[int, list[_Span]] = defaultdict(list)
    open_span: dict[int, _Span] = {}
    for cluster, written_at in [*initial, *written]:
        key = int(columns.key_of[cluster])
        if key in open_span:
            open_span[key].last = written_at - 1
        open_span[key] = _Span(written_at, NEVER)
        spans[cluster].append(open_span[key])
    return spans
