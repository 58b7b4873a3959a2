"""Pair the events of read/write registers with numpy, for the fast path in ``long_registers``.

``EventTable`` collects the events as columns, and ``OperationTable`` pairs them as ``pairing`` would. Whatever
``pairing`` would have to interpret or report raises Unsupported.

    blocks of events ──> EventColumns ──> OperationColumns ──> the input of ``zones``
"""

from collections.abc import Iterable
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from harness.checkers.linearizability.history import UNKNOWN, History, Op
from harness.checkers.linearizability.zones import NEVER, READ, WRITE, Columns, Ints
from harness.foreign.histories.events import Event

_INVOKE, _OK, _FAIL, _INFO = range(4)
_TYPES = {"invoke": _INVOKE, "ok": _OK, "fail": _FAIL, "info": _INFO}
_NO_EVENT = -1
Bools = NDArray[np.bool_]


class Unsupported(Exception):
    """The history needs the general path."""


class EventColumns(NamedTuple):
    """One item for each event, in the order of the file."""

    type: Ints
    is_write: Bools
    process: Ints


class OperationColumns(NamedTuple):
    """One item for each operation, in the order of their invocations."""

    invocation: Ints
    """The position of that event."""
    completion: Ints
    """Likewise; ``_NO_EVENT`` if there is none."""
    process: Ints
    is_write: Bools
    outcome: Ints
    """The type of the completion; ``_INFO`` if there is none."""
    call: Ints
    ret: Ints
    """The time of the completion; meaningless if there is none."""
    key: Ints
    """An id, like ``value``."""
    value: Ints
    """What was written or read."""

    def select(self, rows: Bools) -> OperationColumns:
        return OperationColumns._make(column[rows] for column in self)


class EventTable:
    """Collects the events of a history. Raises Unsupported for anything that needs the general path."""

    def __init__(self, keys_in_values: bool, by_time: bool) -> None:
        self.keys_in_values = keys_in_values
        self.by_time = by_time
        # One item for each event
        self.keys: list[Any] = []
        self.values: list[Any] = []
        # One item for each block of events. A block without times or indexes adds nothing to those.
        self._blocks: list[EventColumns] = []
        self._times: list[Ints] = []
        self._indexes: list[Ints] = []

    def add(self, events: list[Event]) -> None:
        if not {event.f for event in events} <= {"read", "write"}:
            raise Unsupported
        block = EventColumns(
            type=np.frombuffer(bytes([_TYPES[event.type] for event in events]), np.int8),
            is_write=np.frombuffer(bytes([event.f == "write" for event in events]), np.bool_),
            process=_int_array([event.process for event in events], len(events)),
        )
        self._blocks.append(block)
        _extend_ascending(self._times, [event.time for event in events])
        if not self.by_time:
            _extend_ascending(self._indexes, [event.index for event in events])
        values = [event.value for event in events]
        if self.keys_in_values:
            keys, values = map(list, zip(*values, strict=True))  # raises ValueError unless each is a pair
            self.keys += keys
        else:
            self.keys += [event.key for event in events]
        self.values += values

    def columns(self) -> EventColumns:
        if not self._blocks:
            raise Unsupported
        return EventColumns._make(np.concatenate(parts) for parts in zip(*self._blocks, strict=True))

    def clock(self) -> Ints:
        """When each event happened: its time if ``by_time``, and otherwise its position."""
        partly_filled = any(0 < len(parts) < len(self._blocks) for parts in (self._times, self._indexes))
        if partly_filled or (self.by_time and not self._times):
            raise Unsupported  # only some events have a time or an index
        return np.concatenate(self._times) if self.by_time else np.arange(len(self.values))


class OperationTable:
    """The operations of a history. ``init``: the initial value of every key."""

    def __init__(self, events: EventTable, init: Any) -> None:
        self._events = events
        event_values, value_ids = _to_ids(events.values)
        if not {type(value) for value in value_ids} <= {int, str, type(None)} or "" in value_ids:
            raise Unsupported
        nil = value_ids.setdefault(None, len(value_ids))
        self._initial_value = value_ids.setdefault(init, len(value_ids))
        self._value_count = len(value_ids)
        self._operations = _operations_of(events, event_values, nil)
        self._key_count = int(self._operations.key.max()) + 1
        outcome = self._operations.outcome
        self._is_relevant = (outcome == _OK) | (self._operations.is_write & (outcome == _INFO))
        """Failed operations and unanswered reads neither change nor observe a register."""

    def counts(self) -> dict[str, Any]:
        """The statistics of the check's result."""
        failed = self._operations.outcome == _FAIL
        return {
            "operations": int((~failed).sum()),
            "failed": int(failed.sum()),
            "zones_operations": int(self._is_relevant.sum()),
            "keys": len(np.unique(self._operations.key[~failed])),
        }

    def zones_input(self) -> Columns:
        """The relevant operations for ``zones``, which needs them grouped into *clusters* of equal key and value."""
        relevant = self._operations.select(self._is_relevant)
        # Pack each (key, value) into one integer. The initial value of each key is a cluster even if nobody reads it.
        initial_pairs = np.arange(self._key_count) * self._value_count + self._initial_value
        operation_pairs = relevant.key * self._value_count + relevant.value
        pair_of_cluster, clusters = np.unique(np.concatenate((initial_pairs, operation_pairs)), return_inverse=True)
        initial_clusters, operation_clusters = np.split(clusters, [len(initial_pairs)])
        is_initial = np.zeros(len(pair_of_cluster), np.bool_)
        is_initial[initial_clusters] = True
        start = int(relevant.call.min())
        return Columns(
            kind=np.where(relevant.is_write, WRITE, READ).astype(np.int8),
            cluster=operation_clusters,
            source=np.full(len(relevant.call), -1, np.int64),  # only a compare-and-set has a source
            call=relevant.call - start,
            ret=np.where(relevant.outcome == _OK, relevant.ret - start, NEVER),
            key_of=pair_of_cluster // self._value_count,
            initial=is_initial,
        )

    def history_of_key(self, key_id: int) -> History:
        """The operations on one key, with their original values."""
        events = self._events
        history = History(ops=[], failed=[])
        selected = self._operations.select(self._operations.key == key_id)
        rows = zip(*(column.tolist() for column in selected), strict=True)
        for invocation, completion, process, is_write, outcome, call, ret, _key, _value in rows:
            f = "write" if is_write else "read"
            value = events.values[invocation] if is_write else None
            op = Op(invocation, process, f, events.keys[invocation], value, result=UNKNOWN, call=call)
            if outcome != _INFO:
                op.ret = ret
            if outcome == _OK:
                op.result = None if is_write else events.values[completion]
            if outcome == _FAIL:
                history.failed.append(op)
            else:
                history.ops.append(op)
        return history


def _operations_of(table: EventTable, event_values: Ints, nil: int) -> OperationColumns:
    """Join each invocation with its completion. ``event_values``: the id of each event's value; ``nil``: that of None."""
    events = table.columns()
    times = table.clock()
    invocation, completion = _pair_events(events.type, events.process)
    completed = completion != _NO_EVENT  # what is looked up at _NO_EVENT is never used
    is_write = events.is_write[invocation]
    outcome = np.where(completed, events.type[completion], _INFO)
    requested = event_values[invocation]
    returned = np.where(completed, event_values[completion], nil)

    succeeded = outcome == _OK
    wrote_other_value = is_write & succeeded & (returned != requested) & (returned != nil)
    changed_function = completed & (is_write != events.is_write[completion])
    successful_reads = ~is_write & succeeded
    if wrote_other_value.any() or changed_function.any() or not successful_reads.any():
        raise Unsupported

    key, _ = _to_ids([table.keys[position] for position in invocation.tolist()])
    return OperationColumns(
        invocation=invocation,
        completion=completion,
        process=events.process[invocation],
        is_write=is_write,
        outcome=outcome,
        call=times[invocation],
        ret=times[completion],
        key=key,
        value=np.where(is_write, requested, returned),
    )


def _pair_events(types: Ints, processes: Ints) -> tuple[Ints, Ints]:
    """The positions of each operation's invocation and completion. The latter is ``_NO_EVENT`` if there is none.

    After a stable sort by process, each completion directly follows its invocation.
    """
    fits_int16 = processes.min() >= 0 and processes.max() < 1 << 15
    # Sorting int16 is much faster.
    by_process = np.argsort(processes.astype(np.int16) if fits_int16 else processes, kind="stable")
    sorted_types = types[by_process]
    sorted_processes = processes[by_process]
    same_client_next = np.append(sorted_processes[1:] == sorted_processes[:-1], False)
    invokes = sorted_types == _INVOKE
    answered = invokes & same_client_next & np.append(~invokes[1:], False)
    if (invokes & same_client_next & ~answered).any() or answered.sum() != (~invokes).sum():
        raise Unsupported  # two operations in flight, or a completion without an invocation
    completions = np.full(len(by_process), _NO_EVENT, np.int64)
    completions[answered] = by_process[np.flatnonzero(answered) + 1]
    file_order = np.argsort(by_process[invokes], kind="stable")
    return by_process[invokes][file_order], completions[invokes][file_order]


def _extend_ascending(parts: list[Ints], numbers: list[Any]) -> None:
    """Add a block's times or indexes, if it has any, to the parts of their column. They must ascend."""
    if numbers[0] is None and numbers.count(None) == len(numbers):
        return
    part = _int_array(numbers, len(numbers))
    if (part[1:] < part[:-1]).any() or (parts and part[0] < parts[-1][-1]):
        raise Unsupported
    parts.append(part)


def _int_array(values: Iterable[Any], count: int) -> Ints:
    return np.fromiter(values, np.int64, count)


def _to_ids(values: list[Any]) -> tuple[Ints, dict[Any, int]]:
    """Assign an integer id to each distinct value.

    Returns the values as an array of ids, and the map from value to id.
    """
    ids = {value: number for number, value in enumerate(dict.fromkeys(values))}
    return _int_array(map(ids.__getitem__, values), len(values)), ids
