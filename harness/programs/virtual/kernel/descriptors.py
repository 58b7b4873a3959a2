"""The base class of the objects behind a program's file descriptors, and the kinds that never block.

The kernel keeps the descriptor table, so dup, fork, exec, epoll and descriptor passing need no model. The tracer
classifies a descriptor on first use. Throughout, ``fd`` is the program's descriptor, and ``own_fd`` is the tracer's
duplicate of it.

The other kinds are in ``streams.py``, ``emulated.py``, ``epoll.py`` and ``disk/node_disk.py``.
"""

import fcntl
import os
import socket
from collections.abc import Callable
from typing import Any

from harness.programs.virtual.kernel.tracee import Spans, Thread

Result = Any
"""A handler's return value.

It is the call's result (int), None to let the kernel execute the call, ``UNLOGGED``, or a ``Waiting`` generator that
returns one of these. A handler may also raise OSError to fail the call with that errno.
"""
UNLOGGED = sentinel("UNLOGGED")
"""A handler result: let the kernel execute the call, without advancing virtual time or adding a row to the call log."""
UNLOGGED_SUCCESS = sentinel("UNLOGGED_SUCCESS")
"""The same for a call that the handler has carried out itself. The program gets the result 0."""

# The ``flags`` of ``Description.read`` and ``write`` are those of recv(2) and send(2).
NO_FLAGS = 0
DONT_WAIT: int = int(socket.MSG_DONTWAIT)
WAIT_FOR_ALL = int(socket.MSG_WAITALL)
PEEK = int(socket.MSG_PEEK)

LogTap = Callable[[Thread, bytes], None]
"""Takes what a thread has written into its program's log."""


class Description:
    """A file or device that never blocks."""

    is_host_file = False
    """Whether the result of fstat is the same in every run."""
    is_socket = False
    log_tap: LogTap | None = None
    """Set for a regular file that is one of the system's ``log_files``."""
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
        thread.machine.file_metadata.modified_ns[self.key] = thread.machine.wall()
        self.is_host_file = False
        if self.log_tap is not None:
            self.log_tap(thread, thread.gather(spans))
        return UNLOGGED


class RandomDevice(Description):
    def read(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Result:
        return thread.scatter(spans, thread.machine.entropy.randbytes(min(total(spans), 1 << 25)))


class Output(Description):
    """A program's standard output or error.

    The program sees a terminal or pipe, but the tracer captures writes directly.
    """

    def __init__(self, take: LogTap) -> None:
        self.take = take

    def write(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Result:
        data = thread.gather(spans)
        thread.machine.log_data(thread, data)
        thread.machine.usage.prints += 1
        self.take(thread, data)
        return len(data)


def total(spans: Spans) -> int:
    """The combined size of the buffers."""
    total_bytes = 0
    for _, size in spans:
        total_bytes += size
    return total_bytes
