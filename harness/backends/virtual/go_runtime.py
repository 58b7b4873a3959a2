"""What the tracer knows about the Go runtime: its busy loops must yield, and its monitor thread may rest.

With several processors, a Go thread may wait for another one without a system call: ``findRunnable`` retries while another
processor has goroutines that it may not steal, ``bgsweep`` retries until another sweeper is done, and programs loop around
``Gosched`` or ``select``. These loops change memory, so stopping them after some real time would not replay. But each round
takes a runtime lock. So ``runtime.lock2`` is patched to cost as much as reading the clock, which yields when a time slice ends.

The monitor (``sysmon``) polls with short sleeps, and causes nearly half of a server's system calls. It only has work when a
thread blocks outside the runtime or keeps running. So its sleeps last until that happens, as they may on a busy machine.
"""

from __future__ import annotations

import mmap
import os
import re
import struct
from contextlib import suppress

from harness.backends.virtual import x86_64
from harness.backends.virtual.calls import HANDLERS
from harness.backends.virtual.descriptors import Result
from harness.backends.virtual.tracee import Thread, Waiting
from harness.backends.virtual.waiting import takes_signal

NAP_NS, SHORT_REST_NS, REST_NS = 70_000, 25_000_000, 100_000_000
_MONITORS_FIRST_SLEEP_NS, _MILLISECOND, _RUNTIME_EVENTS = 20_000, 1_000_000, 128
_NANOSLEEP, _EPOLL_PWAIT = x86_64.NUMBERS["nanosleep"], x86_64.NUMBERS["epoll_pwait"]
_LOCK = b"\0runtime.lock2\0"
_STACK_CHECK = re.compile(rb"\x3b[\x61\x66]\x10(\x0f\x86)(....)", re.DOTALL)
"""cmp rsp, [g + 16]; jbe morestack"""
_PROLOGUE_BYTES, _PADDING_WITHIN = 32, 1 << 16
_GO_1_16, _AT_ENTRY = 0xFA, 9
_patches: dict[tuple[int, int, int], list[tuple[int, bytes]]] = {}


def prepare(thread: Thread) -> None:
    """Call it right after exec. Only programs of Go 1.16 or newer are changed."""
    thread.process.handlers, thread.process.monitor = HANDLERS, None
    with suppress(OSError), open(f"/proc/{thread.tid}/exe", "rb") as file:  # noqa: PTH123
        status = os.fstat(file.fileno())
        key = (status.st_dev, status.st_ino, status.st_mtime_ns)
        if key not in _patches:
            _patches[key] = []
            with suppress(struct.error, ValueError), mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as image:
                _patches[key] = _find_patches(image)
        for offset, code in _patches[key]:
            thread.write(dict(struct.iter_unpack("QQ", thread.proc_file("auxv")))[_AT_ENTRY] + offset, code)
            thread.process.handlers = _GO_HANDLERS


def _sleep(thread: Thread, duration: int, *others: int) -> Result:
    process = thread.process
    if process.monitor is not thread:
        duration_ns = thread.read_ns(duration)
        if process.monitor is not None or duration_ns != _MONITORS_FIRST_SLEEP_NS:
            if duration_ns >= _MILLISECOND:
                thread.machine.scheduler.rouse_monitor(process)
            return HANDLERS[_NANOSLEEP](thread, duration, *others)
        process.monitor = thread
    return _rest(thread)


def _rest(thread: Thread) -> Waiting:
    """The monitor must see a blocked thread twice before it takes its processor, or for 10 ms if others are idle."""
    machine = thread.machine
    thread.naps += 1
    rest_ns = NAP_NS if thread.naps == 1 else REST_NS if machine.virtual.processors == 1 else SHORT_REST_NS
    if not (thread.signalled and takes_signal(thread)):
        machine.scheduler.block(thread, machine.monotonic() + rest_ns)
        yield
    return 0


def _poll(thread: Thread, fd: int, events: int, most: int, timeout_ms: int, mask: int, size: int) -> Result:
    """The runtime rounds its timeout down, and would then wait again for a millisecond."""
    if most & 0xFFFFFFFF != _RUNTIME_EVENTS:
        thread.machine.scheduler.rouse_monitor(thread.process)
    elif 1 < timeout_ms < 10**9:
        timeout_ms += 1
    return HANDLERS[_EPOLL_PWAIT](thread, fd, events, most, timeout_ms, mask, size)


_GO_HANDLERS = HANDLERS | {_NANOSLEEP: _sleep, _EPOLL_PWAIT: _poll}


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
