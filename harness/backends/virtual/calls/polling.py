"""epoll, poll and select. The tracer holds the thread until the kernel's own call would return at once.

If a handler returns None or ``UNLOGGED``, the kernel executes the call; see ``table.py``.
"""

import errno
import select
import struct
from collections.abc import Iterator

from harness.backends.virtual.calls.table import handles
from harness.backends.virtual.descriptor_lookup import describe
from harness.backends.virtual.descriptors import Result
from harness.backends.virtual.epoll import Epoll
from harness.backends.virtual.seccomp import When
from harness.backends.virtual.tcp import TcpSocket
from harness.backends.virtual.tcp_segments import OPEN
from harness.backends.virtual.tracee import Thread, Waiting, signed
from harness.backends.virtual.waiting import BAD_DESCRIPTOR, TIMED_OUT, until_ready
from harness.backends.virtual.x86_64 import NUMBERS

_POLL_FD = struct.Struct("iHH")
_EPOLL_WAIT = NUMBERS["epoll_wait"]
_POLL = NUMBERS["poll"]
_SELECT = NUMBERS["select"]


def read_mask(thread: Thread, address: int) -> int | None:
    return int.from_bytes(thread.read(address, 8), "little") if address else None


@handles("epoll_wait", "epoll_pwait", when=When(argument=3))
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


@handles("poll", "ppoll")
def poll(thread: Thread, address: int, count: int, timeout: int, mask_at: int, *_: int) -> Waiting:
    if thread.syscall == _POLL:
        timeout_ns = signed(timeout) * 1_000_000 if signed(timeout) >= 0 else None
        mask = None
    else:
        timeout_ns = thread.read_ns(timeout) if timeout else None
        mask = read_mask(thread, mask_at)
    if timeout_ns == 0:
        return None
    size = _POLL_FD.size * signed(count)
    asked = list(_POLL_FD.iter_unpack(thread.read(address, size))) if size else []
    wanted: dict[int, int] = {}
    for fd, events, _returned in asked:
        if fd >= 0:
            wanted[fd] = wanted.get(fd, 0) | events
    if _can_send(thread, asked) or (yield from until_ready(thread, wanted, timeout_ns, mask)) != TIMED_OUT:
        if thread.syscall == _POLL or not timeout:
            return None
        return _without_real_time(thread, timeout)
    if any(returned for _, _, returned in asked):
        thread.write(address, b"".join(_POLL_FD.pack(fd, events, 0) for fd, events, _ in asked))
    if thread.syscall != _POLL:
        thread.write_ns(timeout, 0)
    return 0


def _can_send(thread: Thread, asked: list[tuple[int, ...]]) -> bool:
    """Whether the first descriptor is a writable TCP socket.

    This is a fast path for clients that poll before each send.
    """
    if not asked:
        return False
    fd, events = asked[0][:2]
    description = thread.process.files.get(fd) if events & select.POLLOUT else None
    return isinstance(description, TcpSocket) and description.state == OPEN and description.room_bytes() > 0


@handles("select", "pselect6")
def select_(thread: Thread, count: int, reads: int, writes: int, errors: int, timeout: int, mask_at: int) -> Waiting:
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
    return _without_real_time(thread, timeout) if timeout else None


def _members(fd_set: bytes, count: int) -> Iterator[int]:
    """The descriptors below ``count`` whose bit is set, the highest first."""
    bits = int.from_bytes(fd_set, "little") & ((1 << count) - 1)
    while bits:
        fd = bits.bit_length() - 1
        bits ^= 1 << fd
        yield fd


def _without_real_time(thread: Thread, timeout: int) -> int:
    """Let the kernel execute the call, but keep it from subtracting real time from the timeout."""
    before = thread.read(timeout, 16)
    result = thread.execute_call()
    thread.write(timeout, before)
    return result
