"""``time``, and the parts of ``datetime`` and ``random`` that ask the kernel."""

import _random
import datetime
import errno
import time
from collections.abc import Callable
from types import ModuleType
from typing import Any

from harness.programs.in_process.core.calls import query, system_call
from harness.programs.in_process.core.cpython import set_class_attribute
from harness.programs.in_process.core.interpreter import Active
from harness.programs.in_process.core.threads import POLLS_OF_DECLARED_LOOP, cpu, for_program, leave, os_error
from harness.programs.in_process.stand_ins.building import stand_in
from harness.programs.virtual.kernel.clock import WALL_CLOCKS
from harness.programs.virtual.kernel.injected_code import READ_NS

_PROCESSOR_READ_NS = 10_000
_CLOCKS = range(time.CLOCK_TAI + 1)
_PROCESSOR_CLOCKS = (time.CLOCK_PROCESS_CPUTIME_ID, time.CLOCK_THREAD_CPUTIME_ID)


def _clock(*, is_wall: bool, in_seconds: bool) -> Callable[[], Any]:
    """Programs read their clocks very often, so this inlines ``count_poll`` and ``Machine.monotonic``."""

    def read() -> float:
        thread = cpu.thread
        thread.polls = polls = thread.polls + 1
        if polls >= POLLS_OF_DECLARED_LOOP:
            thread.limit_polling()
        scheduler, clock = thread.scheduler, thread.machine.clock
        scheduler.now = now_ns = scheduler.now + READ_NS
        reading_ns = now_ns + clock.ahead_ns if clock.rate == 1.0 else clock.monotonic(now_ns)
        if is_wall:
            reading_ns += clock.wall_offset_ns
        return reading_ns / 1e9 if in_seconds else reading_ns

    return read


monotonic = _clock(is_wall=False, in_seconds=True)
monotonic_ns: Callable[[], int] = _clock(is_wall=False, in_seconds=False)
time_s = _clock(is_wall=True, in_seconds=True)
time_ns: Callable[[], int] = _clock(is_wall=True, in_seconds=False)


def process_time_ns() -> int:
    """Computing takes no time, so each reading adds some. A loop that waits for processor time then ends."""
    monotonic_ns()
    cpu.thread.process.processor_ns += _PROCESSOR_READ_NS
    return cpu.thread.process.processor_ns


def _read_zone() -> None:
    if Active.interpreter.environment.get(b"TZ", b"UTC") != b"UTC":
        leave("it changes its time zone")


@query
def clock_gettime_ns(clock: int) -> int:
    if clock not in _CLOCKS:
        raise os_error(errno.EINVAL)
    if clock in _PROCESSOR_CLOCKS:
        return process_time_ns()
    return time_ns() if clock in WALL_CLOCKS else monotonic_ns()


@system_call("clock_nanosleep")
def sleep(seconds: float) -> None:
    if seconds < 0:
        raise for_program(ValueError("sleep length must be non-negative"))
    thread = cpu.thread
    deadline = thread.deadline_after(seconds)
    if not seconds:
        thread.count_poll()
    while not thread.is_past(deadline):
        thread.wait(deadline)


def _localtime(seconds: float | None = None) -> time.struct_time:
    return time.localtime(time_s() if seconds is None else seconds)


def time_module() -> ModuleType:
    functions = {
        "monotonic": monotonic,
        "monotonic_ns": monotonic_ns,
        "perf_counter": monotonic,
        "perf_counter_ns": monotonic_ns,
        "time": time_s,
        "time_ns": time_ns,
        "process_time": lambda: process_time_ns() / 1e9,
        "process_time_ns": process_time_ns,
        "thread_time": lambda: process_time_ns() / 1e9,
        "thread_time_ns": process_time_ns,
        "clock_gettime": lambda clock: clock_gettime_ns(clock) / 1e9,
        "clock_gettime_ns": clock_gettime_ns,
        "sleep": sleep,
        "tzset": _read_zone,
        "localtime": _localtime,
        "gmtime": lambda seconds=None: time.gmtime(time_s() if seconds is None else seconds),
        "ctime": lambda seconds=None: time.asctime(_localtime(seconds)),
        "asctime": lambda *moment: time.asctime(*moment or (_localtime(),)),
        "strftime": lambda pattern, *moment: time.strftime(pattern, *moment or (_localtime(),)),
    }
    return stand_in(time, functions, keep="mktime strptime struct_time get_clock_info clock_getres")


def patch_datetime() -> None:
    """Its classes are shared with C code such as pickle, so they are changed in place."""

    def now(class_: Any, tz: datetime.tzinfo | None = None) -> Any:
        return class_.fromtimestamp(time_s(), tz)

    set_class_attribute(datetime.datetime, "now", classmethod(now))
    set_class_attribute(datetime.datetime, "utcnow", classmethod(lambda class_: now(class_)))  # the zone is UTC
    set_class_attribute(datetime.date, "today", classmethod(lambda class_: class_.fromtimestamp(time_s())))


@query
def urandom(size: int, flags: int = 0) -> bytes:
    return cpu.thread.machine.entropy.randbytes(size)


class Random(_random.Random):
    def __init__(self, value: Any = None) -> None:
        self.seed(value)

    def seed(self, value: Any = None) -> None:
        super().seed(cpu.thread.machine.entropy.getrandbits(128) if value is None else value)


def random_module() -> ModuleType:
    return stand_in(_random, {"Random": Random})
