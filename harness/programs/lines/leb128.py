"""The variable-length integers of DWARF and of Go's tables."""

from collections.abc import Iterator


def leb128(data: Iterator[int], signed: bool = False) -> int:
    """Read a variable-length integer: seven bits a byte, the lowest first. The top bit says that more follow."""
    value = shift = 0
    for byte in data:
        value |= (byte & 0x7F) << shift
        shift += 7
        if not byte & 0x80:
            is_negative = signed and byte & 0x40
            return value - (1 << shift) if is_negative else value
    raise ValueError("a number is cut off")
