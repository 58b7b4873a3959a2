"""Pair the events of read/write registers with numpy, for the fast path in ``long_registers``.

``EventTable`` collects the events as columns, and ``OperationTable`` pairs them as ``pairing`` would. Whatever
``pairing`` would have to interpret or report raises Unsupported.
"""

from collections.abc import Iterable
from typing import Any

import numpy as np

from harness.checkers.linearizability.history import UNKNOWN, History, Op
from harness.checkers.linearizability.zones import NEVER, READ, WRITE, Columns, Ints
from harness.histories.events import Event

_INVOKE, _OK, _FAIL, _INFO = range(4)
_TYPES = {"invoke": _INVOKE, "ok": _OK, "fail": _FAIL, "info": _INFO}
_NO_EVENT = -1


class Unsupported(Exception):
    """The history needs the general path."""


class EventTable:
    """The events of a history as columns. Raises Unsupported for anything that needs the general path."""

    def __init__(self, keys_in_values: bool, by_time: bool) -> None:
        self.keys_in_values = keys_in_values
        self.by_time = by_time
        # These five columns hold one array per block of events.
        self.types: list[Ints] = []
        self.is_write: list[Any] = []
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
            raise Unsupported
        self.types.append(np.frombuffer(bytes([_TYPES[event.type] for event in events]), np.int8))
        self.is_write.append(np.frombuffer(bytes([event.f == "write" for event in events]), np.bool_))
        self.processes.append(_int_array([event.process for event in events], count))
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

    def clock(self) -> Ints:
        """When each event happened: its time if ``by_time``, and otherwise its position."""
        partly_filled = any(0 < len(column) < len(self.types) for column in (self.times, self.indices))
        if partly_filled or (self.by_time and not self.times):
            raise Unsupported  # only some events have a time or an index
        return np.concatenate(self.times) if self.by_time else np.arange(len(self.values))


class OperationTable:
    """The operations as columns, in the order of their invocations. Keys and values are replaced by integer ids."""

    def __init__(self, events: EventTable, init: Any) -> None:
        """``init``: the initial value of every key."""
        self._events = events
        event_types = np.concatenate(events.types)
        event_processes = np.concatenate(events.processes)
        event_is_write = np.concatenate(events.is_write)
        event_times = events.clock()
        event_values, value_ids = _to_ids(events.values)
        if not {type(value) for value in value_ids} <= {int, str, type(None)} or "" in value_ids:
            raise Unsupported
        nil = value_ids.setdefault(None, len(value_ids))
        self._initial_value = value_ids.setdefault(init, len(value_ids))
        self._value_count = len(value_ids)

        # From here on, arrays have one item per operation. What is looked up at _NO_EVENT is never used.
        self.invocation, self.completion = _pair_events(event_types, event_processes)
        completed = self.completion != _NO_EVENT
        self.process = event_processes[self.invocation]
        self.is_write = event_is_write[self.invocation]
        self.outcome = np.where(completed, event_types[self.completion], _INFO)
        self.call = event_times[self.invocation]
        self.ret = event_times[self.completion]
        requested = event_values[self.invocation]
        returned = np.where(completed, event_values[self.completion], nil)
        self.value = np.where(self.is_write, requested, returned)
        self.key, key_ids = _to_ids([events.keys[at] for at in self.invocation.tolist()])
        self._key_count = len(key_ids)
        succeeded = self.outcome == _OK
        self.is_relevant = succeeded | (self.is_write & (self.outcome == _INFO))
        """Failed operations and unanswered reads neither change nor observe a register."""

        wrote_other_value = self.is_write & succeeded & (returned != requested) & (returned != nil)
        changed_function = completed & (self.is_write != event_is_write[self.completion])
        successful_reads = ~self.is_write & succeeded
        if wrote_other_value.any() or changed_function.any() or not successful_reads.any():
            raise Unsupported

    def counts(self) -> dict[str, Any]:
        """The statistics of the check's result."""
        failed = self.outcome == _FAIL
        return {
            "operations": int((~failed).sum()),
            "failed": int(failed.sum()),
            "zones_operations": int(self.is_relevant.sum()),
            "keys": len(np.unique(self.key[~failed])),
        }

    def zones_input(self) -> Columns:
        """The relevant operations for ``zones``, which needs them grouped into *clusters* of equal key and value."""
        relevant = self.is_relevant
        # Pack each (key, value) into one integer. The initial value of each key is a cluster even if nobody reads it.
        initial_pairs = np.arange(self._key_count) * self._value_count + self._initial_value
        operation_pairs = self.key[relevant] * self._value_count + self.value[relevant]
        pair_of_cluster, clusters = np.unique(np.concatenate((initial_pairs, operation_pairs)), return_inverse=True)
        initial_clusters, operation_clusters = np.split(clusters, [len(initial_pairs)])
        is_initial = np.zeros(len(pair_of_cluster), np.bool_)
        is_initial[initial_clusters] = True
        call = self.call[relevant]
        start = int(call.min())
        return Columns(
            kind=np.where(self.is_write[relevant], WRITE, READ).astype(np.int8),
            cluster=operation_clusters,
            source=np.full(len(call), -1, np.int64),  # only a compare-and-set has a source
            call=call - start,
            ret=np.where(self.outcome[relevant] == _OK, self.ret[relevant] - start, NEVER),
            key_of=pair_of_cluster // self._value_count,
            initial=is_initial,
        )

    def history_of_key(self, key_id: int) -> History:
        """The operations on one key, with their original values."""
        events = self._events
        history = History(ops=[], failed=[])
        rows = np.flatnonzero(self.key == key_id)
        columns = (self.invocation, self.completion, self.process, self.is_write, self.outcome, self.call, self.ret)
        selected = [column[rows].tolist() for column in columns]
        for invocation, completion, process, is_write, outcome, call, ret in zip(*selected, strict=True):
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
