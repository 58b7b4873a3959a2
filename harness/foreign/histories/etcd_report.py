"""Reports of etcd's robustness tests: ``client-*/operations.json``, with one record per request.

A put is a write and a get is a read. A transaction that puts if a key is at a given revision is a compare-and-set; the
replies show which value that revision had. Other transactions are checked key by key. A key attached to a lease may
disappear once the lease is revoked. Range reads and reads at old revisions are left to ``etcd_guarantees.py``.
"""

import re
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any, BinaryIO, NamedTuple

from msgspec.structs import replace

from harness.checkers.linearizability.history import UNKNOWN
from harness.foreign.histories.etcd_records import (
    Record,
    executed_steps,
    is_indeterminate,
    list_at,
    reading_record,
    reply_pairs,
    result_pairs,
    step_operation,
    step_options,
    value_or_hash,
)
from harness.foreign.histories.events import Event
from harness.foreign.histories.json_records import parse_records
from harness.foreign.histories.pairing import Block, in_blocks
from harness.foreign.histories.task import ReadTask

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
    return joint_blocks([(task.path, file)], task)


def joint_blocks(files: Iterable[tuple[Path | str, BinaryIO]], task: ReadTask) -> Iterator[Block]:
    """Read all clients' files together, because one client may use a revision or a lease that another has made."""
    task.clock = "time"
    rows = [
        (path, row, line)
        for path, file in files
        for row, line in parse_records([file.read()], replace(task, path=path))
    ]
    translator = _Translator()
    for path, row, line in rows:
        with reading_record(path, line):
            translator.learn(row["Input"], row.get("Output") or {})
    skipped = 0
    events: list[Event] = []
    for position, (path, row, line) in enumerate(rows):
        with reading_record(path, line):
            own_events = list(_events(translator, row, line, position))
        skipped += not own_events
        events += own_events
    if skipped:
        task.note(f"{skipped} requests do not read or change a single key, so the linearizability check skips them")
    yield from in_blocks(events)


def _events(translator: _Translator, row: Record, line: int, position: int) -> Iterator[Event]:
    output = row.get("Output") or {}
    indeterminate = is_indeterminate(output)
    client = row.get("ClientId", row.get("ClientID", position))
    for number, op in enumerate(translator.requests(row["Input"], output, indeterminate=indeterminate)):
        process = f"{client}.{number}" if number else client  # a process has only one operation in flight
        type_ = "info" if indeterminate or op.may_happen else "ok"
        yield Event("invoke", process, op.f, op.argument, line, row["Call"], op.key)
        yield Event(type_, process, op.f, op.result, line, row["Return"], op.key, op.applied, op.seen)


class _Translator:
    """Translates etcd's requests into operations on single keys."""

    def __init__(self) -> None:
        self.values: dict[tuple[str, int], Any] = {}
        """For each (key, revision) that appears in a reply, the value that the key was given at that revision."""
        self.leased: dict[Any, dict[str, None]] = {}
        """For each lease id, every key that was ever attached to the lease."""

    def learn(self, request: Record, output: Record) -> None:
        """Call this for all requests before translating any."""
        if revision := output.get("Revision"):
            for f, key, value in map(step_operation, executed_steps(request, output)):
                if f == "write":
                    self.values[key, revision] = value
        for pair in reply_pairs(output):
            self.values[pair["Key"], pair["ModRevision"]] = value_or_hash(pair.get("Value", {}))
        for _, put in map(step_options, list_at(request, "Txn", "OperationsOnSuccess")):
            if put.get("LeaseID"):
                self.leased.setdefault(put["LeaseID"], {})[put.get("Key", "")] = None

    def requests(self, request: Record, output: Record, *, indeterminate: bool) -> list[Request]:
        if request.get("Range"):
            part = request["Range"]
            if part.get("End") or part.get("Revision"):
                return []  # a range read, or a read at an old revision
            return [Request("read", part["Start"], result=_first_value(reply_pairs(output)))]
        if request.get("LeaseRevoke"):
            keys = self.leased.get(request["LeaseRevoke"].get("LeaseID"), {})
            return [Request("delete", key, may_happen=True) for key in keys]
        conditions = list_at(request, "Txn", "Conditions")
        steps = list_at(request, "Txn", "OperationsOnSuccess")
        on_failure = list_at(request, "Txn", "OperationsOnFailure")
        answer = output.get("Txn") or {}
        if len(conditions) == 1 and len(steps) == 1 and self._compares_known_value(conditions[0]):
            f, key, value = step_operation(steps[0])
            if conditions[0].get("Key") == key and f in ("write", "delete"):
                new = None if f == "delete" else value
                return [self._compare_and_set(key, new, conditions[0], on_failure, answer)]
        if indeterminate and conditions:
            return _per_key(steps + on_failure, [], may_happen=True)
        executed = on_failure if answer.get("Failure") else steps
        return _per_key(executed, answer.get("Results") or [])

    def _compares_known_value(self, condition: Record) -> bool:
        """False for a version, and for a revision that no reply shows: the client may have it from a watch."""
        revision = condition.get("ExpectedRevision")
        if revision:
            return (condition.get("Key"), revision) in self.values
        return not condition.get("ExpectedVersion")

    def _compare_and_set(self, key: str, new: Any, condition: Record, on_failure: list[Any], answer: Record) -> Request:
        revision = condition.get("ExpectedRevision") or 0
        expected = self.values[key, revision] if revision else None
        applied = not answer.get("Failure")
        seen: Any = UNKNOWN
        if not applied and len(on_failure) == 1:
            f, read_key, _ = step_operation(on_failure[0])
            if f == "read" and read_key == key:
                seen = _first_value(result_pairs(answer.get("Results") or ()))
        return Request("cas", key, (expected, new), (expected, new), applied=applied, seen=seen)


def _per_key(steps: list[Any], results: list[Any], *, may_happen: bool = False) -> list[Request]:
    """A transaction's effect on each key. If several steps change a key, only the last one is kept."""
    requests: dict[str, Request] = {}
    for position, step in enumerate(steps):
        f, key, value = step_operation(step)
        if f in ("write", "delete"):
            requests[key] = Request(f, key, argument=value, result=value, may_happen=may_happen)
        elif f == "read" and key not in requests and position < len(results):
            result = _first_value(result_pairs([results[position]]))
            requests[key] = Request(f, key, result=result, may_happen=may_happen)
    return list(requests.values())


def _first_value(pairs: Iterator[Record]) -> Any:
    """A key's value according to the reply; None if it did not exist."""
    pair = next(pairs, None)
    return None if pair is None else value_or_hash(pair.get("Value", {}))
