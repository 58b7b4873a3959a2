"""Socket calls that a process completes without a round trip to the tracer.

* A *direct read* of a nonblocking TCP socket goes straight to the kernel, which holds the bytes that have arrived.
* A *deferred write* is copied to the shared page and succeeds. The tracer sends it when the thread next stops, before
  any other thread runs. Go's futex wake-ups are deferred in the same way.

The tracer allows each shortcut for one descriptor after a traced call, and withdraws it when the socket's state
changes. Go programs are patched to use the shortcuts (``go_runtime.py``), and so is Python's socket module in the
client processes (``cpython.py``).

The process's side is machine code (``kernel/injected_code.py``). It shares two pieces of memory with this module:

* The *table of shortcuts* has one byte for each descriptor, which says what is allowed.
* The *deferred calls* are a list in the shared page: each is a ``DEFERRED_CALL`` header, followed by a write's data.
"""

import mmap
import os

from harness.programs.virtual.calls import HANDLERS
from harness.programs.virtual.calls.futexes import PRIVATE, WAKE, wake_waiters
from harness.programs.virtual.calls.table import Handler
from harness.programs.virtual.kernel.clock import FIXED_ADDRESS
from harness.programs.virtual.kernel.descriptors import Result
from harness.programs.virtual.kernel.injected_code import (
    DATA,
    DEFERRED,
    DEFERRED_BYTES,
    DEFERRED_CALL,
    DESCRIPTORS,
    SHORTCUTS,
)
from harness.programs.virtual.kernel.scheduler import CALL_NS
from harness.programs.virtual.kernel.tracee import Thread
from harness.programs.virtual.kernel.x86_64 import NUMBERS, PAGE
from harness.programs.virtual.network.tcp import TcpSocket

_TABLE_FLAGS = mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS | FIXED_ADDRESS
MAP_TABLE = (SHORTCUTS, PAGE, mmap.PROT_READ | mmap.PROT_WRITE, _TABLE_FLAGS, -1, 0)
"""The arguments of the mmap call that gives a process its table of shortcuts."""
_FUTEX = NUMBERS["futex"]
_WRITE = NUMBERS["write"]
_FUTEX_WAKE = -1
"""In place of a write's length in a ``DEFERRED_CALL``."""


def _offering_shortcuts(handler: Handler) -> Handler:
    """Wrap a handler, so that each call on a TCP socket updates the shortcuts of its descriptor."""

    def handle(thread: Thread, fd: int, *others: int) -> Result:
        result = handler(thread, fd, *others)
        file = thread.process.files.get(fd)
        if type(file) is TcpSocket and fd < DESCRIPTORS:
            thread.process.set_shortcuts(fd, file.offer_shortcuts(thread, fd))
        return result

    return handle


SHORTCUT_HANDLERS: dict[int, Handler] = HANDLERS | {
    NUMBERS[name]: _offering_shortcuts(HANDLERS[NUMBERS[name]])
    for name in ("read", "write", "recvfrom", "sendto", "getsockname", "getsockopt")
}
"""The system call handlers for processes that have a table of shortcuts.

Go calls getsockname on each new connection, and Python getsockopt, so even the first read and write take a shortcut.
"""


def complete_deferred(thread: Thread) -> int:
    """Carry out and log the calls that the thread has deferred since it was resumed. Returns their number."""
    machine = thread.machine
    supervisor = machine.supervisor
    scheduler = machine.scheduler
    pages = supervisor.pages
    count = 0
    offset = DEFERRED - DATA  # in the shared page
    end = offset + pages.words[DEFERRED_BYTES]
    pages.words[DEFERRED_BYTES] = 0
    while offset < end:
        fd_or_futex, length = DEFERRED_CALL.unpack_from(pages.shared, offset)
        offset += DEFERRED_CALL.size
        if length == _FUTEX_WAKE:
            thread.syscall = _FUTEX
            arguments = (fd_or_futex, WAKE | PRIVATE, 1)
            result = wake_waiters(thread, fd_or_futex, PRIVATE, max_count=1)
        else:
            thread.syscall = _WRITE
            arguments = (fd_or_futex, DATA + offset, length)
            _complete_write(thread, fd_or_futex, pages.shared[offset : offset + length])
            if scheduler.activity is not None:
                scheduler.activity.sent(thread)
            result = length
            offset += length
        if supervisor.print_call is not None:
            supervisor.print_call(thread, arguments, result)
        scheduler.now += CALL_NS
        supervisor.log.rows.append((scheduler.now, machine.number, thread.tid, thread.syscall, result))
        count += 1
    machine.usage.calls += count
    return count


def _complete_write(thread: Thread, fd: int, data: bytes) -> None:
    file = thread.process.files.get(fd)
    if type(file) is TcpSocket:
        file.queue(thread, fd, data, is_deferred=True)
    else:  # a child between vfork and exec has used its parent's table
        with thread.process.borrowed(fd) as own_fd:
            os.write(own_fd, data)
