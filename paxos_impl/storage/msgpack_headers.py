"""The headers of msgpack containers, for encoding a large value piece by piece.

A container is a header with its length, followed by its items. So the items can be encoded separately and joined.
"""

import msgspec

_BIN_32 = b"\xc6"
_MAP_32 = b"\xdf"
_FIXMAP_ENTRIES = 15
"""A map of up to this many entries has its length in its type byte. A longer one has two more bytes."""
_encode = msgspec.msgpack.Encoder().encode


def array_header(items: int) -> bytes:
    return _encode([None] * items).removesuffix(_encode(None) * items)


def bytes_header(length: int) -> bytes:
    return _BIN_32 + length.to_bytes(4, "big")


def map_header(entries: int) -> bytes:
    return _MAP_32 + entries.to_bytes(4, "big")


def without_map_header(encoded: bytes, entries: int) -> memoryview:
    """The keys and values of an encoded map of fewer than 65,536 entries."""
    header_bytes = 1 if entries <= _FIXMAP_ENTRIES else 3
    return memoryview(encoded)[header_bytes:]
