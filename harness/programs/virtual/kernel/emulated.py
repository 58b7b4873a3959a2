"""Base classes for the kernel objects that the tracer emulates: Internet sockets, timerfd and signalfd.

The program holds one end of a Unix socket pair, and the tracer the other. So the program has a real descriptor whose
readiness the tracer controls, and the tracer sees when it is closed.
"""

import errno
import os
import select
import socket
from _socket import socket as RawSocket  # cheaper to make than socket.socket
from _socket import socketpair
from collections import deque
from typing import Any

from harness.programs.virtual.kernel.descriptors import DONT_WAIT, Result
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.streams import Stream
from harness.programs.virtual.kernel.tracee import Spans, Thread, Waiting, signed, unsigned

_HANG_UP_ONLY = 0
"""An empty mask of events. poll and epoll always report a hang-up."""


class Emulated(Stream):
    """An object that the program reaches through a socket pair."""

    _may_be_unreadable = False

    def __init__(self, machine: Machine) -> None:
        self.machine = machine
        self.end: RawSocket | None = None
        """The tracer's end of the socket pair. None before ``install``, and after either end is closed."""
        self.identity: tuple[int, int] | None = None
        """Device and inode of the program's end."""

    def install(self, thread: Thread, flags: int, replacing: int | None = None) -> int:
        """Give the program its descriptor, and return the number or an error. ``flags``: O_NONBLOCK and O_CLOEXEC."""
        if unsigned(flags) & ~(os.O_NONBLOCK | os.O_CLOEXEC):
            return -errno.EINVAL
        self.end, program_end = socketpair(socket.AF_UNIX, socket.SOCK_STREAM, 0)
        self.prepare(self.end, program_end)
        if flags & os.O_NONBLOCK:
            program_end.setblocking(False)
        status = os.fstat(program_end.fileno())
        self.identity = self._file_key = (status.st_dev, status.st_ino)
        self._flags = flags & os.O_NONBLOCK
        self._flags_version = self.machine.flags_changed
        self.machine.known_files[self._file_key] = self
        self.machine.scheduler.watch_descriptor(self.end.fileno(), _HANG_UP_ONLY, self.on_events)
        fd = thread.install_fd(program_end.fileno(), bool(flags & os.O_CLOEXEC), replacing)
        program_end.close()
        if fd >= 0:
            thread.process.files[fd] = self
        else:
            self._uninstall()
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
        self._uninstall()

    def _uninstall(self) -> None:
        self.close_end()
        self.machine.known_files.pop(self._file_key, None)

    def notice_close(self) -> None:
        """Check now whether the program has closed its end.

        Otherwise the tracer sees that only when the thread next waits.
        """
        if self.end is not None:
            poll = select.poll()
            poll.register(self.end, _HANG_UP_ONLY)
            for _, events in poll.poll(0):
                self.on_events(events)

    def close_end(self) -> None:
        if self.end is not None:
            self.machine.scheduler.unwatch_descriptor(self.end.fileno())
            self.end.close()
            self.end = None


class Queue(Emulated):
    """An emulated object that is readable while it has items.

    Bytes in the socket pair signal this to poll and epoll.
    """

    def __init__(self, machine: Machine) -> None:
        super().__init__(machine)
        self.items: deque[Any] = deque()
        self._tokens = 0
        """The bytes that ``put`` has written into the socket pair to make it readable."""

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
        if self.items:
            return None
        if not self.blocks(thread, fd, flags):
            return -errno.EAGAIN
        error = yield from self.wait(thread, fd, select.POLLIN)
        if error is not None:
            return error
        return None if self.items else -errno.EINVAL  # it was closed or shut down meanwhile

    def write(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Result:
        return -errno.EINVAL
