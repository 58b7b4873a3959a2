"""Watches: every watcher of a key sees all its changes, once, in the same order.

A watcher returns the list of values, or of ``[revision value]``, that it saw. The rules apply to values written once.

Rules
* linearizability/phantom: a watcher sees only values that were written, and not refused.
* linearizability/seen-twice: a watcher sees each write at most once.
* linearizability/missed: a watcher skips no write between two that it saw. It also sees each write that began after
  the watch did, unless the watch ended while the key was still being written.
* linearizability/revisions: the revisions that a watcher sees increase.
* linearizability/order: a watcher sees a write after those that ended before it began.
* linearizability/two-orders: all watchers see the writes in one order.
"""

import bisect
from collections import Counter
from functools import partial
from itertools import accumulate, pairwise
from typing import Any

from harness.checkers.linearizability.history import History, Op, by_key, show_value
from harness.checkers.linearizability.models.invariant import InvariantModel, RuleViolation


class Watch(InvariantModel):
    name = "watch"
    about = "write, and watch (the values seen, in order, or [revision value]): all of them, once, in one order"
    functions = frozenset({"read", "write", "watch"})
    keyed = True

    def examine(self, history: History) -> tuple[str, dict[str, Any]] | None:
        count = complete = 0
        for key, ops in by_key(history.ops).items():
            failed = {op.value: op for op in history.failed if op.key == key and op.f == "write"}
            watched = _WatchedKey(key, [op for op in ops if op.f == "write"], failed)
            for op in ops:
                if op.f == "watch" and isinstance(op.result, tuple):
                    watched.check_watcher(op)
                    count += 1
                    if watched.is_complete(op):
                        complete += 1
        if not _saw_changes(history):
            return None
        return f"{count} watchers saw changes in one order and without gaps; {complete} of them saw every write", {}


def _saw_changes(history: History) -> bool:
    return any(op.f == "watch" and isinstance(op.result, tuple) and op.result for op in history.ops)


class _WatchedKey:
    """The writes of one key, and the order in which the watchers so far saw them. Repeated values prove no order."""

    def __init__(self, key: Any, writes: list[Op], failed: dict[Any, Op]) -> None:
        times = Counter(op.value for op in writes)
        self.key = key
        self.failed = failed
        self.writes = {op.value: op for op in writes}
        self.repeated = {value for value, count in times.items() if count > 1}
        self.successor: dict[Any, tuple[Any, Op]] = {}
        self.predecessor: dict[Any, tuple[Any, Op]] = {}
        """Value -> (its successor or predecessor, the watch that saw that)."""
        once = [op for op in writes if op.value not in self.repeated and not op.pending]
        self.by_call = sorted(once, key=lambda op: op.call)
        self.calls = [op.call for op in self.by_call]
        self.first_returned = list(accumulate(reversed(self.by_call), partial(min, key=lambda op: op.ret)))[::-1]
        """``first_returned[i]`` is the write that returned first among ``by_call[i:]``."""
        self.last_returned = max((op.ret for op in once), default=0)

    def check_watcher(self, watch: Op) -> None:
        """Check one watcher's result. Raises RuleViolation."""
        known: set[Any] = set()
        values = self._values(watch)
        for value in values:
            if value not in self.writes:
                others = [self.failed[value]] if value in self.failed else []
                why = "whose write failed" if others else "which nobody wrote"
                raise RuleViolation("phantom", f"{show_value(value)} was seen, {why}", watch, *others, key=self.key)
            if value in known and value not in self.repeated:
                raise RuleViolation("seen-twice", f"{show_value(value)} was seen twice", watch, key=self.key)
            known.add(value)
        for before, after in pairwise(values):
            if before not in self.repeated and after not in self.repeated:
                self._check_agreement(watch, before, after)
                self._check_real_time(watch, before, after)
        self._check_ends(watch, known)

    def is_complete(self, watch: Op) -> bool:
        seen = set(self._values(watch))
        return all(op.pending or value in seen for value, op in self.writes.items())

    def _check_ends(self, watch: Op, seen: set[Any]) -> None:
        """Check for writes that are missing before the first value seen, or after the last.

        A watch covers the writes that began after its call or, if it replays older ones, after one of those returned.
        Events may lag, so such a write is due only if the watcher saw a later one, or outlasted all writes.
        """
        writes = [self.writes[value] for value in seen - self.repeated]
        subscribed = min([watch.call, *(write.ret for write in writes)])
        latest_call = max((write.call for write in writes), default=subscribed)
        for position in range(bisect.bisect_right(self.calls, subscribed), len(self.calls)):
            write = self.by_call[position]
            if write.call > watch.ret:
                break
            is_due = write.ret < latest_call or self.last_returned < watch.ret
            if is_due and write.value not in seen:
                why = f"a watcher never saw {show_value(write.value)}, which was written after its starting point"
                raise RuleViolation("missed", why, watch, write, key=self.key)

    def _values(self, watch: Op) -> list[Any]:
        """The values in the order seen, without their revisions if they have any."""
        seen = watch.result
        if not all(isinstance(item, tuple) and len(item) == 2 and isinstance(item[0], int) for item in seen):
            return list(seen)
        for (revision, _), (later, value) in pairwise(seen):
            if later <= revision:
                why = f"revision {later} ({show_value(value)}) was seen after revision {revision}"
                raise RuleViolation("revisions", why, watch, key=self.key)
        return [value for _, value in seen]

    def _check_agreement(self, watch: Op, before: Any, after: Any) -> None:
        """Record that the two values were consecutive, and check that no earlier watcher disagrees."""
        for table, one, other, side in (
            (self.successor, before, after, "after"),
            (self.predecessor, after, before, "before"),
        ):
            found, by = table.setdefault(one, (other, watch))
            if found != other:
                why = (
                    f"watchers disagree on the value right {side} {show_value(one)}: one saw {show_value(found)}, "
                    f"another saw {show_value(other)}"
                )
                raise RuleViolation("two-orders", why, watch, by, key=self.key)

    def _check_real_time(self, watch: Op, before: Any, after: Any) -> None:
        """Check that two consecutive values can have been written in this order, with no write between them."""
        first = self.writes[before]
        second = self.writes[after]
        if second.ret < first.call:
            written = f"{show_value(after)} was written before {show_value(before)}"
            why = f"{written}, but a watcher saw them in the opposite order"
            raise RuleViolation("order", why, watch, second, first, key=self.key)
        at = bisect.bisect_right(self.calls, first.ret)
        if at < len(self.first_returned) and self.first_returned[at].ret < second.call:
            missed = self.first_returned[at]
            between = f"between {show_value(before)} and {show_value(after)}"
            why = f"a watcher missed {show_value(missed.value)}, which was written {between}"
            raise RuleViolation("missed", why, watch, missed, key=self.key)
