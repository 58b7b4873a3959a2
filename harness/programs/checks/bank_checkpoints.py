"""Find the reads of a bank that are evidently up to date, although its model allows stale ones.

A read's *offset* is what its balances hold beyond the first read and the acknowledged transfers since. The offset of a
stale read lacks the latest transfers, so it changes with each new one. Reads that keep one offset through several
transfers therefore keep up with the bank. If all nodes agree, they are a *proof*, whose ends are *checkpoints*.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence
from itertools import accumulate
from typing import NamedTuple

from harness.checkers.calls import Call
from harness.programs.checks.transfer_sums import Amounts, Transfer, minus, plus
from harness.record.rows import NO_NODE

BALANCES_PER_PROOF = 4
BALANCES_AT_UNKNOWN_NODES = 8
"""A proof needs more different balances if the history cannot show that all nodes took part."""
MAX_LAG = 50
"""A read that lacks only the latest transfers, up to this many, does not interrupt a proof."""
DIGITS = 6
"""Offsets are rounded, because balances may be floats."""


class Reading(NamedTuple):
    held: Amounts
    offset: Amounts
    position: int
    """The number of transfers that were acknowledged before it began."""
    call: Call

    @property
    def began_ns(self) -> int:
        return self.call.call_ns

    @property
    def ended_ns(self) -> int:
        return self.call.ret_ns or 0


class Proof(NamedTuple):
    first: Reading
    last: Reading


class Offsets:
    """Computes offsets. ``acknowledged``: the transfers that began after the read that returned ``initial``."""

    def __init__(self, initial: Amounts, acknowledged: Sequence[Transfer]) -> None:
        by_end = sorted(acknowledged, key=lambda transfer: transfer.call.ret_ns or 0)
        self._ends_ns = [transfer.call.ret_ns or 0 for transfer in by_end]
        self._starts_ns = sorted(transfer.call.call_ns for transfer in acknowledged)
        self._expected = list(accumulate((transfer.effect for transfer in by_end), plus, initial=initial))
        self._positions: dict[Amounts, list[int]] = {}
        for position, expected in enumerate(self._expected):
            self._positions.setdefault(_rounded(expected), []).append(position)

    def reading(self, held: Amounts, read: Call) -> Reading:
        position = bisect_left(self._ends_ns, read.call_ns)
        return Reading(held, _rounded(minus(held, self._expected[position])), position, read)

    def overlaps_transfer(self, read: Call) -> bool:
        return bisect_right(self._starts_ns, read.ret_ns or 0) != bisect_left(self._ends_ns, read.call_ns)

    def position_shown(self, reading: Reading, offset: Amounts) -> int | None:
        """If the bank has this offset: after how many transfers did it last hold these balances? None: not lately."""
        positions = self._positions.get(_rounded(minus(reading.held, offset)), ())
        return max((one for one in positions if reading.position - MAX_LAG <= one <= reading.position), default=None)


class _Series:
    """Consecutive readings that fit one offset, cut into the shortest proofs. The last proof also takes the rest."""

    def __init__(self, offset: Amounts, nodes: int) -> None:
        self.offset = offset
        self.proofs: list[Proof] = []
        self._nodes = nodes
        self._current: list[Reading] = []
        """The up-to-date readings since the last proof was complete."""
        self._agreeing: set[int] = set()
        """The nodes that have returned balances from that time."""

    def add(self, reading: Reading, position_shown: int) -> None:
        if position_shown == reading.position:
            self._current.append(reading)
        if not self._current or position_shown < self._current[0].position:
            return
        self._agreeing.add(reading.call.node)
        if len(self._agreeing) < self._nodes:
            return
        needed = BALANCES_AT_UNKNOWN_NODES if reading.call.node == NO_NODE else BALANCES_PER_PROOF
        if len({one.held for one in self._current}) >= needed:
            self.proofs.append(Proof(self._current[0], self._current[-1]))
            self._current = []
            self._agreeing = set()

    def finish(self) -> None:
        if self.proofs and self._current:
            self.proofs[-1] = Proof(self.proofs[-1].first, self._current[-1])


def find_proofs(readings: Iterable[Reading], offsets: Offsets, nodes: int) -> list[list[Proof]]:
    """The proofs in order of time, grouped by offset. ``nodes`` is the number of nodes that serve reads."""
    found: list[_Series] = []
    for reading in readings:
        position = offsets.position_shown(reading, found[-1].offset) if found else None
        if position is None:
            found.append(_Series(reading.offset, nodes))
            position = reading.position
        found[-1].add(reading, position)
    for series in found:
        series.finish()
    return [series.proofs for series in found if series.proofs]


def checkpoints_of(proofs: Sequence[Proof]) -> list[Reading]:
    return [reading for proof in proofs for reading in proof]


def _rounded(amounts: Amounts) -> Amounts:
    return tuple(round(amount, DIGITS) for amount in amounts)
