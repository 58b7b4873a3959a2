"""The end of threads and processes, exec, waiting for children, and blocking calls that only the kernel understands."""

from __future__ import annotations

import errno
import os

from harness.backends.virtual.calls.refusal import refuse
from harness.backends.virtual.calls.table import handles
from harness.backends.virtual.descriptors import UNSEEN, Result
from harness.backends.virtual.scheduler import YIELD_NS
from harness.backends.virtual.seccomp import When
from harness.backends.virtual.tracee import WOULD_BLOCK, Thread, Waiting, signed
from harness.backends.virtual.waiting import retry_in_kernel, takes_signal
from harness.backends.virtual.x86_64 import NOW, NUMBERS, SLICE_END

RUSAGE_BYTES = 144
FIRST_YIELDS, BOUNDED_YIELDS = 11, 12_000
_SET_DEATH_SIGNAL, _SET_SECCOMP, _SET_TSC = 1, 22, 26
_NEW_PID_OR_NETWORK, _NEW_TIME, _UNTRACED = 0x60000000, 0x80, 0x800000
_CHILD_TIMES_IN_SIGINFO, _NICE_ZERO = 32, 20


@handles("exit_group")
def end_process(thread: Thread, *_: int) -> Result:
    supervisor = thread.machine.supervisor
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
    """A failure leaves no trace, so that a run does not depend on how long the search of PATH is."""
    if thread.machine.disk is not None:
        thread.machine.disk.allow_execution()
    if not thread.machine.supervisor.execute(thread):
        return UNSEEN
    thread.process.aio_contexts.clear()
    return 0


@handles("wait4", "waitid")
def wait_for_child(thread: Thread, a: int, b: int, c: int, d: int, e: int, _: int) -> Waiting:
    info, usage = (0, d) if thread.number == NUMBERS["wait4"] else (c, e)
    result = thread.perform()
    if result >= 0 and usage:
        thread.write(usage, bytes(RUSAGE_BYTES))
    if result >= 0 and info:
        thread.write(info + _CHILD_TIMES_IN_SIGINFO, bytes(16))
    if result in WOULD_BLOCK and not (thread.signalled and takes_signal(thread)):
        thread.streak = 0
        thread.machine.scheduler.block(thread, None)  # the end of a child wakes it, and the kernel restarts the call
        yield
    return result


@handles("sched_yield")
def give_way(thread: Thread, *_: int) -> Waiting:
    """Locks often yield a fixed number of times before they sleep. On Linux a thousand yields take a millisecond, so after
    the first few, which cover most waits cheaply, they must not take long here either. The clock's code calls this too, for a
    thread that waits for nothing but time."""
    machine, words = thread.machine, thread.machine.supervisor.pages.words
    if FIRST_YIELDS <= thread.streak < BOUNDED_YIELDS and words[NOW] < words[SLICE_END]:
        thread.streak += 1
        yield from machine.scheduler.delay(thread, YIELD_NS * (1 + thread.streak // 1024))
    else:
        yield from machine.scheduler.give_way(thread)
    return 0


@handles("prctl", when=When(0, (_SET_DEATH_SIGNAL, _SET_SECCOMP, _SET_TSC)))
def configure(thread: Thread, option: int, value: int, *_: int) -> Result:
    if signed(option) == _SET_DEATH_SIGNAL:
        thread.process.parent_death_signal = signed(value)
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


@handles("sched_getscheduler")
def tell_policy(thread: Thread, *_: int) -> Result:
    return os.SCHED_OTHER


@handles("getpriority")
def tell_priority(thread: Thread, *_: int) -> Result:
    return _NICE_ZERO


@handles("sched_setaffinity", "sched_setscheduler", "sched_setparam", "sched_setattr", "setpriority")
def ignore(thread: Thread, *_: int) -> Result:
    """The simulation has a scheduler of its own."""
    return 0
