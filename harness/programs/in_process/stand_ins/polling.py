"""``select``, with ``poll`` and ``epoll``. All are level-triggered."""

import errno
import select
from collections.abc import Callable, Collection, Iterable
from itertools import count
from types import ModuleType
from typing import Any, Self

from harness.programs.in_process.core.calls import query, system_call
from harness.programs.in_process.core.files import READABLE, WRITABLE, File, Watch
from harness.programs.in_process.core.interpreter import Active
from harness.programs.in_process.core.threads import cpu, for_program, leave, os_error
from harness.programs.in_process.stand_ins.building import like, stand_in
from harness.programs.virtual.kernel.x86_64 import NUMBERS

_ALWAYS = select.POLLHUP | select.POLLERR
_SELECTS_READER = READABLE | _ALWAYS
_SELECTS_WRITER = WRITABLE | select.POLLERR
_DEFAULT_EVENTS = READABLE | select.POLLPRI | WRITABLE
_SLEEP = NUMBERS["nanosleep"]


def descriptor_of(source: Any) -> int:
    fd: int = source if isinstance(source, int) else source.fileno()
    if fd < 0:
        raise for_program(ValueError(f"file descriptor cannot be a negative integer ({fd})"))
    return fd


def _until_ready[Ready](
    files: Callable[[], Collection[File]], look: Callable[[], list[Ready]], timeout_s: float | None
) -> list[Ready]:
    """Wait until ``look`` finds something. Call this after it has found nothing."""
    thread = cpu.thread
    if timeout_s == 0:
        wait_count = thread.wait_count
        thread.count_poll()
        return [] if thread.wait_count == wait_count else look()
    deadline = None if timeout_s is None else thread.deadline_after(timeout_s)
    while True:
        watched = files()
        if not watched:
            thread.syscall = _SLEEP
        for file in watched:
            file.waiters.append(thread)
        try:
            thread.wait(deadline)
        finally:
            for file in watched:
                file.waiters.remove(thread)
        if (ready := look()) or thread.is_past(deadline):
            return ready


@system_call("poll")
def select_(
    readers: Iterable[Any], writers: Iterable[Any], others: Iterable[Any], timeout: float | None = None, /
) -> tuple[list[Any], list[Any], list[Any]]:
    if timeout is not None and timeout < 0:
        raise for_program(ValueError("timeout must be non-negative"))
    file_of = cpu.thread.process.file
    wanted = [(source, file_of(descriptor_of(source)), _SELECTS_READER) for source in readers]
    if writers:
        wanted += [(source, file_of(descriptor_of(source)), _SELECTS_WRITER) for source in writers]
    for source in others:  # urgent data is not simulated, so these are never reported
        file_of(descriptor_of(source))

    def look() -> list[tuple[Any, int]]:
        return [(source, mask) for source, file, mask in wanted if file.events() & mask]

    ready = look() or _until_ready(lambda: [file for _, file, _ in wanted], look, timeout)
    readable = [source for source, mask in ready if mask == _SELECTS_READER]
    return readable, [source for source, mask in ready if mask == _SELECTS_WRITER], []


class Poll:
    def __init__(self) -> None:
        self._wanted: dict[int, int] = {}

    @query
    def register(self, source: Any, events: int = _DEFAULT_EVENTS) -> None:
        self._wanted[descriptor_of(source)] = events | _ALWAYS

    @query
    def modify(self, source: Any, events: int) -> None:
        if descriptor_of(source) not in self._wanted:
            raise os_error(errno.ENOENT)
        self.register(source, events)

    def unregister(self, source: Any) -> None:
        del self._wanted[descriptor_of(source)]

    def _ready(self) -> list[tuple[int, int]]:
        files = cpu.thread.process.files
        return [
            (fd, events)
            for fd, mask in self._wanted.items()
            if (events := files[fd].events() & mask if fd in files else select.POLLNVAL)
        ]

    def _files(self) -> list[File]:
        files = cpu.thread.process.files
        return [files[fd] for fd in self._wanted if fd in files]

    @system_call("poll")
    def poll(self, timeout: float | None = None) -> list[tuple[int, int]]:
        timeout_s = None if timeout is None or timeout < 0 else timeout / 1000
        return self._ready() or _until_ready(self._files, self._ready, timeout_s)


class _Interests(File):
    """What the descriptor of an epoll instance refers to. Its own waiters are woken by a change of a file or of the list.

    As on Linux, a poll looks only at the files that have changed, or that were ready the last time.
    """

    def __init__(self) -> None:
        super().__init__()
        self._watches: dict[int, Watch] = {}
        self._changed: dict[int, Watch] = {}
        self._numbers = count()
        self._removed: list[Watch] = []
        """These still wake the waits that began before their removal."""

    def events(self) -> int:
        leave("it waits for an epoll instance with another poll")

    def ready(self) -> list[tuple[int, int]]:
        while self._removed and not self.waiters:
            watch = self._removed.pop()
            watch.file.watches.remove(watch)
        changed = self._changed
        found: list[tuple[int, int]] = []
        if not changed:
            return found
        for number in sorted(changed) if len(changed) > 1 else [*changed]:
            watch = changed[number]
            if watch.mask and watch.file.references and (events := watch.file.events() & watch.mask):
                found.append((watch.fd, events))
            else:
                del changed[number]
        return found

    def files(self) -> list[File]:
        return [self]

    def has(self, fd: int) -> bool:
        """A file leaves the list when it is closed."""
        return fd in self._watches and self._watches[fd].file is cpu.thread.process.file(fd)

    def set(self, fd: int, file: File, mask: int) -> None:
        """A descriptor that is in the list keeps its place."""
        if old := self._watches.get(fd):
            old.file.watches.remove(old)
        number = old.number if old else next(self._numbers)
        watch = self._watches[fd] = self._changed[number] = Watch(number, fd, file, mask, self._changed, self.waiters)
        file.watches.append(watch)
        self.wake_waiters()

    def remove(self, fd: int) -> File | None:
        watch = self._watches.pop(fd, None)
        if watch is None:
            return None
        watch.mask = 0
        self._removed.append(watch)
        return watch.file

    def on_last_close(self) -> None:
        """As on Linux, a wait that has begun goes on."""
        if not self.waiters:
            for watch in (*self._watches.values(), *self._removed):
                watch.file.watches.remove(watch)
            self._watches.clear()
            self._changed.clear()
            self._removed.clear()


class Epoll:
    def __init__(self, sizehint: int = -1, flags: int = 0) -> None:
        self._interests = _Interests()
        self._interpreter = Active.interpreter
        self._fd = cpu.thread.process.add(self._interests)

    @property
    def closed(self) -> bool:
        return self._fd < 0

    def fileno(self) -> int:
        if self.closed:
            raise for_program(ValueError("I/O operation on closed epoll object"))
        return self._fd

    def close(self) -> None:
        if not self.closed and self._interpreter is Active.interpreter:
            cpu.thread.process.close(self._fd)
            self._fd = -1

    __del__ = close

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _set(self, fd: int, events: int) -> None:
        if events & (select.EPOLLET | select.EPOLLONESHOT):
            leave("it uses EPOLLET or EPOLLONESHOT")
        file = cpu.thread.process.file(fd)
        if not file.can_be_polled:
            raise os_error(errno.EPERM)
        self._interests.set(fd, file, events | _ALWAYS)

    @query
    def register(self, fd: Any, eventmask: int = _DEFAULT_EVENTS) -> None:
        if self._interests.has(fd := descriptor_of(fd)):
            raise os_error(errno.EEXIST)
        self._set(fd, eventmask)

    @query
    def modify(self, fd: Any, eventmask: int) -> None:
        if not self._interests.has(fd := descriptor_of(fd)):
            raise os_error(errno.ENOENT)
        self._set(fd, eventmask)

    @query
    def unregister(self, fd: Any) -> None:
        file = self._interests.remove(fd := descriptor_of(fd))
        if file is not cpu.thread.process.file(fd):
            raise os_error(errno.ENOENT)

    @system_call("epoll_pwait2")
    def poll(self, timeout: float | None = None, maxevents: int = -1) -> list[tuple[int, int]]:
        if self._fd < 0:
            self.fileno()
        interests = self._interests
        timeout_s = None if timeout is None or timeout < 0 else timeout
        ready = interests.ready() or _until_ready(interests.files, interests.ready, timeout_s)
        return ready if maxevents < 0 else ready[:maxevents]


def select_module() -> ModuleType:
    return stand_in(select, {"select": select_, "poll": Poll, "epoll": like(select.epoll, Epoll)})
