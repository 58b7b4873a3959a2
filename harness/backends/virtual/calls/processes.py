"""Exit, exec, waiting for children, scheduling, and blocking calls that are simply retried in the kernel.

If a handler returns None or ``UNLOGGED``, the kernel executes the call; see ``table.py``.
"""

import errno
import os
import signal
import struct

from harness.backends.virtual.calls.refusal import refuse
from harness.backends.virtual.calls.signals import send_signal, signal_sent, wake_waiting_parents
from harness.backends.virtual.calls.table import handles
from harness.backends.virtual.descriptors import UNLOGGED, Result
from harness.backends.virtual.injected_code import NOW, SLICE_END
from harness.backends.virtual.limits import check_limits
from harness.backends.virtual.scheduler import YIELD_NS
from harness.backends.virtual.seccomp import When
from harness.backends.virtual.tracee import WOULD_BLOCK, Process, Thread, Waiting, signed
from harness.backends.virtual.waiting import retry_in_kernel, takes_signal
from harness.backends.virtual.x86_64 import NUMBERS

RUSAGE_BYTES = 144
FIRST_YIELDS = 11
BOUNDED_YIELDS = 12_000
"""In a series of yields, those from number ``FIRST_YIELDS`` to this one are short; see ``yield_processor``."""

# Options of prctl
_SET_DEATH_SIGNAL = 1
_GET_DEATH_SIGNAL = 2
_SET_SECCOMP = 22
_SET_TSC = 26

# Flags of clone and unshare
_NEW_PID_OR_NETWORK = 0x60000000
_NEW_TIME = 0x80
_UNTRACED = 0x800000

_CHILD_TIMES_IN_SIGINFO = 32
_NICE_ZERO = 20
_ANY_CHILD = -1

# The status that wait4 reports
_STOPPED = 0x7F
_CONTINUED = 0xFFFF


@handles("exit_group")
def end_process(thread: Thread, *_: int) -> Result:
    supervisor = thread.machine.supervisor
    check_limits(thread.machine)
    supervisor.before_death(thread.process)
    thread.respond(None)
    supervisor.reap(thread.process)


@handles("exit")
def end_thread(thread: Thread, *_: int) -> Result:
    if len(thread.process.threads) == 1:
        end_process(thread)
    else:
        thread.machine.supervisor.end_thread(thread)


@handles("execve", "execveat")
def execute(thread: Thread, *_: int) -> Result:
    """A failed exec is not logged, so that a run does not depend on how many directories PATH has."""
    if thread.machine.disk is not None:
        thread.machine.disk.allow_execution()
    if not thread.machine.supervisor.execute(thread):
        return UNLOGGED
    thread.process.aio_contexts.clear()
    if thread.process.identity is not None:
        thread.process.identity = thread.process.identity.after_exec()
    return 0


def notify_parent_and_children(process: Process) -> None:
    """The process has ended: signal its parent, and record the new parent of each child."""
    machine = process.machine
    parent = process.parent
    if parent is not None and parent.threads:
        signal_sent(parent, signal.SIGCHLD)
    wake_waiting_parents(machine)
    for child in [other for other in machine.processes if other.parent is process]:
        if child.threads:
            adopter = _parent_pid(child)  # a subreaper, or init
            child.parent = next((other for other in machine.processes if other.pid == adopter), None)
            child.signal_files += process.signal_files  # a daemon may open a signalfd before it forks
        if child.parent_death_signal:
            send_signal(child, child.parent_death_signal)


def _parent_pid(process: Process) -> int:
    _, _, after_name = process.threads[0].proc_file("stat").rpartition(b")")
    _state, parent_pid, *_ = after_name.split()
    return int(parent_pid)


def _stopped_or_continued(thread: Thread, pid: int, options: int) -> Process | None:
    """Return a child with an unreported stop or continue. ``pid`` selects the children as in waitpid(2)."""
    for child in thread.machine.processes:
        is_wanted = child.unreported is not None and child.unreported.wait_option & options
        if child.parent is thread.process and is_wanted and pid in (_ANY_CHILD, child.pid, -os.getpgid(child.pid)):
            return child
    return None


def _report_change(thread: Thread, child: Process, options: int, status: int, info: int) -> None:
    """Write a child's stop or continue to the address ``info`` (a siginfo_t) or ``status`` (an int)."""
    assert child.unreported is not None
    signal_number = child.unreported.signal
    stopped = child.unreported.wait_option == os.WUNTRACED
    if not options & os.WNOWAIT:
        child.unreported = None
    if info:
        code = os.CLD_STOPPED if stopped else os.CLD_CONTINUED
        thread.write(info, struct.pack("i4xi4xi4xi", signal.SIGCHLD, code, child.pid, signal_number))
    elif status:
        thread.write_int(status, signal_number << 8 | _STOPPED if stopped else _CONTINUED)


@handles("wait4", "waitid")
def wait_for_child(thread: Thread, *arguments: int) -> Waiting:
    """Stops and continues are simulated, so they are reported here. The kernel reports exits."""
    is_wait4 = thread.syscall == NUMBERS["wait4"]
    if is_wait4:
        id_, status, options, usage, *_ = arguments
        pid = signed(id_)
        info = 0
    else:
        id_type, id_, info, options, usage, *_ = arguments
        pid = {os.P_ALL: _ANY_CHILD, os.P_PID: signed(id_), os.P_PGID: -signed(id_)}.get(id_type, 0)
        status = 0
    child = _stopped_or_continued(thread, pid, options)
    if child:
        _report_change(thread, child, options, status, info)
        return child.pid if is_wait4 else 0
    result = thread.execute_call()
    # Erase the child's processor times, which differ between runs.
    if result >= 0 and usage:
        thread.write(usage, bytes(RUSAGE_BYTES))
    if result >= 0 and info:
        thread.write(info + _CHILD_TIMES_IN_SIGINFO, bytes(16))
    if result in WOULD_BLOCK and not (thread.signalled and takes_signal(thread)):
        thread.yield_streak = 0
        thread.machine.scheduler.block(thread, None)  # a child's exit wakes the thread; the kernel restarts the call
        yield
    return result


@handles("sched_yield")
def yield_processor(thread: Thread, *_: int) -> Waiting:
    """The first few yields back off, which ends most waits cheaply; the following ones take little virtual time.

    Spin locks often yield a fixed number of times before they sleep, and on Linux a thousand yields take a millisecond.
    The injected clock code also calls this when a thread that polls the clock has used up its time slice.
    """
    machine = thread.machine
    words = machine.supervisor.pages.words
    if FIRST_YIELDS <= thread.yield_streak < BOUNDED_YIELDS and words[NOW] < words[SLICE_END]:
        thread.yield_streak += 1
        yield from machine.scheduler.delay(thread, YIELD_NS * (1 + thread.yield_streak // 1024))
    else:
        yield from machine.scheduler.back_off(thread)
    return 0


@handles("prctl", when=When(argument=0, values=(_SET_DEATH_SIGNAL, _GET_DEATH_SIGNAL, _SET_SECCOMP, _SET_TSC)))
def configure(thread: Thread, option: int, value: int, *_: int) -> Result:
    if signed(option) == _SET_DEATH_SIGNAL:
        if not 0 <= value <= signal.SIGRTMAX:
            return -errno.EINVAL
        thread.process.parent_death_signal = value
        return 0
    if signed(option) == _GET_DEATH_SIGNAL:
        thread.write_int(value, thread.process.parent_death_signal)
        return 0
    return refuse(thread, detail="seccomp" if signed(option) == _SET_SECCOMP else "rdtsc", error=errno.EINVAL)


@handles("unshare", when=When(argument=0, mask=_NEW_PID_OR_NETWORK | _NEW_TIME))
def unshare(thread: Thread, *_: int) -> Result:
    return refuse(thread, detail="a PID, network or time namespace", error=errno.EPERM)


@handles("clone", when=When(argument=0, mask=_NEW_PID_OR_NETWORK | _UNTRACED))
def clone(thread: Thread, *_: int) -> Result:
    return refuse(thread, detail="an untraced process, or a PID or network namespace", error=errno.EPERM)


@handles("flock", "semop", "msgsnd", "msgrcv")
def retry(thread: Thread, *_: int) -> Waiting:
    return retry_in_kernel(thread)


@handles("semtimedop")
def retry_with_timeout(thread: Thread, id_: int, operations: int, count: int, timeout: int, *_: int) -> Waiting:
    return retry_in_kernel(thread, thread.read_ns(timeout) if timeout else None)


@handles("getpriority")
def get_priority(thread: Thread, *_: int) -> Result:
    return _NICE_ZERO - thread.process.nice


@handles("setpriority")
def set_priority(thread: Thread, which: int, who: int, nice: int, *_: int) -> Result:
    """The value is stored for getpriority, and has no other effect."""
    if signed(who) in (0, thread.process.pid):
        thread.process.nice = min(max(signed(nice), -20), 19)
    return 0


# The simulation has its own scheduler, so the kernel's policy is constant and changes to it have no effect.
handles("sched_getscheduler")(lambda *_: os.SCHED_OTHER)
handles("sched_setaffinity", "sched_setscheduler", "sched_setparam", "sched_setattr")(lambda *_: 0)
