"""Checks the revisions in the replies of an etcd report, which the linearizability check of single keys ignores.

Rules
* etcd/revision-order: a reply's revision is not below that of a request that ended earlier, and a change raises it.
* etcd/wrong-read: a read returns the state of its revision.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from harness.foreign.histories.etcd_changes import Change, Changes, violation
from harness.foreign.histories.etcd_records import (
    Record,
    executed_steps,
    is_indeterminate,
    list_at,
    result_pairs,
    step_operation,
    step_options,
    value_or_hash,
)
from harness.record.results import Violation

NO_END = "\0"
"""As the end of a range, it includes all keys from the start."""


class Read(NamedTuple):
    """What a reply says about a range of keys at one revision."""

    revision: int
    start: str
    end: str
    """Empty for a single key."""
    found: dict[str, int]
    """Key -> the revision of its last change, or 0 if the reply does not say."""

    def includes(self, key: str) -> bool:
        return self.start <= key and (self.end == NO_END or key < self.end)


class Exchange:
    """One request and its reply. Raises KeyError, AttributeError, TypeError or ValueError for a malformed record."""

    def __init__(self, row: Record, source: str) -> None:
        self.source = source
        self.call = int(row["Call"])
        self.returned = int(row["Return"])
        self.revision = 0
        """The store's revision according to the reply; 0 if it has none, or if that may be stale."""
        self.made: list[Change] = []
        self.possible: list[tuple[str, Any]] = []
        """The keys and values that it may have set at an unknown revision."""
        self.leased: list[tuple[Any, str]] = []
        """Each lease and a key that it may have attached to it."""
        self.seen: list[Change] = []
        self.reads: list[Read] = []
        request, output = row["Input"], row.get("Output") or {}
        revision = 0 if is_indeterminate(output) else max(0, int(output.get("Revision") or 0))
        if request.get("Txn"):
            self._add_transaction(request, output, revision)
        elif request.get("Range") and revision:
            requested = int(request["Range"].get("Revision") or 0)
            self.revision = 0 if requested else revision
            self._add_range(request["Range"], list_at(output, "Range", "KVs"), requested or revision)

    def _add_transaction(self, request: Record, output: Record, revision: int) -> None:
        steps = list_at(request, "Txn", "OperationsOnSuccess") + list_at(request, "Txn", "OperationsOnFailure")
        for _, options in map(step_options, steps):
            if options.get("LeaseID"):
                self.leased.append((int(options["LeaseID"]), str(options.get("Key", ""))))
        if not revision:
            changing = [(f, key, value) for f, key, value in map(step_operation, steps) if f in ("write", "delete")]
            self.possible = [_effect(*step) for step in changing]
            return
        self.revision = revision
        results = list_at(output, "Txn", "Results")
        results = results + [{}] * len(steps)  # a report may leave out empty results
        outcomes = list(zip(executed_steps(request, output), results, strict=False))
        for step, result in outcomes:
            self._add_change(step, result)
        if (
            self.possible
        ):  # the reply does not say whether a deletion found its key, so the revision's changes are unknown
            self.possible += [(change.key, change.value) for change in self.made]
            self.made = []
            return
        before = revision - 1 if self.made else revision
        self._add_reads(outcomes, before)
        if not (output.get("Txn") or {}).get("Failure"):
            self._add_conditions(list_at(request, "Txn", "Conditions"), before)

    def _add_change(self, step: Record, result: Record) -> None:
        f, key, value = step_operation(step)
        if f == "write" or (f == "delete" and result.get("Deleted")):
            self.made.append(Change(self.revision, *_effect(f, key, value), self.source))
        elif f == "delete" and "Deleted" not in result:
            self.possible.append(_effect(f, key, value))

    def _add_reads(self, outcomes: Sequence[tuple[Record, Record]], before: int) -> None:
        """Add the steps up to the first change, because later ones see a part of the transaction."""
        for step, result in outcomes:
            kind, options = step_options(step)
            key = str(options.get("Key", ""))
            if kind in ("range", "get") and not options.get("WithPrefix"):
                self._add_range(options, list(result_pairs([result])), before)
            elif kind == "delete":
                self.reads.append(Read(before, key, "", {key: 0} if result["Deleted"] else {}))
            if kind == "put" or result.get("Deleted"):
                return

    def _add_conditions(self, conditions: list[Record], before: int) -> None:
        for condition in conditions:
            key = str(condition["Key"])
            expected = int(condition.get("ExpectedRevision") or 0)
            exists = expected or condition.get("ExpectedVersion")
            self.reads.append(Read(before, key, "", {key: expected} if exists else {}))

    def _add_range(self, options: Record, pairs: list[Record], revision: int) -> None:
        found = {str(pair["Key"]): int(pair.get("ModRevision") or 0) for pair in pairs}
        for pair in pairs:
            key = str(pair["Key"])
            if found[key]:
                self.seen.append(Change(found[key], key, str(value_or_hash(pair.get("Value", {}))), self.source))
        end = str(options.get("End") or "")
        if end and 0 < int(options.get("Limit") or 0) <= len(pairs):
            end = max(found) + "\0"  # the reply says nothing about later keys
        self.reads.append(Read(revision, str(options.get("Start", options.get("Key", ""))), end, found))


def _effect(f: str, key: str, value: Any) -> tuple[str, str | None]:
    return str(key), None if f == "delete" else str(value or "")


def add_requests(changes: Changes, exchanges: Sequence[Exchange]) -> Iterator[Violation]:
    leased = defaultdict(list)
    for exchange in exchanges:
        if exchange.made:
            yield from changes.add_acknowledged(exchange.made)
        changes.add_possible(exchange.possible)
        for lease, key in exchange.leased:
            leased[lease].append((key, None))
    for deletions in leased.values():
        changes.add_possible(deletions)
    yield from changes.finish_requests()


def check_real_time(exchanges: Sequence[Exchange]) -> Iterator[Violation]:
    """A reply has at least the revision of each reply before its request, and a higher one if it changed a key."""
    answered = [exchange for exchange in exchanges if exchange.revision]
    waiting = sorted(answered, key=lambda exchange: -exchange.returned)
    highest = None
    for exchange in sorted(answered, key=lambda exchange: exchange.call):
        while waiting and waiting[-1].returned < exchange.call:
            earlier = waiting.pop()
            if highest is None or earlier.revision > highest.revision:
                highest = earlier
        if highest is not None and exchange.revision < highest.revision + bool(exchange.made):
            yield violation(
                "revision-order",
                f"{exchange.source} {'made' if exchange.made else 'returned'} revision {exchange.revision}, although "
                f"{highest.source} had returned revision {highest.revision} before it began",
            )


def check_reads(changes: Changes, exchange: Exchange) -> Iterator[Violation]:
    for read in exchange.reads:
        keys = filter(read.includes, changes.keys) if read.end else [read.start]
        for key in dict.fromkeys([*keys, *read.found]):
            mistake = state_mistake(changes, key, read.revision, read.found.get(key))
            if mistake:
                yield violation("wrong-read", f"{exchange.source} found {mistake}", key)


def state_mistake(changes: Changes, key: str, revision: int, modified: int | None) -> str:
    """What is wrong with the claim that, at ``revision``, the key was last changed at ``modified``; or "".

    ``modified`` is None if the key is claimed to be absent, and 0 if it is only claimed to exist.
    """
    latest = changes.latest(key, revision)
    evidence = f"{latest.source} shows {latest}" if latest else "nothing had created it"
    if modified and modified > revision:
        return f"{key!r} from the later revision {modified} at revision {revision}"
    if modified and latest and latest.revision > modified:
        return f"{key!r} unchanged from revision {modified} to {revision}, but {evidence}"
    if changes.exists(key, revision) == (modified is None):
        return f"{key!r} {'absent' if modified is None else 'present'} at revision {revision}, but {evidence}"
    return ""
