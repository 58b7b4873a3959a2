"""Timers in virtual time: alarm, setitimer, timer_create and timerfd. ``table.py`` describes handlers.

All are a ``Timer``. They differ in what an expiry does: it sends a signal, or makes a descriptor readable.
"""

import errno
import signal
import struct
import time
from collections.abc import Callable
from functools import partial

from harness.programs.virtual.calls.clocks import ABSOLUTE, counts_processor_time, validate_clock
from harness.programs.virtual.calls.descriptor_lookup import describe
from harness.programs.virtual.calls.signals import send_signal, send_timer_signal
from harness.programs.virtual.calls.table import handles
from harness.programs.virtual.kernel.clock import WALL_CLOCKS
from harness.programs.virtual.kernel.descriptors import Result, total
from harness.programs.virtual.kernel.emulated import Queue
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.tracee import Spans, Thread, Waiting, signed, unsigned

MIN_INTERVAL_NS = 50_000
"""A periodic timer fires at most this often, and then reports several periods at once."""
_CANCEL_ON_SET = 2
_SIGEVENT = struct.Struct("qiii")
"""struct sigevent: the value to pass, the signal, whom to notify, and a thread id."""
_NOTIFY_PROCESS = 0
_NOTIFY_NONE = 1
_NOTIFY_THREAD = 4
_VALUE_AT = 16
"""A struct itimerspec or itimerval holds the interval, and at this offset the time to the next expiry."""


class Timer:
    """A timer that calls ``expire`` with the number of elapsed periods.

    It is cancelled once ``alive()`` returns false.
    """

    def __init__(
        self, machine: Machine, clock: int, expire: Callable[[int], object], alive: Callable[[], object]
    ) -> None:
        validate_clock(clock)
        self.machine = machine
        self.clock = clock
        self.expire = expire
        self.alive = alive
        self.deadline = 0
        """The clock's reading at the next expiry. As in Linux, 0 means that the timer is disarmed."""
        self.interval_ns = 0
        self.overruns = 0
        self._generation = 0
        """The scheduler cannot cancel a callback, so those of earlier generations do nothing."""
        self.follows_wall = False
        """Whether ``deadline`` is on the wall clock rather than the monotonic clock."""
        self.on_jump: Callable[[], None] | None = None
        """Called if a fault moves the wall clock while the timer is armed."""

    def _now_ns(self) -> int:
        return self.machine.wall() if self.follows_wall else self.machine.monotonic()

    def set(self, value_ns: int, interval_ns: int, absolute: bool = False) -> None:
        self.follows_wall = absolute and signed(self.clock) in WALL_CLOCKS
        self.interval_ns = interval_ns
        self.deadline = value_ns
        if value_ns and not absolute:
            self.deadline += self._now_ns()
        self._schedule()

    def _schedule(self, earliest_ns: int = 0) -> None:
        """Replace the pending ``_check`` by one at the deadline. A clock fault moves that moment, so watch for one."""
        self._generation += 1
        self.machine.clock_watchers.pop(self, None)
        if self.deadline and not counts_processor_time(self.clock):
            self.machine.clock_watchers[self] = partial(self._clock_changed, self.machine.clock.wall_offset_ns)
            due_ns = max(self.machine.clock.time_of_reading(self.deadline, self.follows_wall), earliest_ns)
            self.machine.scheduler.at(due_ns, self._check, self._generation)

    def _clock_changed(self, offset_before_ns: int) -> None:
        if self.on_jump is not None and self.machine.clock.wall_offset_ns != offset_before_ns:
            self.on_jump()
        self._schedule()

    def _check(self, generation: int) -> None:
        if generation != self._generation:
            return
        if not self.alive():
            self.deadline = 0
        elif (late_ns := self._now_ns() - self.deadline) >= 0:
            if self.interval_ns:
                periods = 1 + late_ns // self.interval_ns
                self.deadline += periods * self.interval_ns
            else:
                periods = 1
                self.deadline = 0
            self.expire(periods)
        self._schedule(self.machine.scheduler.now + MIN_INTERVAL_NS)

    def remaining_ns(self) -> int:
        """An armed timer reports at least a microsecond, because zero would mean that it is disarmed."""
        return max(1000, self.deadline - self._now_ns()) if self.deadline else 0

    def exchange(self, thread: Thread, new: int, old: int, flags: int = 0, unit_ns: int = 1) -> int:
        """Write the current setting to the address ``old``, and apply the one at ``new``. Either address may be 0."""
        value_ns = interval_ns = 0
        if new:  # read it first, because both may be the same buffer
            value_ns = thread.read_ns(new + _VALUE_AT, unit_ns)
            interval_ns = thread.read_ns(new, unit_ns)
        if old:
            thread.write_ns(old, self.interval_ns, unit_ns)
            thread.write_ns(old + _VALUE_AT, self.remaining_ns(), unit_ns)
        if new:
            self.set(value_ns, interval_ns, absolute=bool(flags & ABSOLUTE))
        return 0


def _interval_timer(thread: Thread, which: int) -> Timer:
    """Return the process's setitimer(2) timer.

    CPU-time timers never expire, because computing takes no virtual time.
    """
    process = thread.process
    which = signed(which)
    if which not in (signal.ITIMER_REAL, signal.ITIMER_VIRTUAL, signal.ITIMER_PROF):
        raise OSError(errno.EINVAL, "no such timer")
    if which not in process.interval_timers:
        clock = time.CLOCK_MONOTONIC if which == signal.ITIMER_REAL else time.CLOCK_PROCESS_CPUTIME_ID
        process.interval_timers[which] = Timer(
            thread.machine, clock, expire=lambda _: send_signal(process, signal.SIGALRM), alive=lambda: process.threads
        )
    timer: Timer = process.interval_timers[which]
    return timer


@handles("alarm")
def alarm(thread: Thread, seconds: int, *_: int) -> Result:
    timer = _interval_timer(thread, signal.ITIMER_REAL)
    remaining_s = max(1, round(timer.remaining_ns() / 10**9)) if timer.deadline else 0
    timer.set(unsigned(seconds) * 10**9, interval_ns=0)
    return remaining_s


@handles("setitimer")
def set_interval_timer(thread: Thread, which: int, new: int, old: int, *_: int) -> Result:
    return _interval_timer(thread, which).exchange(thread, new, old, unit_ns=1000)


@handles("timer_create")
def create_timer(thread: Thread, clock: int, event: int, id_at: int, *_: int) -> Result:
    process = thread.process
    id_ = max(process.timers, default=-1) + 1
    if event:
        value, number, notify, tid = _SIGEVENT.unpack(thread.read(event, _SIGEVENT.size))
    else:  # the defaults of timer_create(2)
        value = id_
        number = signal.SIGALRM
        notify = _NOTIFY_PROCESS
        tid = 0
    if notify != _NOTIFY_NONE and not 0 < number <= signal.SIGRTMAX:
        return -errno.EINVAL

    def expire(periods: int) -> None:
        """Count each period that gets no signal of its own as an overrun."""
        if notify == _NOTIFY_NONE:
            return
        if send_timer_signal(process, number, tid if notify == _NOTIFY_THREAD else 0, id_, value):
            timer.overruns = periods - 1
        else:
            timer.overruns += periods

    timer: Timer = Timer(thread.machine, clock, expire, alive=lambda: process.timers.get(id_) is timer)
    process.timers[id_] = timer
    thread.write_int(id_at, id_)
    return 0


@handles("timer_settime")
def set_timer(thread: Thread, id_: int, flags: int, new: int, old: int, *_: int) -> Result:
    timer = thread.process.timers.get(signed(id_))
    return -errno.EINVAL if timer is None else timer.exchange(thread, new, old, flags)


@handles("timer_getoverrun")
def get_overrun(thread: Thread, id_: int, *_: int) -> Result:
    timer = thread.process.timers.get(signed(id_))
    return -errno.EINVAL if timer is None else min(timer.overruns, 2**31 - 1)


@handles("timer_delete")
def delete_timer(thread: Thread, id_: int, *_: int) -> Result:
    if thread.process.timers.pop(signed(id_), None):
        return 0
    return -errno.EINVAL


class TimerFile(Queue):
    """A timerfd. Each item is a number of elapsed periods, or None for a clock jump under TFD_TIMER_CANCEL_ON_SET."""

    def __init__(self, machine: Machine, clock: int) -> None:
        super().__init__(machine)
        self.timer = Timer(machine, clock, expire=self.put, alive=lambda: self.end is not None)

    def read(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Waiting:
        if total(spans) < 8:
            return -errno.EINVAL
        error = yield from self.until_item(thread, fd, flags=0)
        if error is not None:
            return error
        periods = list(self.items)
        self.clear(thread, fd)
        if None in periods:
            return -errno.ECANCELED
        return thread.scatter(spans, struct.pack("Q", sum(periods)))


@handles("timerfd_create")
def create_timer_file(thread: Thread, clock: int, flags: int, *_: int) -> Result:
    return TimerFile(thread.machine, clock).install(thread, flags)


@handles("timerfd_settime")
def set_timer_file(thread: Thread, fd: int, flags: int, new: int, old: int, *_: int) -> Result:
    file = describe(thread, signed(fd))
    if not isinstance(file, TimerFile):
        return -errno.EINVAL
    if new:
        file.clear(thread, fd)
        cancels = flags & ABSOLUTE and flags & _CANCEL_ON_SET and signed(file.timer.clock) in WALL_CLOCKS
        file.timer.on_jump = partial(file.put, None) if cancels else None
    return file.timer.exchange(thread, new, old, flags)


# -- reading a timer is the same as setting it without a new value


@handles("getitimer")
def get_interval_timer(thread: Thread, which: int, old: int, *_: int) -> Result:
    return set_interval_timer(thread, which, new=0, old=old)


@handles("timer_gettime")
def get_timer(thread: Thread, id_: int, old: int, *_: int) -> Result:
    return set_timer(thread, id_, flags=0, new=0, old=old)


@handles("timerfd_gettime")
def get_timer_file(thread: Thread, fd: int, old: int, *_: int) -> Result:
    return set_timer_file(thread, fd, flags=0, new=0, old=old)
