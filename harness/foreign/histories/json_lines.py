"""The fast path for JSON with one standard event per line: msgspec decodes whole chunks straight into events.

It applies only if the first lines have no field that needs interpretation (``event_fields``). If a later line has a
new field, or a value that may be a status, it raises NeedsGeneralReader, and ``records`` reads the file again.
"""

import re
from collections.abc import Iterable, Iterator
from typing import Any, Literal

import msgspec

from harness.checkers.linearizability.history import UNKNOWN
from harness.checkers.linearizability.registers import is_transaction
from harness.foreign.histories.events import (
    NEMESIS,
    NEMESIS_NAMES,
    TYPES,
    Event,
    NeedsGeneralReader,
    frozen,
    strip_invisible,
)
from harness.foreign.histories.field_inference import infer_fields
from harness.foreign.histories.fields import IGNORE, Fields, is_context, note_unused
from harness.foreign.histories.flatten import flatten_records
from harness.foreign.histories.frozen_types import Frozen
from harness.foreign.histories.json_records import EXAMPLE
from harness.foreign.histories.numerals import float_or_text, integer_or_text
from harness.foreign.histories.outcomes import is_flag, outcome_of
from harness.foreign.histories.pairing import Block
from harness.foreign.histories.task import ReadTask
from harness.foreign.histories.times import ns_per_unit

_GENERAL_READER_ROLES = frozenset({"result", "expected", "new", "id", "ok", "duration", "found"})
"""Roles that only the general reader (``records``) supports."""
_PLAIN_TYPES: dict[str, Any] = {
    "type": Literal["invoke", "ok", "fail", "info"],
    "process": int,
    "f": str,
    "value": Frozen,
    "key": Frozen,
    "seen": Frozen,
    "time": int | None,
    "index": int | None,
    "applied": bool | None,
}
"""The field types of a *plain* event, which needs no normalisation."""
_DEFAULTS = {"type": "", "f": "", "line": 0, "seen": UNKNOWN}


def blocks(chunks: Iterable[bytes], head: bytes, fields: Fields, task: ReadTask) -> Iterator[Block]:
    """Decode each chunk in the fastest of three ways that works. ``head``: the first lines of the file."""
    task.clock = "time" if fields.names.get("time") == "time_ns" else "place"
    plain_decoder = msgspec.json.Decoder(_event_type(fields, plain=True), float_hook=float_or_text)
    lenient_decoder = msgspec.json.Decoder(_event_type(fields, plain=False), float_hook=float_or_text)
    normalizer = _Normalizer(task, fields, head)
    line = 1
    for chunk in chunks:
        line_count = chunk.count(b"\n")
        if not chunk.endswith(b"\n"):
            line_count += 1
        events = _decoded(chunk, plain_decoder)
        if len(events) == line_count and normalizer.are_plain(events):
            block = Block(events, line)
        else:
            events = _decoded(chunk, lenient_decoder)
            if len(events) == line_count:
                block = Block(normalizer.normalize(enumerate(events, line)))
            else:  # some line is empty or bad
                block = Block(normalizer.normalize(_decode_line_by_line(chunk, line, lenient_decoder, task)))
        _expect_no_hidden_failure(block.events, may_have_errors=fields.names["error"].encode() in chunk)
        yield block
        line += line_count


def event_fields(head: bytes, task: ReadTask) -> Fields | None:
    """The field names, if every line is one event; None if the file must be read record by record."""
    rows = _objects_on_lines(head)
    has_types = any("type" in row for row in rows)
    if not has_types or flatten_records(rows, task.names, lambda _: None) != rows:
        return None
    try:
        fields = infer_fields(rows, task.given_fields)
    except ValueError:
        return None  # the field may be nested, or appear later
    if not _are_standard_events(rows, fields):
        return None
    note_unused(fields, rows, task.note)
    # The decoder rejects unknown fields, so declare the harmless ones and those that may appear later.
    unused = {name for row in rows for name in row if is_context(name)} | {"node", "intended_ns"}
    fields.more[IGNORE] = sorted(unused - set(fields.names.values()))
    for role in ("error", "applied", "seen"):
        fields.names.setdefault(role, role)
    return fields


def _objects_on_lines(head: bytes) -> list[dict[str, Any]]:
    """The object on each line. Empty if the text has another layout."""
    rows: list[dict[str, Any]] = []
    for line in filter(bytes.strip, head.splitlines()):
        try:
            row = msgspec.json.decode(line)
        except msgspec.DecodeError, UnicodeDecodeError:
            if not rows:
                return []
            continue  # reported later, with its line number
        if not isinstance(row, dict):
            return []
        rows.append(row)
    return rows


def _are_standard_events(rows: list[dict[str, Any]], fields: Fields) -> bool:
    """Whether each field is either metadata or corresponds to exactly one field of ``Event``."""
    types = {strip_invisible(row["type"]).removeprefix(":").lower() for row in rows if "type" in row}
    if fields.names.get("type") != "type" or not types <= set(TYPES) or "value" not in fields.names:
        return False
    if fields.whole_operations or fields.names.keys() & _GENERAL_READER_ROLES:
        return False
    is_one_to_one = not fields.more and len(set(fields.names.values())) == len(fields.names)
    return is_one_to_one and all(map(is_context, fields.unknown(rows)))


def _event_type(fields: Fields, *, plain: bool) -> type[msgspec.Struct]:
    """A struct with the attributes of ``Event`` that decodes from this file's field names.

    Its instances are used as events, which saves copying each one. With ``plain`` it accepts only ``_PLAIN_TYPES``.
    """
    attributes: list[Any] = []  # (name, type, default)
    json_names = {}
    for name in Event.__struct_fields__:
        type_ = _PLAIN_TYPES.get(name, Any) if plain else Any
        is_required = plain and name == "type"
        attributes.append((name, type_, msgspec.NODEFAULT if is_required else _DEFAULTS.get(name)))
        json_names[name] = fields.names.get(name, f"({name})")  # the brackets keep an absent field from matching
    for number, json_name in enumerate(fields.more[IGNORE]):
        attributes.append((f"ignored_{number}", Any, None))
        json_names[f"ignored_{number}"] = json_name
    return msgspec.defstruct("JsonEvent", attributes, rename=json_names, forbid_unknown_fields=True, gc=False)


def _decoded(chunk: bytes, decoder: msgspec.json.Decoder[Any]) -> list[Event]:
    """Decode a chunk of whole lines into events. Returns an empty list if any line fails to decode."""
    try:
        return decoder.decode_lines(chunk)
    except msgspec.DecodeError, UnicodeDecodeError:
        return []


def _decode_line_by_line(
    chunk: bytes, line: int, decoder: msgspec.json.Decoder[Any], task: ReadTask
) -> Iterator[tuple[int, Event]]:
    """Yield each event with its line number."""
    for number, text in enumerate(chunk.splitlines(keepends=True), line):
        if not text.strip():
            continue
        try:
            event = decoder.decode(text)
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            if "unknown field" in str(error):
                raise NeedsGeneralReader from None
            if not text.endswith(b"\n"):
                task.notes.append(f"line {number}: it is incomplete and was skipped")
                return
            raise task.error(number, f"{error}; expected an object such as {EXAMPLE}") from None
        yield number, event


def _expect_no_hidden_failure(events: list[Event], *, may_have_errors: bool) -> None:
    """Raise NeedsGeneralReader if an ``ok`` event may hide a failure.

    It may if it has an error, or its value may be or hold a status.
    """
    if may_have_errors and any(event.error and event.type == "ok" for event in events):
        raise NeedsGeneralReader
    arguments = None  # collected only if needed; a value that a client wrote is data
    for value in {event.value for event in events if event.type == "ok" and type(event.value) is not int}:
        if _may_hold_status(value):
            arguments = arguments or {event.value for event in events if event.type == "invoke"}
            if value not in arguments:
                raise NeedsGeneralReader


def _may_hold_status(value: Any) -> bool:
    if value is None:
        return False
    if isinstance(value, tuple):  # a frozen map is a tuple of (name, value) pairs
        first = value[0] if value else None
        return isinstance(first, tuple) and len(first) == 2 and type(first[0]) is str
    return is_flag(value) or (type(value) is str and bool(outcome_of(value, {})))


class _Normalizer:
    """Normalises decoded events. Most need no change."""

    def __init__(self, task: ReadTask, fields: Fields, head: bytes) -> None:
        self.task = task
        time_field = re.escape(fields.names.get("time", "time").encode())
        times = re.findall(rb'"%s"\s*:\s*"?([^",}\s]+)' % time_field, head)
        self.scale = ns_per_unit([time.decode(errors="replace") for time in times], fields.units.get("time"))
        """Nanoseconds per unit of time, inferred from the first lines."""

    def are_plain(self, events: list[Event]) -> bool:
        names = self.task.names
        functions = {event.f for event in events}
        return self.scale == 1 and all(f and names[f] == f for f in functions)

    def normalize(self, numbered: Iterable[tuple[int, Event]]) -> list[Event]:
        """Normalise the events in place, and return all but the markers between phases."""
        kept = []
        for line, event in numbered:
            event.type = strip_invisible(event.type).removeprefix(":").lower()
            is_marker = event.process is None and not event.f and event.type == "info"
            if not is_marker:
                self._normalize_fields(event, line)
                kept.append(event)
        return kept

    def _normalize_fields(self, event: Event, line: int) -> None:
        task = self.task
        event.process = _normalized_process(event.process)
        event.line = line
        if event.type not in TYPES:
            raise task.error(line, f"unknown type {event.type!r}; expected one of {', '.join(TYPES)}, as in {EXAMPLE}")
        event.value = frozen(event.value)
        event.key = frozen(event.key)
        if event.seen is not UNKNOWN:
            event.seen = frozen(event.seen)
        if event.f:
            event.f = task.names[event.f]
        elif is_transaction(event.value):
            event.f = "txn"
        if not event.f:
            raise task.error(line, f"the event has no f; expected an object such as {EXAMPLE}")
        if type(event.index) is not int:
            event.index = None
        if event.time is not None:
            if self.scale == 1 and type(event.time) is not int and ns_per_unit([event.time]) > 1:
                what = f"{event.time} has a fraction, but earlier times have none; give the unit: --fields time_s=…"
                raise task.error(line, what)
            event.time = task.time_ns(event.time, self.scale, line)


def _normalized_process(process: Any) -> Any:
    if isinstance(process, str):
        if process in NEMESIS_NAMES:
            return NEMESIS
        return integer_or_text(process)
    if isinstance(process, float) and process.is_integer():
        return int(process)
    return process
