"""Models the objects behind a program's file descriptors, and how reads and writes on each kind are handled.

The kernel keeps the descriptor table, so dup, fork, exec, epoll and descriptor passing need no model. The tracer
classifies a descriptor on first use. Throughout, ``fd`` is the program's descriptor, and ``own_fd`` is the tracer's
duplicate of it.
"""

from __future__ import annotations

import errno
import fcntl
import os
import select
import socket
import stat
import struct
import termios
from _socket import socket as RawSocket  # cheaper to make than socket.socket
from _socket import socketpair
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from socket import SO_RCVTIMEO, SO_SNDTIMEO
from typing import TYPE_CHECKING, Any

from harness.backends.virtual.devices import stable_device
from harness.backends.virtual.tracee import RESTART, RESTART_ALWAYS, WOULD_BLOCK, Spans, Thread, Waiting, signed
from harness.backends.virtual.waiting import (
    READY,
    RETRY_NS,
    SIGNALLED,
    TIMED_OUT,
    raise_sigpipe,
    takes_signal,
    until_events,
    until_ready,
)

if TYPE_CHECKING:
    from harness.backends.virtual.machine import Machine

Result = Any
"""A handler's return value.

It is the call's result (int), None to let the kernel execute the call, ``UNLOGGED``, or a ``Waiting`` generator that
returns one of these. A handler may also raise OSError to fail the call with that errno.
"""
UNLOGGED = object()
"""A handler result: let the kernel execute the call, without advancing virtual time or adding a row to the call log."""
RANDOM_DEVICES = (os.makedev(1, 8), os.makedev(1, 9))
DONT_WAIT = int(socket.MSG_DONTWAIT)
WAIT_FOR_ALL = int(socket.MSG_WAITALL)
PEEK = int(socket.MSG_PEEK)

_NEVER_WAITS = int(socket.MSG_OOB | socket.MSG_ERRQUEUE)


class Description:
    """A file or device that never blocks."""

    is_host_file = False
    """Whether the result of fstat is the same in every run."""
    is_socket = False
    _flags = 0
    _flags_version: int | None = None
    """The value of ``Machine.flags_changed`` for which ``_flags`` is cached."""

    def flags(self, thread: Thread, fd: int) -> int:
        """The file status flags, as F_GETFL returns them."""
        if self._flags_version != thread.machine.flags_changed:
            own_fd = thread.process.borrow(fd)
            self._flags = fcntl.fcntl(own_fd, fcntl.F_GETFL)
            self._flags_version = thread.machine.flags_changed
            os.close(own_fd)
        return self._flags

    def read(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Result:
        return UNLOGGED

    def write(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Result:
        return UNLOGGED

    def release(self) -> None:
        """Called before one of its descriptors is closed."""


class PlainFile(Description):
    """A file of the host, or one in a private directory such as /tmp."""

    def __init__(self, found: os.stat_result, is_host_file: bool) -> None:
        self.key = (found.st_dev, found.st_ino)
        self.is_host_file = is_host_file

    def write(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Result:
        thread.machine.modified_ns[self.key] = thread.machine.wall()
        self.is_host_file = False
        return UNLOGGED


class RandomDevice(Description):
    def read(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Result:
        return thread.scatter(spans, thread.machine.entropy.randbytes(min(total(spans), 1 << 25)))


class Output(Description):
    """A program's standard output or error.
    The program sees a terminal or pipe, but the tracer captures writes directly."""

    def __init__(self, take: Callable[[bytes], None]) -> None:
        self.take = take

    def write(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Result:
        data = thread.gather(spans)
        thread.machine.log_data(thread, data)
        thread.machine.prints += 1
        self.take(data)
        return len(data)


class Stream(Description):
    """A pipe, Unix socket, eventfd or the like.
    The tracer delays a call until the kernel can execute it without blocking."""

    _may_be_unreadable = True

    def blocks(self, thread: Thread, fd: int, flags: int) -> bool:
        current = self._flags if self._flags_version == thread.machine.flags_changed else self.flags(thread, fd)
        return not (current & os.O_NONBLOCK or flags & DONT_WAIT)

    def timeout_ns(self, own_fd: int, option: int) -> int | None:
        """The socket option SO_RCVTIMEO or SO_SNDTIMEO, if it is set."""
        return timeval_ns(kernel_option(own_fd, option, 16)) if self.is_socket else None

    def wait(self, thread: Thread, fd: int, event: int) -> Waiting:
        """Returns None when the descriptor is ready, and otherwise the error with which the call ends."""
        own_fd = thread.process.borrow(fd)
        if own_fd < 0:
            return -errno.EBADF
        try:
            return (yield from self._wait(thread, own_fd, event))
        finally:
            os.close(own_fd)

    def _wait(self, thread: Thread, own_fd: int, event: int) -> Waiting:
        timeout_ns = self.timeout_ns(own_fd, SO_RCVTIMEO if event == select.POLLIN else SO_SNDTIMEO)
        outcome = yield from until_events(thread, {own_fd: event}, timeout_ns)
        if outcome == SIGNALLED:
            return RESTART if timeout_ns is None else -errno.EINTR
        return None if outcome == READY else -errno.EAGAIN

    def read(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Result:
        if not self.blocks(thread, fd, flags) or flags & _NEVER_WAITS or self._flags & os.O_WRONLY:
            return None
        if self._may_be_unreadable and not flags:  # try once: a listening socket, for example, fails instead of waiting
            self._may_be_unreadable = False
            if thread.execute_call() in WOULD_BLOCK:
                thread.set_result(RESTART_ALWAYS)
            return UNLOGGED
        return self._read_when_ready(thread, fd, spans, flags)

    def answer_read(self, thread: Thread, own_fd: int, spans: Spans, flags: int) -> int | None:
        """The simulated result of a read, or None to let the kernel execute it."""
        return None

    def _read_when_ready(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Waiting:
        own_fd = thread.process.borrow(fd)
        if own_fd < 0:
            return -errno.EBADF
        try:
            error = yield from self._wait(thread, own_fd, select.POLLIN)
            if error is not None:
                return error
            if flags & WAIT_FOR_ALL and 0 < queued_bytes(own_fd) < total(spans) and _is_byte_stream(own_fd):
                return thread.scatter(spans, (yield from self._collect(thread, own_fd, total(spans), flags)))
            result = self.answer_read(thread, own_fd, spans, flags)
            if result is None and thread.process.files.get(signed(fd)) is not self:
                # Another thread has closed the descriptor. As on Linux, the call still reads from the old file.
                return thread.scatter(spans, os.read(own_fd, min(total(spans), 1 << 20)))
            return result
        finally:
            os.close(own_fd)

    def _collect(self, thread: Thread, own_fd: int, size: int, flags: int) -> Waiting:
        """MSG_WAITALL: returns ``size`` bytes.

        Returns fewer after a signal, a timeout, an error or the end of the stream.
        """
        if flags & PEEK:
            while queued_bytes(own_fd) < size:
                if (yield from until_events(thread, {own_fd: select.POLLRDHUP}, RETRY_NS)) != TIMED_OUT:
                    break
            with as_socket(own_fd) as connection:
                return connection.recv(size, PEEK | DONT_WAIT)
        data = bytearray()
        while count := min(queued_bytes(own_fd), size - len(data)):
            data += os.read(own_fd, count)
            if len(data) < size and (yield from self._wait(thread, own_fd, select.POLLIN)) is not None:
                break
        return bytes(data)

    def write(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Result:
        return self._write_all(thread, fd, spans, flags) if self.blocks(thread, fd, flags) else None

    def _write_all(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Waiting:
        size = total(spans)
        if size <= select.PIPE_BUF and (yield from until_ready(thread, {fd: select.POLLOUT}, 0)) == READY:
            return None
        done = thread.execute_call()
        if done in WOULD_BLOCK:  # the kernel restarts the call
            if (yield from self.wait(thread, fd, select.POLLOUT)) == -errno.EAGAIN:
                thread.set_result(-errno.EAGAIN)
            return done
        if 0 < done < size:
            data = thread.gather(spans)
            try:
                with thread.process.borrowed(fd) as own_fd:
                    while done < size and (yield from self._wait(thread, own_fd, select.POLLOUT)) is None:
                        done += os.write(own_fd, data[done : done + select.PIPE_BUF])
            except OSError:
                if not self.is_socket:
                    raise_sigpipe(thread, flags)
            thread.set_result(done)
        return done


class KernelSocket(Stream):
    is_socket = True


class Epoll(Description):
    """An epoll instance.

    The tracer keeps its duplicate of the descriptor open, because programs wait on it constantly.
    """

    def __init__(self, machine: Machine, own_fd: int) -> None:
        self._scheduler = machine.scheduler
        self._own_fd = own_fd
        self._poll = select.poll()
        self._poll.register(own_fd, select.POLLIN)
        self._waiters: list[Thread] = []
        self._scheduler.watch_descriptor(own_fd, select.EPOLLIN | select.EPOLLET, self._wake)

    def _wake(self, events: int) -> None:
        for thread in self._waiters:
            self._scheduler.wake(thread)

    def wait(self, thread: Thread, timeout_ns: int | None, mask: int | None) -> Waiting:
        """Returns None if the kernel's call will return at once, and 0 after the timeout."""
        machine = thread.machine
        poll = self._poll.poll
        waiters = self._waiters
        deadline = None if timeout_ns is None else machine.monotonic() + timeout_ns
        waiters.append(thread)
        try:
            while self._own_fd >= 0 and not poll(0):
                if thread.signalled and takes_signal(thread, mask):
                    return None
                if deadline is not None and machine.monotonic() >= deadline:
                    return 0
                thread.yield_streak = 0
                self._scheduler.block(thread, deadline)
                yield
            return None if self._own_fd >= 0 else -errno.EBADF
        finally:
            waiters.remove(thread)

    def release(self) -> None:
        self._scheduler.unwatch_descriptor(self._own_fd)
        os.close(self._own_fd)
        self._own_fd = -1
        self._wake(0)


class Emulated(Stream):
    """A kernel object that the tracer emulates. The program holds one end of a Unix socket pair, and the tracer the
    other. So the program has a real descriptor whose readiness the tracer controls, and the tracer sees when it is
    closed."""

    _may_be_unreadable = False

    def __init__(self, machine: Machine) -> None:
        self.machine = machine
        self.end: RawSocket | None = None
        """The tracer's end of the socket pair. None before ``install``, and after either end is closed."""
        self.identity: tuple[int, int] | None = None
        """Device and inode of the program's end."""

    def install(self, thread: Thread, flags: int, replacing: int | None = None) -> int:
        """Give the program its descriptor, and return the number or an error. ``flags``: O_NONBLOCK and O_CLOEXEC."""
        if flags & 0xFFFFFFFF & ~(os.O_NONBLOCK | os.O_CLOEXEC):
            return -errno.EINVAL
        self.end, program_end = socketpair(socket.AF_UNIX, socket.SOCK_STREAM, 0)
        self.prepare(self.end, program_end)
        if flags & os.O_NONBLOCK:
            program_end.setblocking(False)
        status = os.fstat(program_end.fileno())
        self._inode = status.st_ino
        self.identity = (status.st_dev, status.st_ino)
        self._flags = flags & os.O_NONBLOCK
        self._flags_version = self.machine.flags_changed
        self.machine.known_files[self._inode] = self
        self.machine.scheduler.watch_descriptor(self.end.fileno(), 0, self.on_events)
        fd = thread.install_fd(program_end.fileno(), bool(flags & os.O_CLOEXEC), replacing)
        program_end.close()
        if fd >= 0:
            thread.process.files[fd] = self
        else:
            Emulated.on_events(self, select.EPOLLHUP)
        return fd

    def prepare(self, tracer_end: RawSocket, program_end: RawSocket) -> None:
        """Set up the new pair."""

    def note_nonblocking(self) -> None:
        """The program is about to set O_NONBLOCK.

        All duplicates share this object, so no other cached flags become stale.
        """
        self._flags |= os.O_NONBLOCK

    def on_events(self, events: int) -> None:
        """Called when the program has closed its last descriptor for this object."""
        self.close_end()
        self.machine.known_files.pop(self._inode, None)

    def notice_close(self) -> None:
        """Check now whether the program has closed its end.
        Otherwise the tracer sees that only when the thread next waits."""
        if self.end is not None:
            poll = select.poll()
            poll.register(self.end, 0)
            for _, events in poll.poll(0):
                self.on_events(events)

    def close_end(self) -> None:
        if self.end is not None:
            self.machine.scheduler.unwatch_descriptor(self.end.fileno())
            self.end.close()
            self.end = None


class Queue(Emulated):
    """An emulated object that is readable while it has items.
    Bytes in the socket pair signal this to poll and epoll."""

    def __init__(self, machine: Machine) -> None:
        super().__init__(machine)
        self.items: deque[Any] = deque()
        self._tokens = 0

    def prepare(self, tracer_end: RawSocket, program_end: RawSocket) -> None:
        if not self.is_socket:  # fill the send buffer, so that the descriptor never polls as writable
            program_end.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1)
            program_end.send(bytes(2048))

    def put(self, item: Any) -> None:
        self.items.append(item)
        if self.end is not None:
            try:
                self._tokens += self.end.send(b"!", DONT_WAIT)  # each byte triggers a new EPOLLET event
            except OSError:
                return  # the buffer is full and thus already readable, or the program has just closed its end

    def update_readiness(self, thread: Thread, fd: int) -> None:
        """Call this after removing items. If none are left, it makes the descriptor unreadable again."""
        if self._tokens and not self.items and thread.process.files.get(signed(fd)) is self:
            own_fd = thread.process.borrow(fd)
            os.read(own_fd, self._tokens)
            os.close(own_fd)
            self._tokens = 0

    def clear(self, thread: Thread, fd: int) -> None:
        self.items.clear()
        self.update_readiness(thread, fd)

    def until_item(self, thread: Thread, fd: int, flags: int) -> Waiting:
        """Returns None when there is an item, and otherwise the error with which the call ends."""
        if not self.items and not self.blocks(thread, fd, flags):
            return -errno.EAGAIN
        if not self.items and (error := (yield from self.wait(thread, fd, select.POLLIN))) is not None:
            return error
        return None if self.items else -errno.EINVAL  # it was closed or shut down meanwhile

    def write(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Result:
        return -errno.EINVAL


def total(spans: Spans) -> int:
    return spans[0][1] if len(spans) == 1 else sum(size for _, size in spans)


def describe(thread: Thread, fd: int) -> Description:
    """Return the object that the thread's descriptor refers to. Raises OSError (EBADF)."""
    process = thread.process
    machine = thread.machine
    description = process.files.get(fd)
    if description is not None:
        return description
    own_fd = process.borrow(fd)
    if own_fd < 0:
        raise OSError(errno.EBADF, "bad descriptor")
    status = os.fstat(own_fd)
    kind = stat.S_IFMT(status.st_mode)
    if machine.disk is not None and status.st_dev == machine.disk.device and kind in (stat.S_IFREG, stat.S_IFDIR):
        description = machine.disk.open_file(own_fd, status)
    elif not kind and os.readlink(f"/proc/self/fd/{own_fd}") == "anon_inode:[eventpoll]":  # noqa: PTH115
        description = Epoll(machine, own_fd)
    elif kind in (stat.S_IFREG, stat.S_IFDIR):
        shown = stable_device(machine, status.st_dev, b"/proc/self/fd/%d" % own_fd) if status.st_nlink else 0
        os.close(own_fd)
        is_host_file = shown == status.st_dev and status.st_ctime_ns < machine.supervisor.real_start_ns
        description = PlainFile(status, is_host_file)
    else:
        os.close(own_fd)
        description = _describe_special_file(machine, kind, status)
    process.files[fd] = description
    return description


def _describe_special_file(machine: Machine, kind: int, status: os.stat_result) -> Description:
    if kind == stat.S_IFCHR and os.major(status.st_rdev) == 1:  # /dev/null, /dev/zero and the like
        return RandomDevice() if status.st_rdev in RANDOM_DEVICES else Description()
    from_tracer = kind in (stat.S_IFSOCK, stat.S_IFIFO) or status.st_dev == machine.supervisor.terminals
    known = from_tracer and machine.known_files.get(status.st_ino)
    return known or (KernelSocket() if kind == stat.S_IFSOCK else Stream())


@contextmanager
def as_socket(own_fd: int) -> Iterator[RawSocket]:
    """Wrap a descriptor of the tracer in a socket object that does not close it."""
    wrapped = RawSocket(socket.AF_UNIX, socket.SOCK_STREAM, 0, own_fd)
    try:
        yield wrapped
    finally:
        wrapped.detach()


def kernel_option(own_fd: int, name: int, size: int = 4) -> bytes:
    with as_socket(own_fd) as wrapped:
        return wrapped.getsockopt(socket.SOL_SOCKET, name, size)


def _is_byte_stream(own_fd: int) -> bool:
    return kernel_option(own_fd, socket.SO_TYPE)[0] == socket.SOCK_STREAM


def queued_bytes(own_fd: int) -> int:
    return int.from_bytes(fcntl.ioctl(own_fd, termios.FIONREAD, bytes(4)), "little")


def timeval_ns(value: bytes) -> int | None:
    """A socket's timeout; None if it is zero, which means no timeout."""
    seconds, microseconds = struct.unpack_from("qq", value)
    return int(seconds * 10**9 + microseconds * 1000) or None
