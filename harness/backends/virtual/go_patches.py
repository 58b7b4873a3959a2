"""Computes the machine code patches for a Go executable. ``go_runtime.py`` explains their purpose, and applies them.

Three places in the runtime are redirected to the injected code: the stack check that begins the lock function, and the
``syscall`` instructions of the system call and futex wrappers. Each has room only for a near call, which cannot reach
that code. So it calls a *stub* with a far jump, placed in the padding between functions.
"""

import mmap
import os
import re
import struct
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from typing import NamedTuple

from harness.backends.virtual import elf, x86_64
from harness.backends.virtual.injected_code import ADDRESSES

_SYSCALL_FUNCTION = re.compile(rb"(syscall\.Syscall|(runtime/internal|internal/runtime)/syscall(/linux)?\.Syscall6)\0")
_FUTEX_FUNCTION = re.compile(rb"runtime\.futex\0")
_TABLE = re.compile(rb"[\xfb\xfa\xf0\xf1]\xff\xff\xff\0\0\x01\x08")
"""The header of Go's function table, which even stripped programs have. Its first byte gives the version."""
_STACK_CHECK = re.compile(rb"\x3b[\x61\x66]\x10(?P<branch>\x0f\x86(?P<distance>....))", re.DOTALL)
"""cmp rsp, [g + 16]; jbe morestack"""
_PADDING = re.compile(rb"(?<!\xeb)\xcc{%d}" % x86_64.STUB_BYTES)
"""Matches the int3 padding between functions.

A 0xcc after 0xeb is skipped, since it could be the offset of a short jump.
"""
_GO_1_2 = 0xFB
_GO_1_16 = 0xFA


_PROLOGUE_BYTES = 32
_NOT_FOUND = -1  # as ``find`` returns it


class Patch(NamedTuple):
    from_entry: int
    """The distance from the program's entry point, which does not depend on where the program is loaded."""
    code: bytes


class _Places(NamedTuple):
    """Where to patch, as offsets in the file. The last two may be ``_NOT_FOUND``."""

    stack_check: re.Match[bytes]
    syscall: int
    futex: int


_patches: dict[tuple[int, int, int], list[Patch]] = {}


def patches_for(program: str) -> list[Patch]:
    """The patches for an executable; none unless it is a Go program."""
    with suppress(OSError), open(program, "rb") as file:  # noqa: PTH123
        status = os.fstat(file.fileno())
        key = (status.st_dev, status.st_ino, status.st_mtime_ns)
        if key not in _patches:
            _patches[key] = []
            with suppress(struct.error, ValueError), mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as image:
                _patches[key] = _find_patches(image)
        return _patches[key]
    return []


def _find_patches(image: mmap.mmap) -> list[Patch]:
    """Unrecognized code is left unpatched."""
    sections = elf.sections_by_name(image)
    section = sections.get(b".gopclntab") or sections.get(b".data.rel.ro.gopclntab")
    if section is None and b".go.buildinfo" in sections:
        section = sections.get(b".data.rel.ro")
    table = _TABLE.search(image, section.offset) if section else None
    if table is None or b".text" not in sections:
        return []
    text = sections[b".text"]
    places = _find_places(image, table.start(), text)
    if places is None:
        return []
    entry = elf.entry_point(image) - text.address + text.offset
    return [Patch(offset - entry, code) for offset, code in _redirect(image, places).items()]


def _find_places(image: mmap.mmap, table: int, text: elf.Section) -> _Places | None:
    to_offset = text.offset - text.address
    lock = b"runtime.lock2\0" if image.find(b"runtime.lock2\0", table) != _NOT_FOUND else b"runtime.lock\0"
    check = None
    syscall = futex = _NOT_FOUND
    for name_at, start, end in _functions(image, table, text.address):
        if check is None and image[name_at : name_at + len(lock)] == lock:
            check = _STACK_CHECK.search(image, start + to_offset, start + to_offset + _PROLOGUE_BYTES)
        elif syscall == _NOT_FOUND and _SYSCALL_FUNCTION.match(image, name_at):
            syscall = image.find(x86_64.GO_SYSCALL, start + to_offset, end + to_offset)
        elif futex == _NOT_FOUND and _FUTEX_FUNCTION.match(image, name_at):
            futex = image.find(x86_64.GO_FUTEX, start + to_offset, end + to_offset)
        if check and _NOT_FOUND not in (syscall, futex):
            break
    return None if check is None else _Places(check, syscall, futex)


def _redirect(image: mmap.mmap, places: _Places) -> dict[int, bytes]:
    """Offset in the file -> new code."""
    check = places.stack_check
    paddings = islice(_PADDING.finditer(image, check.end()), 4)
    branch_stub, tick_stub, syscall_stub, futex_stub = (padding.start() for padding in paddings)
    branch = check.start("branch")
    morestack = check.end() + int.from_bytes(check["distance"], "little", signed=True)
    code = {
        branch: x86_64.near_call(branch, branch_stub, len(check["branch"])),
        branch_stub: x86_64.branch_stub(branch_stub, above=tick_stub, otherwise=morestack),
        tick_stub: x86_64.far_jump(ADDRESSES["tick"]),
        syscall_stub: x86_64.far_jump(ADDRESSES["go_syscall"]),
        futex_stub: x86_64.far_jump(ADDRESSES["go_futex"]),
    }
    if places.syscall != _NOT_FOUND:
        code[places.syscall] = x86_64.near_call(places.syscall, syscall_stub, len(x86_64.GO_SYSCALL))
    if places.futex != _NOT_FOUND:
        code[places.futex] = x86_64.near_call(places.futex, futex_stub, len(x86_64.GO_FUTEX))
    return code


def _functions(image: mmap.mmap, table: int, text: int) -> Iterator[tuple[int, int, int]]:
    """Yield each function's name offset, start and end address, from the table that even stripped programs have."""
    header = struct.unpack_from("<8Q", image, table + 8)
    # The header is Go's `pcHeader`. `names`, `rows` and `records` are offsets from its start.
    word = "Q"
    base = 0
    if image[table] == _GO_1_2:
        count, *_ = header
        names = records = 0
        rows = 16
    elif image[table] == _GO_1_16:
        count, _file_count, names, _units, _files, _values, rows, _ = header
        records = rows
    else:  # addresses have 32 bits, and are relative to the text section
        word = "I"
        count, _file_count, text_start, names, _units, _files, _values, rows = header
        base = text_start or text
        records = rows
    size = struct.calcsize(word)
    for number in range(count):
        # A row holds a function's address and the offset of its record. The next row's address is its end.
        start, record, end = struct.unpack_from(f"<3{word}", image, table + rows + 2 * size * number)
        (name,) = struct.unpack_from("<i", image, table + records + record + size)
        yield table + names + name, base + start, base + end
