"""Decide the order of events if their times, indexes and line order disagree.

If two of the three agree, they win. If only two exist, the line order loses. A note reports which order was used.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Iterator
from typing import Literal

from harness.histories.events import NEMESIS, Event
from harness.histories.pairing import Block, Clock

Order = Literal["auto", "time", "index", "lines"]


class Tally:
    """Tracks whether all events have a time and an index, and whether these ascend with the lines."""

    def __init__(self) -> None:
        self.times = self.indices = True
        self.times_rise = self.indices_rise = True
        self.distinct = True
        """Whether the indices can all differ."""
        self.place = ""
        """Where the order first ran backwards."""
        self._time = self._index = -(1 << 200)

    def watch(self, blocks: Iterable[Block]) -> Iterator[Block]:
        for block in blocks:
            self.add(block)
            yield block

    def add(self, block: Block) -> None:
        events = block.events
        if not events:
            return
        if self.times:
            times = [event.time for event in events]
            if None in times:
                self.times = all(event.time is not None or event.process == NEMESIS for event in events)
            elif self.times_rise:
                self.times_rise = self._rise(times, self._time, block, "times")  # type: ignore[arg-type]
                self._time = times[-1]  # type: ignore[assignment]
        if self.indices:
            indices = [event.index for event in events]
            if None in indices:
                self.indices = all(event.index is not None or event.process == NEMESIS for event in events)
            elif self.indices_rise:
                self.indices_rise = self._rise(indices, self._index, block, "indices")  # type: ignore[arg-type]
                self.distinct = self.distinct and indices[-1] - indices[0] >= len(indices) - 1  # type: ignore[operator]
                self._index = indices[-1]  # type: ignore[assignment]

    def _rise(self, numbers: list[int], last: int, block: Block, what: str) -> bool:
        if numbers[0] >= last and sorted(numbers) == numbers:
            return True
        at = next((at for at, (one, two) in enumerate(itertools.pairwise([last, *numbers])) if two < one), 0)
        self.place = (
            self.place or f"line {block.line + at if block.line else block.events[at].line}: the {what} run backwards"
        )
        return False

    @property
    def contradicts(self) -> bool:
        return (self.times and not self.times_rise) or (self.indices and not self.indices_rise)

    @property
    def lines_hold(self) -> bool:
        """Whether the line order wins because either time or index agrees with it."""
        return self.times and self.indices and self.distinct and (self.times_rise or self.indices_rise)

    def told_for_lines(self) -> str:
        agree = "times" if self.times_rise else "indices"
        return (
            f"{self.place}; the order of the lines was used, with which the {agree} agree (choose another with --order)"
        )


def settled(events: list[Event], tally: Tally, order: Order, notes: list[str]) -> tuple[Clock, list[Event]]:
    """The clock that orders the events, and the events in each client's order."""
    by_index = sorted(events, key=lambda event: -1 if event.index is None else event.index) if tally.indices else events
    distinct = tally.indices and len({event.index for event in events}) == len(events)
    if order == "auto":
        if not distinct and not tally.times:
            order = "lines"
        elif not distinct:
            order = "lines" if tally.times_rise else "time"
        elif not tally.times:
            order = "index"
        elif tally.times_rise or tally.indices_rise:
            order = "lines"
        else:
            order = "index"
        agree = _agreeing(by_index, tally, distinct, order)
        notes.append(f"{tally.place}; the order of the {order} was used{agree} (choose another with --order)")
    if order == "index":
        return "place", by_index
    if order == "time":
        if _times(events, reverse=True):
            events = events[::-1]  # newest first
        return "time", sorted(events, key=lambda event: event.time or 0)
    return "place", events


def _times(events: list[Event], *, reverse: bool) -> bool:
    times = [event.time or 0 for event in events]
    return times == sorted(times, reverse=reverse)


def _agreeing(by_index: list[Event], tally: Tally, distinct: bool, order: Order) -> str:
    if order == "index" and tally.times and _times(by_index, reverse=False):
        return ", with which the times agree"
    if order == "lines" and distinct and tally.times:
        return ", with which the times agree" if tally.times_rise else ", with which the indices agree"
    return ""
