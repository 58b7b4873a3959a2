"""Insert code into a method, and move its jumps, exception handlers, stack map frames and debug tables to match.

The formats are those of The Java Virtual Machine Specification: 4.7.3 (Code), 4.7.4 (StackMapTable) and 6.5
(instructions). All offsets count from the start of the method's code.
"""

import struct
from collections.abc import Iterator, Mapping
from dataclasses import replace
from itertools import pairwise
from typing import NamedTuple

from harness.programs.lines.java.class_file import (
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
"""Opcode -> the length of the instruction. Later entries replace the default of 1."""
_WIDE_IINC_LENGTH = 6

# The kinds of stack map frame, and the verification types that have an operand.
_ONE_ITEM = 64
_RESERVED = 128
_ONE_ITEM_EXTENDED = 247
_SAME_EXTENDED = 251
_FULL = 255

_OBJECT = 7
_UNINITIALIZED = 8


class Jump(NamedTuple):
    """The offsets of a jump, of its operand and of its target. The operand holds the distance, in ``size`` bytes."""

    instruction: int
    operand: int
    size: int
    target: int


class Handler(NamedTuple):
    """An exception of the class ``exception`` between ``start`` and ``end`` leads to ``target``."""

    start: int
    end: int
    target: int
    exception: int


class Moves(NamedTuple):
    """Old offset of each instruction -> its two new offsets.

    Its *label* is the start of the code that was inserted before it. Jumps go there, so that they run that code.
    """

    labels: dict[int, int]
    instructions: dict[int, int]


class Code:
    """The Code attribute of a method."""

    def __init__(self, owner: ClassFile, data: bytes) -> None:
        reader = Reader(data)
        self._max_stack = reader.number()
        self._max_locals = reader.number()
        self.body = reader.take(reader.number(size=4))
        self.handlers = [Handler(*row) for row in reader.table(columns=4)]
        self._attributes = owner.read_attributes(reader)
        self._jumps: list[Jump] = []
        self.offsets = [0]
        """The offset of each instruction, and of the end."""
        while self.offsets[-1] < len(self.body):
            self.offsets.append(self._decode(self.offsets[-1]))

    def line_starts(self) -> dict[int, int]:
        """Offset -> the number of the source line that begins or continues there."""
        tables = (
            Reader(attribute.data).table(columns=2)
            for attribute in self._attributes
            if attribute.name == "LineNumberTable"
        )
        return {offset: number for table in tables for offset, number in table}

    def targets(self) -> set[int]:
        return {jump.target for jump in self._jumps} | {handler.target for handler in self.handlers}

    def with_insertions(self, prologue: bytes, insertions: Mapping[int, bytes]) -> bytes:
        """Return the attribute with new code before some instructions. No jump leads to the ``prologue``.

        Each piece must be a multiple of four bytes long, which keeps switches aligned. It may use one stack slot."""
        body, moves = self._insert(prologue, insertions)
        self._retarget_jumps(body, moves)
        labels = moves.labels
        handlers = [
            (labels[handler.start], labels[handler.end], labels[handler.target], handler.exception)
            for handler in self.handlers
        ]
        head = struct.pack(">HHI", self._max_stack + 1, self._max_locals, len(body))
        return head + body + pack_table(handlers) + pack_attributes(self._moved_attributes(moves))

    def _insert(self, prologue: bytes, insertions: Mapping[int, bytes]) -> tuple[bytearray, Moves]:
        body = bytearray(prologue)
        moves = Moves(labels={}, instructions={})
        for start, end in pairwise(self.offsets):
            moves.labels[start] = len(body)
            body += insertions.get(start, b"")
            moves.instructions[start] = len(body)
            body += self.body[start:end]
        moves.labels[len(self.body)] = len(body)
        if len(body) > CODE_BYTES_MAX:
            raise OverflowError("the method is too long")
        return body, moves

    def _retarget_jumps(self, body: bytearray, moves: Moves) -> None:
        """Write the new distances into the new body. Raises OverflowError if one no longer fits its operand."""
        for jump in self._jumps:
            instruction = moves.instructions[jump.instruction]
            operand = instruction + jump.operand - jump.instruction
            distance = moves.labels[jump.target] - instruction
            body[operand : operand + jump.size] = distance.to_bytes(jump.size, signed=True)

    def _decode(self, offset: int) -> int:
        """Record the instruction's jumps, and return the offset of the next one."""
        opcode = self.body[offset]
        if opcode in (_TABLESWITCH, _LOOKUPSWITCH):
            return self._decode_switch(offset)
        if opcode == _WIDE and self.body[offset + 1] == _IINC:
            return offset + _WIDE_IINC_LENGTH
        if opcode in _SHORT_JUMPS or opcode in _LONG_JUMPS:
            self._add_jump(offset, offset + 1, _LENGTHS[opcode] - 1)
        return offset + _LENGTHS[opcode]

    def _decode_switch(self, offset: int) -> int:
        """After the opcode and padding to a multiple of four, a switch consists of 4-byte words:

        tableswitch:   default distance, lowest key, highest key, distance, distance, ...
        lookupswitch:  default distance, count,      key,         distance, key, distance, ...
        """
        default = offset + 4 - offset % 4
        second_word = default + 4
        third_word = default + 8
        first_case = default + 12
        if self.body[offset] == _TABLESWITCH:
            count = self._signed(third_word) - self._signed(second_word) + 1
            cases = range(first_case, first_case + 4 * count, 4)
        else:
            count = self._signed(second_word)
            cases = range(first_case, third_word + 8 * count, 8)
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
                data = pack_table((labels[offset], number) for offset, number in reader.table(columns=2))
            elif attribute.name in ("LocalVariableTable", "LocalVariableTypeTable"):
                data = _moved_variables(reader, labels)
            else:
                continue
            yield replace(attribute, data=data)


def _moved_variables(reader: Reader, labels: Mapping[int, int]) -> bytes:
    rows = []
    for start, length, *variable in reader.table(columns=5):
        new_start = labels[start] if start else 0  # parameters also exist in the prologue
        rows.append((new_start, labels[start + length] - new_start, *variable))
    return pack_table(rows)


def _moved_frames(reader: Reader, moves: Moves) -> bytes:
    """A frame gives the verifier the types of the locals and the stack at a jump target.

    The first frame stores its offset. Each later one stores its distance from the previous one, less 1.
    """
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
        elif kind == _ONE_ITEM_EXTENDED:
            frame += b"".join(_moved_types(reader, 1, moves))  # stack
        elif kind > _SAME_EXTENDED:  # an "append" frame
            new_locals = kind - _SAME_EXTENDED
            frame += b"".join(_moved_types(reader, new_locals, moves))
        frames.append(frame)
    return pack_list(frames)


def _read_frame_head(reader: Reader) -> tuple[int, int]:
    """Return the kind and the distance. Short kinds become extended ones, which have room for any distance."""
    kind = reader.number(size=1)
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
