"""Exit, exec, waiting for children, scheduling, and blocking calls that are simply retried in the kernel."""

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
_SET_DEATH_SIGNAL = 1
_GET_DEATH_SIGNAL = 2
_SET_SECCOMP = 22
_SET_TSC = 26

_NEW_PID_OR_NETWORK = 0x60000000
_NEW_TIME = 0x80
_UNTRACED = 0x800000

_CHILD_TIMES_IN_SIGINFO = 32
_NICE_ZERO = 20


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
    for child in [one for one in machine.processes if one.parent is process]:
        if child.threads:
            adopter = int(child.threads[0].proc_file("stat").rpartition(b")")[2].split()[1])  # a subreaper, or init
            child.parent = next((one for one in machine.processes if one.pid == adopter), None)
            child.signal_files += process.signal_files  # a daemon may open a signalfd before it forks
        if child.parent_death_signal:
            send_signal(child, child.parent_death_signal)


def _stopped_or_continued(thread: Thread, pid: int, options: int) -> Process | None:
    """Return a child with an unreported stop or continue. ``pid`` selects the children as in waitpid(2)."""
    changed = (one for one in thread.machine.processes if one.parent is thread.process and one.unreported[0] & options)
    return next((child for child in changed if pid in (-1, child.pid, -os.getpgid(child.pid))), None)


@handles("wait4", "waitid")
def wait_for_child(thread: Thread, a: int, b: int, c: int, d: int, e: int, _: int) -> Waiting:
    if thread.number == NUMBERS["wait4"]:
        pid = signed(a)
        options = c
        info = 0
        usage = d
    else:
        pid = {os.P_ALL: -1, os.P_PID: signed(b), os.P_PGID: -signed(b)}.get(a, 0)
        options = d
        info = c
        usage = e
    if child := _stopped_or_continued(thread, pid, options):
        stopped = child.unreported[0] == os.WUNTRACED
        number = child.unreported[1]
        child.unreported = child.unreported if options & os.WNOWAIT else (0, 0)
        if info:
            code = os.CLD_STOPPED if stopped else os.CLD_CONTINUED
            thread.write(info, struct.pack("i4xi4xi4xi", signal.SIGCHLD, code, child.pid, number))
        elif b and thread.number == NUMBERS["wait4"]:
            thread.write_int(b, number << 8 | 0x7F if stopped else 0xFFFF)
        return child.pid if thread.number == NUMBERS["wait4"] else 0
    result = thread.execute_call()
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
    """Spin locks often yield a fixed number of times before they sleep, and on Linux a thousand yields take a
    millisecond. So the first few yields back off, which ends most waits cheaply, but the following ones take little
    virtual time. The injected clock code also calls this when a thread that polls the clock has used up its time
    slice."""
    machine, words = thread.machine, thread.machine.supervisor.pages.words
    if FIRST_YIELDS <= thread.yield_streak < BOUNDED_YIELDS and words[NOW] < words[SLICE_END]:
        thread.yield_streak += 1
        yield from machine.scheduler.delay(thread, YIELD_NS * (1 + thread.yield_streak // 1024))
    else:
        yield from machine.scheduler.back_off(thread)
    return 0


@handles("prctl", when=When(0, (_SET_DEATH_SIGNAL, _GET_DEATH_SIGNAL, _SET_SECCOMP, _SET_TSC)))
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


@handles("unshare", when=When(0, mask=_NEW_PID_OR_NETWORK | _NEW_TIME))
def unshare(thread: Thread, *_: int) -> Result:
    return refuse(thread, detail="a PID, network or time namespace", error=errno.EPERM)


@handles("clone", when=When(0, mask=_NEW_PID_OR_NETWORK | _UNTRACED))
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
