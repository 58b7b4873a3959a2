"""How a system call waits: for a time, for descriptors, or for whatever the kernel would wait for.

Signals end all of these.

Each wait is a generator. It checks its condition, blocks the thread in the scheduler, yields, and checks again when it
is woken. ``thread.signalled`` is a cheap hint that saves most calls of ``takes_signal``, which reads /proc.
"""

import errno
import os
import select
import signal
import socket
from collections.abc import Mapping
from contextlib import suppress

from harness.programs.virtual.kernel.seccomp import libc
from harness.programs.virtual.kernel.tracee import RESTART_UNLESS_HANDLED, WOULD_BLOCK, Process, Thread, Waiting, bit
from harness.programs.virtual.kernel.x86_64 import NUMBERS

READY, TIMED_OUT, SIGNALLED, BAD_DESCRIPTOR = range(4)
IGNORED_BY_DEFAULT = bit(signal.SIGCHLD) | bit(signal.SIGCONT) | bit(signal.SIGURG) | bit(signal.SIGWINCH)
_SLEEPS = (NUMBERS["nanosleep"], NUMBERS["clock_nanosleep"])
RETRY_NS = 5_000_000
"""How often a call is tried again when only the kernel knows what it waits for, such as a file lock."""


def announce_signal(process: Process, number: int, target: Thread | None = None) -> None:
    """A signal has been sent: wake the threads that may take it. Like Linux, prefer the main thread."""
    threads = process.threads
    for thread in threads:
        thread.wait_until_asleep()
    if target is not None:
        threads = [target]
    elif len(threads) > 1 and not threads[0].signal_state().blocked & bit(number):
        threads = threads[:1]
    for thread in threads:
        thread.signalled = True
        process.machine.scheduler.wake(thread)


def raise_sigpipe(thread: Thread, flags: int) -> None:
    """The thread has written to a broken pipe or connection. ``flags`` are the flags of its send call."""
    if not flags & socket.MSG_NOSIGNAL:
        libc.syscall(NUMBERS["tgkill"], thread.process.pid, thread.tid, signal.SIGPIPE)
        announce_signal(thread.process, signal.SIGPIPE, thread)


def takes_signal(thread: Thread, mask: int | None = None) -> bool:
    """Whether a signal ends the wait; it is delivered when the call returns.

    ``mask`` is the call's signal mask, if any. This also refreshes the hint ``thread.signalled``.
    """
    state = thread.signal_state()
    thread.signalled = bool(state.pending)
    ignored = state.ignored | (IGNORED_BY_DEFAULT & ~state.caught)
    blocked = state.blocked if mask is None else mask
    deliverable = state.pending & ~blocked & ~ignored
    if not deliverable:
        return False
    if thread.notification is not None:
        thread.interrupt()  # makes the kernel check this thread for signals when its call is answered
    return True


def end_short_sleeps(process: Process) -> None:
    """Wake the threads that poll with short sleeps, because a thread of the process is about to wait for the disk.

    They may be watching for blocked threads, as Go's sysmon does so that other goroutines can run.
    """
    for thread in process.threads:
        if thread.short_sleeps and thread.syscall in _SLEEPS:
            process.machine.scheduler.wake(thread)
        thread.short_sleeps = 0


def sleep_until(thread: Thread, deadline: int | None, wall: bool = False, mask: int | None = None) -> Waiting:
    """Returns TIMED_OUT or SIGNALLED."""
    machine = thread.machine
    thread.yield_streak = 0
    while not (thread.signalled and takes_signal(thread, mask)):
        if deadline is not None and (machine.wall() if wall else machine.monotonic()) >= deadline:
            return TIMED_OUT
        machine.scheduler.block(thread, deadline, wall)
        yield
    return SIGNALLED


def until_ready(
    thread: Thread, wanted: Mapping[int, int], timeout_ns: int | None, mask: int | None = None, hang_ups: bool = True
) -> Waiting:
    """Wait for poll events on the thread's descriptors. After READY, a call that would wait for them returns at once.

    With ``hang_ups``, POLLHUP and POLLERR end the wait even if they were not requested, as in poll but not in select.
    """
    borrowed: dict[int, int] = {}
    try:
        for fd, events in wanted.items():
            own_fd = thread.process.borrow(fd)
            if own_fd < 0:
                return BAD_DESCRIPTOR
            borrowed[own_fd] = events
        return (yield from until_events(thread, borrowed, timeout_ns, mask, hang_ups))
    finally:
        for own_fd in borrowed:
            os.close(own_fd)


def until_events(
    thread: Thread, borrowed: Mapping[int, int], timeout_ns: int | None, mask: int | None = None, hang_ups: bool = True
) -> Waiting:
    """``until_ready`` for descriptors of the tracer."""
    machine, scheduler = thread.machine, thread.machine.scheduler
    poll = select.poll()
    watching = False
    for own_fd, events in borrowed.items():
        poll.register(own_fd, events)
    deadline = None if timeout_ns is None else machine.monotonic() + timeout_ns
    try:
        while True:
            ready = poll.poll(0)
            if ready and (hang_ups or any(_selects(borrowed[fd], what) for fd, what in ready)):
                return READY
            if thread.signalled and takes_signal(thread, mask):
                return SIGNALLED
            if deadline is not None and machine.monotonic() >= deadline:
                return TIMED_OUT
            if not watching:
                watching = True
                thread.yield_streak = 0
                for own_fd, events in borrowed.items():
                    with suppress(PermissionError):  # a regular file, which has no events
                        scheduler.watch_descriptor(own_fd, events | select.EPOLLET, lambda _: scheduler.wake(thread))
            scheduler.block(thread, deadline)
            yield
    finally:
        for own_fd in borrowed:
            scheduler.unwatch_descriptor(own_fd)


def selected_now(thread: Thread, wanted: Mapping[int, int]) -> dict[int, int]:
    """Descriptor -> the events for which select(2) would report it. Empty if one of them has been closed."""
    fds = {thread.process.borrow(fd): fd for fd in wanted}
    own_fds = [own_fd for own_fd in fds if own_fd >= 0]
    poll = select.poll()
    for own_fd in own_fds:
        poll.register(own_fd, wanted[fds[own_fd]])
    polled = poll.poll(0)
    for own_fd in own_fds:
        os.close(own_fd)
    if len(own_fds) < len(wanted):
        return {}
    selected = ((fds[own_fd], _selects(wanted[fds[own_fd]], events)) for own_fd, events in polled)
    return {fd: events for fd, events in selected if events}


def _selects(wanted: int, events: int) -> int:
    """Those of the wanted events that select(2) would report for a descriptor that has these poll events."""
    if events & select.POLLERR:
        events |= select.POLLIN | select.POLLOUT
    if events & select.POLLHUP:
        events |= select.POLLIN
    return wanted & events


def retry_in_kernel(thread: Thread, timeout_ns: int | None = None, on_timeout: int = -errno.EAGAIN) -> Waiting:
    """Try the call. If it would block, wait a moment and let the kernel restart it, which brings it here again.

    Each attempt is thus a new system call. ``thread.retry_until`` carries the first attempt's deadline to the next one,
    unless a signal intervenes: the thread's next call then belongs to the signal's handler.
    """
    machine = thread.machine
    deadline = thread.retry_until
    thread.retry_until = None
    result = thread.execute_call()
    if result not in WOULD_BLOCK:
        if result > 0:
            thread.yield_streak = 0
        return result
    now_ns = machine.monotonic()
    if deadline is None and timeout_ns is not None:
        deadline = now_ns + timeout_ns
    if deadline is not None and now_ns >= deadline:
        thread.set_result(on_timeout)
        return on_timeout
    if result == -errno.EINTR:  # calls such as semop do not restart by themselves
        thread.set_result(RESTART_UNLESS_HANDLED)
    if thread.signalled and takes_signal(thread):
        return result
    thread.yield_streak += 1  # each pause is longer, up to a limit
    again_ns = now_ns + RETRY_NS * min(thread.yield_streak, 20)
    machine.scheduler.block(thread, again_ns if deadline is None else min(deadline, again_ns))
    yield
    if thread.signalled and takes_signal(thread):
        return result
    thread.retry_until = deadline
    return result
