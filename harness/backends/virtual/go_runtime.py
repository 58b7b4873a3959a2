"""Patches for the Go runtime that make its busy loops yield, and that reduce the number of traced system calls.

With several processors, a Go thread may busy-wait for another one without a system call: ``findRunnable`` retries while
another processor has goroutines that it may not steal, ``bgsweep`` retries until another sweeper is done, and programs
loop around ``Gosched`` or ``select``. These loops modify memory, so preempting them in real time would not replay
exactly. But each iteration takes a runtime lock, so ``runtime.lock2`` is patched to advance virtual time and yield when
the time slice ends.

The monitor thread (``sysmon``) polls with short sleeps, and causes nearly half of a server's system calls. It has work
only when a thread blocks outside the runtime or runs for long, so its sleeps are extended until then, as on a busy
machine.

The runtime's system call and futex wrappers are patched to use the fast paths of ``shortcuts.py``.
"""

import mmap
import os
import re
import struct
from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import islice
from types import GeneratorType
from typing import NamedTuple

from harness.backends.virtual import go_idle_threads, x86_64
from harness.backends.virtual.calls import HANDLERS
from harness.backends.virtual.descriptors import Result
from harness.backends.virtual.injected_code import ADDRESSES
from harness.backends.virtual.shortcuts import MAP_TABLE, SHORTCUT_HANDLERS
from harness.backends.virtual.tracee import Thread, Waiting
from harness.backends.virtual.waiting import takes_signal

SHORT_MONITOR_SLEEP_NS = 25_000_000
MONITOR_SLEEP_NS = 100_000_000
_MONITORS_FIRST_SLEEP_NS = 20_000
_MILLISECOND = 1_000_000
_RUNTIME_EVENTS = 128

_NANOSLEEP = x86_64.NUMBERS["nanosleep"]
_EPOLL_PWAIT = x86_64.NUMBERS["epoll_pwait"]
_SYSCALL_FUNCTION = re.compile(rb"(syscall\.Syscall|(runtime/internal|internal/runtime)/syscall(/linux)?\.Syscall6)\0")
_FUTEX_FUNCTION = re.compile(rb"runtime\.futex\0")
_TABLE = re.compile(rb"[\xfb\xfa\xf0\xf1]\xff\xff\xff\0\0\x01\x08")
_STACK_CHECK = re.compile(rb"\x3b[\x61\x66]\x10(\x0f\x86)(....)", re.DOTALL)
"""cmp rsp, [g + 16]; jbe morestack"""
_PADDING = re.compile(rb"(?<!\xeb)\xcc{%d}" % x86_64.STUB_BYTES)
"""Matches the int3 padding between functions.
A 0xcc after 0xeb is skipped, since it could be the offset of a short jump."""
_GO_1_2 = 0xFB
_GO_1_16 = 0xFA
_AT_ENTRY = 9
_PROLOGUE_BYTES = 32

_patches: dict[tuple[int, int, int], list[tuple[int, bytes]]] = {}


def prepare(thread: Thread, wait: Callable[[Thread], int]) -> None:
    """Patch a process that has just called exec, if it is a Go program."""
    thread.process.handlers, thread.process.monitor = HANDLERS, None
    if patches := _patches_for(f"/proc/{thread.tid}/exe"):
        thread.inject(wait, [("mmap", *MAP_TABLE)])
        entry = dict(struct.iter_unpack("QQ", thread.proc_file("auxv")))[_AT_ENTRY]
        for offset, code in patches:
            thread.write(entry + offset, code)
        thread.process.handlers = _LAZY_HANDLERS if _has_lazy_threads(thread) else _GO_HANDLERS


def _has_lazy_threads(thread: Thread) -> bool:
    virtual = thread.machine.virtual
    return virtual.lazy_threads and virtual.processors > 1


# -- system calls


def _sleep(thread: Thread, duration: int, *others: int) -> Result:
    process = thread.process
    if process.monitor is not thread:
        duration_ns = thread.read_ns(duration)
        if process.monitor is not None or duration_ns != _MONITORS_FIRST_SLEEP_NS:
            if duration_ns >= _MILLISECOND:
                thread.machine.scheduler.wake_monitor(process)
            return HANDLERS[_NANOSLEEP](thread, duration, *others)
        process.monitor = thread
    return _monitor_sleep(thread)


def _monitor_sleep(thread: Thread) -> Waiting:
    """Extend the monitor's sleep. The first sleep after a wake-up is skipped, because the monitor takes a processor
    from a blocked thread only after seeing the thread blocked twice (or for 10 ms, if other processors are idle)."""
    machine = thread.machine
    thread.short_sleeps += 1
    has_seen_all = (
        machine.virtual.lazy_threads and thread.short_sleeps > 2
    )  # no thread has blocked since its last sleep
    sleep_ns = MONITOR_SLEEP_NS if machine.virtual.processors == 1 or has_seen_all else SHORT_MONITOR_SLEEP_NS
    if thread.short_sleeps > 1 and not (thread.signalled and takes_signal(thread)):
        machine.scheduler.block(thread, machine.monotonic() + sleep_ns)
        yield
    return 0


def _poll(thread: Thread, fd: int, events: int, max_count: int, timeout_ms: int, mask: int, size: int) -> Result:
    """Handle epoll_pwait. Add 1 ms to the runtime's timeout, which it rounds down,
    so that it does not need a second wait."""
    if max_count & 0xFFFFFFFF != _RUNTIME_EVENTS:
        thread.machine.scheduler.wake_monitor(thread.process)
    elif 1 < timeout_ms < 10**9:
        timeout_ms += 1
    return HANDLERS[_EPOLL_PWAIT](thread, fd, events, max_count, timeout_ms, mask, size)


def _lazy_poll(thread: Thread, fd: int, events: int, max_count: int, timeout_ms: int, mask: int, size: int) -> Result:
    result = _poll(thread, fd, events, max_count, timeout_ms, mask, size)
    if type(result) is GeneratorType and max_count & 0xFFFFFFFF == _RUNTIME_EVENTS:
        return go_idle_threads.poll_network(thread, result)
    return result


_GO_HANDLERS = SHORTCUT_HANDLERS | {_NANOSLEEP: _sleep, _EPOLL_PWAIT: _poll}
_LAZY_HANDLERS = _GO_HANDLERS | {_EPOLL_PWAIT: _lazy_poll, x86_64.NUMBERS["futex"]: go_idle_threads.futex}


# -- patches


def _patches_for(program: str) -> list[tuple[int, bytes]]:
    """The program's patches, as (distance from the entry point, code)."""
    with suppress(OSError), open(program, "rb") as file:  # noqa: PTH123
        status = os.fstat(file.fileno())
        key = (status.st_dev, status.st_ino, status.st_mtime_ns)
        if key not in _patches:
            _patches[key] = []
            with suppress(struct.error, ValueError), mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as image:
                _patches[key] = _find_patches(image)
        return _patches[key]
    return []


def _find_patches(image: mmap.mmap) -> list[tuple[int, bytes]]:
    """Compute the patches, placing their stubs in the padding between functions.
    Unrecognized code is left unpatched."""
    sections = _sections(image)
    section = sections.get(b".gopclntab") or sections.get(b".data.rel.ro.gopclntab")
    if section is None and b".go.buildinfo" in sections:
        section = sections.get(b".data.rel.ro")
    table = _TABLE.search(image, section.offset) if section else None
    if table is None or b".text" not in sections:
        return []
    text = sections[b".text"].address
    to_offset = sections[b".text"].offset - text
    lock = b"runtime.lock2\0" if image.find(b"runtime.lock2\0", table.start()) > 0 else b"runtime.lock\0"
    check = None
    call = -1
    futex = -1
    for name, start, end in _functions(image, table.start(), text):
        if check is None and image[name : name + len(lock)] == lock:
            check = _STACK_CHECK.search(image, start + to_offset, start + to_offset + _PROLOGUE_BYTES)
        elif call < 0 and _SYSCALL_FUNCTION.match(image, name):
            call = image.find(x86_64.GO_SYSCALL, start + to_offset, end + to_offset)
        elif futex < 0 and _FUTEX_FUNCTION.match(image, name):
            futex = image.find(x86_64.GO_FUTEX, start + to_offset, end + to_offset)
        if check and min(call, futex) >= 0:
            break
    if check is None:
        return []
    stub, to_tick, to_syscall, to_futex = (one.start() for one in islice(_PADDING.finditer(image, check.end()), 4))
    patches = {
        check.start(1): x86_64.near_call(check.start(1), stub, 6),
        stub: x86_64.branch_stub(stub, to_tick, check.end() + struct.unpack("i", check[2])[0]),
        to_tick: x86_64.far_jump(ADDRESSES["tick"]),
        to_syscall: x86_64.far_jump(ADDRESSES["go_syscall"]),
        to_futex: x86_64.far_jump(ADDRESSES["go_futex"]),
        call: x86_64.near_call(call, to_syscall, len(x86_64.GO_SYSCALL)),
        futex: x86_64.near_call(futex, to_futex, len(x86_64.GO_FUTEX)),
    }
    entry = struct.unpack_from("Q", image, 24)[0] + to_offset
    return [(offset - entry, code) for offset, code in patches.items() if offset >= 0]


class _Section(NamedTuple):
    address: int
    offset: int


def _sections(image: mmap.mmap) -> dict[bytes, _Section]:
    """The sections of an ELF file, by name."""
    table, row_size, count, names_index = struct.unpack_from("<Q10x3H", image, 40)
    rows = [struct.unpack_from("<I12xQQ", image, table + row_size * number) for number in range(count)]
    strings = 0
    if names_index < count:
        _, _, strings = rows[names_index]
    sections = {}
    for name_offset, address, offset in rows:
        start = strings + name_offset
        name = image[start : image.find(b"\0", start)]
        sections[name] = _Section(address, offset)
    return sections


def _functions(image: mmap.mmap, table: int, text: int) -> Iterator[tuple[int, int, int]]:
    """Yield each function's name offset, start and end address, from the table that even stripped programs have."""
    header = struct.unpack_from("<8Q", image, table + 8)
    # The header is Go's `pcHeader`. `names`, `rows` and `records` are offsets from its start.
    word, base = "Q", 0
    if image[table] == _GO_1_2:
        names = records = 0
        rows = 16
    elif image[table] == _GO_1_16:
        names = header[2]
        rows = records = header[6]
    else:  # addresses have 32 bits, and are relative to the text section
        word = "I"
        base = header[2] or text
        names = header[3]
        rows = records = header[7]
    size = struct.calcsize(word)
    for number in range(header[0]):
        start, record, end = struct.unpack_from(f"<3{word}", image, table + rows + 2 * size * number)
        (name,) = struct.unpack_from("<i", image, table + records + record + size)
        yield table + names + name, base + start, base + end
