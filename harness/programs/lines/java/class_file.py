"""Read and write class files (The Java Virtual Machine Specification, chapter 4), as far as probes need it."""

import struct
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

MAGIC = b"\xca\xfe\xba\xbe"

# A constant begins with one of these tags.
UTF8 = 1
INTEGER = 3
LONG = 5
DOUBLE = 6
CLASS = 7
METHOD = 10
NAME_AND_TYPE = 12

_CONSTANT_BYTES = {
    INTEGER: 4,
    4: 4,  # Float
    LONG: 8,
    DOUBLE: 8,
    CLASS: 2,
    8: 2,  # String
    9: 4,  # Fieldref
    METHOD: 4,
    11: 4,  # InterfaceMethodref
    NAME_AND_TYPE: 4,
    15: 3,  # MethodHandle
    16: 2,  # MethodType
    17: 4,  # Dynamic
    18: 4,  # InvokeDynamic
    19: 2,  # Module
    20: 2,  # Package
}
"""Tag -> the size of the content that follows it. A UTF8 constant has a 16-bit length, and then the text."""
_TAG_BYTES = 1
_HEAD_BYTES = _TAG_BYTES + 2
"""Every constant is at least this long. A UTF8 constant's text begins here."""
MALFORMED = (ValueError, LookupError, OverflowError, struct.error)
"""The exceptions for a damaged class, or for one that would exceed a limit of the format."""


class Reader:
    """Reads bytes and big-endian numbers in sequence."""

    def __init__(self, data: bytes) -> None:
        self._data = data
        self.position = 0

    def take(self, count: int) -> bytes:
        start = self.position
        self.position += count
        if self.position > len(self._data):
            raise ValueError("the class file is truncated")
        return self._data[start : self.position]

    def number(self, size: int = 2) -> int:
        return int.from_bytes(self.take(size))

    def table(self, columns: int) -> list[tuple[int, ...]]:
        """Read a count, and that many rows of 16-bit numbers."""
        return list(struct.iter_unpack(f">{columns}H", self.take(2 * columns * self.number())))


def pack_numbers(*numbers: int) -> bytes:
    return struct.pack(f">{len(numbers)}H", *numbers)


def pack_list(items: Sequence[bytes]) -> bytes:
    return pack_numbers(len(items)) + b"".join(items)


def pack_table(rows: Iterable[Sequence[int]]) -> bytes:
    return pack_list([pack_numbers(*row) for row in rows])


@dataclass
class Attribute:
    name: str
    name_index: int
    data: bytes


def pack_attributes(attributes: Iterable[Attribute]) -> bytes:
    return pack_list(
        [struct.pack(">HI", attribute.name_index, len(attribute.data)) + attribute.data for attribute in attributes]
    )


def find_attribute(attributes: Iterable[Attribute], name: str) -> Attribute | None:
    return next((attribute for attribute in attributes if attribute.name == name), None)


@dataclass
class Member:
    """A field or a method."""

    flags: int
    name_index: int
    type_index: int
    attributes: list[Attribute]

    def pack(self) -> bytes:
        return pack_numbers(self.flags, self.name_index, self.type_index) + pack_attributes(self.attributes)


class ClassFile:
    """A parsed class. Only ``constants`` and ``methods`` may be changed.

    ``constants`` is the constant pool. The rest of the file refers to names and types by their index in it.
    """

    def __init__(self, data: bytes) -> None:
        if not data.startswith(MAGIC):
            raise ValueError("not a class file")
        reader = Reader(data)
        self._magic_and_version = reader.take(8)
        self.constants = _read_constants(reader)
        start = reader.position
        reader.number()  # access flags
        self.name = self._class_name(reader.number())
        self.superclass = self._class_name(reader.number())
        reader.table(columns=1)  # interfaces
        self._read_members(reader)  # fields
        self._before_methods = data[start : reader.position]
        self.methods = self._read_members(reader)
        self._attributes = self.read_attributes(reader)

    @property
    def source_path(self) -> str:
        """The package's directory and the name of the source file, such as org/example/Server.java."""
        package, slash, name = self.name.rpartition("/")
        source = find_attribute(self._attributes, "SourceFile")
        if source is None:
            return f"{package}{slash}{name.partition('$')[0]}.java"
        return package + slash + self.text(int.from_bytes(source.data))

    def text(self, index: int) -> str:
        return self.constants[index][_HEAD_BYTES:].decode(errors="replace")

    def method_name(self, index: int) -> str:
        """The class and the name in a reference to a method, such as java/lang/Object.wait."""
        owner, name_and_type = struct.unpack_from(">2H", self.constants[index], _TAG_BYTES)
        name, _ = struct.unpack_from(">2H", self.constants[name_and_type], _TAG_BYTES)
        return f"{self._class_name(owner)}.{self.text(name)}"

    def add_constant(self, tag: int, content: bytes) -> int:
        self.constants.append(bytes([tag]) + content)
        return len(self.constants) - 1

    def add_text(self, text: bytes) -> int:
        return self.add_constant(UTF8, pack_numbers(len(text)) + text)

    def read_attributes(self, reader: Reader) -> list[Attribute]:
        attributes = []
        for _ in range(reader.number()):
            name_index = reader.number()
            attributes.append(Attribute(self.text(name_index), name_index, reader.take(reader.number(size=4))))
        return attributes

    def pack_head(self, more_constants: int = 0) -> bytes:
        """The file up to the end of its constants. The caller appends ``more_constants``, and then ``pack_tail``."""
        return self._magic_and_version + pack_numbers(len(self.constants) + more_constants) + b"".join(self.constants)

    def pack_tail(self) -> bytes:
        methods = pack_list([method.pack() for method in self.methods])
        return self._before_methods + methods + pack_attributes(self._attributes)

    def _class_name(self, index: int) -> str:
        return self.text(int.from_bytes(self.constants[index][_TAG_BYTES:]))

    def _read_members(self, reader: Reader) -> list[Member]:
        members = []
        for _ in range(reader.number()):
            flags, name_index, type_index = struct.unpack(">3H", reader.take(6))
            members.append(Member(flags, name_index, type_index, self.read_attributes(reader)))
        return members


def _read_constants(reader: Reader) -> list[bytes]:
    """The bytes of each constant, by index. Index 0 is empty, and so is the one after a long or a double."""
    count = reader.number()
    constants = [b""]
    while len(constants) < count:
        head = reader.take(_HEAD_BYTES)
        tag = head[0]
        text_bytes = int.from_bytes(head[_TAG_BYTES:])  # if it is a UTF8 constant
        size = _HEAD_BYTES + text_bytes if tag == UTF8 else _TAG_BYTES + _CONSTANT_BYTES[tag]
        constants.append(head + reader.take(size - _HEAD_BYTES))
        if tag in (LONG, DOUBLE):
            constants.append(b"")
    return constants
