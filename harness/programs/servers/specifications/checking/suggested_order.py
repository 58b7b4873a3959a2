"""Reads an order of the changes from the results, as Elle does. It only guides the search for a legal order.

A result that lists ``a`` before ``b`` suggests that the call that sent ``a`` took effect first. So do two takes from a
queue that return ``a`` and then ``b``, and two appends that return their offsets.

Each change gets a *due time*: the latest moment between its call and its answer that keeps it before its successors, and
before the first result that shows it. An order by due times keeps real time, even if the results contradict it.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from graphlib import CycleError, TopologicalSorter
from itertools import pairwise
from typing import NamedTuple

from harness.checkers.linearizability.history import NEVER
from harness.programs.servers.specifications.checking.invocations import Invocation
from harness.programs.servers.specifications.checking.listings import Listings, Unordered, unique_arguments

Edge = tuple[Invocation, Invocation]


def suggested_orders(invocations: Sequence[Invocation], queries: Collection[str]) -> Iterator[list[Invocation]]:
    """Orders of the answered changes and of the unanswered ones that a result shows.

    The first is for results that begin with the oldest value, and the second for those that begin with the newest.
    A third is for a list that some change replaces.
    """
    changes = [one for one in invocations if one.operation.name not in queries]
    evidence = _Evidence(changes)
    for call in sorted((one for one in invocations if not one.is_pending), key=lambda one: one.ret):
        evidence.add(call, is_query=call.operation.name in queries)
    offsets = _by_offset(changes)
    if not evidence.shown_at and not offsets:
        return
    for is_reversed in (False, True):
        for edges in (evidence.edges, evidence.first_edges):
            directed = [(after, before) if is_reversed else (before, after) for before, after in edges]
            with suppress(CycleError):
                yield _by_due_time(changes, evidence.shown_at, [*directed, *offsets])
                break
    if overwrites := list(_overwrites(changes, evidence)):
        with suppress(CycleError):
            yield _by_due_time(changes, evidence.shown_at, [*evidence.edges, *overwrites])


class _Listing(NamedTuple):
    """The first and the last change that a query has listed."""

    query: Invocation
    first: Invocation
    last: Invocation


class _Evidence:
    """What the results say about the changes. Add the calls in the order of their answers."""

    def __init__(self, changes: Sequence[Invocation]) -> None:
        self._finder = Listings(changes)
        self.shown_at: dict[Invocation, int] = {}
        """When a result first showed each change."""
        self.edges: dict[Edge, None] = {}
        """The pairs of neighbours."""
        self.first_edges: list[Edge] = []
        """Those with a change that no earlier result had shown. They remain if later results contradict them."""
        self.listings: list[_Listing] = []
        self._last_taken: dict[str, Invocation] = {}

    def add(self, call: Invocation, *, is_query: bool) -> None:
        sends_value = bool(unique_arguments(call))
        is_count = type(call.result) is int and (is_query or sends_value)
        if is_count or not self._finder.origins:
            return
        with suppress(Unordered):
            for listed in self._finder.sequences(call.result):
                is_take = not is_query and not sends_value
                self._add_sequence(self._after_last_take(call, listed) if is_take else listed, call.ret)
                if is_query:
                    self.listings.append(_Listing(call, listed[0], listed[-1]))

    def _after_last_take(self, take: Invocation, listed: list[Invocation]) -> list[Invocation]:
        new = [one for one in listed if one not in self.shown_at]
        last = self._last_taken.get(str(take))
        self._last_taken[str(take)] = listed[-1]
        return [last, *listed] if last is not None and new == listed else listed

    def _add_sequence(self, listed: list[Invocation], time: int) -> None:
        for edge in pairwise(listed):
            if edge not in self.edges:
                self.edges[edge] = None
                if not all(one in self.shown_at for one in edge):
                    self.first_edges.append(edge)
        for change in listed:
            self.shown_at.setdefault(change, time)


def _overwrites(changes: Sequence[Invocation], evidence: _Evidence) -> Iterator[Edge]:
    """A new first value has replaced the list. The changes that no query saw lie between the old list and that value."""
    listings = sorted(evidence.listings, key=lambda one: one.query.call)
    ends: dict[Invocation, Invocation] = {}
    """The first change of each list -> the last one that was seen in it."""
    has_successor = {before for before, _ in evidence.edges}
    for listing in listings:
        if listing.last not in has_successor:
            ends[listing.first] = listing.last
    firsts = sorted(ends, key=lambda one: min(one.ret, evidence.shown_at[one]))
    previous_ends = {first: ends[previous] for previous, first in pairwise(firsts)}
    yield from ((end, first) for first, end in previous_ends.items())
    for change in changes:
        later = bisect_left(listings, change.ret, key=lambda one: one.query.call)
        if change in evidence.shown_at or later == len(listings):
            continue
        first = listings[later].first
        while first in previous_ends and previous_ends[first].call > change.ret:
            first = firsts[firsts.index(first) - 1]
        yield change, first
        if first in previous_ends:
            yield previous_ends[first], change


def _by_offset(changes: Sequence[Invocation]) -> list[Edge]:
    """The neighbours among the calls of each operation that sends a value and never returns the same integer twice."""
    numbered: dict[str, list[Invocation]] = defaultdict(list)
    for change in changes:
        if type(change.result) is int and unique_arguments(change):
            numbered[change.operation.name].append(change)
    distinct = (calls for calls in numbered.values() if len({one.result for one in calls}) == len(calls))
    return [edge for calls in distinct for edge in pairwise(sorted(calls, key=lambda one: one.result))]


def _by_due_time(changes: Sequence[Invocation], shown_at: dict[Invocation, int], edges: list[Edge]) -> list[Invocation]:
    """A change that was shown goes before the concurrent ones that never were. Raises CycleError."""
    ordered = dict.fromkeys([*shown_at, *(one for edge in edges for one in edge)])
    others = sorted((one for one in changes if one not in ordered and not one.is_pending), key=lambda one: one.ret)
    unshown_answers = [*(one.ret for one in others if unique_arguments(one)), NEVER]
    successors: dict[Invocation, list[Invocation]] = {one: [] for one in ordered}
    for before, after in edges:
        successors[before].append(after)
    due: dict[Invocation, int] = {}
    for change in TopologicalSorter(successors).static_order():
        unshown_answer = unshown_answers[bisect_left(unshown_answers, change.call)]
        latest = min(change.ret, shown_at.get(change, NEVER), unshown_answer, *map(due.__getitem__, successors[change]))
        due[change] = max(change.call, latest)
    return sorted([*reversed(due), *others], key=lambda one: due.get(one, one.ret))
