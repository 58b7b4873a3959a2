"""Reports of etcd's robustness tests: ``client-*/operations.json``, with one record per request.

A put is a write and a get is a read. A transaction that puts if a key is at a given revision is a compare-and-set; the
replies show which value that revision had. Other transactions are checked key by key. A key attached to a lease may disappear
once the lease is revoked. Range reads and reads at old revisions are skipped.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, BinaryIO

from harness.checkers.linearizability.history import UNKNOWN
from harness.histories import native
from harness.histories.events import Event
from harness.histories.pairing import Block, in_blocks
from harness.histories.task import ReadTask

_SIGNATURE = re.compile(r'"Input"\s*:\s*\{\s*"Type"\s*:\s*"(txn|range|leaseGrant|leaseRevoke|defragment|compact)"')


def matches(head: str) -> bool:
    return _SIGNATURE.search(head) is not None


def blocks(file: BinaryIO, task: ReadTask) -> Iterator[Block]:
    task.clock = "time"
    rows = list(native.parse_records([file.read()], task))
    translator = _Translator([row for row, _ in rows])
    skipped = 0
    events: list[Event] = []
    for position, (row, line) in enumerate(rows):
        output = row.get("Output") or {}
        indeterminate = bool(output.get("Error") or output.get("ClientError") or output.get("Persisted"))
        requests = translator.requests(row["Input"], output, indeterminate=indeterminate)
        skipped += not requests
        client = row.get("ClientId", row.get("ClientID", position))
        for number, (f, key, argument, result, details) in enumerate(requests):
            process = f"{client}.{number}" if number else client
            unknown = indeterminate or details.get("may_happen", False)
            events.append(Event("invoke", process, f, argument, line, row["Call"], key))
            seen = details.get("seen", UNKNOWN)
            type_ = "info" if unknown else "ok"
            events.append(Event(type_, process, f, result, line, row["Return"], key, details.get("applied"), seen))
    if skipped:
        task.note(f"{skipped} requests were skipped because they do not read or change a single key")
    yield from in_blocks(events)


def _value_or_hash(value: Any) -> Any:
    """Return the value, or its hash if the report stores only that, as it does for long values."""
    if isinstance(value, Mapping):
        return value.get("Value") or (f"#{value['Hash']}" if value.get("Hash") else value.get("Value", ""))
    return value


def _operation(operation: Mapping[str, Any]) -> tuple[str, str, Any]:
    """(function, key, value) of a transaction step, in the old or the new report format."""
    kind = str(operation.get("Type", "")).removesuffix("-operation")
    part = operation.get(kind.capitalize()) or operation
    if kind in ("range", "get"):
        is_range = part.get("End") or part.get("WithPrefix")
        return ("unsupported" if is_range else "read"), part.get("Start", part.get("Key", "")), None
    f = {"put": "write", "delete": "delete"}.get(kind, "unsupported")
    return f, part.get("Key", ""), _value_or_hash(part.get("Value"))


def _values_by_revision(rows: list[Mapping[str, Any]]) -> dict[tuple[str, int], Any]:
    """Map each (key, revision) that appears in a reply to the value that the key was given at that revision."""
    found: dict[tuple[str, int], Any] = {}
    for row in rows:
        output = row.get("Output") or {}
        transaction = row["Input"].get("Txn") or {}
        answer = output.get("Txn") or {}
        steps = transaction.get("OperationsOnFailure" if answer.get("Failure") else "OperationsOnSuccess") or []
        for f, key, value in map(_operation, steps if output.get("Revision") else ()):
            if f == "write":
                found[key, output["Revision"]] = value
        for pair in _reply_pairs(output):
            found[pair["Key"], pair["ModRevision"]] = _value_or_hash(pair["Value"])
    return found


def _reply_pairs(output: Mapping[str, Any]) -> Iterator[Mapping[str, Any]]:
    yield from (output.get("Range") or {}).get("KVs") or ()
    yield from _result_pairs((output.get("Txn") or {}).get("Results") or ())


def _result_pairs(results: Iterable[Mapping[str, Any]]) -> Iterator[Mapping[str, Any]]:
    for result in results:
        yield from result.get("KVs") or (result.get("RangeResponse") or {}).get("KVs") or ()


Request = tuple[str, str, Any, Any, dict[str, Any]]
"""(function, key, argument, result, details). Details: ``may_happen`` (outcome unknown), a cas's ``applied`` and ``seen``."""


class _Translator:
    """Translates etcd's requests into operations on single keys."""

    def __init__(self, rows: list[Mapping[str, Any]]) -> None:
        self.values = _values_by_revision(rows)
        self.leased: dict[Any, dict[str, None]] = {}
        """For each lease id, every key that was ever attached to the lease."""
        for row in rows:
            for step in (row["Input"].get("Txn") or {}).get("OperationsOnSuccess") or ():
                put = step.get("Put") or step
                if put.get("LeaseID"):
                    self.leased.setdefault(put["LeaseID"], {})[put.get("Key", "")] = None

    def requests(self, request: Mapping[str, Any], output: Mapping[str, Any], *, indeterminate: bool) -> list[Request]:
        if request.get("Range"):
            part = request["Range"]
            if part.get("End") or part.get("Revision"):
                return []  # a range read, or a read at an old revision
            return [("read", part["Start"], None, _first_value(_reply_pairs(output)), {})]
        if request.get("LeaseRevoke"):
            keys = self.leased.get(request["LeaseRevoke"].get("LeaseID"), {})
            return [("delete", key, None, None, {"may_happen": True}) for key in keys]
        transaction = request.get("Txn") or {}
        conditions = transaction.get("Conditions") or []
        steps = transaction.get("OperationsOnSuccess") or []
        on_failure = transaction.get("OperationsOnFailure") or []
        answer = output.get("Txn") or {}
        if len(conditions) == 1 and len(steps) == 1:
            f, key, value = _operation(steps[0])
            if conditions[0].get("Key") == key and f in ("write", "delete"):
                return [self._compare_and_set(key, None if f == "delete" else value, conditions[0], on_failure, answer)]
        if indeterminate and conditions:
            return _per_key((steps + on_failure), [], may_happen=True)
        return _per_key(on_failure if answer.get("Failure") else steps, answer.get("Results") or [])

    def _compare_and_set(
        self, key: str, new: Any, condition: Mapping[str, Any], on_failure: list[Any], answer: Mapping[str, Any]
    ) -> Request:
        revision = condition.get("ExpectedRevision") or 0
        expected = self.values.get((key, revision), f"revision {revision}") if revision else None
        details: dict[str, Any] = {"applied": not answer.get("Failure")}
        if answer.get("Failure") and len(on_failure) == 1 and _operation(on_failure[0])[:2] == ("read", key):
            details["seen"] = _first_value(_result_pairs(answer.get("Results") or ()))
        return "cas", key, (expected, new), (expected, new), details


def _per_key(steps: list[Any], results: list[Any], *, may_happen: bool = False) -> list[Request]:
    """A transaction's effect on each key. If several steps change a key, only the last one is kept."""
    found: dict[str, Request] = {}
    for position, step in enumerate(steps):
        f, key, value = _operation(step)
        if f == "unsupported" or (f == "read" and (key in found or position >= len(results))):
            continue
        answer = _first_value(_result_pairs(results[position : position + 1])) if f == "read" else value
        found[key] = f, key, value, answer, {"may_happen": may_happen}
    return list(found.values())


def _first_value(pairs: Iterator[Mapping[str, Any]]) -> Any:
    """A key's value according to the reply; None if it did not exist."""
    pair = next(pairs, None)
    return None if pair is None else _value_or_hash(pair["Value"])
