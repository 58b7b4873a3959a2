"""Finds the followed values in messages and files: as they are, in base64 and in hexadecimal."""

import base64
import re
from collections.abc import Iterator, Sequence
from functools import cache
from typing import NamedTuple

MAX_WORDS = 2000
_WORD = re.compile(rb"[a-z]\d{1,7}")
_SHORT = re.compile(rb"\D*[1-9]\d{0,2}")


def value_words(data: bytes) -> tuple[str, ...]:
    """The last words in the data that look like a workload's values."""
    return tuple(dict.fromkeys(word.decode() for word in _WORD.findall(data)))[-MAX_WORDS:]


class Hit(NamedTuple):
    value: str
    start: int
    end: int


class _Spelling(NamedTuple):
    core: bytes
    """Every match contains it. Searching for this first is much faster."""
    pattern: re.Pattern[bytes]


class ValueFinder:
    def __init__(self, values: Sequence[str]) -> None:
        self._spellings = [(value, spelling) for value in values for spelling in _spellings(value.encode())]
        self.longest_bytes = 2 * max((len(value.encode()) for value in values), default=0) + 1

    def __bool__(self) -> bool:
        return bool(self._spellings)

    def hits(self, data: bytes) -> Iterator[Hit]:
        for value, (core, pattern) in self._spellings:
            if core in data:
                yield from (Hit(value, *match.span()) for match in pattern.finditer(data))


@cache
def _spellings(value: bytes) -> list[_Spelling]:
    if _SHORT.fullmatch(value):  # v17 also begins v170, and its encodings would be found by chance
        return [_Spelling(value, re.compile(re.escape(value) + rb"(?!\d)"))]
    plain = dict.fromkeys([value, value.hex().encode(), value.hex().upper().encode()])
    spellings = [_Spelling(form, re.compile(re.escape(form))) for form in plain]
    return spellings + [_in_base64(value, alignment) for alignment in range(3)]


def _in_base64(value: bytes, alignment: int) -> _Spelling:
    """The first and the last character also hold bits of the neighbouring bytes, so each has several forms."""
    first = 8 * alignment // 6
    end = -(-8 * (alignment + len(value)) // 6)
    neighbours = [(bytes([bits]) * alignment, bytes([bits << 4, 0])) for bits in range(16)]
    forms = [base64.b64encode(left + value + right)[first:end] for left, right in neighbours]
    firsts = re.escape(bytes({form[0] for form in forms}))
    lasts = re.escape(bytes({form[-1] for form in forms}))
    core = forms[0][1:-1]
    return _Spelling(core, re.compile(b"[%b]%b[%b]" % (firsts, re.escape(core), lasts)))
