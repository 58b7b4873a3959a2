"""What the tracer knows about the Go runtime: how to make its busy loops yield, and how to save system calls.

With several processors, a Go thread may wait for another one without a system call: ``findRunnable`` retries while another
processor has goroutines that it may not steal, ``bgsweep`` retries until another sweeper is done, and programs loop around
``Gosched`` or ``select``. These loops change memory, so stopping them after some real time would not replay. But each round
takes a runtime lock. So ``runtime.lock2`` is patched to cost as much as reading the clock, which yields when a time slice ends.

The monitor (``sysmon``) polls with short sleeps, and causes nearly half of a server's system calls. It only has work when a
thread blocks outside the runtime or keeps running. So its sleeps last until that happens, as they may on a busy machine.

Half of the remaining calls are reads of non-blocking sockets, which the tracer would only pass to the kernel. The function
that makes them is patched to skip the tracer for the descriptors that ``_read`` has marked.
"""

from __future__ import annotations

import mmap
import os
import re
import struct
from collections.abc import Callable
from contextlib import suppress
from itertools import islice

from harness.backends.virtual import x86_64
from harness.backends.virtual.calls import HANDLERS
from harness.backends.virtual.clock import FIXED_ADDRESS
from harness.backends.virtual.descriptors import Result
from harness.backends.virtual.tcp import TcpSocket
from harness.backends.virtual.tracee import Thread, Waiting
from harness.backends.virtual.waiting import takes_signal

SHORT_REST_NS, REST_NS = 25_000_000, 100_000_000
_MONITORS_FIRST_SLEEP_NS, _MILLISECOND, _RUNTIME_EVENTS = 20_000, 1_000_000, 128
_READ, _NANOSLEEP, _EPOLL_PWAIT = (x86_64.NUMBERS[name] for name in ("read", "nanosleep", "epoll_pwait"))
_SYSCALL_FUNCTIONS = (
    "internal/runtime/syscall/linux.Syscall6",
    "internal/runtime/syscall.Syscall6",
    "runtime/internal/syscall.Syscall6",
    "syscall.Syscall",
)
"""In each version of Go, the first of these that exists makes the calls."""
_STACK_CHECK = re.compile(rb"\x3b[\x61\x66]\x10(\x0f\x86)(....)", re.DOTALL)
"""cmp rsp, [g + 16]; jbe morestack"""
_PADDING = b"\xcc" * x86_64.STUB_BYTES
_PROLOGUE_BYTES, _SYSCALL_WITHIN = 32, 96
_GO_1_16, _AT_ENTRY = 0xFA, 9
_patches: dict[tuple[int, int, int], list[tuple[int, bytes]]] = {}


def prepare(thread: Thread, wait: Callable[[Thread], int]) -> None:
    """Call it right after exec. Only programs of Go 1.16 or newer are changed."""
    thread.process.handlers, thread.process.monitor = HANDLERS, None
    if patches := _patches_for(f"/proc/{thread.tid}/exe"):
        flags = mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS | FIXED_ADDRESS
        thread.inject(
            wait, [("mmap", x86_64.DIRECT_READS, x86_64.PAGE, mmap.PROT_READ | mmap.PROT_WRITE, flags, -1, 0)]
        )
        entry = dict(struct.iter_unpack("QQ", thread.proc_file("auxv")))[_AT_ENTRY]
        for offset, code in patches:
            thread.write(entry + offset, code)
        thread.process.handlers = _GO_HANDLERS


# -- system calls


def _read(thread: Thread, fd: int, *others: int) -> Result:
    process = thread.process
    process.trace_reads(fd)  # a direct read has met an error
    result = HANDLERS[_READ](thread, fd, *others)
    found = process.files.get(fd)
    if result is None and fd < x86_64.PAGE and isinstance(found, TcpSocket) and found.kernel_can_answer_reads():
        process.direct_reads.add(fd)
        thread.write(x86_64.DIRECT_READS + fd, b"\1")
    return result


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
    rest_ns = REST_NS if machine.virtual.processors == 1 else SHORT_REST_NS
    if thread.naps > 1 and not (thread.signalled and takes_signal(thread)):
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


_GO_HANDLERS = HANDLERS | {_READ: _read, _NANOSLEEP: _sleep, _EPOLL_PWAIT: _poll}


# -- patches


def _patches_for(program: str) -> list[tuple[int, bytes]]:
    """Code, and its distance from the entry point."""
    with suppress(OSError), open(program, "rb") as file:  # noqa: PTH123
        status = os.fstat(file.fileno())
        if (key := (status.st_dev, status.st_ino, status.st_mtime_ns)) not in _patches:
            _patches[key] = []
            with suppress(struct.error, ValueError), mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as image:
                _patches[key] = _find_patches(image)
        return _patches[key]
    return []


def _find_patches(image: mmap.mmap) -> list[tuple[int, bytes]]:
    """Each patch has a stub in the padding between two functions. Code that does not look as expected stays as it is."""
    sections = _sections(image)
    table = sections.get(b".gopclntab") or sections.get(b".data.rel.ro.gopclntab")
    if table is None or b".text" not in sections:
        return []
    text_address, text_offset = sections[b".text"]
    to_offset = text_offset - text_address
    lock = _address_of(image, table[1], text_address, "runtime.lock2")
    check = _STACK_CHECK.search(image, lock + to_offset, lock + to_offset + _PROLOGUE_BYTES) if lock else None
    if check is None:
        return []
    stubs = (one.start() for one in re.compile(_PADDING).finditer(image, check.end(), check.end() + (1 << 16)))
    lock_stub, call_stub = islice(stubs, 2)
    branch, grow_stack = check.start(1), check.end() + struct.unpack("i", check[2])[0]
    patches = [*zip((branch, lock_stub), x86_64.tick_at_branch(lock_stub - branch, grow_stack - branch), strict=True)]
    start = next(filter(None, (_address_of(image, table[1], text_address, name) for name in _SYSCALL_FUNCTIONS)), 0)
    if (
        start
        and (call := image.find(x86_64.CHECKED_SYSCALL, start + to_offset, start + to_offset + _SYSCALL_WITHIN)) > 0
    ):
        patches += zip((call, call_stub), x86_64.redirect_syscall(call_stub - call), strict=True)
    entry = struct.unpack_from("Q", image, 24)[0] + to_offset
    return [(offset - entry, code) for offset, code in patches]


def _sections(image: mmap.mmap) -> dict[bytes, tuple[int, int]]:
    """Name -> address and offset."""
    table, size, count, names = struct.unpack_from("<Q10x3H", image, 40)
    rows = [struct.unpack_from("<I12xQQ", image, table + size * number) for number in range(count)]
    strings = rows[names][2] if names < count else 0
    return {image[strings + row[0] : image.find(b"\0", strings + row[0])]: row[1:] for row in rows}


def _address_of(image: mmap.mmap, table: int, text_address: int, function: str) -> int:
    """From the function table that even stripped programs have; 0 if it is not there."""
    header = struct.unpack_from("<8Q", image, table + 8)
    if image[table] == _GO_1_16:
        word, start, (names, names_end), functions = "Q", 0, header[2:4], header[6]
    else:
        word, start, (names, names_end), functions = "I", header[2] or text_address, header[3:5], header[7]
    wanted = image.find(b"\0%s\0" % function.encode(), table + names, table + names_end) + 1 - table - names
    row, record = struct.Struct(f"<2{word}"), struct.Struct(f"<{word}i")
    for number in range(header[0] if wanted > 0 else 0):
        place = row.unpack_from(image, table + functions + row.size * number)[1]
        address, name = record.unpack_from(image, table + functions + place)
        if name == wanted:
            return int(start + address)
    return 0
