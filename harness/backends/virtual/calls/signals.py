"""Signals. The kernel queues and delivers them; the tracer wakes the thread that is to take one."""

from __future__ import annotations

import errno
import os
import signal
import struct

from harness.backends.virtual.calls.polling import read_mask
from harness.backends.virtual.calls.table import handles
from harness.backends.virtual.descriptors import Queue, Result, describe, total
from harness.backends.virtual.seccomp import libc
from harness.backends.virtual.tracee import RESTART_UNLESS_HANDLED, Process, Spans, Thread, Waiting, bit, signed
from harness.backends.virtual.waiting import announce_signal, sleep_until, takes_signal
from harness.backends.virtual.x86_64 import NUMBERS

_SIGNALFD_INFO = struct.Struct("I4xiI24xi84x")
"""Number, code, sender and status."""
_TIMER_INFO = struct.Struct("i4xi4xiiq96x")
"""Number, code, timer, overrun and value."""
_FROM_TIMER, _CHILD_EXITED, _CHILD_KILLED = -2, 1, 2


class SignalFile(Queue):
    """signalfd(2). The kernel's own cannot be used: it is readable only for the process whose signal is pending."""

    mask = 0

    def read(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Waiting:
        if (error := (yield from self.until_item(thread, fd, 0))) is not None:
            return error
        count = min(len(self.items), total(spans) // _SIGNALFD_INFO.size)
        data = b"".join(_SIGNALFD_INFO.pack(*self.items.popleft()) for _ in range(count))
        self.taken(thread, fd)
        return thread.scatter(spans, data) or -errno.EINVAL


def _queue_in_file(process: Process, number: int, sender: int, exit_code: int | None = None) -> bool:
    for file in process.signal_files:
        if file.end is not None and file.mask & bit(number) & process.threads[0].signal_state().blocked:
            if number >= signal.SIGRTMIN or all(item[0] != number for item in file.items):
                code = 0 if exit_code is None else _CHILD_EXITED if exit_code >= 0 else _CHILD_KILLED
                file.put((number, code, sender, abs(exit_code or 0)))
            return True
    return False


def signal_sent(
    process: Process, number: int, sender: int, exit_code: int | None = None, to: Thread | None = None
) -> None:
    """The kernel has queued a signal for the process."""
    if number == signal.SIGCONT and process.stopped:
        process.stopped = False
        process.machine.hindrance_changed()
    _queue_in_file(process, number, sender, exit_code)
    announce_signal(process, number, to)


def send_signal(process: Process, number: int) -> None:
    """From the tracer."""
    if number == signal.SIGKILL:
        process.machine.supervisor.kill(process)
    elif process.threads and not _queue_in_file(process, number, 0):
        os.kill(process.pid, number)
        signal_sent(process, number, 0)


def send_timer_signal(process: Process, number: int, tid: int, timer: int, value: int) -> None:
    """From a POSIX timer, to one thread or with ``tid`` 0 to the process."""
    target = next((thread for thread in process.threads if thread.tid == tid), None)
    if (tid and target is None) or _queue_in_file(process, number, 0):
        return
    if (target or process.threads[0]).signal_state().pending & bit(number):
        return
    info = _TIMER_INFO.pack(number, _FROM_TIMER, timer, 0, value)
    if tid:
        libc.syscall(NUMBERS["rt_tgsigqueueinfo"], process.pid, tid, number, info)
    else:
        libc.syscall(NUMBERS["rt_sigqueueinfo"], process.pid, number, info)
    announce_signal(process, number, target)


def _send(thread: Thread, targets: list[Process], number: int, to: Thread | None = None) -> Result:
    if not targets:
        return -errno.ESRCH
    if not 0 < number <= signal.SIGRTMAX:
        return None
    if number == signal.SIGKILL:
        for process in sorted(targets, key=lambda one: one is thread.process):
            send_signal(process, number)
        return 0
    if len(targets) == 1 and _queue_in_file(targets[0], number, thread.process.pid):
        return 0
    if (result := thread.perform()) == 0:
        for process in targets:
            signal_sent(process, number, thread.process.pid, to=to)
    return result


@handles("kill", "rt_sigqueueinfo")
def kill(thread: Thread, pid: int, number: int, *_: int) -> Result:
    """Processes of other nodes do not exist."""
    pid, processes = signed(pid), thread.machine.processes
    if pid == -1:
        for process in [one for one in processes if one is not thread.process and signed(number)]:
            send_signal(process, signed(number))
        return 0
    if pid > 0:
        return _send(thread, [one for one in processes if one.pid == pid], signed(number))
    group = -pid or os.getpgid(thread.process.pid)
    return _send(thread, [one for one in processes if os.getpgid(one.pid) == group], signed(number))


@handles("tkill")
def kill_thread(thread: Thread, tid: int, number: int, *_: int) -> Result:
    target = next((one for one in thread.machine.threads() if one.tid == signed(tid)), None)
    return -errno.ESRCH if target is None else _send(thread, [target.process], signed(number), target)


@handles("tgkill", "rt_tgsigqueueinfo")
def kill_thread_of(thread: Thread, pid: int, tid: int, number: int, *_: int) -> Result:
    return kill_thread(thread, tid, number)


@handles("pidfd_send_signal")
def kill_by_descriptor(thread: Thread, fd: int, number: int, *_: int) -> Result:
    describe(thread, signed(fd))
    words = thread.proc_file(f"fdinfo/{signed(fd)}").partition(b"Pid:")[2].split()
    if not words:
        return -errno.EBADF
    return kill(thread, int(words[0]), number) if int(words[0]) > 0 else -errno.ESRCH


@handles("pause", "rt_sigsuspend")
def wait_for_signal(thread: Thread, mask: int, *_: int) -> Waiting:
    thread.signalled = True
    yield from sleep_until(thread, None, mask=None if thread.number == NUMBERS["pause"] else read_mask(thread, mask))
    return None


@handles("rt_sigtimedwait")
def take_signal(thread: Thread, wanted_at: int, info: int, timeout: int, *_: int) -> Waiting:
    machine, wanted = thread.machine, read_mask(thread, wanted_at) or 0
    deadline = machine.monotonic() + thread.read_ns(timeout) if timeout else None
    while not thread.signal_state().pending & wanted:
        if takes_signal(thread):
            return RESTART_UNLESS_HANDLED
        if deadline is not None and machine.monotonic() >= deadline:
            return -errno.EAGAIN
        machine.scheduler.block(thread, deadline)
        yield
    return None


@handles("signalfd", "signalfd4")
def make_signal_file(thread: Thread, fd: int, mask: int, size: int, flags: int, *_: int) -> Result:
    file = SignalFile(thread.machine) if signed(fd) == -1 else describe(thread, signed(fd))
    if not isinstance(file, SignalFile):
        return -errno.EINVAL
    file.mask = read_mask(thread, mask) or 0
    if signed(fd) != -1:
        return signed(fd)
    fd = file.hand_over(thread, flags if thread.number == NUMBERS["signalfd4"] else 0)
    thread.process.signal_files.append(file)
    pending = thread.signal_state().pending & file.mask
    for number in [one for one in range(1, signal.SIGRTMAX + 1) if pending & bit(one)]:
        _queue_in_file(thread.process, number, 0)
    return fd
