"""What the messages of one type have in common: their field names, their words and their flags, but no numbers."""

import re
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Any

from harness.failures.explaining.decoding.formats import is_printable
from harness.failures.explaining.decoding.pickles import Call

MAX_FIELDS = 16
ENVELOPE_FIELDS = 4
"""A map of at most this many fields may only wrap the real message."""
MAX_TYPE_NUMBER = 64
OPENING_WORDS = 2
_WORD = re.compile(r"[A-Za-z_-]{1,24}|[A-Za-z_]{0,8}[12][ABab]")
"""A type has no digit, unless it is a phase of Paxos, such as 2a."""
_VARIABLE = re.compile(r"\w*\d\w*|[^ -~]+", re.ASCII)


def shape(text: str) -> str:
    """The text without its numbers and identifiers."""
    return _VARIABLE.sub("*", text)


def kind_of_values(values: Sequence[Any]) -> str:
    """The first record decides, with the numbers before it."""
    parts: list[str] = []
    for value in values:
        if isinstance(value, dict | list):
            parts += _features(value, depth=2)
            break
        if isinstance(value, int):
            parts.append(str(int(value)))
        else:
            parts.append(kind_of_bytes(value) if isinstance(value, bytes) else shape(str(value)[:20]))
    return " ".join(parts)


def kinds_of_records(values: Sequence[Any]) -> set[str]:
    """One send may hold several messages."""
    kinds = set()
    start = 0
    for position, value in enumerate(values):
        if isinstance(value, dict | list):
            kinds.add(kind_of_values(values[start : position + 1]))
            start = position + 1
    return kinds


def kind_of_bytes(data: bytes) -> str:
    opening = data[:40]
    if is_printable(opening):
        return " ".join(shape(opening.decode()).split()[:OPENING_WORDS])
    return f"{data[:1].hex()} {len(data).bit_length()}"


def _features(record: dict[Any, Any] | list[Any], depth: int) -> Iterator[str]:
    fields = record.items() if isinstance(record, dict) else enumerate(record)
    may_be_envelope = depth > 1 and len(record) <= ENVELOPE_FIELDS
    for position, (name, value) in enumerate(islice(fields, MAX_FIELDS)):
        label = str(name) if isinstance(name, int) else shape(str(name)[:40])
        is_type_number = not position and isinstance(name, int) and isinstance(value, int) and value < MAX_TYPE_NUMBER
        if isinstance(value, bool) or is_type_number or (isinstance(value, str) and _WORD.fullmatch(value)):
            yield f"{label}={value}"
        elif may_be_envelope and type(record) is list and _has_type(value):
            inner_depth = depth if isinstance(value, Call) else 1  # an object's fields lie one level deeper
            yield f"{label}({' '.join(_features(value, inner_depth))})"
        elif may_be_envelope and isinstance(value, dict):
            yield f"{label}({' '.join(_features(value, depth - 1))})"
        else:
            yield label


def _has_type(value: Any) -> bool:
    """Whether it is a list that begins with a word, as the message in ``(sender, ("prepare", 3))`` does."""
    return isinstance(value, list) and bool(value) and isinstance(value[0], str) and bool(_WORD.fullmatch(value[0]))


def leaves(value: Any, depth: int = 4) -> Iterator[int | str | bytes]:
    """The numbers and texts in a decoded value. Of a long list, only its ends count."""
    if isinstance(value, int | str | bytes):
        if not isinstance(value, bool):
            yield value
    elif isinstance(value, dict | list) and depth:
        items = list(value.values()) if isinstance(value, dict) else value
        for item in items if len(items) <= MAX_FIELDS else (items[0], items[-1]):
            yield from leaves(item, depth - 1)
