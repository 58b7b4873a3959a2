"""One register at a weak consistency level: its reads and writes, and the checks that need no order of the writes.

Every read has a *source*: the write whose value it returned. A compare-and-set is a read and, if it succeeded, a write.
A write with an unknown outcome counts only if it is the source of a read. Reads and writes are identified by their
*positions* in the list of operations. ``register_orders.py`` has the levels that depend on the order within sessions.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator
from itertools import accumulate, chain, islice
from typing import Any

from harness.checkers.linearizability.history import UNKNOWN, Op, show
from harness.checkers.linearizability.models.invariant import RuleViolation
from harness.checkers.linearizability.registers import Not, tombstone

INITIAL = -1
"""The source of reads of the initial value."""


class _AcknowledgedWrites:
    """Finds, by binary search, the write that a fresh read must not miss."""

    def __init__(self, writes: Iterable[Op]) -> None:
        by_end = sorted((write for write in writes if not write.pending), key=lambda write: write.ret)
        self._ends = [write.ret for write in by_end]
        self._newest_so_far = list(accumulate(by_end, _begun_later))

    def newest_before(self, read: Op) -> Op | None:
        """The last write to begin, among those that ended before the read began.

        If any of those began after the read's source had ended, this one did, so it is the only one to compare with.
        """
        ended = bisect_left(self._ends, read.call)
        return self._newest_so_far[ended - 1] if ended else None


def _begun_later(first: Op, second: Op) -> Op:
    return first if first.call > second.call else second


class RegisterHistory:
    """``ops`` are in call order. Checks raise RuleViolation."""

    def __init__(self, ops: list[Op], init: Any) -> None:
        self.ops = ops
        self.init = init
        self.wrote: dict[int, Any] = {INITIAL: init}
        """Position -> the value written."""
        self.read: dict[int, Any] = {}
        """Position -> the value read; a ``Not`` if a failed compare-and-set did not report what it found."""
        for position, op in enumerate(ops):
            if op.f == "cas":
                self._add_compare_and_set(position, op)
            elif op.f != "read":
                self.wrote[position] = op.value if op.f == "write" else tombstone(op.value)
            elif op.result is not UNKNOWN:
                self.read[position] = op.result
        self.client_writes = [write for write in self.wrote if write != INITIAL]
        self._all_writes = list(self.wrote)
        self._calls = [op.call for op in ops]
        self._writes_of: dict[Any, list[int]] = {}
        for position, value in self.wrote.items():
            self._writes_of.setdefault(value, []).append(position)
        for position, value in self.read.items():
            if value == () and () not in self._writes_of:
                self.read[position] = None  # as the linearizable model reads an empty list

    def _add_compare_and_set(self, position: int, op: Op) -> None:
        """One without a reply matters only if it succeeded, so assume that it did."""
        expected, new = op.value
        applied, found = (True, None) if op.result is UNKNOWN else op.result
        if applied:
            self.read[position] = expected
            self.wrote[position] = new
        elif found == expected:
            raise RuleViolation("garbage-read", f"{show(op)} failed although it found the expected value", op)
        else:
            self.read[position] = Not(frozenset({expected})) if found is UNKNOWN else found

    def possible_sources(self, read: int) -> Iterator[int]:
        """The writes that match the read: those that began before it ended, latest first, and then the others."""
        value = self.read[read]
        writes = self._all_writes if isinstance(value, Not) else self._writes_of.get(value, [])
        first_later_op = bisect_right(self._calls, self.ops[read].ret)
        split = bisect_left(writes, first_later_op)
        for index in chain(reversed(range(split)), range(split, len(writes))):
            write = writes[index]
            is_excluded = isinstance(value, Not) and self.wrote[write] in value.values
            if write != read and not is_excluded:
                yield write

    def is_ambiguous(self) -> bool:
        """Whether some read has several possible sources."""
        return any(len(list(islice(self.possible_sources(read), 2))) > 1 for read in self.read)

    def garbage_read(self, read: int) -> RuleViolation:
        return RuleViolation("garbage-read", f"no write explains {show(self.ops[read])}", self.ops[read])

    def check_reads(self, *, fresh: bool) -> None:
        """Check that every read has a source.

        With ``fresh``, the source must have begun before the read ended, and not have been replaced when the read
        began.
        """
        ops = self.ops
        acknowledged = _AcknowledgedWrites(ops[write] for write in self.client_writes)
        impossible: set[int] = set()  # pending compare-and-sets that cannot have found the expected value

        def has_source(read: int) -> bool:
            newest = acknowledged.newest_before(ops[read])
            for write in self.possible_sources(read):
                if write not in impossible and (not fresh or self._is_fresh(write, read, newest)):
                    return True
            return False

        # Ruling out one pending compare-and-set may take the only source of another, so repeat.
        unknown = [read for read in self.read if ops[read].pending]
        while more := {read for read in unknown if not has_source(read)} - impossible:
            impossible |= more
        for read in self.read:
            if not ops[read].pending and not has_source(read):
                missed = acknowledged.newest_before(ops[read]) if fresh else None
                raise self._unexplained(read, impossible, missed)

    def _is_fresh(self, write: int, read: int, newest: Op | None) -> bool:
        """``newest``: the newest write that was acknowledged before the read."""
        if write == INITIAL:
            return newest is None
        began_in_time = self.ops[write].call <= self.ops[read].ret
        was_replaced = newest is not None and self.ops[write].ret < newest.call
        return began_in_time and not was_replaced

    def _unexplained(self, read: int, impossible: set[int], newer: Op | None) -> RuleViolation:
        """The violation for a read without a source. ``newer`` is the write that it should have seen."""
        op = self.ops[read]
        write = next((candidate for candidate in self.possible_sources(read) if candidate not in impossible), None)
        if write is None:
            return self.garbage_read(read)
        if newer is None or (write != INITIAL and self.ops[write].call > op.ret):
            source = self.ops[write]
            return RuleViolation("future-read", f"{show(op)} ended before {show(source)} began", op, source)
        why = f"{show(op)} began after {show(newer)} had ended, but returned an older value"
        older = [] if write == INITIAL else [self.ops[write]]
        return RuleViolation("stale-read", why, *older, newer, op)

    def check_converged(self, final: list[Op]) -> None:
        """Check that the final reads agree, and that none returns the initial value after an acknowledged write.

        A write that was still in flight may take effect between them.
        """
        writes = [self.ops[write] for write in self.client_writes]
        began = min(read.call for read in final)
        in_flight_values = {self.wrote[write] for write in self.client_writes if self.ops[write].ret >= began}
        read_by_value = {self.read[self.ops.index(read)]: read for read in final}
        acknowledged = [write for write in writes if write.ret < began]
        nobody_wrote_init = self._writes_of[self.init] == [INITIAL]
        if acknowledged and self.init in read_by_value and nobody_wrote_init:
            write = acknowledged[-1]
            read = read_by_value[self.init]
            raise RuleViolation("lost-write", f"{show(write)} is missing from the final {show(read)}", write, read)
        differing = [read for value, read in read_by_value.items() if value not in in_flight_values]
        if len(differing) > 1:
            why = f"the final reads disagree: {show(differing[0])}, but {show(differing[1])}"
            raise RuleViolation("not-converged", why, *differing[:2])
