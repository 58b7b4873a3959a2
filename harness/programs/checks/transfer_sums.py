"""Arithmetic on a bank's balances: can some subset of a list of transfers add up to a given change?"""

from collections.abc import Iterable, Sequence
from functools import cached_property
from itertools import combinations
from operator import add, sub
from typing import NamedTuple

from harness.checkers.calls import Call

MAX_ENUMERATED = 16
"""With more transfers, only the bounds for single accounts and pairs of accounts are checked."""
Amounts = tuple[float, ...]
"""A balance, or a change of it, for each account."""


class Transfer(NamedTuple):
    effect: Amounts
    call: Call


def plus(first: Amounts, second: Amounts) -> Amounts:
    return tuple(map(add, first, second, strict=False))


def minus(first: Amounts, second: Amounts) -> Amounts:
    return tuple(map(sub, first, second, strict=False))


def negated(amounts: Amounts) -> Amounts:
    return tuple(-amount for amount in amounts)


class _Bound(NamedTuple):
    """The range by which the sum of some accounts can change."""

    accounts: tuple[int, ...]
    low: float
    high: float

    def allows(self, change: Amounts) -> bool:
        return self.low <= sum(change[account] for account in self.accounts) <= self.high


class SubsetSums:
    """The changes that subsets of some transfers can make. If there are many transfers, it holds some more."""

    def __init__(self, effects: Sequence[Amounts], accounts: int) -> None:
        self._effects = effects
        self._accounts = accounts

    def __contains__(self, change: Amounts) -> bool:
        if not all(bound.allows(change) for bound in self._bounds):
            return False
        if len(self._effects) > MAX_ENUMERATED:
            return True
        first_half, second_half = self._halves
        return any(minus(change, part) in second_half for part in first_half)

    @cached_property
    def _bounds(self) -> list[_Bound]:
        bounds = []
        indexes = range(self._accounts)
        for accounts in (*combinations(indexes, 1), *combinations(indexes, 2)):
            changes = [sum(effect[account] for account in accounts) for effect in self._effects]
            low = sum(change for change in changes if change < 0)
            high = sum(change for change in changes if change > 0)
            bounds.append(_Bound(accounts, low, high))
        return bounds

    @cached_property
    def _halves(self) -> tuple[set[Amounts], set[Amounts]]:
        return self._all_sums(self._effects[::2]), self._all_sums(self._effects[1::2])

    def _all_sums(self, effects: Iterable[Amounts]) -> set[Amounts]:
        sums: set[Amounts] = {(0,) * self._accounts}
        for effect in effects:
            sums |= {plus(one, effect) for one in sums}
        return sums
