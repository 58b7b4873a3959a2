"""Proves that a history has no legal order without trying the orders of its appends.

An *append* is the one operation that sends unique values. A query is a *listing* if, after any appends, it lists exactly
their values in their order (or in reverse). A listing's result then fixes all changes before it. So the history is
illegal if two results are not prefixes of one sequence, if that sequence contradicts real time, or if a replay of it
gives another result.

Nothing is assumed about the specification. It is run with every number of appends that may precede the refuted reads,
and must list them each time. One order stands for all, because the specification must not look at the values: sealed
values detect that. A string that was built from them is not sealed, so shuffled orders are run as well.
"""

import random
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any, NamedTuple

from harness.checkers.linearizability.history import NEVER
from harness.programs.servers.specifications.checking.invocations import Invocation
from harness.programs.servers.specifications.checking.listings import Listings, Unordered, unique_arguments
from harness.programs.servers.specifications.checking.runner import Runner
from harness.programs.servers.specifications.checking.sealed_values import Seal
from harness.workloads.equality.states import fingerprint

SHUFFLES = 3
APPENDS_TO_PROBE = 3
MAX_QUERIES_RUN = 200_000


class _NoProof(Exception):
    """The specification is not of the kind that this proof needs."""


class _Read(NamedTuple):
    call: Invocation
    appends: list[Invocation]
    """Those that it lists, the oldest first."""
    is_reversed: bool


def refuted_read(runner: Runner) -> Invocation | None:
    """A read by whose answer no legal order is left. None proves nothing."""
    with suppress(_NoProof, Unordered):
        proof = _Proof(runner)
        if reads := proof.contradiction():
            proof.verify(reads)
            return max((read.call for read in reads), key=lambda one: one.ret)
    return None


class _Proof:
    def __init__(self, runner: Runner) -> None:
        self._runner = runner
        calls = sorted(runner.invocations, key=lambda one: one.call)
        self._appends = [one for one in calls if unique_arguments(one)]
        self._others = [one for one in calls if not unique_arguments(one)]
        self._by_answer = sorted(self._appends, key=lambda one: one.ret)
        self._listings = Listings(self._appends)

    def contradiction(self) -> list[_Read]:
        """The one or two reads that show the earliest contradiction, provided that they are listings."""
        reads = list(self._reads())
        longest: list[_Read] = []
        """For each read so far, the longest up to it."""
        for index, read in enumerate(reads):
            answered_before = bisect_left(reads, read.call.call, key=lambda one: one.call.ret)
            found = []
            if not self._keeps_real_time(read):
                found = [read]
            elif longest and not _have_common_order(read, longest[-1]):
                found = [read, longest[-1]]
            elif answered_before and len(read.appends) < len(longest[answered_before - 1].appends):
                found = [read, longest[answered_before - 1]]
            if found:
                return self._wrong_in_replay(reads[:index]) or found
            longest.append(max([*longest[-1:], read], key=lambda one: len(one.appends)))
        return self._wrong_in_replay(reads)

    def _reads(self) -> Iterator[_Read]:
        """The answered calls that look like listings after a few appends, in the order of their answers."""
        probe = self._appends[:APPENDS_TO_PROBE]
        probed: dict[str, list[Invocation] | None] = {}
        for call in sorted((one for one in self._others if not one.is_pending), key=lambda one: one.ret):
            if _kind(call) not in probed:
                probed[_kind(call)] = None
                with suppress(_NoProof, Unordered):
                    instance = self._runner.description.new_instance()
                    for append in probe:
                        self._apply(instance, append)
                    probed[_kind(call)] = self._listings.listed(self._apply(instance, call))
            if probe and probed[_kind(call)] in (probe, probe[::-1]):
                is_reversed = probed[_kind(call)] != probe
                listed = self._listings.listed(call.result)
                yield _Read(call, listed[::-1] if is_reversed else listed, is_reversed)

    def _keeps_real_time(self, read: _Read) -> bool:
        """Whether its appends, then the read, and then all other appends are an order that real time allows."""
        latest_call = -NEVER
        for call in (*read.appends, read.call):
            if call.ret < latest_call:
                return False
            latest_call = max(latest_call, call.call)
        answered_before = bisect_left(self._by_answer, latest_call, key=lambda one: one.ret)
        return set(read.appends).issuperset(self._by_answer[:answered_before])

    def _wrong_in_replay(self, reads: Sequence[_Read]) -> list[_Read]:
        """The shortest read whose own result, or that of one of its appends, is wrong. The reads have a common order."""
        runner = self._runner
        instance = runner.description.new_instance()
        applied = 0
        for read in sorted(reads, key=lambda one: len(one.appends)):
            for call in (*read.appends[applied:], read.call):
                outcome = runner.apply(instance, call)
                if outcome.chosen or outcome.crash:
                    raise _NoProof
                if not outcome.is_legal:
                    return [read]
            applied = len(read.appends)
        return []

    def verify(self, reads: Sequence[_Read]) -> None:
        """Raises _NoProof or Unordered unless the reads are listings, and only appends change the state before them."""
        end = max(read.call.ret for read in reads)
        appends = [one for one in self._appends if one.call <= end]
        if len(set(map(_kind, appends))) > 1:
            raise _NoProof
        self._verify_queries(appends, [one for one in self._others if one.call <= end])
        self._verify_listings(appends, reads, is_checked=lambda _: True)
        rng = random.Random(0)
        for _ in range(SHUFFLES):
            shuffled = rng.sample(appends, len(appends))
            self._verify_listings(shuffled, reads, is_checked=lambda nth: nth.bit_count() <= 1)

    def _counts(self, call: Invocation, appends: Sequence[Invocation]) -> range:
        """How many of the appends may precede this call."""
        fewest = bisect_left(self._by_answer, call.call, key=lambda one: one.ret)
        most = bisect_right(self._appends, call.ret, key=lambda one: one.call)
        return range(fewest, min(most, len(appends)) + 1)

    def _verify_queries(self, appends: Sequence[Invocation], others: Sequence[Invocation]) -> None:
        """Run the other calls wherever they may fall. They must leave no trace, and no call may look at a value."""
        queries_at: list[dict[str, Invocation]] = [{} for _ in range(len(appends) + 1)]
        total = 0
        for call in others:
            kind = _kind(call)
            for count in self._counts(call, appends):
                total += kind not in queries_at[count]
                queries_at[count][kind] = call
            if total > MAX_QUERIES_RUN:
                raise _NoProof
        seal = Seal()
        sealed = [replace(one, arguments=one.arguments | seal.all(unique_arguments(one))) for one in appends]
        self._run(sealed, queries_at)
        if seal.is_broken or self._runner.has_timers:
            raise _NoProof
        with_queries = self._run(appends, queries_at)
        without_queries = self._run(appends, [{}] * len(queries_at))
        if fingerprint(with_queries, skips_defaults=True) != fingerprint(without_queries, skips_defaults=True):
            raise _NoProof

    def _run(self, appends: Sequence[Invocation], queries_at: Sequence[dict[str, Invocation]]) -> Any:
        instance = self._runner.description.new_instance()
        for count, queries in enumerate(queries_at):
            for call in (*queries.values(), *appends[count : count + 1]):
                self._apply(instance, call)
        return instance

    def _verify_listings(
        self, appends: list[Invocation], reads: Sequence[_Read], is_checked: Callable[[int], bool]
    ) -> None:
        """``is_checked`` selects among a read's possible places, which it counts from the last."""
        for read in reads:
            counts = self._counts(read.call, appends)
            instance = self._runner.description.new_instance()
            for count in range(counts.stop):
                if count:
                    self._apply(instance, appends[count - 1])
                if count in counts and is_checked(counts[-1] - count):
                    listed = self._listings.listed(self._apply(instance, read.call))
                    if (listed[::-1] if read.is_reversed else listed) != appends[:count]:
                        raise _NoProof

    def _apply(self, instance: Any, call: Invocation) -> Any:
        applied = self._runner.apply(instance, call, checks=False)
        if applied.chosen or not applied.is_legal:
            raise _NoProof
        return applied.expected


def _kind(call: Invocation) -> str:
    """Calls of one kind differ only in their unique values."""
    unique = unique_arguments(call)
    return repr((call.operation.name, [value for name, value in call.arguments.items() if name not in unique]))


def _have_common_order(one: _Read, other: _Read) -> bool:
    shared = min(len(one.appends), len(other.appends))
    return one.appends[:shared] == other.appends[:shared]
