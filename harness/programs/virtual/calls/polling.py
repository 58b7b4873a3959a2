"""epoll, poll and select. The tracer holds the thread until the kernel's own call would return at once.

A handler returns None to let the kernel execute the call. ``UNLOGGED`` does the same, but the call then takes no
virtual time and stays out of the call log. ``table.py`` describes handlers.

So the kernel reports ready descriptors and signals, and the tracer reports timeouts. The tracer also answers most
selects that have a timeout, because the kernel would subtract real time from it. A *mask* is the set of signals that
are blocked during the wait.
"""

import errno
import re
import select
import struct
from collections.abc import Iterator

from harness.programs.virtual.calls.descriptor_lookup import describe
from harness.programs.virtual.calls.table import handles
from harness.programs.virtual.kernel.descriptors import Result
from harness.programs.virtual.kernel.epoll import Epoll
from harness.programs.virtual.kernel.seccomp import When
from harness.programs.virtual.kernel.tracee import Thread, Waiting, signed
from harness.programs.virtual.kernel.waiting import BAD_DESCRIPTOR, READY, TIMED_OUT, selected_now, until_ready
from harness.programs.virtual.kernel.x86_64 import NUMBERS
from harness.programs.virtual.network.tcp import TcpSocket
from harness.programs.virtual.network.tcp_segments import OPEN

_POLL_FD = struct.Struct("iHH")
"""struct pollfd: descriptor, requested events, returned events."""
_TIMEOUT_BYTES = 16
_EPOLL_WAIT = NUMBERS["epoll_wait"]
_SELECT = NUMBERS["select"]
EPOLL_WAITS: frozenset[int] = frozenset(NUMBERS[name] for name in ("epoll_wait", "epoll_pwait", "epoll_pwait2"))
_EPOLL_ENTRY = re.compile(rb"tfd: *(\d+) events: *([0-9a-f]+)")
_ONLY_ONCE = select.EPOLLET | select.EPOLLONESHOT
_POLL_EVENTS = 0xFFFF


def read_mask(thread: Thread, address: int) -> int | None:
    return int.from_bytes(thread.read(address, 8), "little") if address else None


@handles("epoll_wait", "epoll_pwait", when=When(argument=3))  # a timeout of zero needs no tracer
def epoll_wait(thread: Thread, fd: int, events: int, max_count: int, timeout_ms: int, mask: int, _: int) -> Result:
    description = thread.process.files.get(fd) or describe(thread, signed(fd))
    if not isinstance(description, Epoll) or signed(max_count) <= 0:
        return -errno.EINVAL
    timeout_ms = signed(timeout_ms)
    timeout_ns = timeout_ms * 1_000_000 if timeout_ms >= 0 else None
    has_mask = mask and thread.syscall != _EPOLL_WAIT
    return description.wait(thread, timeout_ns, read_mask(thread, mask) if has_mask else None)


@handles("epoll_pwait2")
def epoll_wait_precisely(
    thread: Thread, fd: int, events: int, max_count: int, timeout: int, mask: int, _: int
) -> Result:
    description = describe(thread, signed(fd))
    if not isinstance(description, Epoll):
        return -errno.EINVAL
    return description.wait(thread, thread.read_ns(timeout) if timeout else None, read_mask(thread, mask))


@handles("poll")
def poll(thread: Thread, address: int, count: int, timeout_ms: int, *_: int) -> Waiting:
    timeout_ns = signed(timeout_ms) * 1_000_000 if signed(timeout_ms) >= 0 else None
    return _poll(thread, address, count, timeout_ns, mask=None)


@handles("ppoll")
def poll_precisely(thread: Thread, address: int, count: int, timeout_at: int, mask_at: int, *_: int) -> Waiting:
    """Unlike poll, this call writes the remaining time back to ``timeout_at``."""
    timeout_ns = thread.read_ns(timeout_at) if timeout_at else None
    result = yield from _poll(thread, address, count, timeout_ns, read_mask(thread, mask_at))
    if not timeout_ns:
        return result
    if result is None:
        return _without_real_time(thread, timeout_at)
    thread.write_ns(timeout_at, 0)
    return result


def _poll(thread: Thread, address: int, count: int, timeout_ns: int | None, mask: int | None) -> Waiting:
    """Wait on an array of struct pollfd. Returns None if the kernel's call will return at once, and 0 on timeout."""
    if timeout_ns == 0:
        return None
    size = _POLL_FD.size * signed(count)
    asked = list(_POLL_FD.iter_unpack(thread.read(address, size))) if size else []
    if _can_send(thread, asked):
        return None
    wanted: dict[int, int] = {}
    for fd, events, _returned in asked:
        if fd >= 0:  # poll ignores other entries
            wanted[fd] = wanted.get(fd, 0) | events
    outcome = yield from _until_still_ready(thread, wanted, timeout_ns, mask)
    if outcome != TIMED_OUT:
        return None
    if any(returned for _, _, returned in asked):  # clear the results of an earlier call
        thread.write(address, b"".join(_POLL_FD.pack(fd, events, 0) for fd, events, _ in asked))
    return 0


def _until_still_ready(thread: Thread, wanted: dict[int, int], timeout_ns: int | None, mask: int | None) -> Waiting:
    """During the wait, another thread may close a descriptor and reuse its number. The kernel polls the new one."""
    machine = thread.machine
    deadline = None if timeout_ns is None else machine.monotonic() + timeout_ns
    while True:
        wait_count = thread.wait_count
        outcome = yield from until_ready(thread, wanted, timeout_ns, mask)
        if outcome != READY or thread.wait_count == wait_count or len(thread.process.threads) == 1:
            return outcome
        timeout_ns = None if deadline is None else max(0, deadline - machine.monotonic())


def _can_send(thread: Thread, asked: list[tuple[int, ...]]) -> bool:
    """Whether the first descriptor is a writable TCP socket.

    This is a fast path for clients that poll before each send.
    """
    if not asked:
        return False
    fd, events, _returned = asked[0]
    description = thread.process.files.get(fd) if events & select.POLLOUT else None
    return isinstance(description, TcpSocket) and description.state == OPEN and description.room_bytes() > 0


@handles("select", "pselect6")
def select_(thread: Thread, count: int, reads: int, writes: int, errors: int, timeout: int, mask_at: int) -> Waiting:
    """``reads``, ``writes`` and ``errors`` point to sets of ``count`` bits. The remaining time goes to ``timeout``."""
    unit_ns = 1000 if thread.syscall == _SELECT else 1
    timeout_ns = thread.read_ns(timeout, unit_ns) if timeout else None
    if timeout_ns == 0 or signed(count) < 0:
        return None
    mask = None
    if thread.syscall != _SELECT and mask_at:  # pselect6 gets a pointer to the mask's address
        (mask_address,) = struct.unpack("Q", thread.read(mask_at, 8))
        mask = read_mask(thread, mask_address)
    size = (signed(count) + 7) // 8
    all_sets = ((reads, select.POLLIN), (writes, select.POLLOUT), (errors, select.POLLPRI))
    sets = [(address, events) for address, events in all_sets if address and size]
    wanted: dict[int, int] = {}
    for address, events in sets:
        for fd in _members(thread.read(address, size), signed(count)):
            wanted[fd] = wanted.get(fd, 0) | events
    began_ns = thread.machine.monotonic()
    outcome = yield from until_ready(thread, wanted, timeout_ns, mask, hang_ups=False)
    if outcome == BAD_DESCRIPTOR:
        return -errno.EBADF
    timed_out = outcome == TIMED_OUT
    if timed_out:
        for address, _ in sets:
            thread.write(address, bytes(size))
    if timeout_ns is not None:
        thread.write_ns(timeout, timeout_ns - (thread.machine.monotonic() - began_ns), unit_ns)
    if timed_out:
        return 0
    if not timeout:
        return None
    # A ptrace stop also lets the thread take a pending signal of its process.
    ready = {} if thread.process.signals_sent else selected_now(thread, wanted)
    return _write_sets(thread, sets, size, ready) if ready else _without_real_time(thread, timeout)


def _write_sets(thread: Thread, sets: list[tuple[int, int]], size: int, ready: dict[int, int]) -> int:
    """``sets``: the address and the poll event of each. Returns the number of their members."""
    members = 0
    for address, event in sets:
        bits = sum(1 << fd for fd, events in ready.items() if events & event)
        thread.write(address, bits.to_bytes(size, "little"))
        members += bits.bit_count()
    return members


def polled_descriptors(thread: Thread, first: int, second: int, *_: int) -> dict[int, int]:
    """The descriptors and events that a call of poll asks for, or the readers of a select. Raises OSError."""
    if thread.syscall in (NUMBERS["poll"], NUMBERS["ppoll"]) and signed(second) > 0:
        asked = _POLL_FD.iter_unpack(thread.read(first, _POLL_FD.size * signed(second)))
        return {fd: events for fd, events, _returned in asked if fd >= 0}
    if thread.syscall in (_SELECT, NUMBERS["pselect6"]) and second:
        count = signed(first)
        return dict.fromkeys(_members(thread.read(second, (count + 7) // 8), count), select.POLLIN)
    return {}


def awaited_events(thread: Thread, first: int, second: int, third: int) -> dict[int, int]:
    """The descriptors and events that a call of poll, select or epoll asks for. Raises OSError.

    Call this before the kernel overwrites them. An edge-triggered event is left out, because it is reported only once.
    """
    if thread.syscall in EPOLL_WAITS:
        entries = _EPOLL_ENTRY.findall(thread.proc_file(f"fdinfo/{signed(first)}"))
        interests = sorted((int(fd), int(events, 16)) for fd, events in entries)
        return {fd: events & _POLL_EVENTS for fd, events in interests if not events & _ONLY_ONCE}
    wanted = polled_descriptors(thread, first, second)
    if thread.syscall in (_SELECT, NUMBERS["pselect6"]) and third:
        count = signed(first)
        for fd in _members(thread.read(third, (count + 7) // 8), count):
            wanted[fd] = wanted.get(fd, 0) | select.POLLOUT
    return wanted


def _members(fd_set: bytes, count: int) -> Iterator[int]:
    """The descriptors below ``count`` whose bit is set, the highest first."""
    bits = int.from_bytes(fd_set, "little") & ((1 << count) - 1)
    while bits:
        fd = bits.bit_length() - 1
        bits ^= 1 << fd
        yield fd


def _without_real_time(thread: Thread, timeout: int) -> int:
    """Let the kernel execute the call, but keep it from subtracting real time from the timeout."""
    before = thread.read(timeout, _TIMEOUT_BYTES)
    result = thread.execute_call()
    thread.write(timeout, before)
    return result
