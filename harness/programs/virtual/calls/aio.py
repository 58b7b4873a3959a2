"""Linux AIO on files: io_setup(2), io_submit(2) and io_getevents(2).

A request with O_DIRECT takes a random time, so requests complete in any order, and a sync does not cover a write that
is still in flight. A completed write is durable only with O_DSYNC or RWF_DSYNC, or after a later sync. As on Linux,
buffered requests are executed within ``io_submit``. If such a request needs a sync, that sync completes later.
"""

import errno
import fcntl
import os
import struct
from collections import deque
from collections.abc import Generator
from typing import NamedTuple

from harness.backends.disk_model.unsynced import END_OF_FILE
from harness.programs.virtual.calls.descriptor_lookup import describe
from harness.programs.virtual.calls.table import handles
from harness.programs.virtual.disk.node_disk import DiskFile, check_alignment, sync_flags
from harness.programs.virtual.kernel.descriptors import Description, PlainFile
from harness.programs.virtual.kernel.injected_code import CODE
from harness.programs.virtual.kernel.tracee import Thread, Waiting, signed
from harness.programs.virtual.kernel.waiting import takes_signal

READ = 0
WRITE = 1
SYNC = 2
SYNC_DATA = 3
READ_VECTOR = 7
WRITE_VECTOR = 8

MAX_REQUESTS = 65_536
"""The value of /proc/sys/fs/aio-max-nr."""
_HOLD = 0
"""A delay that only lets the harness begin a fault."""
TRANSFER_NS = 200_000
"""The longest time that a direct read or write takes."""
_NOTIFY_EVENTFD = 1
_REQUEST = struct.Struct("Q4xIH2xiqqq8xIi")
_EVENT = struct.Struct("QQq8x")
"""struct io_event: the request's ``data``, its address, and its result."""
_POINTER = struct.Struct("q")

Steps = Generator[int, None, int]
"""A request in progress. It yields each delay in nanoseconds, and returns the request's result."""


class Request(NamedTuple):
    """struct iocb"""

    data: int
    rw_flags: int
    operation: int
    fd: int
    buffer: int
    length: int
    offset: int
    flags: int
    eventfd: int


class Context:
    """A queue of completion events. ``capacity`` bounds those plus the requests in flight."""

    def __init__(self, capacity: int) -> None:
        self.capacity = capacity
        self.destroyed = False
        self.in_flight = 0
        self.events: deque[bytes] = deque()
        self.waiters: list[Thread] = []


def _context(thread: Thread, number: int) -> Context:
    context: Context | None = thread.process.aio_contexts.get(number)
    if context is None:
        raise OSError(errno.EINVAL, "no such context")
    return context


@handles("io_setup")
def set_up(thread: Thread, capacity: int, address: int, *_: int) -> int:
    """Create a context, and write its id to ``address``, which must hold zero.

    Libraries treat the id as the address of the kernel's event ring, and fall back to a system call if they do not find
    the ring's magic number there. So ids are addresses in the injected code (``CODE``), which every process can read.
    """
    if signed(capacity) <= 0 or any(thread.read(address, 8)):
        return -errno.EINVAL
    if signed(capacity) > MAX_REQUESTS:
        return -errno.EAGAIN
    contexts = thread.process.aio_contexts
    number = next(candidate for candidate in range(CODE, CODE + len(contexts) + 1) if candidate not in contexts)
    thread.write(address, struct.pack("Q", number))
    contexts[number] = Context(max(128, 2 * signed(capacity)))  # Linux also grants more than was asked for
    return 0


@handles("io_destroy")
def destroy(thread: Thread, number: int, *_: int) -> Waiting:
    context = _context(thread, number)
    del thread.process.aio_contexts[number]
    while context.in_flight:
        yield from thread.machine.scheduler.delay(thread, TRANSFER_NS)
    context.destroyed = True
    for waiter in context.waiters:
        thread.machine.scheduler.wake(waiter)
    return 0


@handles("io_cancel")
def cancel(thread: Thread, *_: int) -> int:
    """Linux cannot cancel a request on a file."""
    return -errno.EINVAL


@handles("io_submit")
def submit(thread: Thread, number: int, count: int, addresses: int, *_: int) -> int:
    """Start requests until one is invalid, and return their number. Only an error in the first fails the call."""
    context = _context(thread, number)
    if count < 0:
        return -errno.EINVAL
    for started in range(count):
        try:
            (address,) = _POINTER.unpack(thread.read(addresses + _POINTER.size * started, _POINTER.size))
            _start(thread, context, address)
        except OSError:
            if started:
                return started
            raise
    return count


def _start(thread: Thread, context: Context, address: int) -> None:
    """Start the request at ``address``. Timers drive it from then on."""
    machine = thread.machine
    request = Request(*_REQUEST.unpack(thread.read(address, _REQUEST.size)))
    file = describe(thread, request.fd)
    boots = machine.boots
    if context.in_flight + len(context.events) >= context.capacity:
        raise OSError(errno.EAGAIN, "too many requests")
    _validate(thread, request, file)
    # The program may close its descriptors before the request completes.
    own_fd = thread.process.borrow(request.fd)
    eventfd = thread.process.borrow(request.eventfd) if request.flags & _NOTIFY_EVENTFD else None
    steps = _execute(thread, request, file if isinstance(file, DiskFile) else None, own_fd)
    context.in_flight += 1
    activity = None if request.operation in (READ, READ_VECTOR) else machine.scheduler.activity
    if activity is not None:
        stores = request.operation in (WRITE, WRITE_VECTOR)
        flags = fcntl.fcntl(own_fd, fcntl.F_GETFL) | sync_flags(request.rw_flags)
        activity.request_begins(thread.process, stores=stores, syncs=not stores or bool(flags & os.O_DSYNC))

    def advance() -> None:
        """Run the request to its next delay, or to its end."""
        if machine.boots != boots:  # a power cut drops the request
            complete(-errno.EIO)
            return
        try:
            delay_ns = next(steps)
        except StopIteration as stop:
            complete(stop.value)
        except OSError as error:
            complete(-(error.errno or errno.EIO))
        else:
            machine.scheduler.at(machine.scheduler.now + delay_ns, advance)

    def complete(result: int) -> None:
        context.in_flight -= 1
        if activity is not None:
            activity.request_ends(thread.process)
        context.events.append(_EVENT.pack(request.data, address, result))
        for waiter in context.waiters:
            machine.scheduler.wake(waiter)
        os.close(own_fd)
        if eventfd is not None:
            os.eventfd_write(eventfd, 1)
            os.close(eventfd)

    advance()


def _validate(thread: Thread, request: Request, file: Description) -> None:
    """Raises OSError."""
    wrong_access_mode = {READ: os.O_WRONLY, READ_VECTOR: os.O_WRONLY, WRITE: os.O_RDONLY, WRITE_VECTOR: os.O_RDONLY}
    known = request.operation in wrong_access_mode or request.operation in (SYNC, SYNC_DATA)
    if not known or not isinstance(file, DiskFile | PlainFile) or min(request.offset, request.length) < 0:
        raise OSError(errno.EINVAL, "not a request on a file")
    if file.flags(thread, request.fd) & os.O_ACCMODE == wrong_access_mode.get(request.operation):
        raise OSError(errno.EBADF, "not open for this")
    if request.flags & _NOTIFY_EVENTFD:
        describe(thread, request.eventfd)  # raises EBADF unless it is open


def _execute(thread: Thread, request: Request, file: DiskFile | None, own_fd: int) -> Steps:
    """``file`` is None outside the node's disk. ``own_fd`` is the tracer's duplicate of the descriptor."""
    if request.operation in (SYNC, SYNC_DATA):
        if file is None:
            return 0
        return (yield from _sync(file, data_only=request.operation == SYNC_DATA))
    vector = request.operation in (READ_VECTOR, WRITE_VECTOR)
    reads = request.operation in (READ, READ_VECTOR)
    spans = thread.read_spans(request.buffer, request.length) if vector else [(request.buffer, request.length)]
    flags = fcntl.fcntl(own_fd, fcntl.F_GETFL) | sync_flags(request.rw_flags)
    size = sum(size for _, size in spans)
    data = b"" if reads else thread.gather(spans)
    if flags & os.O_DIRECT:
        check_alignment(request.offset, size)
        yield 1 + int(TRANSFER_NS * thread.machine.draw())
    if reads:
        if file is not None:
            yield from _before_read(file, request.offset, size)
        if not thread.process.threads:  # the process has exited meanwhile
            return 0
        return thread.scatter(spans, os.pread(own_fd, size, request.offset))
    if file is None or not data:
        return os.pwrite(own_fd, data, request.offset)
    at = os.fstat(own_fd).st_size if flags & os.O_APPEND else request.offset
    if flags & os.O_DIRECT:
        file.note_direct_write()
    written = yield from _store(thread, file, own_fd, at, data)
    if flags & os.O_DSYNC:
        data_only = flags & os.O_SYNC != os.O_SYNC  # O_SYNC is O_DSYNC plus another bit
        error = yield from _sync(file, data_only, at, at + written)
        return error or written
    return written


def _before_read(file: DiskFile, offset: int, size: int) -> Steps:
    disk = file.disk
    if disk.steps.are_followed and (held := disk.announce_read(disk.mirror.inode(file.number), offset, size)):
        yield _HOLD
        disk.steps.release(held)
    return 0


def _store(thread: Thread, file: DiskFile, own_fd: int, at: int, data: bytes) -> Steps:
    limit = len(data)
    if held := file.announce_write(at, len(data)):
        yield _HOLD
        limit = file.disk.steps.release(held)
    return file.store(thread, own_fd, at, data, limit)


def _sync(file: DiskFile, data_only: bool, start: int = 0, end: int = END_OF_FILE) -> Steps:
    is_held = file.announce_sync()
    if is_held:
        yield _HOLD
    sync = file.disk.begin_sync(file, data_only, start, end)
    sync.fails = is_held and file.disk.take_sync_failure()
    yield sync.duration_ns
    return file.disk.end_sync(sync)


@handles("io_getevents", "io_pgetevents")
def get_events(
    thread: Thread, number: int, min_count: int, max_count: int, address: int, timeout: int, _: int
) -> Waiting:
    """The signal mask of io_pgetevents is ignored."""
    machine = thread.machine
    context = _context(thread, number)
    if not 0 <= min_count <= max_count:
        return -errno.EINVAL
    deadline = machine.monotonic() + thread.read_ns(timeout) if timeout else None
    while len(context.events) < min_count and (deadline is None or machine.monotonic() < deadline):
        if context.destroyed:
            return -errno.EINVAL
        if thread.signalled and takes_signal(thread):
            if not context.events:
                return -errno.EINTR
            break
        thread.yield_streak = 0
        context.waiters.append(thread)
        machine.scheduler.block(thread, deadline)
        yield
        context.waiters.remove(thread)
    events = [context.events.popleft() for _ in range(min(max_count, len(context.events)))]
    thread.write(address, b"".join(events))
    return len(events)
