"""Recognizes JSON, MessagePack, CBOR, pickle, XML-RPC and protobuf. Those with field names may also be compressed."""

import io
import json
import zlib
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, NamedTuple, NoReturn

import cbor2
import msgpack
from google.protobuf.empty_pb2 import Empty
from google.protobuf.message import DecodeError
from google.protobuf.unknown_fields import UnknownFieldSet

from harness.failures.explaining.decoding.pickles import read_pickle
from harness.failures.explaining.decoding.xml_rpc import read_xml_rpc

MAX_BYTES = 1 << 16
MAX_DEPTH = 16
MAX_NESTING = 100
MAX_VALUES = 64
"""The most values that may follow each other in one payload."""
MAX_FIELD_NUMBER = 100
"""Protobuf allows more, but a higher number is more often a sign of other data."""
LEAST_UNNAMED_BYTES = 4
LEAST_UNNAMED_VALUES = 2
"""Without field names, anything smaller than these two limits would be recognized by chance."""
_ZLIB_OR_GZIP = zlib.MAX_WBITS | 32
_COMPRESSED = (b"\x78", b"\x1f\x8b")
_LENGTH_DELIMITED = 2
_GROUP = 3
_PRINTABLE = frozenset(range(32, 127)) | frozenset(b"\r\n\t")
_MALFORMED = (ValueError, TypeError, RecursionError, cbor2.CBORError, msgpack.UnpackException, DecodeError)


class Fields(dict[int, Any]):
    """A protobuf message. Fields that are zero or empty are left out, as most encoders do anyway."""


class Tagged(NamedTuple):
    """A CBOR tag or a MessagePack extension. It is shown, but never interpreted."""

    tag: int
    value: Any


def is_printable(data: bytes) -> bool:
    return _PRINTABLE.issuperset(data)


def decode_named(data: bytes) -> list[Any] | None:
    """The values in ``data``, if they are JSON or have a map with field names. Chance hardly produces those."""
    data = decompressed(data)
    if (documents := _attempt(_json_values, data)) is not None:
        return documents
    if pickled := _attempt(_pickle_values, data):  # its opcodes leave no doubt, even without names
        return pickled
    if called := _attempt(_xml_rpc_values, data):
        return called
    readings = (_attempt(read, data) for read in (_msgpack_values, _cbor_values))
    return _only([values for values in readings if values and _is_named(values)])


def decompressed(data: bytes) -> bytes:
    """The data itself, unless all of it is one zlib or gzip stream of up to ``MAX_BYTES``."""
    if not data.startswith(_COMPRESSED):
        return data
    stream = zlib.decompressobj(_ZLIB_OR_GZIP)
    try:
        content = stream.decompress(data, MAX_BYTES)
    except zlib.error:
        return data
    return content if stream.eof and not stream.unused_data else data


def _pickle_values(data: bytes) -> list[Any]:
    return [read_pickle(data)]


def _xml_rpc_values(data: bytes) -> list[Any]:
    return [read_xml_rpc(data)]


def decode_unnamed(data: bytes) -> list[Any] | None:
    """The value in ``data``, if exactly one format reads all of it as an array or a message with numbered fields."""
    if len(data) < LEAST_UNNAMED_BYTES or is_printable(data):
        return None
    readings = (_attempt(read, data) for read in (_msgpack_values, _cbor_values, _protobuf_values))
    return _only([values for values in readings if values and _is_one_record(values)])


def _attempt(read: Callable[[bytes], list[Any]], data: bytes) -> list[Any] | None:
    try:
        values = read(data)
    except _MALFORMED:
        return None
    return None if _is_too_deep(values) else values


def _is_too_deep(values: list[Any]) -> bool:
    """The functions that show a value are recursive."""
    level = values
    for _ in range(MAX_NESTING):
        level = [*_parts_of(value) for value in level]
        if not level:
            return False
    return True


def _parts_of(value: Any) -> Iterable[Any]:
    if isinstance(value, dict):
        return (*value, *value.values())
    return value if isinstance(value, list | tuple | set | frozenset) else ()


def _only(readings: list[list[Any]]) -> list[Any] | None:
    return readings[0] if len(readings) == 1 else None


def _is_named(values: list[Any]) -> bool:
    """Some protocols send a type or an error text before each map."""
    containers = [value for value in values if isinstance(value, dict | list)]
    return len(values) <= 2 * len(containers) + 1 and any(_has_names(value, MAX_DEPTH) for value in containers)


def _has_names(value: Any, depth: int) -> bool:
    if isinstance(value, list) and depth:
        return any(_has_names(item, depth - 1) for item in value)
    if not isinstance(value, dict) or not all(isinstance(name, str) and name.isascii() for name in value):
        return False
    letters = "".join(value)
    return len(letters) >= 2 and letters.isprintable()


def _is_one_record(values: list[Any]) -> bool:
    record = values[0]
    if len(values) > 1 or not isinstance(record, dict | list):
        return False
    if isinstance(record, Fields):
        return bool(record)
    has_field_numbers = all(isinstance(key, int) and 0 <= key <= MAX_FIELD_NUMBER for key in record)
    return len(record) >= LEAST_UNNAMED_VALUES and (isinstance(record, list) or has_field_numbers)


def _check_count(values: list[Any]) -> None:
    if len(values) > MAX_VALUES:
        raise ValueError("too many values")


def _json_values(data: bytes) -> list[Any]:
    if not data.lstrip().startswith((b"{", b"[")):
        raise ValueError("not a document")
    rest = data.decode().strip()
    values = []
    while rest:
        value, end = json.JSONDecoder().raw_decode(rest)
        values.append(value)
        _check_count(values)
        rest = rest[end:].lstrip()
    return values


def _msgpack_values(data: bytes) -> list[Any]:
    """Older encoders write text and bytes alike, so text that is not UTF-8 is kept too."""
    unpacker = msgpack.Unpacker(
        max_buffer_size=len(data), strict_map_key=False, unicode_errors="surrogateescape", ext_hook=Tagged
    )
    unpacker.feed(data)
    values = []
    while unpacker.tell() < len(data):
        values.append(unpacker.unpack())
        _check_count(values)
    return values


class _InertTags(Mapping[int, Any]):
    """Replaces all of cbor2's own decoders, which would compile patterns, parse mail and build cycles."""

    def __getitem__(self, tag: int) -> Callable[[Any, bool], Tagged]:
        return lambda value, _is_immutable: Tagged(tag, value)

    def __iter__(self) -> Iterator[int]:
        return iter(())

    def __len__(self) -> int:
        return 0


def _cbor_values(data: bytes) -> list[Any]:
    stream = io.BytesIO(data)
    values = []
    while stream.tell() < len(data):
        decoder = cbor2.CBORDecoder(stream, semantic_decoders=_InertTags(), read_size=1, max_depth=MAX_DEPTH)
        values.append(decoder.decode())
        _check_count(values)
    return values


def _protobuf_values(data: bytes) -> list[Any]:
    fields = _protobuf_fields(data, MAX_DEPTH)
    is_only_opaque = all(isinstance(value, bytes) and not is_printable(value) for value in fields.values())
    if is_only_opaque:  # any bytes behind a length look like this
        _refuse()
    return [fields]


def _protobuf_fields(data: bytes, depth: int) -> Fields:
    """The fields may come in any order. They are sorted, so that equal messages look the same."""
    repeated: dict[int, list[Any]] = {}
    wire_types: dict[int, int] = {}
    for field in UnknownFieldSet(Empty.FromString(data)):
        number, wire_type = field.field_number, field.wire_type
        keeps_its_type = wire_types.setdefault(number, wire_type) == wire_type
        if not keeps_its_type or not 0 < number <= MAX_FIELD_NUMBER or wire_type == _GROUP:
            _refuse()
        value = _protobuf_bytes(field.data, depth) if wire_type == _LENGTH_DELIMITED else field.data
        repeated.setdefault(number, []).append(value)
    collapsed = {number: values if len(values) > 1 else values[0] for number, values in sorted(repeated.items())}
    return Fields({number: value for number, value in collapsed.items() if value})


def _protobuf_bytes(data: bytes, depth: int) -> Any:
    """Text, a nested message or other bytes. A message whose first field is text starts with a newline."""
    if not depth or (is_printable(data) and not data.startswith(b"\n")):
        return data
    try:
        return _protobuf_fields(data, depth - 1)
    except _MALFORMED:
        return data


def _refuse() -> NoReturn:
    raise ValueError("not a protobuf message")
