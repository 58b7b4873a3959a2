"""System calls that read a node's clocks, and that sleep. ``table.py`` describes handlers.

Most programs read the clock without a system call; see ``kernel/clock.py``.
"""

import errno
import struct
import time

from harness.programs.virtual.calls.table import handles
from harness.programs.virtual.kernel.clock import WALL_CLOCKS
from harness.programs.virtual.kernel.descriptors import Result
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.scheduler import CALL_NS
from harness.programs.virtual.kernel.tracee import Thread, Waiting, signed
from harness.programs.virtual.kernel.waiting import TIMED_OUT, sleep_until
from harness.programs.virtual.kernel.x86_64 import NUMBERS

SLACK_NS = 50_000
MAX_SLACK_NS = 10_000_000
"""Extra time added to each sleep.

It is Linux's timer slack, growing to the maximum for a thread that polls with short sleeps.
"""
SHORT_SLEEP_NS = 1_000_000
SLEEPS_BEFORE_POLLING = 2
"""A thread counts as polling after more than this many short sleeps in a row."""
_MAX_DOUBLINGS = 10
ABSOLUTE = 1  # TIMER_ABSTIME
_TIMEX = struct.Struct("72x3q112x")
"""struct timex, all zero except for the seconds, the microseconds and the length of a tick."""
_TICK_US = 10_000


def processor_ns(machine: Machine) -> int:
    """Return the simulated CPU time.

    Computing takes no virtual time, so this is derived from the node's system call count.
    """
    return machine.usage.calls * CALL_NS


def counts_processor_time(clock: int) -> bool:
    """A negative id names the processor time of a given process or thread."""
    return signed(clock) < 0 or signed(clock) in (time.CLOCK_PROCESS_CPUTIME_ID, time.CLOCK_THREAD_CPUTIME_ID)


def validate_clock(clock: int) -> None:
    if signed(clock) > max(WALL_CLOCKS):
        raise OSError(errno.EINVAL, "no such clock")


def _reading(machine: Machine, clock: int) -> int:
    """Return the current value of a clock. Raises OSError for an unknown clock id."""
    validate_clock(clock)
    if counts_processor_time(clock):
        return processor_ns(machine)
    return machine.wall() if signed(clock) in WALL_CLOCKS else machine.monotonic()


@handles("clock_gettime")
def read_clock(thread: Thread, clock: int, address: int, *_: int) -> Result:
    thread.write_ns(address, _reading(thread.machine, clock))
    return 0


@handles("clock_getres")
def read_resolution(thread: Thread, clock: int, address: int, *_: int) -> Result:
    if address:
        thread.write_ns(address, 1)
    return 0


@handles("gettimeofday")
def read_time_of_day(thread: Thread, address: int, *_: int) -> Result:
    if address:
        thread.write_ns(address, thread.machine.wall(), unit_ns=1000)
    return 0


@handles("time")
def read_seconds(thread: Thread, address: int, *_: int) -> Result:
    seconds = thread.machine.wall() // 10**9
    if address:
        thread.write(address, struct.pack("q", seconds))
    return seconds


@handles("settimeofday", "clock_settime")
def set_clock(thread: Thread, *_: int) -> Result:
    return -errno.EPERM


@handles("adjtimex", "clock_adjtime")
def adjust_clock(thread: Thread, first: int, second: int, *_: int) -> Result:
    """Programs may only read the status, which is always "synchronized, without error"."""
    address = first if thread.syscall == NUMBERS["adjtimex"] else second
    if thread.read_int(address):
        return -errno.EPERM
    seconds, microseconds = divmod(thread.machine.wall() // 1000, 10**6)
    thread.write(address, _TIMEX.pack(seconds, microseconds, _TICK_US))
    return 0


@handles("nanosleep")
def sleep(thread: Thread, duration: int, remaining: int, *_: int) -> Waiting:
    machine = thread.machine
    duration_ns = thread.read_ns(duration)
    thread.short_sleeps = thread.short_sleeps + 1 if duration_ns < SHORT_SLEEP_NS else 0
    deadline = machine.monotonic() + duration_ns
    if thread.short_sleeps > SLEEPS_BEFORE_POLLING and not thread.signalled:
        # Polling would cost a traced call every few microseconds, so oversleep, for twice as long each time.
        # A signal or ``end_short_sleeps`` ends this early; the wait below still ensures the requested duration.
        slack_ns = min(SLACK_NS << min(thread.short_sleeps, _MAX_DOUBLINGS), MAX_SLACK_NS)
        machine.scheduler.block(thread, deadline + slack_ns)
        yield
    if (yield from sleep_until(thread, deadline + SLACK_NS)) == TIMED_OUT:
        return 0
    if remaining:
        thread.write_ns(remaining, deadline - thread.machine.monotonic())
    return -errno.EINTR


@handles("clock_nanosleep")
def sleep_on_clock(thread: Thread, clock: int, flags: int, time: int, remaining: int, *_: int) -> Waiting:
    validate_clock(clock)
    if not flags & ABSOLUTE:
        return (yield from sleep(thread, time, remaining))
    outcome = yield from sleep_until(thread, thread.read_ns(time) + SLACK_NS, signed(clock) in WALL_CLOCKS)
    return 0 if outcome == TIMED_OUT else -errno.EINTR
