"""What one message says. A send may hold several messages, and a message may be a batch."""

import base64
import re
from collections import defaultdict
from collections.abc import Collection, Hashable, Iterable, Iterator
from functools import cached_property
from typing import Any

from harness.failures.explaining.decoding.formats import MAX_DEPTH, Fields, decode_named, is_printable
from harness.failures.explaining.decoding.framing import decode
from harness.failures.explaining.decoding.kinds import kind_of_bytes, kind_of_values, shape

MAX_TEXT_WORDS = 64
"""Further words of a text are no fields."""
MAX_ENTRIES = 256
ANY_POSITION = "*"
_WORD = re.compile(r"(?<!\w)-\d+|\w+")
_ASCII_WORD = re.compile(rb"\w+")
_TYPE_FIELD = re.compile(r".*(type|kind|phase|tag|op|opcode|cmd|command)", re.IGNORECASE)

FieldPath = tuple[Hashable, ...]
"""The keys and positions that lead to a field, and the position of a word within it."""
Entry = dict[FieldPath, set[str]]
"""The words of a message by their paths. A path has several only if it ends in a list, with ``ANY_POSITION``."""


def words_of(text: str) -> list[str]:
    return _WORD.findall(text)


def split(data: bytes) -> list[list[Any]] | None:
    """The decoded values of each message in a send. None if the format is unknown."""
    values = decode(data)
    if values is not None:
        return _records(values)
    if not data or not is_printable(data):
        return None
    return [decode_named(line) or [line] for line in data.splitlines() if line.strip()]


def _records(values: list[Any]) -> list[list[Any]]:
    """A type or a marker belongs to the record after it."""
    if all(isinstance(value, bytes) for value in values):
        return [[value] for value in values]
    records: list[list[Any]] = []
    leading: list[Any] = []
    for value in values:
        if type(value) is list and value and all(isinstance(item, dict) for item in value):
            records += [[*leading, item] for item in value]
        elif isinstance(value, dict | list):
            records.append([*leading, value])
        else:
            leading.append(value)
            continue
        leading = []
    return [*records, leading] if leading else records


class Content:
    """Equal messages share one object.

    ``heading``: the method and path of an HTTP request, or the status of a response. ``values`` is None if ``data`` could
    not be decoded. ``value_words``: the learned values that look like the name of a type, such as NOOP.
    """

    def __init__(self, heading: str, data: bytes, values: list[Any] | None, value_words: Collection[str]) -> None:
        self.heading = heading
        self.values = values
        self._data = data
        self._value_words = value_words

    @property
    def parts(self) -> list[Any]:
        """Its values, or else its bytes."""
        return [self._data] if self.values is None else self.values

    @cached_property
    def kind(self) -> str:
        """The same for most messages of one type."""
        if self.values is None:
            return shape(self.heading) + kind_of_bytes(self._data)
        features = kind_of_values(self.values)
        features = re.sub(r"=([\w-]+)", lambda match: "" if match[1] in self._value_words else match[0], features)
        return " ".join([shape(self.heading), features, *_type_numbers(self.values)])

    @cached_property
    def entries(self) -> list[Entry]:
        """The fields outside of any list of records, and then each such record together with those around it."""
        if self.values is None:
            return []
        return _entries({"heading": self.heading, **dict(enumerate(self.values))}, ())[:MAX_ENTRIES]

    @cached_property
    def omits_zeros(self) -> bool:
        return any(isinstance(value, Fields) for value in self.values or ())

    def has(self, entry: Entry, path: FieldPath, word: str) -> bool:
        if path in entry:
            return word in entry[path]
        return self.omits_zeros and word == "0"

    def contains(self, items: Iterable[str]) -> bool:
        """Whether each item occurs as whole words, as it is or in base64."""
        return all(self._has_text(item) or self._has_text(_base64(item)) for item in items)

    def _has_text(self, text: str) -> bool:
        return f" {' '.join(words_of(text))} " in self._text

    def repeats(self, other: Content) -> bool:
        """Whether it is the other message again, perhaps without an envelope that names the receiver."""
        if self is other or (self._data and self.values is None and self._data in other._data):
            return True
        if self.values is None or not self._words or 2 * len(self._words) < len(other._words):
            return False
        remaining = iter(other._words)
        return all(word in remaining for word in self._words)

    @cached_property
    def _words(self) -> list[str]:
        if self.values is None:
            return [word.decode() for word in _ASCII_WORD.findall(self._data)]
        return list(_all_words(self.values, MAX_DEPTH))

    @cached_property
    def _text(self) -> str:
        return f" {' '.join([*words_of(self.heading), *self._words])} "


def _base64(text: str) -> str:
    return base64.b64encode(text.encode(errors="backslashreplace")).decode()


def _type_numbers(values: list[Any]) -> Iterator[str]:
    """Where all messages have the same fields, only a number tells their types apart."""
    for record in (value for value in values if isinstance(value, dict)):
        yield from (str(field) for name, field in record.items() if type(field) is int and _is_type_name(name))


def _is_type_name(name: object) -> bool:
    return isinstance(name, str) and bool(_TYPE_FIELD.fullmatch(name))


def _is_container(value: Any) -> bool:
    return isinstance(value, dict | list | tuple)


def _scalar_words(value: Any) -> list[str]:
    return words_of(value.decode(errors="replace") if isinstance(value, bytes) else str(value))


def _all_words(value: Any, depth: int) -> Iterator[str]:
    if not _is_container(value):
        yield from _scalar_words(value)
    elif depth:
        parts = [part for pair in value.items() for part in pair] if isinstance(value, dict) else value
        for part in parts:
            yield from _all_words(part, depth - 1)


def _entries(value: Any, path: FieldPath) -> list[Entry]:
    """The first entry has the value's own fields. Each further one adds those of one record in a list."""
    if not _is_container(value):
        words = _scalar_words(value)[:MAX_TEXT_WORDS]
        return [{(*path, position): {word} for position, word in enumerate(words)}]
    if len(path) > MAX_DEPTH:
        return [{}]
    if records := _listed_records(value):
        return [{}, *(entry for record in records[:MAX_ENTRIES] for entry in _entries(record, (*path, ANY_POSITION)))]
    own: defaultdict[FieldPath, set[str]] = defaultdict(set)
    nested: list[Entry] = []
    for key, part in value.items() if isinstance(value, dict) else enumerate(value[:MAX_TEXT_WORDS]):
        first, *others = _entries(part, (*path, key))
        own.update(first)
        nested += others
    if not isinstance(value, dict) and value and not any(map(_is_container, value)):
        own[(*path, ANY_POSITION)].update(word for item in value for word in _scalar_words(item))
    return [dict(own), *(own | entry for entry in nested[:MAX_ENTRIES])]


def _listed_records(value: Any) -> list[Any]:
    """The items of a list of records, or the pairs of a map whose keys are numbers. Empty for anything else."""
    if isinstance(value, Fields):
        return []
    if isinstance(value, dict):
        return list(value.items()) if all(str(key).isdigit() for key in value) else []
    is_uniform = all(_is_container(item) and type(item) is type(value[0]) for item in value)
    has_equal_lengths = is_uniform and len({len(item) for item in value if not isinstance(item, dict)}) <= 1
    return list(value) if has_equal_lengths else []
