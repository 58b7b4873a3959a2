"""The fast paths for EDN with one event per line. Each chunk is read in the first of these ways that works:

1. All lines, or most, have exactly the layout of the file's first line. They are converted to JSON (``edn_layout``).
2. One regular expression extracts the fields of the *plain* lines: those with the first line's order of fields, and
   with values that match ``_PLAIN``.

The lines in between go to the full parser one by one. At a line that is not a complete event, the reader stops.
"""

import itertools
import re
from collections.abc import Iterable
from typing import Any, NamedTuple, Self

import msgspec

from harness.checkers.linearizability.history import UNKNOWN
from harness.foreign.histories import edn
from harness.foreign.histories.edn_events import (
    FIELDS,
    is_event,
    key_keyword,
    normalize_process,
    to_event,
)
from harness.foreign.histories.edn_layout import Layout
from harness.foreign.histories.events import NEMESIS, TYPES, Event, decode_utf8
from harness.foreign.histories.frozen_types import Frozen
from harness.foreign.histories.pairing import Block
from harness.foreign.histories.task import ReadTask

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
_KEYWORD = re.compile(r":[\w.+*/<>=!?-]+")
_vector = msgspec.json.Decoder(Frozen)
_integers = msgspec.json.Decoder(list[int])


class _Merged(NamedTuple):
    events: list[Event]
    stopped_at: int | None
    """The number of the first line that is not a complete event, if there is one."""


class LineReader:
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
        self.key = key_keyword(task) if key_keyword(task) in set(fields) - set(FIELDS) else ":key"
        self.layout = Layout.of(first, task.key_field)

    @classmethod
    def of(cls, text: bytes, task: ReadTask) -> Self | None:
        """Build a reader for the field order of the text's first map.

        Returns None if that map needs the full parser.
        """
        first = next((line for line in text.splitlines() if line.strip() and line.lstrip()[:1] != b";"), b"")
        line = first.decode(errors="replace")
        opened = re.match(_OPENING, line)
        if opened is None:
            return None
        fields = [field for field in _FIELD.findall(line, opened.end()) if field in (*FIELDS, key_keyword(task))]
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
            events = self._read_mostly_with_layout(self.layout, text, line)
            if events is not None:
                return Block(events), b""
        block, remainder = self._read_with_pattern(text, line)
        return block, remainder.encode()

    def _read_with_pattern(self, text: str, line: int) -> tuple[Block, str]:
        rows = self.pattern.findall(text)
        if not rows:
            return Block([]), ""
        *columns, other_lines = zip(*rows, strict=True)
        type_tokens = set(columns[self.fields.index(":type")])
        if any(token and _type(token) not in TYPES for token in type_tokens):
            return Block([]), text  # the full parser reports the error
        line_count = text.removesuffix("\n").count("\n") + 1
        if len(rows) == line_count and not any(other_lines):  # every line is plain
            return Block(self._events_from_columns(columns), line), ""
        is_plain = [not other for other in other_lines]
        plain_columns = [tuple(itertools.compress(column, is_plain)) for column in columns]
        lines = [(number, content) for number, content in enumerate(text.split("\n"), line) if content]
        events, stopped_at = self._merge(lines, is_plain, self._events_from_columns(plain_columns))
        if stopped_at is None:
            return Block(events), ""
        *_, remainder = text.split("\n", maxsplit=stopped_at - line)
        return Block(events), remainder

    def _read_mostly_with_layout(self, layout: Layout, text: str, line: int) -> list[Event] | None:
        """The events of a chunk in which a few lines have another layout, such as nemesis events or errors."""
        lines = [(number, content) for number, content in enumerate(text.split("\n"), line) if content.strip()]
        fitting = [layout.fits(content) is not None for _, content in lines]
        if fitting.count(True) * 2 < len(lines):
            return None
        events = layout.events("\n".join(content for _, content in itertools.compress(lines, fitting)), self.task.names)
        if events is None:
            return None
        events, stopped_at = self._merge(lines, fitting, events)
        return events if stopped_at is None else None

    def _merge(self, lines: list[tuple[int, str]], is_parsed: list[bool], parsed: list[Event]) -> _Merged:
        """Parse the remaining lines, given as (number, text), and merge their events with those already ``parsed``."""
        events: list[Event] = []
        remaining = iter(parsed)
        for (number, text), done in zip(lines, is_parsed, strict=True):
            if done:
                event = next(remaining)
                event.line = number
                events.append(event)
                continue
            maps = edn.maps_on_line(text)
            if maps is None or not all(map(is_event, maps)):
                return _Merged(events, stopped_at=number)
            events += filter(None, (to_event(form, number, number - 1, self.key, self.task) for form in maps))
        return _Merged(events, stopped_at=None)

    def _events_from_columns(self, columns: list[tuple[str, ...]]) -> list[Event]:
        """Build events from the regular expression's matches, which are given as one column of tokens per field."""
        tokens = dict(zip(self.fields, columns, strict=True))
        value_of = self.values.__getitem__
        types = {token: _type(token) for token in set(tokens[":type"])}
        processes = {token: normalize_process(value_of(token)) for token in set(tokens[":process"])}
        # One column for each field of Event. Unlike a loop, map() builds the events without running Python code.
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


def parse_vector(token: str) -> Any:
    """Parse a vector of numbers and keywords quickly by rewriting it as JSON, and any other vector as EDN."""
    if '"' not in token:
        text = _KEYWORD.sub(r'"\g<0>"', token).replace(",", " ").replace("nil", "null")
        try:
            return _vector.decode(",".join(text.split()))
        except msgspec.DecodeError:
            pass
    return edn.read_value(token)


def _type(token: str) -> str:
    return token.removeprefix(":").strip('"').lower()


def _numbers(tokens: tuple[str, ...] | None) -> Iterable[int | None]:
    if tokens is None:
        return itertools.repeat(None)
    try:
        return _integers.decode(f"[{','.join(tokens)}]")
    except msgspec.DecodeError:
        return [int(token) if token.isdecimal() else None for token in tokens]
