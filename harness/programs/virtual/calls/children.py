"""Parents and children: wait4, waitid, and the signals that an exit sends.

The kernel reports a child's exit. Stops and continues are simulated (``Process.unreported``), so the tracer reports
those itself. ``table.py`` describes handlers. A parameter that ends in ``_at`` is an address, and may be null.
"""

import os
import signal
import struct

from harness.programs.virtual.calls.signals import send_signal, signal_sent, wake_waiting_parents
from harness.programs.virtual.calls.table import handles
from harness.programs.virtual.kernel.tracee import WOULD_BLOCK, Process, StateChange, Thread, Waiting, signed
from harness.programs.virtual.kernel.visible_ids import visible_user
from harness.programs.virtual.kernel.waiting import takes_signal

RUSAGE_BYTES = 144
_CHILD_INFO = struct.Struct("i4xi4xiIi")
"""The start of a siginfo_t: SIGCHLD, what has happened, the child's id and user, and the signal that caused it."""
_CHILD_TIMES_OFFSET = 32
_CHILD_TIMES_BYTES = 16
"""The child's user and system time in that siginfo_t."""
_ANY_CHILD = -1
_NO_CHILD = 0

# The status that wait4 reports
_STOPPED = 0x7F  # the next byte holds the signal
_CONTINUED = 0xFFFF


@handles("wait4")
def wait_for_status(thread: Thread, pid: int, status_at: int, options: int, usage_at: int, *_: int) -> Waiting:
    child = _stopped_or_continued(thread, signed(pid), options)
    if child is None:
        return (yield from _wait_for_exit(thread, usage_at))
    change = _take_change(child, options)
    if status_at:
        stopped = change.wait_option == os.WUNTRACED
        thread.write_int(status_at, (change.signal << 8 | _STOPPED) if stopped else _CONTINUED)
    return child.pid


@handles("waitid")
def wait_for_info(thread: Thread, id_type: int, id_: int, info_at: int, options: int, usage_at: int, _: int) -> Waiting:
    as_in_wait4 = {os.P_ALL: _ANY_CHILD, os.P_PID: signed(id_), os.P_PGID: -signed(id_)}
    child = _stopped_or_continued(thread, as_in_wait4.get(id_type, _NO_CHILD), options)
    if child is None:
        return (yield from _wait_for_exit(thread, usage_at, info_at))
    change = _take_change(child, options)
    if info_at:
        code = os.CLD_STOPPED if change.wait_option == os.WUNTRACED else os.CLD_CONTINUED
        user = visible_user(thread, child)
        thread.write(info_at, _CHILD_INFO.pack(signal.SIGCHLD, code, child.pid, user, change.signal))
    return 0


def _stopped_or_continued(thread: Thread, pid: int, options: int) -> Process | None:
    """Return a child with an unreported change that ``options`` asks for. A negated ``pid`` names a process group."""
    for child in thread.machine.processes:
        is_wanted = child.unreported is not None and child.unreported.wait_option & options
        if child.parent is thread.process and is_wanted and pid in (_ANY_CHILD, child.pid, -os.getpgid(child.pid)):
            return child
    return None


def _take_change(child: Process, options: int) -> StateChange:
    change = child.unreported
    assert change is not None
    if not options & os.WNOWAIT:
        child.unreported = None
    return change


def _wait_for_exit(thread: Thread, usage_at: int, info_at: int = 0) -> Waiting:
    """Try the call in the kernel. If it would block, sleep until a child changes; the kernel then restarts the call."""
    result = thread.execute_call()
    if result >= 0:  # erase the child's processor times, which differ between runs
        if usage_at:
            thread.write(usage_at, bytes(RUSAGE_BYTES))
        if info_at:
            thread.write(info_at + _CHILD_TIMES_OFFSET, bytes(_CHILD_TIMES_BYTES))
    elif result in WOULD_BLOCK and not (thread.signalled and takes_signal(thread)):
        thread.yield_streak = 0
        thread.machine.scheduler.block(thread, deadline=None)
        yield
    return result


def notify_parent_and_children(process: Process) -> None:
    """The process has ended: signal its parent, and record the new parent of each child."""
    machine = process.machine
    parent = process.parent
    if parent is not None and parent.threads:
        signal_sent(parent, signal.SIGCHLD)
    wake_waiting_parents(machine)
    for child in [other for other in machine.processes if other.parent is process]:
        if child.threads:
            adopter = child.threads[0].stat().parent_pid  # a subreaper, or init
            child.parent = next((other for other in machine.processes if other.pid == adopter), None)
            child.signal_files += process.signal_files  # a daemon may open a signalfd before it forks
        if child.parent_death_signal:
            send_signal(child, child.parent_death_signal)
