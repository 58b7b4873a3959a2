"""The boundary between a program and the simulation. Every function that a program can call has one of these wrappers.

A mistake in the simulation would look like a bug of the program. So only an OSError, or an exception that was marked
with ``for_program``, gets through. Any other ends the run, and the tracer shows what really happens.

The wrappers run for each call, so they call no other function unless something unusual has happened.
"""

import os
import sys
from collections.abc import Callable
from functools import wraps
from types import FrameType
from typing import Any, NoReturn

from harness.errors import Disturbed
from harness.programs.in_process.core.threads import cpu, end_run, is_backends_frame, leave
from harness.programs.virtual.kernel.scheduler import CALL_NS
from harness.programs.virtual.kernel.x86_64 import NUMBERS
from harness.programs.virtual.messages import Unsupported


def system_call[**Parameters, Result](
    name: str,
) -> Callable[[Callable[Parameters, Result]], Callable[Parameters, Result]]:
    """The function takes virtual time, and is logged as the system call of that name."""
    number = NUMBERS[name]

    def decorate(function: Callable[Parameters, Result]) -> Callable[Parameters, Result]:
        @wraps(function)
        def call(*arguments: Parameters.args, **keywords: Parameters.kwargs) -> Result:
            thread = cpu.thread
            thread.syscall = number
            try:
                result: Any = function(*arguments, **keywords)
                logged = result if type(result) is int else 0
                return result  # type: ignore[no-any-return]
            except BaseException as error:
                _check(error, function)
                logged = _result_of(error)
                raise
            finally:
                scheduler, machine = thread.scheduler, thread.machine
                scheduler.now = now_ns = scheduler.now + CALL_NS
                thread.rows.append((now_ns, machine.number, thread.tid, number, logged))
                machine.usage.calls += 1
                thread.steps_left = steps_left = thread.steps_left - 1
                is_followed = machine.observer is not None or machine.interleaving is not None
                if steps_left < 0 or logged < 0 or scheduler.events or thread.signalled or is_followed:
                    thread.before_return(number, logged)

        return call

    return decorate


def query[**Parameters, Result](function: Callable[Parameters, Result]) -> Callable[Parameters, Result]:
    """The function takes no time, and is not logged."""

    @wraps(function)
    def call(*arguments: Parameters.args, **keywords: Parameters.kwargs) -> Result:
        try:
            return function(*arguments, **keywords)
        except BaseException as error:
            _check(error, function)
            cpu.thread.count_poll()
            raise

    return call


def _result_of(error: BaseException) -> int:
    number = getattr(error, "errno", None)
    return -number if isinstance(number, int) and number > 0 else -1


def _is_in_call(frame: FrameType | None) -> bool:
    """Whether another wrapper lies between the frame and the program."""
    while frame is not None and is_backends_frame(frame):
        if frame.f_globals is globals():
            return True
        frame = frame.f_back
    return False


def _check(error: BaseException, function: Callable[..., Any]) -> None:
    """Return if the program may see the error."""
    if error is cpu.expected:
        if not _is_in_call(sys._getframe(2)):
            cpu.expected = None  # or its traceback would keep the program's objects alive
        return
    if isinstance(error, Disturbed | Unsupported):
        end_run(error)
    if not isinstance(error, OSError):
        leave(f"it calls {function.__name__} in a way that is not simulated: {error!r:.200}")
    if error.errno is not None and error.errno > 0:  # the models have their own wording
        error.strerror = os.strerror(error.errno)
        error.args = (error.errno, error.strerror)


def refusal(name: str) -> Callable[..., NoReturn]:
    def refuse(*_: object, **__: object) -> NoReturn:
        leave(f"it calls {name}")

    refuse.__name__ = refuse.__qualname__ = name.rpartition(".")[2]
    return refuse
