"""The ``history.edn`` of Jepsen and Knossos: one map per event, either one per line or all in a vector,
list or map field.

Field names may be keywords or strings. A transaction ``[[f key value] …]`` needs no ``:f``. Simple lines are parsed
with one regular expression per chunk, and all others by the full parser (``edn``). Maps with other fields than Jepsen's
are treated as records of a custom format (``records``).
"""

import itertools
import re
from codecs import BOM_UTF8
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any, BinaryIO, Self

import msgspec

from harness.checkers.linearizability.history import UNKNOWN, Truth
from harness.checkers.linearizability.models.fields import is_map, without_colon
from harness.checkers.linearizability.registers import is_transaction
from harness.histories import edn, records
from harness.histories.edn_layout import Layout
from harness.histories.events import NEMESIS, NEMESIS_NAMES, TYPES, Event, NeedsGeneralReader, decode_utf8
from harness.histories.fields import ROLE_BY_NAME, is_context, normalize_name
from harness.histories.frozen_types import Frozen
from harness.histories.pairing import Block, client_events_of, in_blocks
from harness.histories.task import ReadTask, read_all

CHUNK_BYTES = 1 << 18
"""The chunk size in bytes. It is small, because one irregular line sends its whole chunk to a slower parser."""
FIELDS = (":type", ":f", ":value", ":process", ":time", ":index")
"""The fields that are read from each event, besides the one that holds the key."""
_WORD = r'[^\s,{}\[\]"#;\\()]++'
_ITEMS = r'[^{}\[\]"#;\\()\n]++'
_VECTOR = rf"\[(?:{_ITEMS})?\]"
for _ in range(3):  # each round allows one more level of nesting
    _VECTOR = rf"\[(?:{_ITEMS}|{_VECTOR})*+\]"
_PLAIN = rf'(?>{_WORD}|"[^"\\\n]*+"|{_VECTOR})'
"""A value that does not need the full parser: a word, a string without escapes, or nested vectors of words."""
_FIELD = re.compile(rf"(:{_WORD})[ \t]+{_PLAIN}[ \t,]*")
_OPENING = r"[ \t]*[\[(]?[ \t]*(?:#[\w.]+)?\{[ \t]*"
_CLOSING = r"\}[ \t,]*[\])]?[ \t]*"


def read_blocks(file: BinaryIO, path: Path | str, notes: list[str], *, key_field: str | None = None) -> Iterator[Block]:
    return read_all(blocks, file, ReadTask(path, notes, key_field=key_field))


def blocks(file: BinaryIO, task: ReadTask) -> Iterator[Block]:
    chunk = file.read(CHUNK_BYTES).removeprefix(BOM_UTF8)
    chunk += file.readline()
    line = 1
    reader = None if task.fields or task.general_reader else _LineReader.of(chunk, task)
    while reader is not None and chunk:
        if _may_have_custom_fields(chunk):
            raise NeedsGeneralReader
        block, rest = reader.read(chunk, line)
        yield block
        line += chunk.count(b"\n", 0, len(chunk) - len(rest))
        if rest:
            chunk = rest
            break
        chunk = file.read(CHUNK_BYTES)
        chunk += file.readline()
    if chunk:
        yield from _parse_fully(file, chunk, line, task)


def _parse_fully(file: BinaryIO, chunk: bytes, line: int, task: ReadTask) -> Iterator[Block]:
    """Read the rest of the file, starting with ``chunk``, with the full EDN parser."""
    maps = _operations(edn.forms(file, task.path, task.notes, carry=chunk, line=line))
    first = next(maps, None)
    if first is None:
        return
    first_map, first_line = first
    if ":valid?" in first_map and ":type" not in first_map:
        what = f"these are the results of a test (valid? {first_map[':valid?']}), not a history"
        raise task.error(first_line, f"{what}; pass the test's history.edn")
    maps = itertools.chain([first], maps)
    if task.fields or task.general_reader or not _is_event(first_map):
        yield from records.blocks(((_without_colons(form), at) for form, at in maps), task)
    else:
        key = _key_field(task)
        events = (to_event(form, at, index, key, task) for index, (form, at) in enumerate(maps))
        yield from in_blocks(filter(None, events))


def _key_field(task: ReadTask) -> str:
    return f":{task.key_field or 'key'}"


def _has_custom_fields(form: dict[Any, Any]) -> bool:
    """Whether a successful completion has a field that Jepsen's checkers would ignore,
    but that may hold a result or status."""
    for name, value in form.items():
        if name in FIELDS or name == ":key" or is_context(name):
            continue
        if value is Truth.FALSE or ":value" not in form or ROLE_BY_NAME.get(normalize_name(name)) in _REPLY_ROLES:
            return True
    return False


def _may_have_custom_fields(piece: bytes) -> bool:
    """Like ``_has_custom_fields`` for a chunk of text.
    It parses one line for each keyword that is not one of Jepsen's."""
    tried = set()
    for keyword in _OTHER_FIELD.finditer(piece):
        line_start = piece.rfind(b"\n", 0, keyword.start()) + 1
        line_end = piece.find(b"\n", keyword.end()) + 1 or len(piece)
        line = piece[line_start:line_end]
        if b":ok" in line and keyword[0] not in tried:
            tried.add(keyword[0])
            if any(map(_has_custom_fields, edn.maps_on_line(line.decode(errors="replace")) or ())):
                return True
    return False


_REPLY_ROLES = ("result", "ok", "applied", "found", "seen")
_OTHER_FIELD = re.compile(
    rb":(?!(?:type|f|value|process|time|index|key|invoke|ok|read|write|cas|txn|append|r|w)[ ,])[\w?-]+ (?:false)?"
)


def _is_event(form: dict[str, Any]) -> bool:
    """Whether a map has the field names of a Jepsen event. The values are not validated."""
    if ":type" not in form:
        return ":process" in form or (":f" in form and not form.keys() & {":start", ":call", ":end", ":return"})
    return str(form[":type"]).removeprefix(":").lower() in TYPES or ":f" in form


def _without_colons(form: dict[str, Any]) -> dict[str, Any]:
    return {
        without_colon(name): value.removeprefix(":") if isinstance(value, str) else value
        for name, value in form.items()
    }


def to_event(form: dict[str, Any], line: int, place: int, key: str, task: ReadTask) -> Event | None:
    """The map as an event; None if it belongs to neither a client nor the nemesis."""
    process = form.get(":process")
    time = _integer_field(form, ":time")
    index = _integer_field(form, ":index")
    if not isinstance(process, int):
        if process is None and ":type" not in form:
            raise task.error(line, f"operation {place}: a map without :type and :process")
        process = _process(process)
        if process == NEMESIS:
            return Event("info", NEMESIS, str(form.get(":f")), None, line, time, index=index)
        if process is None and ":f" not in form and not is_transaction(form.get(":value")):
            return None
    value = edn.freeze_map(form.get(":value"))
    f = form.get(":f") or (":txn" if is_transaction(value) else None)
    if f is None or ":type" not in form:
        missing = ":f" if ":type" in form else ":type"
        raise task.error(line, f"operation {place}: the map has no {missing}")
    type_ = str(form[":type"]).removeprefix(":").lower()
    if type_ not in TYPES:
        raise task.error(line, f"unknown type {form[':type']!r}; expected one of {', '.join(TYPES)}")
    if type_ == "ok" and _has_custom_fields(form):
        raise NeedsGeneralReader
    error = type_ == "fail" and form.get(":error") is not None
    if form.get(key) is None:
        event_key, value = _split_key_and_value(value)
    else:
        event_key = edn.freeze_map(form[key])
    return Event(type_, process, task.names[f], value, line, time, event_key, error=error, index=index)


def _split_key_and_value(value: Any) -> tuple[Any, Any]:
    """Split ``{:key x, :value 1}`` into key and value. Other values are unchanged."""
    if not is_map(value):
        return None, value
    parts = {ROLE_BY_NAME.get(normalize_name(name)): inner for name, inner in value if isinstance(name, str)}
    if len(parts) < len(value) or not parts.keys() <= {"key", "value", "expected", "new"}:
        return None, value
    if "key" not in parts and parts.keys() != {"value"}:
        return None, value
    if "expected" in parts:
        return parts.get("key"), (parts["expected"], parts.get("new", parts.get("value")))
    return parts.get("key"), parts.get("value", parts.get("new"))


def _integer_field(form: dict[str, Any], name: str) -> int | None:
    value = form.get(name)
    return value if type(value) is int else None


def _operations(forms: Iterator[tuple[dict[Any, Any], int]]) -> Iterator[tuple[dict[str, Any], int]]:
    """The operation maps, also inside ``{:history […]}``, with keywords as field names."""
    for form, line in forms:
        if ":type" in form:
            yield form, line
            continue
        operations = _nested_operations(form)
        if operations is None:
            yield {_as_keyword(str(name)): value for name, value in form.items()}, line
            continue
        for operation in operations:
            yield {_as_keyword(name): value for name, value in operation.items() if type(name) is str}, line


def _as_keyword(name: str) -> str:
    return name if name.startswith(":") else f":{name}"


def _nested_operations(form: dict[Any, Any]) -> list[dict[Any, Any]] | None:
    """The operations in one of the map's fields, if any."""
    for name, value in form.items():
        if not isinstance(value, tuple):
            continue
        if not value and name in (":history", "history"):
            return []
        try:
            maps = [dict(item) for item in value]  # frozen maps are tuples of pairs
        except (TypeError, ValueError):
            continue
        if maps and all(":type" in fields or "type" in fields for fields in maps):
            return maps
    return None


_KEYWORD = re.compile(r":[\w.+*/<>=!?-]+")
_vector = msgspec.json.Decoder(Frozen)


def parse_vector(token: str) -> Any:
    """Parse a vector of numbers and keywords quickly by rewriting it as JSON, and any other vector as EDN."""
    if '"' not in token:
        text = _KEYWORD.sub(r'"\g<0>"', token).replace(",", " ").replace("nil", "null")
        try:
            return _vector.decode(",".join(text.split()))
        except msgspec.DecodeError:
            pass
    return edn.read_value(token)


class _Values(dict[str, Any]):
    """Converts a token to a hashable value on lookup, and caches the results for short tokens."""

    def __missing__(self, token: str) -> Any:
        if token[0] in "123456789" and token.isdecimal():
            return int(token)
        if token[0] != "[":
            value = edn.parse_atom(token)
        elif "[" in token[1:] or '"' in token:
            value = parse_vector(token)
        else:
            value = tuple(map(self.__getitem__, token[1:-1].replace(",", " ").split()))
        if len(self) < 10_000 and len(token) < 40:
            self[token] = value
        return value


class _LineReader:
    """Reads plain one-line maps with the same fields in the same order. Other maps may occur between them."""

    def __init__(self, fields: list[str], task: ReadTask, first: str) -> None:
        names = "|".join(re.escape(name[1:]) for name in fields)
        other = rf"(?::(?!(?:{names})[ \t]){_WORD}[ \t]+{_PLAIN}[ \t,]*+)*+"  # any fields but the wanted ones
        wanted = "".join(rf"{re.escape(name)}[ \t]++({_PLAIN})[ \t,]*+{other}" for name in fields)
        self.pattern = re.compile(rf"^{_OPENING}{other}{wanted}{_CLOSING}$|^(.+)$", re.MULTILINE)
        """Matches one line. It has a group for each field, and a last one that takes a line of any other form."""
        self.fields = fields
        self.values = _Values()
        self.task = task
        self.key = _key_field(task) if _key_field(task) in set(fields) - set(FIELDS) else ":key"
        self.layout = Layout.of(first, task.key_field)

    @classmethod
    def of(cls, text: bytes, task: ReadTask) -> Self | None:
        """Build a reader for the field order of the text's first map.
        Returns None if that map needs the full parser."""
        first = next((line for line in text.splitlines() if line.strip() and line.lstrip()[:1] != b";"), b"")
        line = first.decode(errors="replace")
        opened = re.match(_OPENING, line)
        if opened is None:
            return None
        fields = [field for field in _FIELD.findall(line, opened.end()) if field in (*FIELDS, _key_field(task))]
        if len(set(fields)) < len(fields) or not {":type", ":f", ":value", ":process"} <= set(fields):
            return None
        return cls(fields, task, line)

    def read(self, data: bytes, line: int) -> tuple[Block, bytes]:
        """The events of a chunk, and the remainder that needs the full parser."""
        text = decode_utf8(data, self.task.path, line)
        if self.layout is not None:
            events = self.layout.events(text, self.task.names)
            if events is not None:
                return Block(events, line), b""
            events = self.mostly_one_layout(self.layout, text, line)
            if events is not None:
                return Block(events), b""
        rows = self.pattern.findall(text)
        columns = list(zip(*rows, strict=True))
        type_tokens = set(columns[self.fields.index(":type")]) if columns else set()
        if any(token and _type(token) not in TYPES for token in type_tokens):
            return Block([]), data  # the full parser reports the error
        line_count = text.removesuffix("\n").count("\n") + 1
        if len(rows) == line_count and not any(columns[-1]):  # every line is plain
            return Block(self.events(columns), line), b""
        is_plain = [not row[-1] for row in rows]
        plain_columns = list(zip(*itertools.compress(rows, is_plain), strict=True))
        lines = [(number, content) for number, content in enumerate(text.split("\n"), line) if content]
        events, stopped_at = self.merge(lines, is_plain, self.events(plain_columns))
        remainder = text.split("\n", stopped_at - line)[-1] if stopped_at else ""
        return Block(events), remainder.encode()

    def mostly_one_layout(self, layout: Layout, text: str, line: int) -> list[Event] | None:
        """The events of a chunk in which a few lines have another layout, such as nemesis events or errors."""
        lines = [(number, content) for number, content in enumerate(text.split("\n"), line) if content.strip()]
        fitting = [layout.fits(content) is not None for _, content in lines]
        if fitting.count(True) * 2 < len(lines):
            return None
        events = layout.events("\n".join(content for _, content in itertools.compress(lines, fitting)), self.task.names)
        if events is None:
            return None
        events, stopped_at = self.merge(lines, fitting, events)
        return None if stopped_at else events

    def merge(
        self, lines: list[tuple[int, str]], is_parsed: list[bool], parsed: list[Event]
    ) -> tuple[list[Event], int]:
        """Parse the remaining lines one by one, and merge their events with those that are already parsed.

        Stops at the first line that is not a complete event.
        Returns the events and that line's number (0 if there is none).
        """
        events: list[Event] = []
        remaining = iter(parsed)
        for (number, text), done in zip(lines, is_parsed, strict=True):
            if done:
                event = next(remaining)
                event.line = number
                events.append(event)
                continue
            maps = edn.maps_on_line(text)
            if maps is None or not all(map(_is_event, maps)):
                return events, number
            events += filter(None, (to_event(form, number, number - 1, self.key, self.task) for form in maps))
        return events, 0

    def events(self, columns: list[tuple[str, ...]]) -> list[Event]:
        """Build events from the regular expression's matches, which are given as one column of tokens per field."""
        if not columns:
            return []
        tokens = dict(zip(self.fields, columns, strict=False))
        value_of = self.values.__getitem__
        types = {token: _type(token) for token in set(tokens[":type"])}
        processes = {token: _process(value_of(token)) for token in set(tokens[":process"])}
        built = map(
            Event,
            map(types.__getitem__, tokens[":type"]),
            map(processes.__getitem__, tokens[":process"]),
            map(self.task.names.__getitem__, tokens[":f"]),
            map(value_of, tokens[":value"]),
            itertools.repeat(0),  # line
            _numbers(tokens.get(":time")),
            map(value_of, tokens[self.key]) if self.key in tokens else itertools.repeat(None),
            itertools.repeat(None),  # applied
            itertools.repeat(UNKNOWN),  # seen
            itertools.repeat(False),  # error
            _numbers(tokens.get(":index")),
        )
        events = list(built)
        if NEMESIS in processes.values():
            for event in events:
                if event.process == NEMESIS:
                    event.type = "info"
        return events


def _type(token: str) -> str:
    return token.removeprefix(":").strip('"').lower()


def _process(value: Any) -> Any:
    if value in NEMESIS_NAMES:
        return NEMESIS
    return int(value) if isinstance(value, str) and value.isdecimal() else value


_integers = msgspec.json.Decoder(list[int])


def _numbers(tokens: tuple[str, ...] | None) -> Iterable[int | None]:
    if tokens is None:
        return itertools.repeat(None)
    try:
        return _integers.decode(f"[{','.join(tokens)}]")
    except msgspec.DecodeError:
        return [int(token) if token.isdecimal() else None for token in tokens]


def client_events(file: BinaryIO, path: Path | str, notes: list[str], key_field: str | None = None) -> Iterator[Event]:
    return client_events_of(read_blocks(file, path, notes, key_field=key_field))
