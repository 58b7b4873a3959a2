"""Reads and writes that can block, on pipes, sockets and the like.

No thread may block in the kernel, because only one runs at a time. So it waits in virtual time until the descriptor is
ready, and makes its call then. ``fd`` is the program's descriptor, and ``own_fd`` the tracer's duplicate of it.
``read`` and ``write`` return None to let the kernel execute the call; ``calls/table.py`` lists the other results.
"""

import errno
import fcntl
import os
import select
import socket
import stat
import struct
import termios
from _socket import socket as RawSocket  # cheaper to make than socket.socket
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from socket import SO_RCVTIMEO, SO_SNDTIMEO

from harness.programs.virtual.kernel.descriptors import (
    DONT_WAIT,
    PEEK,
    UNLOGGED,
    WAIT_FOR_ALL,
    Description,
    Result,
    total,
)
from harness.programs.virtual.kernel.tracee import RESTART, RESTART_ALWAYS, WOULD_BLOCK, Spans, Thread, Waiting, signed
from harness.programs.virtual.kernel.waiting import (
    READY,
    RETRY_NS,
    SIGNALLED,
    TIMED_OUT,
    raise_sigpipe,
    until_events,
    until_ready,
)

_NEVER_WAITS = int(socket.MSG_OOB | socket.MSG_ERRQUEUE)


class Stream(Description):
    """A pipe, Unix socket, eventfd or the like."""

    _may_be_unreadable = True
    """Whether no read has been tried yet. One that always fails must not wait for the descriptor to become ready."""
    _is_pipe: bool | None = None

    def blocks(self, thread: Thread, fd: int, flags: int) -> bool:
        """Whether a call with these MSG_ flags may wait. Afterwards, ``_flags`` is up to date."""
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
            return None  # it succeeds or fails at once
        if self._may_be_unreadable and not flags:
            return self._try_first_read(thread)
        return self._read_when_ready(thread, fd, spans, flags)

    def _try_first_read(self, thread: Thread) -> Result:
        """Let the kernel try the read, because a listening socket, for example, fails instead of waiting."""
        self._may_be_unreadable = False
        if thread.execute_call() in WOULD_BLOCK:
            thread.set_result(RESTART_ALWAYS)  # the thread repeats its call, and then waits in virtual time
        return UNLOGGED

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
                collect = self._peek_all if flags & PEEK else self._read_all
                data = yield from collect(thread, own_fd, total(spans))
                return thread.scatter(spans, data)
            result = self.answer_read(thread, own_fd, spans, flags)
            if result is None and thread.process.files.get(signed(fd)) is not self:
                # Another thread has closed the descriptor. As on Linux, the call still reads from the old file.
                return thread.scatter(spans, os.read(own_fd, min(total(spans), 1 << 20)))
            return result
        finally:
            os.close(own_fd)

    def _read_all(self, thread: Thread, own_fd: int, size: int) -> Waiting:
        """MSG_WAITALL: returns ``size`` bytes, or fewer after a signal, a timeout, an error or the stream's end."""
        data = bytearray()
        while available := queued_bytes(own_fd):
            data += os.read(own_fd, min(available, size - len(data)))
            if len(data) == size:
                break
            error = yield from self._wait(thread, own_fd, select.POLLIN)
            if error is not None:
                break
        return bytes(data)

    def _peek_all(self, thread: Thread, own_fd: int, size: int) -> Waiting:
        """MSG_WAITALL with MSG_PEEK. The socket stays readable throughout, so check for more bytes at intervals."""
        while queued_bytes(own_fd) < size:
            outcome = yield from until_events(thread, {own_fd: select.POLLRDHUP}, RETRY_NS)
            if outcome != TIMED_OUT:
                break
        with as_socket(own_fd) as connection:
            return connection.recv(size, PEEK | DONT_WAIT)

    def write(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Result:
        if len(thread.machine.processes) > 1 and self._carries_messages(thread, fd):
            thread.machine.pipe_writes += 1
            thread.machine.pipe_bytes += total(spans)
        return self._write_all(thread, fd, spans, flags) if self.blocks(thread, fd, flags) else None

    def _carries_messages(self, thread: Thread, fd: int) -> bool:
        if self._is_pipe is None:
            with suppress(OSError), thread.process.borrowed(fd) as own_fd:  # the call is about to fail likewise
                self._is_pipe = stat.S_ISFIFO(os.fstat(own_fd).st_mode)
        return self.is_socket or bool(self._is_pipe)

    def _write_all(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Waiting:
        """A blocking write. The kernel takes what fits at once, and the tracer writes the rest as room appears."""
        size = total(spans)
        # A writable descriptor has room for PIPE_BUF bytes, so a write of that size cannot block.
        if size <= select.PIPE_BUF:
            outcome = yield from until_ready(thread, {fd: select.POLLOUT}, timeout_ns=0)
            if outcome == READY:
                return None
        result = thread.execute_call()
        if result in WOULD_BLOCK:  # nothing fits; the kernel restarts the call after this wait
            error = yield from self.wait(thread, fd, select.POLLOUT)
            if error == -errno.EAGAIN:  # SO_SNDTIMEO has expired
                thread.set_result(error)
        elif 0 < result < size:
            result = yield from self._write_rest(thread, fd, spans, flags, done=result)
            thread.set_result(result)
        return result

    def _write_rest(self, thread: Thread, fd: int, spans: Spans, flags: int, done: int) -> Waiting:
        """Continue after ``done`` bytes, in pieces that cannot block the tracer. Returns the total that was written."""
        data = thread.gather(spans)
        size = total(spans)
        try:
            with thread.process.borrowed(fd) as own_fd:
                while done < size:
                    error = yield from self._wait(thread, own_fd, select.POLLOUT)
                    if error is not None:
                        break
                    done += os.write(own_fd, data[done : done + select.PIPE_BUF])
        except OSError:  # the reader is gone; after a partial write, only a pipe raises the signal
            if not self.is_socket:
                raise_sigpipe(thread, flags)
        return done


class KernelSocket(Stream):
    is_socket = True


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
