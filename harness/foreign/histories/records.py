"""The general reader: turns records with any field names (JSON, CSV or EDN) into events.

It flattens the records (``flatten``), infers the role of each field, such as key or result (``fields``), and builds
the events (``record_events``). It refuses a file that lacks a necessary role, or in which a field without a role
could change the verdict (``unknown_fields``).
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

from harness.checkers.linearizability.registers import is_transaction
from harness.foreign.histories.events import frozen
from harness.foreign.histories.field_inference import infer_fields
from harness.foreign.histories.fields import EVENT_TYPES, Fields, normalize_name, note_unused
from harness.foreign.histories.flatten import flatten_records, is_flat
from harness.foreign.histories.pairing import Block, in_blocks
from harness.foreign.histories.record_events import RecordReader
from harness.foreign.histories.record_times import Row
from harness.foreign.histories.task import ReadTask
from harness.foreign.histories.unknown_fields import reject_ambiguous_fields

SAMPLE_RECORDS = 5000
"""The roles of fields are inferred from this many records, and from every later one that has a new field."""
EXAMPLE = "--fields client=WHO,op=WHAT,value=…,start=…,end=…"


def blocks(rows: Iterable[Row], task: ReadTask, on_roles: Callable[[Fields], None] | None = None) -> Iterator[Block]:
    """The events of the records. Raises FormatError, also if a field of unknown meaning could change the verdict.

    ``on_roles`` is called once the roles of the fields are known, and may change the values in ``rows``.
    """
    kept = list(rows)
    if not kept:
        return
    unflattened = kept
    needs_flattening = not is_flat(row for row, _ in kept)
    if needs_flattening:
        kept = _flattened(unflattened, task)
    sample = _sample(kept)
    _, first_line = kept[0]
    fields = require_fields(sample, task, first_line)
    _register_function_codes(kept, fields, task)
    if on_roles is not None:
        on_roles(fields)
        if needs_flattening:
            kept = _flattened(unflattened, task)
    reader = RecordReader(fields, task, kept)
    events = reader.read()
    task.unused_fields = fields.unknown(sample)
    reject_ambiguous_fields(reader.successes, task.unused_fields, fields, task)
    yield from in_blocks(events)


def _flattened(rows: list[Row], task: ReadTask) -> list[Row]:
    flat = flatten_records([row for row, _ in rows], task.names, task.note, task.given_fields.values())
    return [(row, line) for row, (_, line) in zip(flat, rows, strict=True)]


def _sample(rows: list[Row]) -> list[Mapping[str, Any]]:
    """The first and the last records, and each one that is the first to fill a field."""
    sample = []
    filled: set[str] = set()
    for at, (row, _) in enumerate(rows):
        new = [name for name in row.keys() - filled if row[name] not in (None, "")]
        if new or at < SAMPLE_RECORDS or at >= len(rows) - 100:
            filled.update(new)
            sample.append(row)
    return sample


_FUNCTION_CODES = {0: "read", 1: "write", 2: "append"}
"""Function numbers in Porcupine's example and the MIT 6.5840 labs."""


def _register_function_codes(rows: list[Row], fields: Fields, task: ReadTask) -> None:
    """Add ``_FUNCTION_CODES`` to ``task.names``, if all functions are such numbers and function 0 has no value."""
    name = fields.names.get("f")
    if name is None or not fields.whole_operations or not {"key", "value", "result"} <= fields.names.keys():
        return
    numbers = {str(row.get(name)) for row, _ in rows}
    if not numbers <= set(map(str, _FUNCTION_CODES)) or task.names.own.keys() & numbers:
        return
    reads = [row for row, _ in rows if str(row.get(name)) == "0"]
    if reads and all(row.get(fields.names["value"]) in (None, "") for row in reads):
        for number, function in _FUNCTION_CODES.items():
            task.names[number] = task.names[str(number)] = function
        task.note(
            "functions 0, 1 and 2 are read as get, put and append, as in Porcupine's example (override with --names)"
        )


def require_fields(rows: list[Mapping[str, Any]], task: ReadTask, line: int) -> Fields:
    """The roles of the fields. Raises FormatError if they cannot be inferred."""
    try:
        fields = infer_fields(rows, task.given_fields)
    except ValueError as error:
        raise task.error(line, str(error)) from None
    _expect_types(fields, rows, task, line)
    _expect_start_or_end(fields, task, line)
    available = ", ".join(dict.fromkeys(str(name) for row in rows for name in row))
    missing = ""
    if "f" not in fields.names and not _has_transactions(rows, fields):
        missing = "function (read, write, …)"
    elif not fields.whole_operations and "type" not in fields.names:
        if "ret" in fields.names:
            missing = "call of an operation"
        elif "call" in fields.names:
            missing = "return of an operation"
        else:
            missing = "type (invoke, ok, …), or call and return of an operation"
    if missing:
        raise task.error(line, f"no field holds the {missing}; the fields are {available}; specify it: {EXAMPLE}")
    note_unused(fields, rows, task.note)
    return fields


def _expect_types(fields: Fields, rows: list[Mapping[str, Any]], task: ReadTask, line: int) -> None:
    """If the type field was not recognised because of one bad value, report that value rather than a missing field."""
    if "type" in fields.names or fields.whole_operations:
        return
    for name in dict.fromkeys(name for row in rows for name in row):
        if normalize_name(name) not in ("type", "event", "eventtype"):
            continue
        types = [row.get(name) for row in rows]
        known = [value for value in types if normalize_name(value) in EVENT_TYPES]
        if not known:
            continue
        unknown = next((value for value in types if value not in known), None)
        if unknown is not None:
            what = f"unknown type {unknown!r} in the field {name!r}; expected one of invoke, ok, fail, info"
            raise task.error(line + types.index(unknown), what)
        raise task.error(line, f"the history has no invocations: the field {name!r} is never invoke, call or start")


def _expect_start_or_end(fields: Fields, task: ReadTask, line: int) -> None:
    """Raise FormatError if records have a duration and one timestamp, which could be either the start or the end."""
    if {"time", "duration"} <= fields.names.keys() and not fields.names.keys() & {"type", "call", "ret"}:
        name = fields.names["time"]
        what = f"did the operation begin or end at {name!r}? Specify --fields start={name}, or --fields end={name}"
        raise task.error(line, what)


def _has_transactions(rows: list[Mapping[str, Any]], fields: Fields) -> bool:
    name = fields.names.get("value", "")
    return any(is_transaction(frozen(row.get(name))) and row.get(name) for row in rows)
