"""The base class of what a descriptor refers to, and reads and writes that wait."""

import errno
import os
import select
import stat
from operator import attrgetter

import msgspec

from harness.programs.in_process.core.interpreter import HOST
from harness.programs.in_process.core.threads import Process, Thread, leave, os_error
from harness.programs.virtual.kernel.descriptors import Description

READABLE = select.POLLIN
WRITABLE = select.POLLOUT
_wait_number = attrgetter("wait_number")
_OWNER = (os.getuid(), os.getgid())


class Watch(msgspec.Struct, eq=False):
    """A file in the list of an epoll instance."""

    number: int
    """Its place in that list."""
    fd: int
    file: File
    mask: int
    """0 once it has been removed."""
    changed: dict[int, Watch]
    """The instance's watches that may be ready, by number."""
    waiters: list[Thread]
    """The threads that wait for the instance."""


class File(Description):
    """By default it is always ready, and can neither be read nor written."""

    file_type = stat.S_IFCHR
    is_terminal = False
    can_be_polled = True
    """False for the files that never block, and that have a position instead."""

    def __init__(self, flags: int = os.O_RDWR) -> None:
        self.status_flags = flags
        self.references = 0
        """Its descriptors in all processes, and the calls that wait for it."""
        self.waiters: list[Thread] = []
        self.watches: list[Watch] = []

    def events(self) -> int:
        """As poll(2) reports them."""
        return READABLE | WRITABLE

    def try_read(self, thread: Thread, size: int, flags: int) -> bytes | None:
        """None if it would block. ``flags`` are those of recv(2)."""
        raise os_error(errno.EBADF)

    def try_write(self, thread: Thread, data: bytes) -> int | None:
        """Write what fits. None if it would block."""
        raise os_error(errno.EBADF)

    def unread_bytes(self) -> int:
        """As FIONREAD reports them."""
        leave("it uses FIONREAD on a file")

    def move(self, offset: int, whence: int) -> int:
        raise os_error(errno.ESPIPE)

    def status(self) -> os.stat_result:
        return status_of(self.file_type | 0o600)

    def set_blocking(self, blocks: bool) -> None:
        self.status_flags = self.status_flags & ~os.O_NONBLOCK | (0 if blocks else os.O_NONBLOCK)

    def on_close(self, process: Process) -> None:
        """Only for a file that cannot be polled."""

    def on_last_close(self) -> None:
        pass

    def drop(self) -> None:
        self.references -= 1
        if not self.references:
            self.on_last_close()

    def wake_waiters(self) -> None:
        """Call this whenever ``events`` may have gained a bit. Otherwise epoll misses it."""
        waiters = self.waiters
        for watch in self.watches:
            watch.changed[watch.number] = watch
            if watch.waiters:
                waiters = sorted(waiters + watch.waiters, key=_wait_number) if waiters else watch.waiters
        for thread in waiters:
            if thread.waits:
                thread.scheduler.wake(thread)

    def wait(self, thread: Thread, deadline: int | None) -> None:
        """Wait for a change, or raise what Python's call would. As on Linux, the file stays open meanwhile."""
        if deadline is None:
            if self.status_flags & os.O_NONBLOCK:
                raise os_error(errno.EAGAIN)
        elif thread.is_past(deadline):
            raise TimeoutError("timed out")
        self.references += 1
        thread.awaited = self
        try:
            thread.wait_in(self.waiters, deadline)
        finally:
            thread.awaited = None
            self.drop()

    def read_some(self, thread: Thread, size: int) -> bytes:
        while (data := self.try_read(thread, size, 0)) is None:
            self.wait(thread, None)
        return data

    def write_rest(self, thread: Thread, data: bytes, done: int | None, deadline: int | None) -> int:
        """Go on after a ``try_write`` that has not taken everything."""
        while done is None:
            self.wait(thread, deadline)
            done = self.try_write(thread, data)
        while done < len(data) and not self.status_flags & os.O_NONBLOCK and self.can_be_polled:
            if self.events() & select.POLLERR:  # the next call reports it
                break
            try:
                more = self.try_write(thread, data[done:])
            except OSError:
                break
            if more is None:
                self.wait(thread, None)
            else:
                done += more
        return done


def take(buffer: bytearray, size: int) -> bytes:
    """Remove the first bytes. For only a part, ``take_bytes`` would copy all the others."""
    if size >= len(buffer):
        return buffer.take_bytes()
    data = bytes(buffer[:size])
    del buffer[:size]
    return data


def status_of(
    mode: int, number: int = 1, size: int = 0, links: int = 1, time_ns: int = 0, device: int = 1
) -> os.stat_result:
    seconds, precise = time_ns // 10**9, time_ns / 1e9
    shown = (mode, number, device, links, *_OWNER, size, seconds, seconds, seconds)
    hidden = {
        "st_atime": precise, "st_mtime": precise, "st_ctime": precise,
        "st_atime_ns": time_ns, "st_mtime_ns": time_ns, "st_ctime_ns": time_ns,
        "st_blksize": 4096, "st_blocks": -(-size // 4096) * 8, "st_rdev": 0,
    }  # fmt: skip
    with HOST.activated():  # the constructor looks for the real module ``posix``
        return os.stat_result(shown, hidden)
