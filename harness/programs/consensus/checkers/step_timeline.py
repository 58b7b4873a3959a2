"""Answers questions about the steps above a ballot without reading all steps, of which a duel has thousands."""

import math
from bisect import bisect_left, bisect_right
from collections.abc import Iterable
from functools import cached_property
from itertools import accumulate

from harness.programs.consensus.checkers.ballot_order import Ballot
from harness.programs.consensus.checkers.printed_record import Step


class StepTimeline:
    """Steps with their ballots. Of those with the same time, the one that is given first counts as the latest."""

    def __init__(self, steps: Iterable[tuple[Ballot, Step]] = ()) -> None:
        latest_first = sorted(steps, key=lambda one: one[1].time_ns, reverse=True)
        self._steps = latest_first[::-1]
        self._times_ns = [step.time_ns for _, step in self._steps]
        self._highest = list(accumulate((ballot for ballot, _ in self._steps), max))
        """The highest ballot up to each step."""

    def first_above_ns(self, ballot: Ballot) -> float:
        """The time of the first step with a higher ballot, or infinity."""
        position = bisect_right(self._highest, ballot)
        return self._times_ns[position] if position < len(self._steps) else math.inf

    def highest_before(self, time_ns: float) -> Ballot:
        count = bisect_left(self._times_ns, time_ns)
        return self._highest[count - 1] if count else ()

    def latest_above(self, ballot: Ballot, before_ns: float) -> tuple[Ballot, Step] | None:
        """The latest step with a higher ballot before that time."""
        if self.highest_before(before_ns) <= ballot:
            return None
        count = bisect_left(self._times_ns, before_ns)
        latest_ballot, _ = self._steps[count - 1]
        if latest_ballot <= ballot:
            for size, highest in reversed(self._highest_of_spans.items()):
                if size < count and highest[count - size] <= ballot:
                    count -= size
        return self._steps[count - 1]

    @cached_property
    def _highest_of_spans(self) -> dict[int, list[Ballot]]:
        """A power of two -> for each position, the highest ballot among so many steps from there on."""
        spans = {}
        size = 1
        highest = [ballot for ballot, _ in self._steps]
        while highest:
            spans[size] = highest
            highest = list(map(max, highest, highest[size:], strict=False))
            size *= 2
        return spans
