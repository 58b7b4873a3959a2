"""Exit, exec, scheduling, and blocking calls that are simply retried in the kernel.

A handler returns None to let the kernel execute the call. ``UNLOGGED`` does the same, but the call then takes no
virtual time and stays out of the call log. ``table.py`` describes handlers.
"""

import errno
import os
import signal
from contextlib import suppress

from harness.programs.virtual.calls.opened_files import note_open
from harness.programs.virtual.calls.paths import AT_CWD
from harness.programs.virtual.calls.refusal import refuse
from harness.programs.virtual.calls.table import handles
from harness.programs.virtual.kernel.descriptors import UNLOGGED, Result
from harness.programs.virtual.kernel.injected_code import NOW, SLICE_END
from harness.programs.virtual.kernel.limits import check_limits
from harness.programs.virtual.kernel.scheduler import YIELD_NS
from harness.programs.virtual.kernel.seccomp import When
from harness.programs.virtual.kernel.tracee import Thread, Waiting, signed
from harness.programs.virtual.kernel.waiting import retry_in_kernel
from harness.programs.virtual.kernel.x86_64 import NUMBERS

FIRST_YIELDS = 11
BOUNDED_YIELDS = 12_000
"""In a series of yields, those from number ``FIRST_YIELDS`` to this one are short; see ``yield_processor``."""
_YIELDS_PER_STEP = 1024
"""A short yield gets longer by ``YIELD_NS`` after this many."""

# Options of prctl
_SET_DEATH_SIGNAL = 1
_GET_DEATH_SIGNAL = 2
_SET_SECCOMP = 22
_SET_TSC = 26

# Flags of clone and unshare
_NEW_PID_OR_NETWORK = 0x60000000
_NEW_TIME = 0x80
_UNTRACED = 0x800000

_NICE_ZERO = 20
"""The raw getpriority returns this minus the nice value, so that no result looks like an error."""


@handles("exit_group")
def end_process(thread: Thread, *_: int) -> Result:
    supervisor = thread.machine.supervisor
    check_limits(thread.machine)
    supervisor.before_exit(thread)
    thread.respond(None)
    supervisor.reap(thread.process)


@handles("exit")
def end_thread(thread: Thread, *_: int) -> Result:
    if len(thread.process.threads) == 1:
        end_process(thread)
    else:
        thread.machine.supervisor.end_thread(thread)


@handles("execve", "execveat")
def execute(thread: Thread, address: int, *_: int) -> Result:
    """A failed exec is not logged, so that a run does not depend on how many directories PATH has."""
    if thread.syscall == NUMBERS["execve"]:
        with suppress(OSError):  # the kernel reports a bad address
            note_open(thread, AT_CWD, thread.read_path(address))
    if thread.machine.disk is not None:
        thread.machine.disk.allow_execution()
    if not thread.machine.supervisor.execute(thread):
        return UNLOGGED
    thread.process.aio_contexts.clear()
    if thread.process.identity is not None:
        thread.process.identity = thread.process.identity.after_exec()
    return 0


@handles("sched_yield")
def yield_processor(thread: Thread, *_: int) -> Waiting:
    """Delay the thread. A series of yields (``yield_streak``) has three phases:

    1. The delays double, which ends most waits after a few traced calls.
    2. They are short. Spin locks often yield a fixed number of times before they sleep, and on Linux a thousand yields
       take a millisecond.
    3. They are long, because the thread evidently yields until something happens.

    The injected clock code also calls this when a thread that polls the clock has used up its time slice. Such a thread
    waits for time to pass, so it skips the second phase.
    """
    machine = thread.machine
    shared_words = machine.supervisor.pages.words
    polls_clock = shared_words[NOW] >= shared_words[SLICE_END]
    if FIRST_YIELDS <= thread.yield_streak < BOUNDED_YIELDS and not polls_clock:
        thread.yield_streak += 1
        yield from machine.scheduler.delay(thread, YIELD_NS * (1 + thread.yield_streak // _YIELDS_PER_STEP))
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


@handles("sched_getscheduler")
def get_policy(thread: Thread, *_: int) -> Result:
    return os.SCHED_OTHER


@handles("sched_setaffinity", "sched_setscheduler", "sched_setparam", "sched_setattr")
def set_policy(thread: Thread, *_: int) -> Result:
    """These succeed without an effect, because the simulation has its own scheduler."""
    return 0
