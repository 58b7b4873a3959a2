"""Writes a minimal ELF core file: registers, stacks, and which binary is mapped where. See core(5)."""

import os
import struct
from collections.abc import Iterator
from typing import NamedTuple

from harness.programs.virtual.kernel.x86_64 import PAGE, REGISTER_COUNT, STACK
from harness.programs.virtual.stacks.process import Region, StoppedProcess

MAX_STACK_BYTES = 1 << 20
_HEADER = struct.Struct("<16s2HI3QI6H")
_SEGMENT = struct.Struct("<2I6Q")
_THREAD_STATUS = struct.Struct(f"<32xi76x{REGISTER_COUNT}Q8x")  # struct elf_prstatus
_PROCESS_INFO = struct.Struct("<24xi108x")  # struct elf_prpsinfo
_IDENTITY = b"\x7fELF\x02\x01\x01"
_CORE = 4
_X86_64 = 62
_LOAD = 1
_NOTE = 4
_READABLE = 4
_NT_PRSTATUS = 1
_NT_PRPSINFO = 3
_NT_FILE = 0x46494C45


class _Segment(NamedTuple):
    kind: int
    address: int
    size: int
    data: bytes
    """Its first bytes."""


def core_file(process: StoppedProcess) -> bytes:
    binaries = {region.path for region in process.regions if region.path and "x" in region.permissions}
    regions = [region for region in process.regions if region.path in binaries]
    memory = sorted([*_binary_segments(process, regions), *_stack_segments(process)])
    segments = [_Segment(_NOTE, 0, 0, b"".join(_notes(process, regions))), *memory]
    table = b""
    content = b""
    content_at = _HEADER.size + len(segments) * _SEGMENT.size
    for kind, address, size, data in segments:
        table += _SEGMENT.pack(kind, _READABLE, content_at + len(content), address, 0, len(data), size, 1)
        content += data
    sizes = (_HEADER.size, _SEGMENT.size, len(segments), 0, 0, 0)
    return _HEADER.pack(_IDENTITY, _CORE, _X86_64, 1, 0, _HEADER.size, 0, 0, *sizes) + table + content


def _binary_segments(process: StoppedProcess, regions: list[Region]) -> Iterator[_Segment]:
    """A binary's first page identifies it. The rest is read from its file."""
    for region in regions:
        data = b"" if region.offset else process.read(region.start, PAGE)
        yield _Segment(_LOAD, region.start, region.end - region.start, data)


def _stack_segments(process: StoppedProcess) -> Iterator[_Segment]:
    for thread in process.threads:
        start = thread.registers[STACK] // PAGE * PAGE
        if region := process.region_at(start):
            data = process.read(start, min(region.end - start, MAX_STACK_BYTES))
            yield _Segment(_LOAD, start, len(data), data)


def _notes(process: StoppedProcess, regions: list[Region]) -> Iterator[bytes]:
    yield _note(_NT_PRPSINFO, _PROCESS_INFO.pack(process.threads[0].tid))
    for thread in process.threads:
        yield _note(_NT_PRSTATUS, _THREAD_STATUS.pack(thread.tid, *thread.registers))
    spans = b"".join(struct.pack("<3Q", region.start, region.end, region.offset // PAGE) for region in regions)
    names = b"".join(os.fsencode(process.file(region.path)) + b"\0" for region in regions)
    yield _note(_NT_FILE, struct.pack("<2Q", len(regions), PAGE) + spans + names)


def _note(kind: int, data: bytes) -> bytes:
    owner = b"CORE\0"
    return struct.pack("<3I8s", len(owner), len(data), kind, owner) + data + bytes(-len(data) % 4)
