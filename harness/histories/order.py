"""Decide the order of events if their times, indexes and line order disagree.

If two of the three agree, their order is used. If only two exist, times or indexes override line order.
A note reports which order was used.
"""

import itertools
import math
from collections.abc import Iterable, Iterator
from typing import Any, Literal

from harness.histories.events import NEMESIS, Event
from harness.histories.pairing import Block, Clock

Order = Literal["auto", "time", "index", "lines"]


class OrderTracker:
    """Tracks whether all events have a time and an index, and whether these ascend with the lines."""

    def __init__(self) -> None:
        self.has_times = self.has_indices = True
        self.times_ascend = self.indices_ascend = True
        self.distinct = True
        """False once the range of the indices is too small for all of them to be distinct."""
        self.first_inversion = ""
        """A message that says where the order first ran backwards."""
        self._last_time: float = -math.inf
        self._last_index: float = -math.inf

    def watch(self, blocks: Iterable[Block]) -> Iterator[Block]:
        for block in blocks:
            self.add(block)
            yield block

    def add(self, block: Block) -> None:
        """Take account of the next block. Events of the nemesis need neither a time nor an index."""
        events = block.events
        if not events:
            return
        if self.has_times:
            times: list[Any] = [event.time for event in events]
            if None in times:
                self.has_times = all(event.time is not None or event.process == NEMESIS for event in events)
            elif self.times_ascend:
                self.times_ascend = self._check_ascending(times, self._last_time, block, "times")
                self._last_time = times[-1]
        if self.has_indices:
            indices: list[Any] = [event.index for event in events]
            if None in indices:
                self.has_indices = all(event.index is not None or event.process == NEMESIS for event in events)
            elif self.indices_ascend:
                self.indices_ascend = self._check_ascending(indices, self._last_index, block, "indices")
                if indices[-1] - indices[0] < len(indices) - 1:
                    self.distinct = False
                self._last_index = indices[-1]

    def _check_ascending(self, numbers: list[int], last: float, block: Block, what: str) -> bool:
        """Return whether the numbers ascend from ``last``. If not, record where, in ``first_inversion``."""
        if numbers[0] >= last and sorted(numbers) == numbers:
            return True
        descends = [later < earlier for earlier, later in itertools.pairwise([last, *numbers])]
        at = descends.index(True)
        line = block.line + at if block.line else block.events[at].line
        self.first_inversion = self.first_inversion or f"line {line}: the {what} run backwards"
        return False

    @property
    def contradicts(self) -> bool:
        """Whether the times or the indices contradict the order of the lines."""
        return (self.has_times and not self.times_ascend) or (self.has_indices and not self.indices_ascend)

    @property
    def line_order_wins(self) -> bool:
        """Whether the line order wins because either time or index agrees with it."""
        return self.has_times and self.has_indices and self.distinct and (self.times_ascend or self.indices_ascend)

    def line_order_note(self) -> str:
        agree = "times" if self.times_ascend else "indices"
        used = f"the order of the lines was used, with which the {agree} agree"
        return f"{self.first_inversion}; {used} (choose another with --order)"


def choose_order(events: list[Event], tally: OrderTracker, order: Order, notes: list[str]) -> tuple[Clock, list[Event]]:
    """Return what orders the events, and the events sorted by it.

    The order is "time", or "place" for their position in the list.
    """
    by_index = events
    if tally.has_indices:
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


def _majority_order(by_index: list[Event], tracker: OrderTracker) -> tuple[Order, str | None]:
    """The order to use, and what confirms it: "times", "indices" or nothing."""
    # Indices that repeat, such as a counter for each client, do not order the whole file.
    has_unique_indices = tracker.has_indices and len({event.index for event in by_index}) == len(by_index)
    if not has_unique_indices:
        if tracker.has_times and not tracker.times_ascend:
            return "time", None
        return "lines", None
    if tracker.has_times:
        if tracker.times_ascend:
            return "lines", "times"
        if tracker.indices_ascend:
            return "lines", "indices"
        if _times_are_sorted(by_index, reverse=False):
            return "index", "times"
    return "index", None


def _times_are_sorted(events: list[Event], *, reverse: bool) -> bool:
    times = [event.time or 0 for event in events]
    return times == sorted(times, reverse=reverse)
