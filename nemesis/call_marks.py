"""Tells the calls of one step apart, so that a fault can find one of them again when the work is repeated.

A snapshot writes a header, a body and a footer, each with its own error handling. All three are the same step.
"""

from collections import Counter
from typing import NamedTuple

LAST = "last call"
LAST_IN_A_ROW = "last call in a row"
MAX_PREDECESSORS = 4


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

    def fits(self, previous: str, size: int) -> bool:
        return previous == self.previous if self.previous else size == self.size

    def updated(self, newer: "Mark") -> "Mark":
        """A size that varies does not identify the call."""
        size = self.size if self.size == newer.size else 0
        return newer._replace(size=size, seen=self.seen + newer.seen)


class Marks:
    """Follows the calls of one step."""

    def __init__(self, step: str) -> None:
        self._step = step
        self._sizes: Counter[int] = Counter()
        self._first_after: dict[str, Mark] = {}
        self._last = Mark(0)
        self._last_in_a_row: Mark | None = None
        """The end of the first series of calls with no other step between them."""

    def add(self, previous: str, size: int) -> None:
        self._sizes[size] += 1
        call = Mark(self._last.position + 1, size=size, nth=self._sizes[size])
        if previous not in self._first_after and len(self._first_after) < MAX_PREDECESSORS:
            self._first_after[previous] = Mark(call.position, previous)
        if previous == self._step and self._last_in_a_row in (None, self._last):
            self._last_in_a_row = call
        self._last = call

    def by_name(self) -> dict[str, Mark]:
        """The calls that stand out, other than the first. Each has one name."""
        named = {LAST_IN_A_ROW: self._last_in_a_row}
        named |= {f"call after {previous}": mark for previous, mark in self._first_after.items()}
        named[LAST] = self._last
        by_position: dict[int, tuple[str, Mark]] = {}
        for name, mark in named.items():
            if mark is not None and mark.position > 1:
                by_position.setdefault(mark.position, (name, mark))
        return dict(by_position.values())
