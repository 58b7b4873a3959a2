"""Waits in virtual time on a program's epoll instance. The kernel keeps its interest list and reports its events."""

import errno
import os
import select

from harness.programs.virtual.kernel.descriptors import Description
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.tracee import Thread, Waiting
from harness.programs.virtual.kernel.waiting import takes_signal

_CLOSED = -1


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
            while self._own_fd != _CLOSED and not poll(0):
                if thread.signalled and takes_signal(thread, mask):
                    return None
                if deadline is not None and machine.monotonic() >= deadline:
                    return 0
                thread.yield_streak = 0
                self._scheduler.block(thread, deadline)
                yield
            return None if self._own_fd != _CLOSED else -errno.EBADF
        finally:
            waiters.remove(thread)

    def release(self) -> None:
        self._scheduler.unwatch_descriptor(self._own_fd)
        os.close(self._own_fd)
        self._own_fd = _CLOSED
        self._wake(events=0)
