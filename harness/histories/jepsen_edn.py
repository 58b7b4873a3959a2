"""The ``history.edn`` of Jepsen and Knossos: one map per event, either one per line or all in a vector, list or map field.

Field names may be keywords or strings. A transaction ``[[f key value] …]`` needs no ``:f``. Simple lines are parsed with one
regular expression per chunk, and all others by the full parser (``edn``). Maps with other fields than Jepsen's are treated as
home-made records (``records``).
"""

from __future__ import annotations

import io
import itertools
import re
from codecs import BOM_UTF8
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any, BinaryIO

import msgspec

from harness.checkers.linearizability.history import UNKNOWN, Truth
from harness.histories import edn, records
from harness.histories.edn_layout import Layout
from harness.histories.events import NEMESIS, NO_CLIENTS, TYPES, Event, FormatError, is_transaction
from harness.histories.fields import SPELLED, is_context, plain
from harness.histories.frozen_types import Frozen
from harness.histories.irregular import Irregular
from harness.histories.pairing import Block
from harness.histories.task import Task

PIECE = 1 << 18
"""Small, so that an irregular line costs little."""
FIELDS = (":type", ":f", ":value", ":process", ":time", ":index")
"""The fields that are needed, besides the key."""
_WORD = r'[^\s,{}\[\]"#;\\()]++'
_ITEMS = r'[^{}\[\]"#;\\()\n]++'
_VECTOR = rf"\[(?:{_ITEMS})?\]"
for _ in range(3):
    _VECTOR = rf"\[(?:{_ITEMS}|{_VECTOR})*+\]"
_PLAIN = rf'(?>{_WORD}|"[^"\\\n]*+"|{_VECTOR})'
"""A value on one line that needs no full reader: a word, a string without escapes, a vector of words or such vectors."""
_FIELD = re.compile(rf"(:{_WORD})[ \t]+{_PLAIN}[ \t,]*")
_OPENING = r"[ \t]*[\[(]?[ \t]*(?:#[\w.]+)?\{[ \t]*"
_CLOSING = r"\}[ \t,]*[\])]?[ \t]*"


def of_file(file: BinaryIO, path: Path | str, notes: list[str], *, key_field: str | None = None) -> Iterator[Block]:
    data = file.read()
    try:
        return iter(list(blocks(io.BytesIO(data), Task(path, notes, key_field=key_field))))
    except Irregular:
        return blocks(io.BytesIO(data), Task(path, notes, key_field=key_field, careful=True))


def blocks(file: BinaryIO, task: Task) -> Iterator[Block]:
    begin = file.read(PIECE).removeprefix(BOM_UTF8)
    begin += file.readline()
    line = 1
    fields = (*FIELDS, f":{task.key_field}" if task.key_field else ":key")
    lines = None if task.fields or task.careful else _Lines.of(begin, fields, task)
    while lines is not None and begin:
        if _may_be_home_made(begin):
            raise Irregular
        block, rest = lines.read(begin, line)
        yield block
        line += begin.count(b"\n", 0, len(begin) - len(rest))
        if rest:
            begin = rest
            break
        begin = file.read(PIECE)
        begin += file.readline()
    if begin:
        yield from _full(file, begin, line, task)


def _full(file: BinaryIO, begin: bytes, line: int, task: Task) -> Iterator[Block]:
    """The events of maps in arbitrary EDN."""
    forms = edn.forms(file, task.path, task.notes, _EVERYTHING, carry=begin, line=line)
    maps = _operations(forms)
    first = next(maps, None)
    if first is None:
        return
    if ":valid?" in first[0] and ":type" not in first[0]:
        what = (
            f"these are the results of a test (valid? {first[0][':valid?']}), not a history; pass the test's "
            "history.edn"
        )
        raise FormatError(task.path, first[1], what)
    maps = itertools.chain([first], maps)
    if task.fields or task.careful or not _is_event(first[0]):
        rows = (({name.removeprefix(":"): _thawed(value) for name, value in form.items()}, at) for form, at in maps)
        yield from records.blocks(rows, task)
        return
    key = f":{task.key_field}" if task.key_field else ":key"
    events = (event for place, (form, at) in enumerate(maps) if (event := event_of(form, at, place, key, task)))
    while some := list(itertools.islice(events, 10_000)):
        yield Block(some)


class _Everything:
    def __contains__(self, name: object) -> bool:
        return True


_EVERYTHING = _Everything()


def _is_home_made(form: dict[Any, Any]) -> bool:
    """Whether a successful completion has a field that Jepsen's checkers would ignore, but that may hold a result or status."""
    return any(
        name not in (*FIELDS, ":key")
        and (value is Truth.FALSE or ":value" not in form or SPELLED.get(plain(name)) in _REPLY_ROLES)
        and not is_context(name)
        for name, value in form.items()
    )


def _may_be_home_made(piece: bytes) -> bool:
    """The same test for a piece of text, on one line for each keyword that is not one of Jepsen's."""
    tried = set()
    for found in _OTHER_FIELD.finditer(piece):
        line = piece[piece.rfind(b"\n", 0, found.start()) + 1 : piece.find(b"\n", found.end()) + 1 or None]
        if b":ok" in line and found[0] not in tried:
            tried.add(found[0])
            if any(map(_is_home_made, edn._whole_line(line.decode(errors="replace"), _EVERYTHING) or ())):
                return True
    return False


_REPLY_ROLES = ("result", "ok", "applied", "found", "seen")
_OTHER_FIELD = re.compile(
    rb":(?!(?:type|f|value|process|time|index|key|invoke|ok|read|write|cas|txn|append|r|w)[ ,])[\w?-]+ (?:false)?"
)


def _is_event(form: dict[str, Any]) -> bool:
    """Whether a map has an event's fields, valid or not."""
    if ":type" not in form:
        return ":process" in form or (":f" in form and not form.keys() & {":start", ":call", ":end", ":return"})
    return str(form[":type"]).removeprefix(":").lower() in TYPES or ":f" in form


def _thawed(value: Any) -> Any:
    """A keyword without its colon."""
    return value.removeprefix(":") if isinstance(value, str) else value


def event_of(form: dict[str, Any], line: int, place: int, key: str, task: Task) -> Event | None:
    """The map as an event; None if it belongs to neither a client nor the nemesis."""
    process = form.get(":process")
    if not isinstance(process, int):
        if process is None and ":type" not in form:
            raise FormatError(task.path, line, f"operation {place}: a map without :type and :process")
        process = _process(process)
        if process == NEMESIS:
            return Event(
                "info", NEMESIS, str(form.get(":f")), None, line, _number(form, ":time"), index=_number(form, ":index")
            )
        if process is None and ":f" not in form and not is_transaction(form.get(":value")):
            return None
    value = edn._frozen(form.get(":value"))
    f = form.get(":f") or (":txn" if is_transaction(value) else None)
    if f is None or ":type" not in form:
        missing = ":f" if ":type" in form else ":type"
        raise FormatError(task.path, line, f"operation {place}: the map has no {missing}")
    type_ = str(form[":type"]).removeprefix(":").lower()
    if type_ not in TYPES:
        raise FormatError(task.path, line, f"unknown type {form[':type']!r}; expected one of {', '.join(TYPES)}")
    if type_ == "ok" and _is_home_made(form):
        raise Irregular
    error = type_ == "fail" and form.get(":error") is not None
    in_value, value = (None, value) if form.get(key) is not None else _apart(value)
    return Event(
        type_,
        process,
        task.names[f],
        value,
        line,
        _number(form, ":time"),
        edn._frozen(form.get(key)) if in_value is None else in_value,
        error=error,
        index=_number(form, ":index"),
    )


def _apart(value: Any) -> tuple[Any, Any]:
    """Split ``{:key x, :value 1}`` into key and value. Other values are unchanged."""
    if not isinstance(value, tuple) or not all(isinstance(pair, tuple) and len(pair) == 2 for pair in value):
        return None, value
    parts = {SPELLED.get(plain(name), "") if isinstance(name, str) else "": inner for name, inner in value}
    if len(parts) < len(value) or not parts.keys() <= {"key", "value", "expected", "new"}:
        return None, value
    if "key" not in parts and parts.keys() != {"value"}:
        return None, value
    if "expected" in parts:
        return parts.get("key"), (parts["expected"], parts.get("new", parts.get("value")))
    return parts.get("key"), parts.get("value", parts.get("new"))


def _number(form: dict[str, Any], name: str) -> int | None:
    value = form.get(name)
    return value if type(value) is int else None


def _operations(found: Iterator[tuple[dict[Any, Any], int]]) -> Iterator[tuple[dict[str, Any], int]]:
    """The operation maps, also inside ``{:history […]}``, with keywords as field names."""
    for form, line in found:
        if ":type" in form:
            yield form, line
            continue
        operations = _nested(form)
        for operation in [form] if operations is None else operations:
            named = ((name, value) for name, value in operation.items() if isinstance(name, str))
            yield {name if name[:1] == ":" else f":{name}": value for name, value in named}, line


def _nested(form: dict[Any, Any]) -> list[dict[Any, Any]] | None:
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
        if maps and all(":type" in found or "type" in found for found in maps):
            return maps
    return None


_KEYWORD = re.compile(r":[\w.+*/<>=!?-]+")
_vector = msgspec.json.Decoder(Frozen)


def quick_vector(token: str) -> Any:
    """Parse a vector of numbers and keywords quickly by rewriting it as JSON, and any other vector as EDN."""
    if '"' not in token:
        text = _KEYWORD.sub(r'"\g<0>"', token).replace(",", " ").replace("nil", "null")
        try:
            return _vector.decode(",".join(text.split()))
        except msgspec.DecodeError:
            pass
    return edn.read_value(token)


class _Values(dict[str, Any]):
    """Token -> frozen value. Short ones are cached."""

    def __missing__(self, token: str) -> Any:
        if token[0] in "123456789" and token.isdecimal():
            return int(token)
        if token[0] != "[":
            value = edn._atom(token)
        elif "[" in token[1:] or '"' in token:
            value = quick_vector(token)
        else:
            value = tuple(map(self.__getitem__, token[1:-1].replace(",", " ").split()))
        if len(self) < 10_000 and len(token) < 40:
            self[token] = value
        return value


class _Lines:
    """Reads plain one-line maps with the same fields in the same order. Other maps may occur between them."""

    def __init__(self, fields: list[str], task: Task, first: str) -> None:
        other = rf"(?::(?!(?:{'|'.join(re.escape(name[1:]) for name in fields)})[ \t]){_WORD}[ \t]+{_PLAIN}[ \t,]*+)*+"
        wanted = "".join(rf"{re.escape(name)}[ \t]++({_PLAIN})[ \t,]*+{other}" for name in fields)
        self.pattern = re.compile(rf"^{_OPENING}{other}{wanted}{_CLOSING}$|^(.+)$", re.MULTILINE)
        self.places = {name: fields.index(name) for name in fields}
        self.values = _Values()
        self.task = task
        self.key = next((name for name in fields if name not in FIELDS), "")
        self.layout = Layout.of(first, task.key_field)

    @classmethod
    def of(cls, text: bytes, fields: tuple[str, ...], task: Task) -> _Lines | None:
        """A reader for the layout of the text's first map; None if that is not plain."""
        first = next((line for line in text.splitlines() if line.strip() and line.lstrip()[:1] != b";"), b"")
        opened = re.match(_OPENING, line := first.decode(errors="replace"))
        if opened is None:
            return None
        found = [field for field in _FIELD.findall(line, opened.end()) if field in fields]
        if len(set(found)) < len(found) or not {":type", ":f", ":value", ":process"} <= set(found):
            return None
        return cls(found, task, line)

    def read(self, data: bytes, line: int) -> tuple[Block, bytes]:
        """The events of a chunk, and the remainder that needs the full parser."""
        try:
            text = data.decode()
        except UnicodeDecodeError as error:
            raise FormatError(self.task.path, line + data.count(b"\n", 0, error.start), "expected UTF-8 text") from None
        alike = None if self.layout is None else self.layout.events(text, self.task.names)
        if alike is not None:
            return Block(alike, line), b""
        some = self.mostly_alike(text, line)
        if some is not None:
            return Block(some), b""
        rows = self.pattern.findall(text)
        columns = list(zip(*rows, strict=True))
        if columns and not set(map(_type, set(columns[self.places[":type"]]) - {""})) <= set(TYPES):
            return Block([]), data  # the full parser reports the error
        if len(rows) == text.count("\n") + (not text.endswith("\n")) and not any(columns[-1]):
            return Block(self.events(columns), line), b""
        return self.mixed(text, rows, line)

    def mostly_alike(self, text: str, line: int) -> list[Event] | None:
        """The events of a chunk in which a few lines have another layout, such as nemesis events or errors."""
        if self.layout is None:
            return None
        lines = [one for one in enumerate(text.split("\n"), line) if one[1].strip()]
        alike = [self.layout.fits(one) is not None for _, one in lines]
        if alike.count(True) * 2 < len(lines):
            return None
        found = self.layout.events(
            "\n".join(one for (_, one), fits in zip(lines, alike, strict=True) if fits), self.task.names
        )
        if found is None:
            return None
        events: list[Event] = []
        plain = iter(found)
        for (number, one), fits in zip(lines, alike, strict=True):
            if fits:
                event = next(plain)
                event.line = number
                events.append(event)
                continue
            maps = edn._whole_line(one, _EVERYTHING)
            if maps is None or not all(map(_is_event, maps)):
                return None
            told = (event_of(form, number, number - 1, self.key or ":key", self.task) for form in maps)
            events += [event for event in told if event is not None]
        return events

    def events(self, columns: list[tuple[str, ...]]) -> list[Event]:
        """The events of plain maps, from their fields as columns."""
        if not columns:
            return []
        count = len(columns[0])

        def column(name: str, function: Callable[[str], Any]) -> Iterable[Any]:
            return map(function, columns[self.places[name]]) if name in self.places else itertools.repeat(None, count)

        def numbers(name: str) -> Iterable[int | None]:
            return (name in self.places and _numbers(columns[self.places[name]])) or column(name, _to_int)

        value_of = self.values.__getitem__
        types = {token: _type(token) for token in set(columns[self.places[":type"]])}
        processes = {token: _process(value_of(token)) for token in set(columns[self.places[":process"]])}
        found = map(
            Event,
            column(":type", types.__getitem__),
            column(":process", processes.__getitem__),
            column(":f", self.task.names.__getitem__),
            column(":value", value_of),
            itertools.repeat(0),
            numbers(":time"),
            column(self.key, value_of),
            itertools.repeat(None),
            itertools.repeat(UNKNOWN),
            itertools.repeat(False),
            numbers(":index"),
        )
        events = list(found)
        if NEMESIS in processes.values():
            for event in events:
                if event.process == NEMESIS:
                    event.type = "info"
        return events

    def mixed(self, text: str, rows: list[Any], line: int) -> tuple[Block, bytes]:
        """The events of a chunk with irregular lines, up to the first line that has an incomplete map."""
        plain = iter(self.events(list(zip(*[row for row in rows if not row[-1]], strict=True))))
        found: list[Event] = []
        matched = iter(rows)
        key = self.key or ":key"
        start = 0
        for number, one in enumerate(text.split("\n"), line):
            if one:
                if not next(matched)[-1]:
                    event = next(plain)
                    event.line = number
                    found.append(event)
                else:
                    maps = edn._whole_line(one, _EVERYTHING)
                    if maps is None or not all(map(_is_event, maps)):
                        return Block(found), text[start:].encode()
                    events = (event_of(form, number, number - 1, key, self.task) for form in maps)
                    found += [event for event in events if event is not None]
            start += len(one) + 1
        return Block(found), b""


def _type(token: str) -> str:
    return token.removeprefix(":").strip('"').lower()


def _process(value: Any) -> Any:
    if value in NO_CLIENTS:
        return NEMESIS
    return int(value) if isinstance(value, str) and value.isdecimal() else value


_whole = msgspec.json.Decoder(list[int])


def _numbers(tokens: tuple[str, ...]) -> list[int] | None:
    try:
        return _whole.decode(f"[{','.join(tokens)}]")
    except msgspec.DecodeError:
        return None


def _to_int(token: str) -> int | None:
    return int(token) if token.isdecimal() else None


def client_events(file: BinaryIO, path: Path | str, notes: list[str], key_field: str | None = None) -> Iterator[Event]:
    """The operations of clients in an EDN history. ``key_field``: which field holds the key, if any."""
    for block in of_file(file, path, notes, key_field=key_field):
        yield from (event for event in block.lined() if event.process != NEMESIS)
