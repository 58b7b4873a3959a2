"""Patches for the Go runtime that make its busy loops yield, and that reduce the number of traced system calls.

With several processors, a Go thread may busy-wait for another one without a system call: ``findRunnable`` retries while
another processor has goroutines that it may not steal, ``bgsweep`` retries until another sweeper is done, and programs
loop around ``Gosched`` or ``select``. These loops modify memory, so preempting them in real time would not replay
exactly. But each iteration takes a runtime lock, so ``runtime.lock2`` is patched to advance virtual time and yield when
the time slice ends.

The monitor thread (``sysmon``) polls with short sleeps, and causes nearly half of a server's system calls. It has work
only when a thread blocks outside the runtime or runs for long, so its sleeps are extended until then, as on a busy
machine.

The runtime's system call and futex wrappers are patched to use the fast paths of ``shortcuts.py``.
"""

import struct
from collections.abc import Callable
from types import GeneratorType

from harness.programs.virtual.calls import HANDLERS
from harness.programs.virtual.calls.table import Handler
from harness.programs.virtual.kernel import x86_64
from harness.programs.virtual.kernel.descriptors import Result
from harness.programs.virtual.kernel.tracee import Thread, Waiting, signed
from harness.programs.virtual.kernel.waiting import takes_signal
from harness.programs.virtual.runtimes import go_idle_threads
from harness.programs.virtual.runtimes.go_patches import go_program
from harness.programs.virtual.runtimes.record import Runtimes
from harness.programs.virtual.runtimes.shortcuts import MAP_TABLE, SHORTCUT_HANDLERS

SHORT_MONITOR_SLEEP_NS = 25_000_000
MONITOR_SLEEP_NS = 100_000_000
_MONITORS_FIRST_SLEEP_NS = 20_000
_MILLISECOND = 1_000_000
_RUNTIME_MAX_TIMEOUT_MS = 10**9
_RUNTIME_EVENTS = 128
"""The runtime's own epoll_pwait asks for this many events, which tells it from a library's."""

_NANOSLEEP = x86_64.NUMBERS["nanosleep"]
_EPOLL_PWAIT = x86_64.NUMBERS["epoll_pwait"]

_AT_ENTRY = 9


def prepare(thread: Thread, wait: Callable[[Thread], int], runtimes: Runtimes) -> None:
    """Patch a process that has just called exec, if it is a Go program."""
    thread.process.handlers = HANDLERS
    thread.process.monitor = None
    program = go_program(f"/proc/{thread.tid}/exe")
    if program is None:
        return
    runtimes.add(thread.tid, program.runtime)
    if program.patches:
        thread.inject(wait, [("mmap", *MAP_TABLE)])
        entry = dict(struct.iter_unpack("QQ", thread.proc_file("auxv")))[_AT_ENTRY]
        for offset, code in program.patches:
            thread.write(entry + offset, code)
        thread.process.handlers = _LAZY_HANDLERS if thread.machine.virtual.processors > 1 else _GO_HANDLERS


# -- system calls


def _sleep(thread: Thread, duration: int, *others: int) -> Result:
    """Handle nanosleep. The monitor is recognized as the first thread that sleeps for its typical 20 µs."""
    process = thread.process
    if process.monitor is thread:
        return _monitor_sleep(thread)
    duration_ns = thread.read_ns(duration)
    if process.monitor is None and duration_ns == _MONITORS_FIRST_SLEEP_NS:
        process.monitor = thread
        return _monitor_sleep(thread)
    if duration_ns >= _MILLISECOND:  # long enough to hold up other goroutines
        thread.machine.scheduler.wake_monitor(process)
    return HANDLERS[_NANOSLEEP](thread, duration, *others)


def _monitor_sleep(thread: Thread) -> Waiting:
    """Extend the monitor's sleep.

    The first sleep after a wake-up is skipped, because the monitor takes a processor from a blocked thread only after
    seeing the thread blocked twice (or for 10 ms, if other processors are idle).
    """
    machine = thread.machine
    thread.short_sleeps += 1  # the sleeps since a thread last blocked; ``Scheduler.wake_monitor`` resets the count
    if thread.short_sleeps == 1 or (thread.signalled and takes_signal(thread)):
        return 0
    # With several processors, the second sleep is short, so that the monitor looks again soon after those 10 ms.
    has_looked_again = thread.short_sleeps > 2
    sleep_ns = MONITOR_SLEEP_NS if machine.virtual.processors == 1 or has_looked_again else SHORT_MONITOR_SLEEP_NS
    machine.scheduler.block(thread, machine.monotonic() + sleep_ns)
    yield
    return 0


def _poll(thread: Thread, fd: int, events: int, max_count: int, timeout_ms: int, mask: int, size: int) -> Result:
    """Handle epoll_pwait.

    Add 1 ms to the runtime's timeout, which it rounds down, so that it does not need a second wait.
    """
    if signed(max_count) != _RUNTIME_EVENTS:  # a library blocks outside the runtime
        thread.machine.scheduler.wake_monitor(thread.process)
    elif 1 < timeout_ms < _RUNTIME_MAX_TIMEOUT_MS:
        timeout_ms += 1
    return HANDLERS[_EPOLL_PWAIT](thread, fd, events, max_count, timeout_ms, mask, size)


def _lazy_poll(thread: Thread, fd: int, events: int, max_count: int, timeout_ms: int, mask: int, size: int) -> Result:
    """Like ``_poll``, but idle threads stay asleep while the runtime waits; see ``go_idle_threads.py``."""
    result = _poll(thread, fd, events, max_count, timeout_ms, mask, size)
    if type(result) is GeneratorType and signed(max_count) == _RUNTIME_EVENTS:
        return go_idle_threads.poll_network(thread, result)
    return result


_OF_GO: dict[int, Handler] = {_NANOSLEEP: _sleep, _EPOLL_PWAIT: _poll}
_GO_HANDLERS = SHORTCUT_HANDLERS | _OF_GO
_LAZY_HANDLERS: dict[int, Handler] = {
    **_GO_HANDLERS,
    _EPOLL_PWAIT: _lazy_poll,
    x86_64.NUMBERS["futex"]: go_idle_threads.futex,
}
