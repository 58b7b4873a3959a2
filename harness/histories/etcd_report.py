"""Reports of etcd's robustness tests: ``client-*/operations.json``, with one record per request.

A put is a write and a get is a read. A transaction that puts if a key is at a given revision is a compare-and-set; the
replies show which value that revision had. Other transactions are checked key by key. A key attached to a lease may
disappear once the lease is revoked. Range reads and reads at old revisions are skipped.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, BinaryIO, NamedTuple

from harness.checkers.linearizability.history import UNKNOWN
from harness.histories.events import Event
from harness.histories.json_records import parse_records
from harness.histories.pairing import Block, in_blocks
from harness.histories.task import ReadTask

_SIGNATURE = re.compile(r'"Input"\s*:\s*\{\s*"Type"\s*:\s*"(txn|range|leaseGrant|leaseRevoke|defragment|compact)"')


class Request(NamedTuple):
    """An operation on one key."""

    f: str
    key: str
    argument: Any = None
    result: Any = None
    may_happen: bool = False
    """Whether its outcome is unknown, whatever the reply says."""
    applied: bool | None = None
    seen: Any = UNKNOWN
    """The value that a failed compare-and-set found."""


def matches(head: str) -> bool:
    return _SIGNATURE.search(head) is not None


def blocks(file: BinaryIO, task: ReadTask) -> Iterator[Block]:
    task.clock = "time"
    rows = list(parse_records([file.read()], task))
    translator = _Translator([row for row, _ in rows])
    skipped = 0
    events: list[Event] = []
    for position, (row, line) in enumerate(rows):
        output = row.get("Output") or {}
        indeterminate = bool(output.get("Error") or output.get("ClientError") or output.get("Persisted"))
        requests = translator.requests(row["Input"], output, indeterminate=indeterminate)
        if not requests:
            skipped += 1
        client = row.get("ClientId", row.get("ClientID", position))
        for number, op in enumerate(requests):
            process = f"{client}.{number}" if number else client  # a process has only one operation in flight
            type_ = "info" if indeterminate or op.may_happen else "ok"
            events.append(Event("invoke", process, op.f, op.argument, line, row["Call"], op.key))
            events.append(Event(type_, process, op.f, op.result, line, row["Return"], op.key, op.applied, op.seen))
    if skipped:
        task.note(f"{skipped} requests were skipped because they do not read or change a single key")
    yield from in_blocks(events)


def _value_or_hash(value: Any) -> Any:
    """Return the value, or its hash if the report stores only that, as it does for long values."""
    if not isinstance(value, Mapping):
        return value
    if value.get("Hash") and not value.get("Value"):
        return f"#{value['Hash']}"
    return value.get("Value", "")


def _list_at(record: Mapping[str, Any], outer: str, inner: str) -> list[Any]:
    """``record[outer][inner]``, or an empty list if either is missing or null."""
    part = record.get(outer) or {}
    return part.get(inner) or []


def _operation(operation: Mapping[str, Any]) -> tuple[str, str, Any]:
    """(function, key, value) of a transaction step, in the old or the new report format."""
    kind = str(operation.get("Type", "")).removesuffix("-operation")
    part = operation.get(kind.capitalize()) or operation
    if kind in ("range", "get"):
        is_range = part.get("End") or part.get("WithPrefix")
        f = "unsupported" if is_range else "read"
        return f, part.get("Start", part.get("Key", "")), None
    f = {"put": "write", "delete": "delete"}.get(kind, "unsupported")
    return f, part.get("Key", ""), _value_or_hash(part.get("Value"))


def _values_by_revision(rows: list[Mapping[str, Any]]) -> dict[tuple[str, int], Any]:
    """Map each (key, revision) that appears in a reply to the value that the key was given at that revision."""
    values: dict[tuple[str, int], Any] = {}
    for row in rows:
        output = row.get("Output") or {}
        answer = output.get("Txn") or {}
        branch = "OperationsOnFailure" if answer.get("Failure") else "OperationsOnSuccess"
        if revision := output.get("Revision"):
            for f, key, value in map(_operation, _list_at(row["Input"], "Txn", branch)):
                if f == "write":
                    values[key, revision] = value
        for pair in _reply_pairs(output):
            values[pair["Key"], pair["ModRevision"]] = _value_or_hash(pair["Value"])
    return values


def _reply_pairs(output: Mapping[str, Any]) -> Iterator[Mapping[str, Any]]:
    yield from _list_at(output, "Range", "KVs")
    yield from _result_pairs(_list_at(output, "Txn", "Results"))


def _result_pairs(results: Iterable[Mapping[str, Any]]) -> Iterator[Mapping[str, Any]]:
    for result in results:
        yield from result.get("KVs") or _list_at(result, "RangeResponse", "KVs")


class _Translator:
    """Translates etcd's requests into operations on single keys."""

    def __init__(self, rows: list[Mapping[str, Any]]) -> None:
        self.values = _values_by_revision(rows)
        self.leased: dict[Any, dict[str, None]] = {}
        """For each lease id, every key that was ever attached to the lease."""
        for row in rows:
            for step in _list_at(row["Input"], "Txn", "OperationsOnSuccess"):
                put = step.get("Put") or step
                if put.get("LeaseID"):
                    self.leased.setdefault(put["LeaseID"], {})[put.get("Key", "")] = None

    def requests(self, request: Mapping[str, Any], output: Mapping[str, Any], *, indeterminate: bool) -> list[Request]:
        if request.get("Range"):
            part = request["Range"]
            if part.get("End") or part.get("Revision"):
                return []  # a range read, or a read at an old revision
            return [Request("read", part["Start"], result=_first_value(_reply_pairs(output)))]
        if request.get("LeaseRevoke"):
            keys = self.leased.get(request["LeaseRevoke"].get("LeaseID"), {})
            return [Request("delete", key, may_happen=True) for key in keys]
        conditions = _list_at(request, "Txn", "Conditions")
        steps = _list_at(request, "Txn", "OperationsOnSuccess")
        on_failure = _list_at(request, "Txn", "OperationsOnFailure")
        answer = output.get("Txn") or {}
        if len(conditions) == 1 and len(steps) == 1:
            f, key, value = _operation(steps[0])
            if conditions[0].get("Key") == key and f in ("write", "delete"):
                new = None if f == "delete" else value
                return [self._compare_and_set(key, new, conditions[0], on_failure, answer)]
        if indeterminate and conditions:
            return _per_key(steps + on_failure, [], may_happen=True)
        executed = on_failure if answer.get("Failure") else steps
        return _per_key(executed, answer.get("Results") or [])

    def _compare_and_set(
        self, key: str, new: Any, condition: Mapping[str, Any], on_failure: list[Any], answer: Mapping[str, Any]
    ) -> Request:
        revision = condition.get("ExpectedRevision") or 0
        expected = self.values.get((key, revision), f"revision {revision}") if revision else None
        applied = not answer.get("Failure")
        seen: Any = UNKNOWN
        if not applied and len(on_failure) == 1:
            f, read_key, _ = _operation(on_failure[0])
            if f == "read" and read_key == key:
                seen = _first_value(_result_pairs(answer.get("Results") or ()))
        return Request("cas", key, (expected, new), (expected, new), applied=applied, seen=seen)


def _per_key(steps: list[Any], results: list[Any], *, may_happen: bool = False) -> list[Request]:
    """A transaction's effect on each key. If several steps change a key, only the last one is kept."""
    requests: dict[str, Request] = {}
    for position, step in enumerate(steps):
        f, key, value = _operation(step)
        if f in ("write", "delete"):
            requests[key] = Request(f, key, argument=value, result=value, may_happen=may_happen)
        elif f == "read" and key not in requests and position < len(results):
            result = _first_value(_result_pairs([results[position]]))
            requests[key] = Request(f, key, result=result, may_happen=may_happen)
    return list(requests.values())


def _first_value(pairs: Iterator[Mapping[str, Any]]) -> Any:
    """A key's value according to the reply; None if it did not exist."""
    pair = next(pairs, None)
    return None if pair is None else _value_or_hash(pair["Value"])
