"""Tells the calls of one step apart, so that a fault can find one of them again when the work is repeated.

A snapshot writes a header, a body and a footer, each with its own error handling. All three are the same step.
"""

from collections import Counter
from typing import NamedTuple

from nemesis.triggers.sites import FILE

LAST = "last call"
LAST_IN_A_ROW = "last call in a row"
LAST_GROWING = "last call that needs space"
"""Its mark counts only such calls, as the trigger of a full disk does."""
AFTER_SMALL_WRITE = "call after a small write"
"""A rarer kind of request, such as a delete, may have its own code for the sync."""
MAX_PREDECESSORS = 4


class Call(NamedTuple):
    step: str = ""
    size: int = 0


class Mark(NamedTuple):
    """How to recognize a call before it runs: by the step before it, or else by its size, or else by its position."""

    position: int
    """Among all calls of its step, from 1."""
    previous: str = ""
    size: int = 0
    nth: int = 1
    """Among the calls that fit."""
    seen: int = 1
    """In how many surveys."""
    max_previous_size: int = 0
    """0 if any size fits."""

    def fits(self, previous: Call, size: int) -> bool:
        if 0 < self.max_previous_size < previous.size:
            return False
        return previous.step == self.previous if self.previous else size == self.size

    def updated(self, newer: Mark) -> Mark:
        """A size that varies does not identify the call."""
        size = self.size if self.size == newer.size else 0
        return newer._replace(size=size, seen=self.seen + newer.seen)


class Marks:
    """Follows the calls of one step."""

    def __init__(self, step: str) -> None:
        self._step = step
        operation, _, path = step.partition(" ")
        self._write_step = f"{FILE}write {path}" if operation == f"{FILE}sync" else None
        self._sizes: Counter[int] = Counter()
        self._first_after: dict[str, Mark] = {}
        self._last = Mark(0)
        self._last_in_a_row: Mark | None = None
        """The end of the first series of calls with no other step between them."""
        self._growing_sizes: Counter[int] = Counter()
        self._last_growing = Mark(0)
        self._synced_writes: Counter[Call] = Counter()
        """For a sync: the writes to its file that came just before it."""

    def add(self, previous: Call, size: int, *, needs_space: bool) -> None:
        self._sizes[size] += 1
        call = Mark(self._last.position + 1, size=size, nth=self._sizes[size])
        if previous.step not in self._first_after and len(self._first_after) < MAX_PREDECESSORS:
            self._first_after[previous.step] = Mark(call.position, previous.step)
        if previous.step == self._step and self._last_in_a_row in (None, self._last):
            self._last_in_a_row = call
        if needs_space:
            self._growing_sizes[size] += 1
            self._last_growing = Mark(self._last_growing.position + 1, size=size, nth=self._growing_sizes[size])
        if previous.step == self._write_step:
            self._synced_writes[previous] += 1
        self._last = call

    def by_name(self) -> dict[str, Mark]:
        """The calls that stand out, other than the first."""
        named = {LAST_IN_A_ROW: self._last_in_a_row}
        named |= {f"call after {previous}": mark for previous, mark in self._first_after.items()}
        named[LAST] = self._last
        by_position: dict[int, tuple[str, Mark]] = {}
        for name, mark in named.items():
            if mark is not None and mark.position > 1:
                by_position.setdefault(mark.position, (name, mark))
        marks = dict(by_position.values())
        if self._last_growing.position > 1:
            marks[LAST_GROWING] = self._last_growing
        if mark := self._after_small_write():
            marks[AFTER_SMALL_WRITE] = mark
        return marks

    def _after_small_write(self) -> Mark | None:
        """Sizes vary with the keys, so a write is small if it is closer to the smallest than to the usual one."""
        if not self._synced_writes:
            return None
        [(usual, _)] = self._synced_writes.most_common(1)
        smallest = min(self._synced_writes)
        if smallest == usual:
            return None
        return Mark(1, usual.step, max_previous_size=(smallest.size + usual.size - 1) // 2)
