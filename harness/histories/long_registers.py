"""The fast path for long histories of read/write registers: numeric columns instead of one object per operation.

It either passes the history or names a key that violates linearizability, which the general path then explains. For
anything unusual (faults, mismatched replies, contradictory orders) it returns None, and the general path reads the file
again.
"""

from collections.abc import Iterable
from typing import Any, NamedTuple

import numpy as np
from msgspec.structs import replace

from harness.checkers.linearizability.history import NEVER as PENDING
from harness.checkers.linearizability.history import UNKNOWN, History, Op
from harness.checkers.linearizability.models import Register
from harness.checkers.linearizability.outcome import to_check_result
from harness.checkers.linearizability.result import Result
from harness.checkers.linearizability.zones import NEVER, READ, WRITE, Columns, Ints, ambiguous, check_columns
from harness.histories.events import Event
from harness.histories.keys import values_have_keys
from harness.histories.reader import KEYS_IN_VALUES, Stream, peek
from harness.histories.source import HEAD_BYTES
from harness.record.results import CheckResult, Coverage

_INVOKE, _OK, _FAIL, _INFO = range(4)
_TYPES = {"invoke": _INVOKE, "ok": _OK, "fail": _FAIL, "info": _INFO}


class _Unsupported(Exception):
    """The history needs the general path."""


class IllegalKey(NamedTuple):
    part: History
    """The operations on one illegal key."""
    counts: dict[str, Any]
    coverage: Coverage | None = None


def check_registers(stream: Stream, init: Any, *, guessed: bool) -> CheckResult | IllegalKey | None:
    """PASS for a legal register history, ``IllegalKey`` for an illegal one, or None if the general path is needed.

    ``init``: the initial value of every key. ``guessed``: the user did not name the model.
    """
    if len(stream.stored.parts[0].head) < HEAD_BYTES:
        return None  # a short history
    try:
        return _check(stream, init, guessed)
    except (_Unsupported, TypeError, ValueError, OverflowError):
        return None


def _check(stream: Stream, init: Any, guessed: bool) -> CheckResult | IllegalKey | None:
    first, blocks = peek(stream.blocks())
    keys_requested = stream.given.key_field == "value"
    keys_detected = not keys_requested and stream.given.key_field is None and values_have_keys(first)
    table = _Table(keys_in_values=keys_requested or keys_detected, by_time=stream.task.clock == "time")
    for block in blocks:
        if block.events:
            table.add(block.events)
    columns, counts = table.columns(init)
    if counts["failed"] and (stream.given.fails or stream.format.fails) != "did-not-happen":
        return None  # a failed operation may have happened after all
    if len(ambiguous(columns)):
        return None
    notes = list(stream.task.notes)
    if keys_detected:
        notes.append(KEYS_IN_VALUES)
    coverage = Coverage(int((columns.ret < NEVER).sum()), counts["operations"], "operations")
    finding = check_columns(columns).finding
    if finding is not None:
        part = table.only(finding.key)
        part.notes = notes
        part.times_are_ns = table.by_time and stream.task.in_ns
        return IllegalKey(part, counts, coverage)
    sentence = f"{counts['operations']} operations have a legal order (zones)"
    if guessed:
        counts["model_guessed"] = True
    result = Result(True, sentence, "zones", stats=counts)
    checked = to_check_result(result, History([], notes=notes), Register(init))
    return replace(checked, coverage=coverage)


def _numbers(values: Iterable[Any], count: int) -> Ints:
    return np.fromiter(values, np.int64, count)


def _numbered(values: list[Any]) -> tuple[Ints, dict[Any, int]]:
    """Assign an integer id to each distinct value.
    Returns the values as an array of ids, and the map from value to id."""
    numbers = {value: number for number, value in enumerate(dict.fromkeys(values))}
    return _numbers(map(numbers.__getitem__, values), len(values)), numbers


class _Paired(NamedTuple):
    """The operations as columns: invocation and completion index, outcome and key; and the time of each event."""

    invoked: Ints
    ended: Ints
    outcome: Ints
    writes: Ints
    keys: Ints
    event_times: Ints


class _Table:
    """The events of a history as columns. Raises _Unsupported for anything that needs the general path."""

    def __init__(self, keys_in_values: bool, by_time: bool) -> None:
        self.keys_in_values = keys_in_values
        self.by_time = by_time
        # These five columns hold one array per block of events.
        self.kinds: list[Ints] = []
        self.writes: list[Any] = []
        self.processes: list[Ints] = []
        self.times: list[Ints] = []
        self.indices: list[Ints] = []
        # These two hold one item per event.
        self.keys: list[Any] = []
        self.values: list[Any] = []

    def add(self, events: list[Event]) -> None:
        count = len(events)
        functions = {event.f for event in events}
        if not functions <= {"read", "write"}:
            raise _Unsupported
        self.kinds.append(np.frombuffer(bytes([_TYPES[event.type] for event in events]), np.int8))
        self.writes.append(np.frombuffer(bytes([event.f == "write" for event in events]), np.bool_))
        self.processes.append(_numbers([event.process for event in events], count))
        _extend_ascending(self.times, [event.time for event in events])
        if not self.by_time:
            _extend_ascending(self.indices, [event.index for event in events])
        values = [event.value for event in events]
        if self.keys_in_values:
            keys, values = map(list, zip(*values, strict=True))  # raises ValueError unless each is a pair
            self.keys += keys
        else:
            self.keys += [event.key for event in events]
        self.values += values

    def columns(self, init: Any) -> tuple[Columns, dict[str, Any]]:
        """Return the input columns for the zones algorithm (Gibbons and Korach's register check),
        and operation counts."""
        kinds = np.concatenate(self.kinds)
        processes = np.concatenate(self.processes)
        partly_filled = any(0 < len(column) < len(self.kinds) for column in (self.times, self.indices))
        if partly_filled or (self.by_time and not self.times):
            raise _Unsupported  # only some events have a time or an index
        event_times = np.concatenate(self.times) if self.by_time else np.arange(len(kinds))
        invoked, ended = _pairs(kinds, processes)
        values, value_ids = _numbered(self.values)
        if not {type(value) for value in value_ids} <= {int, str, type(None)} or "" in value_ids:
            raise _Unsupported
        nil = value_ids.setdefault(None, len(value_ids))
        initial_value = value_ids.setdefault(init, len(value_ids))
        is_write = np.concatenate(self.writes)

        # From here on, arrays have one item per operation.
        writes = is_write[invoked]
        completed = ended >= 0
        returned = np.where(completed, values[ended], nil)
        requested = values[invoked]
        outcome = np.where(completed, kinds[ended], _INFO)
        succeeded = outcome == _OK
        wrote_other_value = writes & succeeded & (returned != requested) & (returned != nil)
        changed_function = completed & (writes != is_write[ended])
        successful_reads = ~writes & succeeded
        if wrote_other_value.any() or changed_function.any() or not successful_reads.any():
            raise _Unsupported

        happened = outcome != _FAIL
        kept = happened & (writes | succeeded)
        keys, key_ids = _numbered([self.keys[at] for at in invoked.tolist()])
        self.paired = _Paired(invoked, ended, outcome, writes, keys, event_times)
        value = np.where(writes, requested, returned)[kept]
        cluster, key_of_cluster, initial = _clusters(keys[kept], value, len(key_ids), len(value_ids), initial_value)
        call = event_times[invoked][kept]
        base = int(call.min())
        columns = Columns(
            kind=np.where(writes[kept], WRITE, READ).astype(np.int8),
            cluster=cluster,
            source=np.full(len(cluster), -1, np.int64),
            call=call - base,
            ret=np.where(outcome[kept] == _OK, event_times[ended][kept] - base, NEVER),
            key_of=key_of_cluster,
            initial=initial,
        )
        counts = {
            "operations": int(happened.sum()),
            "failed": int((~happened).sum()),
            "zones_operations": int(kept.sum()),
            "keys": len(np.unique(keys[happened])),
        }
        return columns, counts

    def only(self, key: int) -> History:
        """The operations on the key with this number. Call ``columns`` first."""
        paired = self.paired
        history = History([], [])
        processes = np.concatenate(self.processes)
        at = np.flatnonzero(paired.keys == key)
        rows = (column[at].tolist() for column in (paired.invoked, paired.ended, paired.outcome, paired.writes))
        for begin, end, outcome, writes in zip(*rows, strict=True):
            result: object = UNKNOWN
            if outcome == _OK:
                result = None if writes else self.values[end]
            ret = PENDING if outcome == _INFO else int(paired.event_times[end])
            value = self.values[begin] if writes else None
            process = int(processes[begin])
            call = int(paired.event_times[begin])
            op = Op(begin, process, "write" if writes else "read", self.keys[begin], value, result, call, ret)
            if outcome == _FAIL:
                history.failed.append(op)
            else:
                history.ops.append(op)
        return history


def _extend_ascending(parts: list[Ints], numbers: list[Any]) -> None:
    """Add a block's times or indexes, if it has any, to the parts of their column. They must ascend."""
    if numbers[0] is None and numbers.count(None) == len(numbers):
        return
    part = _numbers(numbers, len(numbers))
    if (part[1:] < part[:-1]).any() or (parts and part[0] < parts[-1][-1]):
        raise _Unsupported
    parts.append(part)


def _pairs(kinds: Ints, processes: Ints) -> tuple[Ints, Ints]:
    """The indexes of each operation's invocation and completion; -1 if it never completed."""
    fits_int16 = processes.min() >= 0 and processes.max() < 1 << 15
    # Sorting int16 is much faster.
    order = np.argsort(processes.astype(np.int16) if fits_int16 else processes, kind="stable")
    sorted_kinds = kinds[order]
    sorted_processes = processes[order]
    same_client_next = np.append(sorted_processes[1:] == sorted_processes[:-1], False)
    invokes = sorted_kinds == _INVOKE
    answered = invokes & same_client_next & np.append(~invokes[1:], False)
    if (invokes & same_client_next & ~answered).any() or answered.sum() != (~invokes).sum():
        raise _Unsupported  # two operations in flight, or a completion without an invocation
    ended = np.full(len(order), -1, np.int64)
    ended[answered] = order[np.flatnonzero(answered) + 1]
    at = np.argsort(order[invokes], kind="stable")
    return order[invokes][at], ended[invokes][at]


def _clusters(keys: Ints, values: Ints, key_count: int, value_count: int, initial_value: int) -> tuple[Ints, Ints, Any]:
    """Group operations by (key, value). Returns each operation's group, each group's key, and an initial-value mask."""
    starts = np.arange(key_count) * value_count + initial_value
    groups, numbers = np.unique(np.concatenate((starts, keys * value_count + values)), return_inverse=True)
    initial = np.zeros(len(groups), np.bool_)
    initial[numbers[:key_count]] = True
    return numbers[key_count:], groups // value_count, initial
