"""JSON histories. The native format has one ``NativeEvent`` per line; ``schema()`` returns its JSON schema.

This module also reads arrays of objects, a map that holds one (``{"history": […]}``), objects that span lines, other
field names, and one object per whole operation (see ``records``). Markers between phases are skipped.
"""

import ast
import itertools
import json
import re
from codecs import BOM_UTF8
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any, BinaryIO, Literal

import msgspec

from harness.checkers.linearizability.history import UNKNOWN
from harness.checkers.linearizability.registers import is_transaction
from harness.histories import records
from harness.histories.events import (
    NEMESIS,
    NEMESIS_NAMES,
    TYPES,
    Event,
    NeedsGeneralReader,
    decode_utf8,
    frozen,
    strip_invisible,
)
from harness.histories.fields import IGNORE, ROLE_BY_NAME, Fields, infer_fields, is_context, note_unused, without_unit
from harness.histories.flatten import flatten_records
from harness.histories.frozen_types import Frozen
from harness.histories.outcomes import is_flag, outcome_of
from harness.histories.pairing import Block, client_events_of
from harness.histories.task import ReadTask, read_all
from harness.histories.times import ns_per_unit


class NativeEvent(msgspec.Struct, omit_defaults=True):
    """One event of a history: an invocation, or its completion."""

    type: Literal["invoke", "ok", "fail", "info"]
    """fail: definitely did not happen; info: may have happened, or may happen later."""
    process: int | str
    """The client, which has at most one operation in flight. Events of ``nemesis`` are not operations."""
    f: str
    """A function of the model: read, write, cas, delete, append, …"""
    key: Any = None
    value: Any = None
    """Invocation: the value to write, or [expected, new] for a cas.
    Completion: the value read, or the invocation's value."""
    index: int | None = None
    time_ns: int | None = None
    """When the request was first sent (invocation) or the reply was read (completion).
    If absent, line order is used."""
    intended_ns: int | None = None
    """When the operation was scheduled."""
    error: str | None = None
    node: int | str | None = None
    """The node that answered."""
    applied: bool | None = None
    """Whether a completed cas swapped.
    A cas that found another value is ``ok``, with ``applied: false`` and ``seen``."""
    seen: Any = msgspec.UNSET
    """The value that a failed cas found, or the length of the list after an append."""
    model: str | None = None
    """In the first event of an export: the model that the run was checked against."""
    level: str | None = None
    """In the first event of an export: the consistency or isolation level."""
    final_reads_ns: int | None = None
    """In the first event of an export: when the run's final reads began."""
    init: Any = None
    """In the first event of an export: the model's ``--init``."""


def schema() -> dict[str, Any]:
    return msgspec.json.schema(NativeEvent)


def events(file: BinaryIO, path: Path | str, notes: list[str], key_field: str | None = None) -> Iterator[Event]:
    """The client events of a JSON file. ``key_field``: the field that holds the key, if any."""
    return client_events_of(read_all(blocks, file, ReadTask(path, notes, key_field=key_field)))


CHUNK_BYTES = 1 << 18
"""The chunk size in bytes, small enough for a chunk's events to stay in the CPU cache."""
SAMPLE_LINES = 100
"""How many lines are inspected to infer the field names."""
EXAMPLE = '{"type": "invoke", "process": 0, "f": "read", "key": "x", "value": null, "time_ns": 12}'


def blocks(file: BinaryIO, task: ReadTask) -> Iterator[Block]:
    """The events in a JSON file. A truncated last line is skipped with a note;
    any other bad line raises FormatError."""
    head = b"".join(itertools.islice(file, SAMPLE_LINES)).removeprefix(BOM_UTF8)
    fields = None if task.general_reader else _event_fields(head, task)
    if fields is None:
        yield from records.blocks(parse_records(itertools.chain([head], _chunks(file)), task), task)
        return
    task.clock = "time" if fields.names.get("time") == "time_ns" else "place"
    decoder = msgspec.json.Decoder(_struct(fields))
    fast_decoder = msgspec.json.Decoder(_struct(fields, plain=True))
    normalizer = _Normalizer(task, fields, head)
    line = 1
    for piece in itertools.chain([head], _chunks(file)):
        lines = piece.count(b"\n")
        if not piece.endswith(b"\n"):
            lines += 1
        decoded = _decoded(piece, fast_decoder)
        if len(decoded) == lines and normalizer.are_plain(decoded):
            block = Block(decoded, line)
        else:
            decoded = _decoded(piece, decoder)
            if len(decoded) == lines:
                block = Block([event for number, event in enumerate(decoded, line) if normalizer.clean(event, number)])
            else:  # some line is empty or bad
                block = Block(list(_decode_line_by_line(piece, line, decoder, normalizer)))
        _expect_regular(block.events, errors=fields.names["error"].encode() in piece)
        yield block
        line += lines


def _expect_regular(events: list[Event], *, errors: bool) -> None:
    """Raise NeedsGeneralReader if an ``ok`` event may hide a failure: it has an error,
    or its value may be or hold a status."""
    if errors and any(event.error and event.type == "ok" for event in events):
        raise NeedsGeneralReader
    arguments = None
    for value in {event.value for event in events if event.type == "ok" and type(event.value) is not int}:
        if _may_hold_status(value):
            arguments = arguments or {event.value for event in events if event.type == "invoke"}
            if value not in arguments:
                raise NeedsGeneralReader


def _may_hold_status(value: Any) -> bool:
    if value is None:
        return False
    if type(value) is tuple:  # a frozen map is a tuple of (name, value) pairs
        first = value[0] if value else None
        return type(first) is tuple and len(first) == 2 and type(first[0]) is str
    return is_flag(value) or (type(value) is str and bool(outcome_of(value, {})))


def _decoded(piece: bytes, decoder: msgspec.json.Decoder[Any]) -> list[Event]:
    """Decode a chunk of whole lines into events. Returns an empty list if any line fails to decode."""
    try:
        return decoder.decode_lines(piece)
    except (msgspec.DecodeError, UnicodeDecodeError):
        return []


def _chunks(file: BinaryIO) -> Iterator[bytes]:
    """The rest of the file, in chunks of complete lines."""
    while piece := file.read(CHUNK_BYTES):
        yield piece + file.readline()


def _event_fields(head: bytes, task: ReadTask) -> Fields | None:
    """The field names, if every line is one event; None if the file must be read record by record."""
    rows: list[dict[str, Any]] = []
    for line in filter(bytes.strip, head.splitlines()):
        try:
            row = msgspec.json.decode(line)
        except (msgspec.DecodeError, UnicodeDecodeError):
            if not rows:
                return None
            continue  # reported later, with its line number
        if not isinstance(row, dict):
            return None
        rows.append(row)
    has_types = any("type" in row for row in rows)
    if not has_types or flatten_records(rows, task.names, lambda _: None) != rows:
        return None
    try:
        fields = infer_fields(rows, task.given_fields)
    except ValueError:
        return None  # the field may be nested, or appear later
    types = {strip_invisible(row["type"]).removeprefix(":").lower() for row in rows if "type" in row}
    has_standard_types = fields.names.get("type") == "type" and types <= set(TYPES)
    if not has_standard_types or fields.whole_operations or fields.names.keys() & _GENERAL_READER_ROLES or fields.more:
        return None
    if len(set(fields.names.values())) < len(fields.names):
        return None  # one field has two roles
    if not all(map(is_context, fields.unknown(rows))) or "value" not in fields.names:
        return None
    note_unused(fields, rows, task.note)
    unused = {name for row in rows for name in row if is_context(name)} | {"node", "intended_ns"}
    fields.more[IGNORE] = sorted(unused - set(fields.names.values()))
    for role in ("error", "applied", "seen"):
        fields.names.setdefault(role, role)
    return fields


_GENERAL_READER_ROLES = frozenset({"result", "expected", "new", "id", "ok", "duration", "found"})
"""Roles that only the general reader (``records``) supports."""


def _struct(fields: Fields, *, plain: bool = False) -> type[msgspec.Struct]:
    """An ``Event`` type with this file's field names. ``plain``: accept only values that need no normalisation."""
    kinds = {"process": int, "f": str, "value": Frozen, "key": Frozen, "seen": Frozen}
    kinds |= {"time": int | None, "index": int | None, "applied": bool | None}
    defaults = {"type": "", "f": "", "line": 0, "seen": UNKNOWN}
    names = Event.__struct_fields__
    columns: list[Any] = [(name, Any, defaults.get(name)) for name in names]
    if plain:
        columns = [(name, kinds.get(name, Any), default) for name, _, default in columns]
        columns[0] = ("type", Literal["invoke", "ok", "fail", "info"])  # required
    ignored = {f"ignored_{at}": name for at, name in enumerate(fields.more[IGNORE])}
    return msgspec.defstruct(
        "JsonEvent",
        columns + [(name, Any, None) for name in ignored],
        rename={name: fields.names.get(name, f"({name})") for name in names} | ignored,
        forbid_unknown_fields=True,
        gc=False,
    )


class _Normalizer:
    """Normalises decoded events. Most need no change."""

    def __init__(self, task: ReadTask, fields: Fields, head: bytes) -> None:
        self.task = task
        time_field = re.escape(fields.names.get("time", "time").encode())
        times = re.findall(rb'"%s"\s*:\s*"?([^",}\s]+)' % time_field, head)
        self.scale = ns_per_unit([time.decode(errors="replace") for time in times], fields.units.get("time"))

    def are_plain(self, events: list[Event]) -> bool:
        names = self.task.names
        functions = {event.f for event in events}
        return self.scale == 1 and all(f and names[f] == f for f in functions)

    def clean(self, row: Event, line: int) -> bool:
        """Normalise the event. Returns whether it belongs to a client or the nemesis."""
        process = row.process
        task = self.task
        row.type = strip_invisible(row.type).removeprefix(":").lower()
        if process is None and not row.f and row.type == "info":
            return False
        row.process = _normalized_process(process)
        row.line = line
        if row.type not in TYPES:
            raise task.error(line, f"unknown type {row.type!r}; expected one of {', '.join(TYPES)}, as in {EXAMPLE}")
        row.value = frozen(row.value)
        row.key = frozen(row.key)
        if row.seen is not UNKNOWN:
            row.seen = frozen(row.seen)
        if row.f:
            row.f = task.names[row.f]
        elif is_transaction(row.value):
            row.f = "txn"
        if not row.f:
            raise task.error(line, f"the event has no f; expected an object such as {EXAMPLE}")
        if type(row.index) is not int:
            row.index = None
        if row.time is not None:
            if self.scale == 1 and type(row.time) is not int and ns_per_unit([row.time]) > 1:
                what = f"{row.time} has a fraction, but earlier times have none; give the unit: --fields time_s=…"
                raise task.error(line, what)
            row.time = task.time_ns(row.time, self.scale, line)
        return True


def _normalized_process(process: Any) -> Any:
    if isinstance(process, str):
        if process in NEMESIS_NAMES:
            return NEMESIS
        return int(process) if process.isdecimal() else process
    if isinstance(process, float) and process.is_integer():
        return int(process)
    return process


def _decode_line_by_line(
    piece: bytes, line: int, decoder: msgspec.json.Decoder[Any], normalizer: _Normalizer
) -> Iterator[Event]:
    task = normalizer.task
    for number, text in enumerate(piece.splitlines(keepends=True), line):
        if not text.strip():
            continue
        try:
            row = decoder.decode(text)
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            if "unknown field" in str(error):
                raise NeedsGeneralReader from None
            if not text.endswith(b"\n"):
                task.notes.append(f"line {number}: it is incomplete and was skipped")
                return
            raise task.error(number, f"{error}; expected an object such as {EXAMPLE}") from None
        if normalizer.clean(row, number):
            yield row


_NEXT_VALUE = re.compile(r"(?:[\s,\[\]]|//[^\n]*|#[^\n]*)*+(?=.)")
"""Matches up to the next object, if there is one: separators and comment lines."""


def parse_records(pieces: Iterable[bytes], task: ReadTask) -> Iterator[records.Row]:
    """Every record in a JSON text: one per line, in arrays, in a map with an array, or spread over several lines."""
    text = decode_utf8(b"".join(pieces), task.path)
    parse = _python_values if PYTHON_LITERAL.match(text) else _json_values
    for value, line in parse(text, task):
        if not isinstance(value, dict):
            raise task.error(
                line, f"expected an object such as {EXAMPLE}, found {json.dumps(value, default=repr)[:60]}"
            )
        for record in _nested_records(value):
            yield record, line


def _json_values(text: str, task: ReadTask) -> Iterator[tuple[Any, int]]:
    decoder = json.JSONDecoder()
    at = counted = 0
    line = 1
    while between := _NEXT_VALUE.match(text, at):
        line += text.count("\n", counted, between.end())
        counted = between.end()
        try:
            value, at = decoder.raw_decode(text, counted)
        except json.JSONDecodeError as error:
            if error.pos >= len(text.rstrip()) or error.msg.startswith("Unterminated string"):
                task.notes.append(f"line {line}: the last operation is incomplete and was skipped")
                return
            bad = line + text.count("\n", counted, error.pos)
            raise task.error(bad, f"{error.msg}; expected an object such as {EXAMPLE}") from None
        yield value, line


PYTHON_LITERAL = re.compile(r"[\s\[]*\{\s*'[^'\n]*'\s*:")
"""The start of a record that Python printed, with single-quoted names."""


def _python_values(text: str, task: ReadTask) -> Iterator[tuple[Any, int]]:
    """Records as Python prints them, one a line or all in a list."""
    literals = [text] if text.lstrip().startswith("[") else text.split("\n")
    for line, literal in enumerate(literals, 1):
        if not literal.strip():
            continue
        try:
            value = ast.literal_eval(literal.strip().rstrip(","))
        except (ValueError, SyntaxError, MemoryError, RecursionError) as error:
            bad = line + (getattr(error, "lineno", None) or 1) - 1
            what = "expected a Python literal with plain values; write the records with json.dumps instead"
            raise task.error(bad, what) from None
        listed = value if isinstance(value, list) else [value]
        yield from ((record, line) for record in listed)


def _nested_records(outer: dict[str, Any]) -> list[dict[str, Any]]:
    """The records in a map that has an array of them, or one array per client; otherwise the map itself."""
    if "type" in outer:
        return [outer]
    lists = {name: value for name, value in outer.items() if isinstance(value, list) and _is_record_list(name, value)}
    first_records = (value[0] for value in lists.values() if value)
    have_times = (_suggests_role(record.keys() - {"t"}, "call", "ret", "time") for record in first_records)
    if _suggests_role(outer, "call", "ret") and not any(have_times):
        return [outer]  # a transaction, and its steps
    if not lists:
        return _records_in_inner_maps(outer)
    history_field = next((name for name in lists if name in _HISTORY_FIELDS), None)
    layouts = {frozenset(value[0]) for value in lists.values() if value}
    if history_field is None and len(lists) > 1 and len(layouts) == 1:
        # One list per client, under the client's name.
        return [{"client": name, **record} for name, value in lists.items() for record in value]
    client = {name: value for name, value in outer.items() if _suggests_role([name], "process")}
    if not client and "id" in outer:
        client = {"client": outer["id"]}
    history = lists[history_field or next(iter(lists))]
    return [client | record for item in history for record in _nested_records(item)]


def _records_in_inner_maps(outer: dict[str, Any]) -> list[dict[str, Any]]:
    maps = {name: value for name, value in outer.items() if isinstance(value, dict)}
    for name, inner in maps.items():
        if name in _HISTORY_FIELDS:
            return _nested_records(inner)
    if _suggests_role(outer, "f"):
        return [outer]
    for inner in maps.values():
        nested = _nested_records(inner)
        if nested != [inner]:
            return nested
    return [outer]


def _suggests_role(names: Iterable[str], *roles: str) -> bool:
    return any(ROLE_BY_NAME.get(without_unit(name)[0]) in roles for name in names)


_HISTORY_FIELDS = ("history", "operations", "ops", "events")


def _is_record_list(name: str, value: list[Any]) -> bool:
    if value:
        return all(isinstance(record, dict) for record in value)
    return name in _HISTORY_FIELDS
