"""Finds the values in a payload, also behind length prefixes."""

from collections.abc import Callable, Iterator
from typing import Any, Literal, NamedTuple

from harness.failures.explaining.decoding.formats import (
    MAX_BYTES,
    MAX_VALUES,
    decode_named,
    decode_unnamed,
    is_printable,
)

MAX_LEADING_BYTES = 8
"""Before the length, a header may have flags, a type, a magic number or a checksum."""
TRAILING_BYTES = (0, 4, 1, 2, 8)
"""After the length, it may have a checksum or a type."""
MAX_VARINT_BYTES = 3

_LengthReader = Callable[[bytes, int], tuple[int, int]]
"""Takes the data and a position. Returns the number there, and the position after it."""
_Decoder = Callable[[bytes], list[Any] | None]


class _Layout(NamedTuple):
    leading_bytes: int
    read_length: _LengthReader
    trailing_bytes: int
    counts_trailing: bool


class Marker(int):
    """A byte of a header that is not zero. It is often the type of the message."""


class _Frame(NamedTuple):
    marker: bytes
    body: bytes


def decode(data: bytes) -> list[Any] | None:
    """The values that the data consists of. None if that is not certain."""
    if not data or len(data) > MAX_BYTES:
        return None
    if (values := decode_named(data)) is not None or is_printable(data):
        return values
    if (values := _framed(data, _FIXED_LAYOUTS, _decode_body)) is not None:
        return values
    return decode_unnamed(data) or _framed(data, _SHORT_LAYOUTS, _decode_structured)


def _decode_structured(data: bytes) -> list[Any] | None:
    return decode_named(data) or decode_unnamed(data)


def _decode_body(data: bytes) -> list[Any] | None:
    return _decode_structured(data) or ([data] if is_printable(data) else None)


def _framed(data: bytes, layouts: list[_Layout], decode_body: _Decoder) -> list[Any] | None:
    """A layout fits if its frames fill the data exactly, and all of their bodies can be decoded."""
    for layout in layouts:
        if (frames := _split(data, layout)) and (values := _decode_frames(frames, decode_body)):
            return values
    return None


def _decode_frames(frames: list[_Frame], decode_body: _Decoder) -> list[Any] | None:
    values: list[Any] = []
    for marker, body in frames:
        decoded = decode_body(body)
        if decoded is None:
            return None
        if len(marker) == 1 and marker[0]:
            values.append(Marker(marker[0]))
        values += decoded
    return values


def _split(data: bytes, layout: _Layout) -> list[_Frame] | None:
    frames: list[_Frame] = []
    position = 0
    while position < len(data) and len(frames) < MAX_VALUES:
        length_at = position + layout.leading_bytes
        length, after_length = layout.read_length(data, length_at)
        start = after_length + layout.trailing_bytes
        end = (after_length if layout.counts_trailing else start) + length
        if not start < end <= len(data):
            return None
        frames.append(_Frame(data[position:length_at] + data[after_length:start], data[start:end]))
        position = end
    return frames if position == len(data) else None


def _fixed(size: int, order: Literal["big", "little"]) -> _LengthReader:
    return lambda data, at: (int.from_bytes(data[at : at + size], order), at + size)


def _varint(data: bytes, at: int) -> tuple[int, int]:
    number = 0
    for index, byte in enumerate(data[at : at + MAX_VARINT_BYTES]):
        number |= (byte & 0x7F) << 7 * index
        if byte < 0x80:
            return number, at + index + 1
    return 0, at


def _fixed_layouts() -> Iterator[_Layout]:
    readers = [_fixed(4, "big"), _fixed(4, "little"), _fixed(8, "big"), _fixed(8, "little")]
    for reader in readers:
        for leading in range(MAX_LEADING_BYTES + 1):
            yield _Layout(leading, reader, 0, counts_trailing=False)
        for trailing in TRAILING_BYTES[1:]:
            yield _Layout(0, reader, trailing, counts_trailing=False)
            yield _Layout(0, reader, trailing, counts_trailing=True)


_FIXED_LAYOUTS = sorted(_fixed_layouts(), key=lambda layout: layout.leading_bytes + layout.trailing_bytes)
_SHORT_LAYOUTS = [
    _Layout(leading, reader, 0, counts_trailing=False)
    for leading in (0, 1)
    for reader in (_fixed(2, "big"), _fixed(2, "little"), _varint)
]
"""So short a length fits by chance more often, so plain text behind it does not count."""
