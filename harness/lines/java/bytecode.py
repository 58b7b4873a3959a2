"""Insert code into a method, and move its jumps, exception handlers, stack map frames and debug tables to match."""

import struct
from collections.abc import Iterator, Mapping
from dataclasses import replace
from itertools import pairwise
from typing import NamedTuple

from harness.lines.java.class_file import (
    Attribute,
    ClassFile,
    Reader,
    pack_attributes,
    pack_list,
    pack_numbers,
    pack_table,
)

CODE_BYTES_MAX = 65_535
_IINC = 0x84
_TABLESWITCH = 0xAA
_LOOKUPSWITCH = 0xAB
_WIDE = 0xC4

_SHORT_JUMPS = frozenset([*range(0x99, 0xA9), 0xC6, 0xC7])  # if*, goto, jsr
_LONG_JUMPS = frozenset([0xC8, 0xC9])  # goto_w, jsr_w
_LENGTHS = {
    **dict.fromkeys(range(0xCA), 1),
    **dict.fromkeys([0x10, 0x12, 0xA9, 0xBC], 2),  # bipush, ldc, ret, newarray
    **dict.fromkeys([*range(0x15, 0x1A), *range(0x36, 0x3B)], 2),  # loads and stores of locals
    **dict.fromkeys([0x11, 0x13, 0x14, _IINC, *_SHORT_JUMPS], 3),  # sipush, ldc_w, ldc2_w
    **dict.fromkeys(range(0xB2, 0xB9), 3),  # fields and calls
    **dict.fromkeys([0xBB, 0xBD, 0xC0, 0xC1], 3),  # new, anewarray, checkcast, instanceof
    **dict.fromkeys([0xC5, _WIDE], 4),  # multianewarray
    **dict.fromkeys([0xB9, 0xBA, *_LONG_JUMPS], 5),  # invokeinterface, invokedynamic
}

# The kinds of stack map frame, and the verification types that have an operand.
_ONE_ITEM = 64
_RESERVED = 128
_ONE_ITEM_EXTENDED = 247
_SAME_EXTENDED = 251
_FULL = 255

_OBJECT = 7
_UNINITIALIZED = 8


class Jump(NamedTuple):
    instruction: int
    operand: int
    size: int
    target: int


class Handler(NamedTuple):
    start: int
    end: int
    target: int
    exception: int


class Moves(NamedTuple):
    """Old offset -> new offset. A *label* lies before the code that was inserted at an instruction."""

    labels: dict[int, int]
    instructions: dict[int, int]


class Code:
    """The Code attribute of a method."""

    def __init__(self, owner: ClassFile, data: bytes) -> None:
        reader = Reader(data)
        self._max_stack = reader.number()
        self._max_locals = reader.number()
        self.body = reader.take(reader.number(4))
        self.handlers = [Handler(*row) for row in reader.table(4)]
        self._attributes = owner.read_attributes(reader)
        self._jumps: list[Jump] = []
        self.offsets = [0]
        """The offset of each instruction, and of the end."""
        while self.offsets[-1] < len(self.body):
            self.offsets.append(self._decode(self.offsets[-1]))

    def line_starts(self) -> dict[int, int]:
        """Offset -> the number of the source line that begins or continues there."""
        tables = (
            Reader(attribute.data).table(2) for attribute in self._attributes if attribute.name == "LineNumberTable"
        )
        return {offset: number for table in tables for offset, number in table}

    def targets(self) -> set[int]:
        return {jump.target for jump in self._jumps} | {handler.target for handler in self.handlers}

    def with_insertions(self, prologue: bytes, insertions: Mapping[int, bytes]) -> bytes:
        """Return the attribute with new code before some instructions. No jump leads to the ``prologue``.

        Each piece must be a multiple of four bytes long, which keeps switches aligned. It may use one stack slot."""
        body = bytearray(prologue)
        moves = Moves({}, {})
        for start, end in pairwise(self.offsets):
            moves.labels[start] = len(body)
            body += insertions.get(start, b"")
            moves.instructions[start] = len(body)
            body += self.body[start:end]
        labels = moves.labels
        labels[len(self.body)] = len(body)
        if len(body) > CODE_BYTES_MAX:
            raise OverflowError("the method is too long")
        for jump in self._jumps:
            instruction = moves.instructions[jump.instruction]
            operand = instruction + jump.operand - jump.instruction
            distance = labels[jump.target] - instruction
            body[operand : operand + jump.size] = distance.to_bytes(jump.size, signed=True)
        handlers = [
            (labels[handler.start], labels[handler.end], labels[handler.target], handler.exception)
            for handler in self.handlers
        ]
        head = struct.pack(">HHI", self._max_stack + 1, self._max_locals, len(body))
        return head + body + pack_table(handlers) + pack_attributes(self._moved_attributes(moves))

    def _decode(self, offset: int) -> int:
        """Record the instruction's jumps, and return the offset of the next one."""
        opcode = self.body[offset]
        if opcode in (_TABLESWITCH, _LOOKUPSWITCH):
            return self._decode_switch(offset)
        if opcode == _WIDE and self.body[offset + 1] == _IINC:
            return offset + 6
        if opcode in _SHORT_JUMPS or opcode in _LONG_JUMPS:
            self._add_jump(offset, offset + 1, _LENGTHS[opcode] - 1)
        return offset + _LENGTHS[opcode]

    def _decode_switch(self, offset: int) -> int:
        default = offset + 4 - offset % 4
        if self.body[offset] == _TABLESWITCH:
            low = self._signed(default + 4)
            high = self._signed(default + 8)
            cases = range(default + 12, default + 12 + 4 * (high - low + 1), 4)
        else:
            count = self._signed(default + 4)
            cases = range(default + 12, default + 8 + 8 * count, 8)
        if not offset < cases.stop <= len(self.body):
            raise ValueError("a switch exceeds its method")
        for operand in (default, *cases):
            self._add_jump(offset, operand, 4)
        return cases.stop

    def _add_jump(self, instruction: int, operand: int, size: int) -> None:
        self._jumps.append(Jump(instruction, operand, size, instruction + self._signed(operand, size)))

    def _signed(self, offset: int, size: int = 4) -> int:
        return int.from_bytes(self.body[offset : offset + size], signed=True)

    def _moved_attributes(self, moves: Moves) -> Iterator[Attribute]:
        """Others, such as the type annotations of instructions, are dropped. The JVM does not read them."""
        labels = moves.labels
        for attribute in self._attributes:
            reader = Reader(attribute.data)
            if attribute.name == "StackMapTable":
                data = _moved_frames(reader, moves)
            elif attribute.name == "LineNumberTable":
                data = pack_table((labels[offset], number) for offset, number in reader.table(2))
            elif attribute.name in ("LocalVariableTable", "LocalVariableTypeTable"):
                data = _moved_variables(reader, labels)
            else:
                continue
            yield replace(attribute, data=data)


def _moved_variables(reader: Reader, labels: Mapping[int, int]) -> bytes:
    rows = []
    for start, length, *variable in reader.table(5):
        new_start = labels[start] if start else 0  # parameters also exist in the prologue
        rows.append((new_start, labels[start + length] - new_start, *variable))
    return pack_table(rows)


def _moved_frames(reader: Reader, moves: Moves) -> bytes:
    """Each frame stores its distance from the previous one."""
    frames = []
    offset = previous_label = -1
    for _ in range(reader.number()):
        kind, distance = _read_frame_head(reader)
        offset += distance + 1
        label = moves.labels[offset]
        frame = bytes([kind]) + pack_numbers(label - previous_label - 1)
        previous_label = label
        if kind == _FULL:
            frame += pack_list(_moved_types(reader, reader.number(), moves))  # locals
            frame += pack_list(_moved_types(reader, reader.number(), moves))  # stack
        else:
            count = 1 if kind == _ONE_ITEM_EXTENDED else max(0, kind - _SAME_EXTENDED)
            frame += b"".join(_moved_types(reader, count, moves))
        frames.append(frame)
    return pack_list(frames)


def _read_frame_head(reader: Reader) -> tuple[int, int]:
    """Return the kind and the distance. Short kinds become extended ones, which have room for any distance."""
    kind = reader.number(1)
    if kind < _ONE_ITEM:
        return _SAME_EXTENDED, kind
    if kind < _RESERVED:
        return _ONE_ITEM_EXTENDED, kind - _ONE_ITEM
    if kind < _ONE_ITEM_EXTENDED:
        raise ValueError("unknown kind of stack map frame")
    return kind, reader.number()


def _moved_types(reader: Reader, count: int, moves: Moves) -> list[bytes]:
    types = []
    for _ in range(count):
        entry = reader.take(1)
        if entry[0] == _OBJECT:
            entry += reader.take(2)
        elif entry[0] == _UNINITIALIZED:  # it names the offset of a `new`
            entry += pack_numbers(moves.instructions[reader.number()])
        types.append(entry)
    return types
