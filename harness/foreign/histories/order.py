"""Decide the order of events if their times, indexes and line order disagree.

If two of the three agree, their order is used. If only two exist, times or indexes override line order.
A note reports which order was used.
"""

import itertools
import math
from collections.abc import Iterable, Iterator
from typing import Any, Literal

from harness.foreign.histories.events import NEMESIS, Event
from harness.foreign.histories.pairing import Block, Clock

Order = Literal["auto", "time", "index", "lines"]


class _Column:
    """What is known so far about the times, or the indices, of a file's events."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.is_complete = True
        """Whether every event of a client has such a number. Those of the nemesis need none."""
        self.ascends = True
        """Whether the numbers agree with the order of the lines."""
        self.must_repeat = False
        """Whether the numbers of some block span too small a range to be distinct."""
        self._last: float = -math.inf

    @property
    def contradicts_lines(self) -> bool:
        return self.is_complete and not self.ascends

    def extend(self, numbers: list[Any], events: list[Event]) -> int | None:
        """Add the number of each event. If the column first descends here, return that event's position."""
        if None in numbers:
            lacking = (event for event, number in zip(events, numbers, strict=True) if number is None)
            self.is_complete = all(event.process == NEMESIS for event in lacking)
            return None
        if not self.ascends:
            return None
        previous = self._last
        self._last = numbers[-1]
        if numbers[-1] - numbers[0] + 1 < len(numbers):
            self.must_repeat = True
        if numbers[0] >= previous and sorted(numbers) == numbers:  # much faster than comparing pairs
            return None
        self.ascends = False
        descends = [later < earlier for earlier, later in itertools.pairwise([previous, *numbers])]
        return descends.index(True)


class OrderTracker:
    """Tracks whether all events have a time and an index, and whether these ascend with the lines."""

    def __init__(self) -> None:
        self.times = _Column("times")
        self.indices = _Column("indices")
        self.first_inversion = ""
        """A message that says where the order first ran backwards."""

    def watch(self, blocks: Iterable[Block]) -> Iterator[Block]:
        for block in blocks:
            self.add(block)
            yield block

    def add(self, block: Block) -> None:
        if not block.events:
            return
        if self.times.is_complete:
            self._extend(self.times, [event.time for event in block.events], block)
        if self.indices.is_complete:
            self._extend(self.indices, [event.index for event in block.events], block)

    def _extend(self, column: _Column, numbers: list[Any], block: Block) -> None:
        descent = column.extend(numbers, block.events)
        if descent is not None and not self.first_inversion:
            line = block.line + descent if block.line else block.events[descent].line
            self.first_inversion = f"line {line}: the {column.name} run backwards"

    @property
    def contradicts(self) -> bool:
        """Whether the times or the indices contradict the order of the lines."""
        return self.times.contradicts_lines or self.indices.contradicts_lines

    @property
    def line_order_wins(self) -> bool:
        """Whether the line order wins because either time or index agrees with it."""
        has_three_orders = self.times.is_complete and self.indices.is_complete and not self.indices.must_repeat
        return has_three_orders and (self.times.ascends or self.indices.ascends)

    def line_order_note(self) -> str:
        agreeing = self.times if self.times.ascends else self.indices
        used = f"the order of the lines was used, with which the {agreeing.name} agree"
        return f"{self.first_inversion}; {used} (choose another with --order)"


def choose_order(events: list[Event], tally: OrderTracker, order: Order, notes: list[str]) -> tuple[Clock, list[Event]]:
    """Return what orders the events, and the events sorted by it.

    The order is "time", or "place" for their position in the list. ``tally`` has watched all the events.
    """
    by_index = events
    if tally.indices.is_complete:
        by_index = sorted(events, key=lambda event: -1 if event.index is None else event.index)
    if order == "auto":
        order, agreeing = _majority_order(by_index, tally)
        agree = f", with which the {agreeing} agree" if agreeing else ""
        notes.append(f"{tally.first_inversion}; the order of the {order} was used{agree} (choose another with --order)")
    if order == "index":
        return "place", by_index
    if order == "time":
        if _times_are_sorted(events, reverse=True):
            events = events[::-1]  # the file lists the newest first, and so events with equal times are reversed too
        return "time", sorted(events, key=lambda event: event.time or 0)
    return "place", events


def rival_order(events: list[Event], tracker: OrderTracker) -> Order | None:
    """If the times and the indices both order all events, but differently: the one that "auto" does not use."""
    if not (tracker.times.is_complete and tracker.indices.is_complete):
        return None
    by_index = sorted(events, key=lambda event: -1 if event.index is None else event.index)
    if len({event.index for event in events}) < len(events) or _times_are_sorted(by_index, reverse=False):
        return None
    return "index" if tracker.times.ascends else "time"


def _majority_order(by_index: list[Event], tracker: OrderTracker) -> tuple[Order, str | None]:
    """The order to use, and what confirms it: "times", "indices" or nothing."""
    # Indices that repeat, such as a counter for each client, do not order the whole file.
    has_unique_indices = tracker.indices.is_complete and len({event.index for event in by_index}) == len(by_index)
    if not has_unique_indices:
        if tracker.times.contradicts_lines:
            return "time", None
        return "lines", None
    if tracker.times.is_complete:
        if tracker.times.ascends:
            return "lines", "times"
        if tracker.indices.ascends:
            return "lines", "indices"
        if _times_are_sorted(by_index, reverse=False):
            return "index", "times"
    return "index", None


def _times_are_sorted(events: list[Event], *, reverse: bool) -> bool:
    times = [event.time or 0 for event in events]
    return times == sorted(times, reverse=reverse)
