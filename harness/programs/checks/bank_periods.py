"""Check a bank from one checkpoint (``bank_checkpoints.py``) to the next, where few transfers are uncertain.

Between two checkpoints, the offset must change by some subset of the uncertain transfers that were *open* then. A
transfer is open from its request until ``SETTLING_S`` after both the next proof and the faults that could delay it.
After that it is *overdue*. Overdue transfers are unlikely to take effect, not unable to, so the check gives way to them:

* if they evidently do take effect, only the whole run is checked;
* if they can explain the only mismatch, that is a doubt and not a violation.

After the last fault, the load pauses for an *audit*, which makes each possible transfer and reads after each.
"""

import math
from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import NamedTuple

from harness.programs.checks.bank_checkpoints import Proof, Reading, checkpoints_of
from harness.programs.checks.transfer_sums import Amounts, SubsetSums, Transfer, minus, negated
from harness.workloads.bank import SETTLING_S

ROLLED_BACK = 10
"""A crash may undo this many transfers that the previous checkpoint has shown."""
MARGIN = 3
"""The loss of a transfer may cost this many checkpoints on either side of it."""


class Disruption(NamedTuple):
    """A fault, on the history's clock."""

    start_ns: int
    end_ns: int
    loses_packets: bool

    def overlaps(self, start_ns: int, end_ns: int) -> bool:
        return self.start_ns < end_ns and self.end_ns > start_ns

    def delays_until_ns(self, sent_ns: int) -> int:
        """TCP doubles its wait after each loss, so a request may arrive as long after the fault as it was held up."""
        held_up_ns = self.end_ns - max(self.start_ns, sent_ns)
        return self.end_ns + held_up_ns if self.loses_packets else self.end_ns


class Period(NamedTuple):
    start: Reading
    end: Reading

    @property
    def gap(self) -> Amounts:
        """The change of the balances that acknowledged transfers do not account for."""
        return minus(self.end.offset, self.start.offset)


class Periods:
    """``first`` is the first read, and ``finals`` are the final ones. Any one of those may be the up-to-date one."""

    def __init__(
        self,
        first: Reading,
        groups: Sequence[Sequence[Proof]],
        finals: Sequence[Reading],
        acknowledged: Sequence[Transfer],
        uncertain: Sequence[Transfer],
        disruptions: Sequence[Disruption],
    ) -> None:
        self._first = first
        self._finals = finals
        self._acknowledged = acknowledged
        self._starts_ns = [transfer.call.call_ns for transfer in acknowledged]
        self._uncertain = uncertain
        self._sums: dict[tuple[int, ...], SubsetSums] = {}
        proofs = [proof for group in groups for proof in group]
        self._overdue_ns = [_overdue_ns(transfer.call.call_ns, proofs, disruptions) for transfer in uncertain]
        self._checkpoints = [first, *self._without_outliers([checkpoints_of(group) for group in groups])]
        self._disruptions = disruptions
        if self._overdue_transfers_take_effect():
            self._checkpoints = [first]

    def mismatches(self) -> list[Period]:
        """The periods whose gap no subset of their open transfers explains."""
        periods = [Period(start, end) for start, end in pairwise(self._checkpoints)]
        found = [period for period in periods if not self._fits(period)]
        last_periods = self._last_periods(self._checkpoints[-1])
        if not any(map(self._fits, last_periods)):
            found.append(last_periods[-1])
        return found

    def is_doubtful(self, period: Period) -> bool:
        """Whether overdue transfers could explain the period's gap."""
        sent = [transfer for transfer in self._uncertain if transfer.call.call_ns < period.end.ended_ns]
        return period.gap in SubsetSums([transfer.effect for transfer in sent], len(period.gap))

    def open_count(self, period: Period) -> int:
        return len(self._open(period))

    def _open_sums(self, period: Period) -> SubsetSums:
        indexes = self._open(period)
        if indexes not in self._sums:
            self._sums[indexes] = SubsetSums([self._uncertain[index].effect for index in indexes], len(period.gap))
        return self._sums[indexes]

    def acknowledged_in(self, period: Period, earlier: int = 0) -> Sequence[Transfer]:
        """The acknowledged transfers that began in the period, and ``earlier`` ones before those."""
        first = bisect_left(self._starts_ns, period.start.began_ns)
        return self._acknowledged[max(0, first - earlier) : bisect_left(self._starts_ns, period.end.began_ns)]

    def count_covered(self) -> int:
        """How many acknowledged transfers would have left a mismatch, if they had been lost at any time."""
        points = [*self._checkpoints, self._finals[-1]]
        visible = {transfer.effect for transfer in self._acknowledged}
        covered = 0
        for index in reversed(range(len(points) - 1)):
            for period in self._periods_around(index):
                sums = self._open_sums(period)
                visible = {effect for effect in visible if minus(period.gap, effect) not in sums}
            if not visible:
                break
            transfers = self.acknowledged_in(Period(points[index], points[index + 1]))
            covered += sum(transfer.effect in visible for transfer in transfers)
        return covered

    def has_exact_period(self) -> bool:
        """Whether some transfers were checked against balances that no open transfer could have changed."""
        periods = (Period(start, end) for start, end in pairwise(self._checkpoints))
        return any(self.acknowledged_in(period) and not self._open(period) for period in periods)

    def _periods_around(self, index: int) -> list[Period]:
        """The period after this checkpoint, with a margin."""
        start = self._checkpoints[max(0, index - MARGIN)]
        end = index + 1 + MARGIN
        if end < len(self._checkpoints):
            return [Period(start, self._checkpoints[end])]
        return self._last_periods(start)

    def _last_periods(self, start: Reading) -> list[Period]:
        return [Period(start, final) for final in self._finals]

    def _fits(self, period: Period) -> bool:
        return not any(period.gap) or period.gap in self._open_sums(period)

    def _open(self, period: Period) -> tuple[int, ...]:
        return tuple(
            index
            for index, transfer in enumerate(self._uncertain)
            if transfer.call.call_ns < period.end.ended_ns and self._overdue_ns[index] > period.start.began_ns
        )

    def _overdue_transfers_take_effect(self) -> bool:
        mismatches = self.mismatches()
        if not mismatches or not all(map(self.is_doubtful, mismatches)):
            return False
        if not all(map(self._looks_like_defect, mismatches)):
            return True
        return 2 * sum(map(self._looks_like_one_overdue_transfer, mismatches)) >= len(mismatches)

    def _looks_like_defect(self, period: Period) -> bool:
        """Whether losing or repeating transfers can explain the gap. A fault may undo any number of earlier ones."""
        if any(fault.overlaps(period.start.began_ns, period.end.ended_ns) for fault in self._disruptions):
            return True
        open_effects = [self._uncertain[index].effect for index in self._open(period)]
        repeated = [transfer.effect for transfer in self.acknowledged_in(period)]
        lost = [negated(effect) for effect in repeated]
        return any(period.gap in SubsetSums(open_effects + wrong, len(period.gap)) for wrong in (lost, repeated))

    def _looks_like_one_overdue_transfer(self, period: Period) -> bool:
        """Whether the gap is exactly that, and not the loss or repetition of one acknowledged transfer."""
        recent = {transfer.effect for transfer in self.acknowledged_in(period, earlier=ROLLED_BACK)}
        if period.gap in recent or negated(period.gap) in recent:
            return False
        pairs = zip(self._uncertain, self._overdue_ns, strict=True)
        return period.gap in {transfer.effect for transfer, overdue_ns in pairs if overdue_ns <= period.start.began_ns}

    def _without_outliers(self, groups: Sequence[Sequence[Reading]]) -> Iterator[Reading]:
        """Drop checkpoints that lack a transfer which the next ones have again: it was delayed, and not lost."""
        previous = self._first
        for index, group in enumerate(groups):
            later = [following[0] for following in groups[index + 1 : index + 1 + MARGIN]]
            if not self._is_outlier(previous, group, [*later, *self._finals]):
                yield from group
                previous = group[-1]

    def _is_outlier(self, previous: Reading, group: Sequence[Reading], later: Sequence[Reading]) -> bool:
        if self._fits(Period(previous, group[0])):
            return False
        return any(self._fits(Period(previous, end)) and not self._fits(Period(group[-1], end)) for end in later)


def _overdue_ns(sent_ns: int, proofs: Sequence[Proof], disruptions: Sequence[Disruption]) -> float:
    index = bisect_right(proofs, sent_ns, key=lambda proof: proof.first.began_ns)
    if index == len(proofs):
        return math.inf
    proven_ns = proofs[index].last.ended_ns
    faults = [fault for fault in disruptions if fault.overlaps(sent_ns, proven_ns)]
    return max([proven_ns, *(fault.delays_until_ns(sent_ns) for fault in faults)]) + SETTLING_S * 1e9
