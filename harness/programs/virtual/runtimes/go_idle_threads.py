"""Lets the idle threads of a Go program wake up late when they would find no work.

With several processors, the Go runtime wakes an idle thread whenever a goroutine becomes runnable. Here the waker
usually does all the work itself first, and then waits for the network. The woken thread finds nothing, interrupts that
wait and goes back to sleep, which takes up to four traced calls for each message that a server handles.

So the woken thread does not run while its waker waits for the network. It competes again as soon as the waker runs, so
no race between them is lost. The delay is bounded, because the thread holds a Go processor whose timers may be due.
"""

from types import GeneratorType

from harness.programs.virtual.calls import futexes
from harness.programs.virtual.kernel.descriptors import Result
from harness.programs.virtual.kernel.tracee import Thread, Waiting

MAX_DELAY_NS = 10_000_000
LONGEST_MISSED_NS = 10_000_000
MISSED_SHARE = 0.8
_PRIVATE_WAIT = futexes.WAIT | futexes.PRIVATE


def monitor_misses(thread: Thread, blocked_ns: int) -> bool:
    """Whether the thread is part of a Go program, and can block for this long without waking the monitor (sysmon).

    When the monitor sees a blocked thread, it hands that thread's processor to another one, which takes about five
    traced calls. A real monitor sleeps for up to 10 ms, so it misses many syncs too. It notices all slow ones.
    """
    machine = thread.machine
    if thread.process.monitor is None:
        return False
    return blocked_ns <= LONGEST_MISSED_NS and machine.draw() < MISSED_SHARE


def futex(thread: Thread, address: int, operation: int, value: int, timeout: int, second: int, third: int) -> Result:
    result = futexes.futex(thread, address, operation, value, timeout, second, third)
    # A wait for a lock has another value, and the monitor thread has a timeout.
    is_idle = operation == _PRIVATE_WAIT and not value and not timeout
    if is_idle and type(result) is GeneratorType:
        return _wake_late(thread, result)
    return result


def _wake_late(thread: Thread, wait: Waiting) -> Waiting:
    result = yield from wait
    process, machine = thread.process, thread.machine
    deadline = machine.monotonic() + MAX_DELAY_NS
    while result == 0 and thread.waker is process.poller and not thread.signalled and machine.monotonic() < deadline:
        process.late_threads.append(thread)
        machine.scheduler.block(thread, deadline)
        yield
        process.late_threads.remove(thread)
    return result


def poll_network(thread: Thread, wait: Waiting) -> Waiting:
    """Carry out the runtime's wait for the network, which a thread begins only when it has found no other work."""
    process = thread.process
    process.poller = thread
    result = yield from wait
    process.poller = None
    for late in process.late_threads:
        thread.machine.scheduler.wake(late)
    return result
