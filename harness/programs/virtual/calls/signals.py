"""Signals. The kernel queues and delivers them; the tracer wakes the thread that should receive one.

A handler returns None to let the kernel execute the call. ``UNLOGGED`` does the same, but the call then takes no
virtual time and stays out of the call log. ``table.py`` describes handlers.
"""

import errno
import os
import signal
import struct

from harness.programs.virtual.calls.descriptor_lookup import describe
from harness.programs.virtual.calls.polling import read_mask
from harness.programs.virtual.calls.table import handles
from harness.programs.virtual.kernel.descriptors import Result
from harness.programs.virtual.kernel.emulated import Queue
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.outside_signals import check_awaited
from harness.programs.virtual.kernel.seccomp import libc
from harness.programs.virtual.kernel.tracee import (
    RESTART_ALWAYS,
    RESTART_UNLESS_HANDLED,
    Process,
    Spans,
    StateChange,
    Thread,
    Waiting,
    bit,
    signed,
)
from harness.programs.virtual.kernel.waiting import announce_signal, sleep_until, takes_signal
from harness.programs.virtual.kernel.x86_64 import NUMBERS

_INFO = struct.Struct("iii4xiiq96x")
"""siginfo_t: number, error, code, sender or timer, user or overrun, value or status."""
_FILE_INFO = struct.Struct("iiiii4xi4xi4xiiq72x")
"""signalfd_siginfo: number, error, code, sender, user, timer, overrun, status, and the value as int and as pointer."""
_FROM_TIMER = -2  # SI_TIMER
_MASK_BYTES = 8


class SignalFile(Queue):
    """Emulates signalfd(2).

    A real signalfd is readable only in the process whose signal is pending, so the tracer cannot poll it. The signals
    stay in the kernel's queue; an item in this queue only means that a signal may be pending.
    """

    mask = 0

    def watch(self, thread: Thread) -> None:
        if self not in thread.process.signal_files:
            thread.process.signal_files.append(self)

    def refresh(self, thread: Thread, fd: int) -> bool:
        """Return whether a signal in ``mask`` is pending for the thread.

        The descriptor is made readable only if so.
        """
        pending = thread.signal_state().pending & self.mask
        check_awaited(thread, pending)
        if not pending:
            self.clear(thread, fd)
        elif not self.items:
            self.put(None)
        return bool(pending)

    def read(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Waiting:
        """Wait for a signal in ``mask``, and then take as many as fit into the first buffer."""
        address, size = spans[0]
        if size < _INFO.size:
            return -errno.EINVAL
        self.watch(thread)
        while not self.refresh(thread, fd):
            error = yield from self.until_item(thread, fd, flags=0)
            if error is not None:
                return error
        if takes_signal(thread):  # another signal's handler must run first
            return RESTART_ALWAYS
        thread.write(address, bytes(_INFO.size))  # a bad address must fail while the call can still be answered
        thread.stop_with(result=0)  # calls can be injected only in a ptrace stop; the true result is set below
        done = 0
        while self.refresh(thread, fd) and done + _INFO.size <= size:
            self._dequeue(thread, address + done)
            done += _INFO.size
        thread.set_result(done)
        return done

    def _dequeue(self, thread: Thread, address: int) -> None:
        """Make the thread take a signal from the kernel's queue, and leave its signalfd_siginfo at ``address``.

        That buffer first holds the arguments of an injected rt_sigtimedwait, and then its siginfo_t.
        """
        thread.write(address, struct.pack("Q16x", self.mask))  # the set, and a timeout of zero
        mask_at = info_at = address
        timeout_at = address + _MASK_BYTES
        call = ("rt_sigtimedwait", mask_at, info_at, timeout_at, _MASK_BYTES)
        thread.inject(thread.machine.supervisor.runner.until_stop, [call])
        number, error, code, first, second, value = _INFO.unpack(thread.read(address, _INFO.size))
        sender = user = timer = overrun = status = 0
        if code == _FROM_TIMER:
            timer, overrun = first, second
        else:
            sender, user = first, second
        if number == signal.SIGCHLD:
            status = signed(value)
            value = 0
        info = _FILE_INFO.pack(number, error, code, sender, user, timer, overrun, status, signed(value), value)
        thread.write(address, info)


def signal_sent(process: Process, number: int, to: Thread | None = None) -> None:
    """The kernel has queued a signal for the process, or for its thread ``to``: wake whoever waits for it."""
    process.signals_sent |= bit(number)
    if number == signal.SIGCONT and process.stopped:
        process.stopped = False
        process.machine.holds.changed()
        report_state(process, os.WCONTINUED, number)
    for file in process.signal_files:
        receiver = to or process.threads[0]
        readable = file.mask & receiver.signal_state().blocked  # a signal that is not blocked is delivered instead
        if readable & bit(number):
            file.put(None)
    announce_signal(process, number, to)


def report_state(process: Process, option: int, number: int) -> None:
    """Record a stop or continue for the parent's wait call.

    The tracer emulates these, so the kernel cannot report them.
    """
    process.unreported = StateChange(option, number)
    wake_waiting_parents(process.machine)


def wake_waiting_parents(machine: Machine) -> None:
    for thread in machine.threads():
        if thread.syscall in (NUMBERS["wait4"], NUMBERS["waitid"]):
            machine.scheduler.wake(thread)


def send_signal(process: Process, number: int) -> None:
    if number == signal.SIGKILL:
        process.machine.supervisor.kill(process)
    elif process.threads:
        os.kill(process.pid, number)
        signal_sent(process, number)


def send_timer_signal(process: Process, number: int, tid: int, timer: int, value: int) -> bool:
    """Send a POSIX timer's signal to thread ``tid`` (0: the process).

    Returns False if the previous one is still pending.
    """
    target = next((thread for thread in process.threads if thread.tid == tid), None)
    if tid and target is None:  # the thread has exited
        return False
    receiver = target or process.threads[0]
    if receiver.signal_state().pending & bit(number):
        return False
    error = overrun = 0
    info = _INFO.pack(number, error, _FROM_TIMER, timer, overrun, value)
    if tid:
        libc.syscall(NUMBERS["rt_tgsigqueueinfo"], process.pid, tid, number, info)
    else:
        libc.syscall(NUMBERS["rt_sigqueueinfo"], process.pid, number, info)
    signal_sent(process, number, target)
    return True


def _send(thread: Thread, targets: list[Process], number: int, to: Thread | None = None) -> Result:
    """Carry out the thread's call, which signals ``targets``, or only their thread ``to``."""
    if not targets:
        return -errno.ESRCH
    if not 0 < number <= signal.SIGRTMAX:  # nothing is sent: 0 only tests whether the target exists
        return None
    if number == signal.SIGKILL:
        for process in sorted(targets, key=lambda target: target is thread.process):  # the caller dies last
            send_signal(process, number)
        return 0
    result = thread.execute_call()
    if result == 0:
        for process in targets:
            signal_sent(process, number, to)
    return result


@handles("kill", "rt_sigqueueinfo")
def kill(thread: Thread, pid: int, number: int, *_: int) -> Result:
    """Only processes of the same node can be signalled; those of other nodes appear not to exist."""
    pid = signed(pid)
    processes = thread.machine.processes
    if pid == -1:  # all processes but the caller
        others = [process for process in processes if process is not thread.process]
        if signed(number):
            for process in others:
                send_signal(process, signed(number))
        return 0 if others else -errno.ESRCH
    if pid == 1:  # the tracer acts as init, which ignores signals
        return 0
    if pid > 0:
        targets = [process for process in processes if _has_id(process, pid)]
    else:
        group = os.getpgid(thread.process.pid) if pid == 0 else -pid
        targets = [process for process in processes if os.getpgid(process.pid) == group]
    if not targets and thread.machine.supervisor.owners.get(abs(pid)) is thread.machine:
        return None  # only the kernel knows whether a zombie is left
    return _send(thread, targets, signed(number))


def _has_id(process: Process, pid: int) -> bool:
    """The id of any thread also names its process."""
    return process.pid == pid or any(thread.tid == pid for thread in process.threads)


@handles("tkill")
def kill_thread(thread: Thread, tid: int, number: int, *_: int) -> Result:
    target = next((other for other in thread.machine.threads() if other.tid == signed(tid)), None)
    if target is None:
        return -errno.ESRCH
    return _send(thread, [target.process], signed(number), target)


@handles("tgkill", "rt_tgsigqueueinfo")
def kill_thread_of_process(thread: Thread, pid: int, tid: int, number: int, *_: int) -> Result:
    return kill_thread(thread, tid, number)


@handles("pidfd_send_signal")
def kill_by_descriptor(thread: Thread, fd: int, number: int, *_: int) -> Result:
    describe(thread, signed(fd))  # raises EBADF unless it is open
    _before, is_pidfd, after_label = thread.proc_file(f"fdinfo/{signed(fd)}").partition(b"Pid:")
    if not is_pidfd:
        return -errno.EBADF
    pid = int(after_label.split()[0])  # -1 once the process is gone
    return kill(thread, pid, number) if pid > 0 else -errno.ESRCH


@handles("pause", "rt_sigsuspend")
def wait_for_signal(thread: Thread, mask_at: int, *_: int) -> Waiting:
    thread.signalled = True  # the new mask may unblock a signal that is already pending
    mask = None if thread.syscall == NUMBERS["pause"] else read_mask(thread, mask_at)
    yield from sleep_until(thread, deadline=None, mask=mask)
    return None


@handles("rt_sigtimedwait")
def take_signal(thread: Thread, wanted_at: int, info: int, timeout: int, *_: int) -> Waiting:
    machine = thread.machine
    wanted = read_mask(thread, wanted_at) or 0
    deadline = machine.monotonic() + thread.read_ns(timeout) if timeout else None
    while not (pending := thread.signal_state().pending & wanted):
        if takes_signal(thread):
            return RESTART_UNLESS_HANDLED
        if deadline is not None and machine.monotonic() >= deadline:
            return -errno.EAGAIN
        machine.scheduler.block(thread, deadline)
        yield
    check_awaited(thread, pending)
    return None


@handles("signalfd", "signalfd4")
def make_signal_file(thread: Thread, fd: int, mask: int, size: int, flags: int, *_: int) -> Result:
    is_new = signed(fd) == -1
    file = SignalFile(thread.machine) if is_new else describe(thread, signed(fd))
    if not isinstance(file, SignalFile):
        return -errno.EINVAL
    file.mask = read_mask(thread, mask) or 0
    flags = flags if thread.syscall == NUMBERS["signalfd4"] else 0
    fd = file.install(thread, flags) if is_new else signed(fd)
    if fd >= 0:
        file.watch(thread)
        file.refresh(thread, fd)
    return fd
