"""Answers questions about the steps above a ballot without reading all steps, of which a duel has thousands."""

import math
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator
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

    def above(self, ballot: Ballot, before_ns: float) -> Iterator[tuple[Ballot, Step]]:
        """The steps with a higher ballot before that time. The latest comes first."""
        positions = range(bisect_right(self._highest, ballot), bisect_left(self._times_ns, before_ns))
        return (self._steps[position] for position in reversed(positions) if self._steps[position][0] > ballot)
