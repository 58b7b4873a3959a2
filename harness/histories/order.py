"""Decide the order of events if their times, indexes and line order disagree.

If two of the three agree, their order is used. If only two exist, times or indexes override line order.
A note reports which order was used.
"""

import itertools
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
        self._time = self._index = -(1 << 200)  # the last ones seen; at first, below any real one

    def watch(self, blocks: Iterable[Block]) -> Iterator[Block]:
        for block in blocks:
            self.add(block)
            yield block

    def add(self, block: Block) -> None:
        events = block.events
        if not events:
            return
        if self.has_times:
            times: list[Any] = [event.time for event in events]
            if None in times:
                self.has_times = all(event.time is not None or event.process == NEMESIS for event in events)
            elif self.times_ascend:
                self.times_ascend = self._ascend(times, self._time, block, "times")
                self._time = times[-1]
        if self.has_indices:
            indices: list[Any] = [event.index for event in events]
            if None in indices:
                self.has_indices = all(event.index is not None or event.process == NEMESIS for event in events)
            elif self.indices_ascend:
                self.indices_ascend = self._ascend(indices, self._index, block, "indices")
                if indices[-1] - indices[0] < len(indices) - 1:
                    self.distinct = False
                self._index = indices[-1]

    def _ascend(self, numbers: list[int], last: int, block: Block, what: str) -> bool:
        if numbers[0] >= last and sorted(numbers) == numbers:
            return True
        descends = [later < earlier for earlier, later in itertools.pairwise([last, *numbers])]
        at = descends.index(True)
        line = block.line + at if block.line else block.events[at].line
        self.first_inversion = self.first_inversion or f"line {line}: the {what} run backwards"
        return False

    @property
    def contradicts(self) -> bool:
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
    """Return what orders the events ("time", or "place" for their position in the list),
    and the events sorted by it."""
    by_index = events
    if tally.has_indices:
        by_index = sorted(events, key=lambda event: -1 if event.index is None else event.index)
    distinct = tally.has_indices and len({event.index for event in events}) == len(events)
    if order == "auto":
        if not distinct:
            order = "time" if tally.has_times and not tally.times_ascend else "lines"
        elif tally.has_times and (tally.times_ascend or tally.indices_ascend):
            order = "lines"
        else:
            order = "index"
        agree = ""
        if distinct and tally.has_times and (order == "lines" or _times_are_sorted(by_index, reverse=False)):
            agreeing = "indices" if order == "lines" and not tally.times_ascend else "times"
            agree = f", with which the {agreeing} agree"
        notes.append(f"{tally.first_inversion}; the order of the {order} was used{agree} (choose another with --order)")
    if order == "index":
        return "place", by_index
    if order == "time":
        if _times_are_sorted(events, reverse=True):
            events = events[::-1]  # newest first
        return "time", sorted(events, key=lambda event: event.time or 0)
    return "place", events


def _times_are_sorted(events: list[Event], *, reverse: bool) -> bool:
    times = [event.time or 0 for event in events]
    return times == sorted(times, reverse=reverse)
