"""Makes busy loops in the Go runtime yield, at the same point in every replay.

With several processors, a Go thread may wait for another one without a system call: ``findRunnable`` retries while another
processor has goroutines that it may not steal, ``bgsweep`` retries until another sweeper is done, and programs loop around
``Gosched`` or ``select``. These loops change memory, so stopping them after some real time would not replay. But each round
takes a runtime lock. So ``runtime.lock2`` is patched to cost as much as reading the clock, which yields when a time slice ends.
"""

from __future__ import annotations

import mmap
import os
import re
import struct
from contextlib import suppress

from harness.backends.virtual import x86_64
from harness.backends.virtual.tracee import Thread

_LOCK = b"\0runtime.lock2\0"
_STACK_CHECK = re.compile(rb"\x3b[\x61\x66]\x10(\x0f\x86)(....)", re.DOTALL)
"""cmp rsp, [g + 16]; jbe morestack"""
_PROLOGUE_BYTES, _PADDING_WITHIN = 32, 1 << 16
_GO_1_16 = 0xFA
_patches: dict[tuple[int, int, int], list[tuple[int, bytes]]] = {}


def patch(thread: Thread, entry: int) -> None:
    """Call it right after exec, with the address of the entry point. Only programs of Go 1.16 or newer are changed."""
    with suppress(OSError), open(f"/proc/{thread.tid}/exe", "rb") as file:  # noqa: PTH123
        status = os.fstat(file.fileno())
        key = (status.st_dev, status.st_ino, status.st_mtime_ns)
        if key not in _patches:
            _patches[key] = []
            with suppress(struct.error, ValueError), mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as image:
                _patches[key] = _find_patches(image)
        for offset, code in _patches[key]:
            thread.write(entry + offset, code)


def _find_patches(image: mmap.mmap) -> list[tuple[int, bytes]]:
    """Code, and its distance from the entry point. The stack check moves into the padding between two functions."""
    sections = _sections(image)
    table = sections.get(b".gopclntab") or sections.get(b".data.rel.ro.gopclntab")
    if table is None or b".text" not in sections:
        return []
    text_address, text_offset = sections[b".text"]
    lock = _address_of_lock(image, table[1], text_address) - text_address + text_offset
    check = _STACK_CHECK.search(image, lock, lock + _PROLOGUE_BYTES)
    stub = image.find(b"\xcc" * x86_64.DETOUR_BYTES, lock, lock + _PADDING_WITHIN)
    if check is None or stub < 0:
        return []
    entry = struct.unpack_from("Q", image, 24)[0] - text_address + text_offset
    branch, grow_stack = check.start(1), check.end() + struct.unpack("i", check[2])[0]
    jump, detour = x86_64.detour(stub - branch, grow_stack - branch)
    return [(stub - entry, detour), (branch - entry, jump)]


def _sections(image: mmap.mmap) -> dict[bytes, tuple[int, int]]:
    """Name -> address and offset."""
    table, size, count, names = struct.unpack_from("<Q10x3H", image, 40)
    rows = [struct.unpack_from("<I12xQQ", image, table + size * number) for number in range(count)]
    strings = rows[names][2] if names < count else 0
    return {image[strings + row[0] : image.find(b"\0", strings + row[0])]: row[1:] for row in rows}


def _address_of_lock(image: mmap.mmap, table: int, text_address: int) -> int:
    """From the function table that even stripped programs have. Raises ValueError."""
    header = struct.unpack_from("<8Q", image, table + 8)
    if image[table] == _GO_1_16:
        word, start, names, functions = "Q", 0, header[2], header[6]
    else:
        word, start, names, functions = "I", header[2] or text_address, header[3], header[7]
    wanted = image.find(_LOCK, table + names) + 1 - table - names
    row, function = struct.Struct(f"<2{word}"), struct.Struct(f"<{word}i")
    for number in range(header[0] if wanted > 0 else 0):
        record = row.unpack_from(image, table + functions + row.size * number)[1]
        address, name = function.unpack_from(image, table + functions + record)
        if name == wanted:
            return int(start + address)
    raise ValueError("no runtime.lock2")
