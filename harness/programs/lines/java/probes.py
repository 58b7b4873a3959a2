"""Put a probe, ``TortureProbe.hit(id)``, before each source line of a class and at the entry of each method.

A probe has no branch and adds no member, so stack traces, reflection and serialization stay the same.

Probes are numbered within their jar or directory. An *id* must be unique in the JVM, so it is known only when the class
loads. Each probe therefore loads its id from a constant, which ``ProbedClass.link`` appends to the constant pool.
"""

import struct
from bisect import bisect_right
from collections import defaultdict
from contextlib import suppress
from itertools import pairwise
from typing import NamedTuple

from harness.programs.lines.java.bytecode import Code
from harness.programs.lines.java.class_file import (
    CLASS,
    INTEGER,
    MALFORMED,
    METHOD,
    NAME_AND_TYPE,
    ClassFile,
    find_attribute,
    pack_numbers,
)

_LDC_W = 0x13
_INVOKESTATIC = 0xB8
_PROBE = struct.Struct(">BHBH2x")
"""ldc_w ID; invokestatic hit; nop; nop"""
_ID = struct.Struct(">BI")
_ASTORE = (0x3A, 0x4B, 0x4C, 0x4D, 0x4E)
_BRIDGE = 0x40  # the flag of a forwarding method that the compiler has generated
_SYNCHRONIZED = 0x20
_INVOKES = range(0xB6, 0xBA)  # invokevirtual, invokespecial, invokestatic, invokeinterface
_MONITORS = (0xC2, 0xC3)  # monitorenter, monitorexit
MONITOR = "monitor"


class ProbedMethod(NamedTuple):
    path: str
    name: str
    size: int
    entry: int
    """The probe that runs once in each call."""
    lines: dict[int, int]
    """Probe -> line number. A method without line numbers has line 0 at its entry."""
    is_synchronized: bool
    uses: dict[str, list[int]]
    """Each method that it calls, such as java/lang/Object.wait, or ``MONITOR`` -> the probes before and after that."""


class ProbedClass(NamedTuple):
    """A class file, split at the end of its constant pool."""

    head: bytes
    tail: bytes
    first_probe: int
    end_probe: int

    def link(self, base: int) -> bytes:
        """Return the class file in which probe N has the id ``base`` + N."""
        ids = (_ID.pack(INTEGER, base + probe) for probe in range(self.first_probe, self.end_probe))
        return self.head + b"".join(ids) + self.tail


def add_probes(class_file: ClassFile, first_probe: int) -> tuple[ProbedClass, list[ProbedMethod]]:
    """Insert probes into ``class_file``, numbered from ``first_probe``. Raises one of ``MALFORMED``.

    A method that would become too long stays as it is, and has no lines.
    """
    hit = _add_hit_method(class_file)

    def probe_code(probe: int) -> bytes:
        id_index = len(class_file.constants) + probe - first_probe
        return _PROBE.pack(_LDC_W, id_index, _INVOKESTATIC, hit)

    probed = []
    next_probe = first_probe
    for method in class_file.methods:
        name = class_file.text(method.name_index)
        attribute = find_attribute(method.attributes, "Code")
        if attribute is None or method.flags & _BRIDGE or name.startswith("access$"):
            continue
        with suppress(*MALFORMED):
            code = Code(class_file, attribute.data)
            line_at = _lines_to_probe(code)
            entry = next_probe
            # The first line's probe also marks the entry, unless a loop returns to that line.
            if 0 in line_at and 0 not in code.targets():
                prologue = b""
                offset_of_probe = dict(enumerate(line_at, start=entry))
            else:
                prologue = probe_code(entry)
                offset_of_probe = dict(enumerate(line_at, start=entry + 1))
            uses = _uses(class_file, code, offset_of_probe)
            insertions = {offset: probe_code(probe) for probe, offset in offset_of_probe.items()}
            attribute.data = code.with_insertions(prologue, insertions)
            lines = {probe: line_at[offset] for probe, offset in offset_of_probe.items()} or {entry: 0}
            qualified = f"{class_file.name.replace('/', '.')}.{'_'.join(name.split())}"
            is_synchronized = bool(method.flags & _SYNCHRONIZED)
            probed.append(
                ProbedMethod(class_file.source_path, qualified, len(code.body), entry, lines, is_synchronized, uses)
            )
            next_probe = max(lines) + 1
    head = class_file.pack_head(more_constants=next_probe - first_probe)
    return ProbedClass(head, class_file.pack_tail(), first_probe, next_probe), probed


def _uses(class_file: ClassFile, code: Code, offset_of_probe: dict[int, int]) -> dict[str, list[int]]:
    probes = list(offset_of_probe)
    starts = list(offset_of_probe.values())
    uses: dict[str, list[int]] = defaultdict(list)
    for offset in code.offsets[:-1]:
        opcode = code.body[offset]
        if opcode in _INVOKES:
            used = class_file.method_name(int.from_bytes(code.body[offset + 1 : offset + 3]))
        elif opcode in _MONITORS:
            used = MONITOR
        else:
            continue
        following = bisect_right(starts, offset)
        uses[used] += probes[max(0, following - 1) : following + 1]
    return uses


def _add_hit_method(class_file: ClassFile) -> int:
    """Add a reference to the method that ``java_agent.s`` defines, and return its index."""
    probe_class = class_file.add_constant(CLASS, pack_numbers(class_file.add_text(b"java/lang/TortureProbe")))
    signature = class_file.add_constant(
        NAME_AND_TYPE, pack_numbers(class_file.add_text(b"hit"), class_file.add_text(b"(I)V"))
    )
    return class_file.add_constant(METHOD, pack_numbers(probe_class, signature))


def _lines_to_probe(code: Code) -> dict[int, int]:
    """Offset -> line number for each probe, in order.

    A statement of several lines often returns to its first one.
    That needs no second probe, unless a jump leads there."""
    starts = code.line_starts()
    targets = code.targets()
    handlers = {handler.target for handler in code.handlers}
    places = {}
    lines_since_target: set[int] = set()
    for offset, following in pairwise(code.offsets):
        if offset in targets:
            lines_since_target.clear()
        number = starts.get(offset)
        if not number or number in lines_since_target:
            continue
        lines_since_target.add(number)
        # A `finally` handler covers its own first instruction, and HotSpot may not compile one with a call there.
        stores_exception = offset in handlers and code.body[offset] in _ASTORE
        if stores_exception and following not in starts and following not in targets:
            places[following] = number
        else:
            places[offset] = number
    return places
