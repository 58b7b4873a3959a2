"""Makes every call into a user's fault, check or hook.

* The code really runs. A coroutine is awaited, and a generator is either exhausted or refused.
* Only an interrupt gets past an ``except Exception``. ``sys.exit()`` and ``pytest.fail()`` do not.
* ``call`` is for code that must not fail. It has a time limit, and any error is the user's, with its file and line.
* ``attempt`` is for the clients' threads, where an exception is an outcome and another thread watches the time.
"""

import inspect
import signal
import threading
from collections.abc import AsyncGenerator, Callable, Iterator
from contextlib import _AsyncGeneratorContextManager, _GeneratorContextManager, contextmanager
from types import AsyncGeneratorType, GeneratorType
from typing import Any

from harness.errors import Interruption, UserError
from harness.systems.own_code.event_loop import awaited
lazy from harness.host import time_limit
lazy from harness.systems.own_code.places import Place, definition_of, place_of

FAULT_LIMIT_S = 10.0
HOOK_LIMIT_S = 60.0
CHECK_LIMIT_S = 60.0
NEAR_DEADLINE_S = 3.0
"""A deadline that is this near, as after Ctrl-C, keeps the process's only timer and so ends the call itself."""
NEVER_RUNS = "contains `yield`, so its body would never run; remove the `yield`"
_INTERRUPTS = (KeyboardInterrupt, Interruption)
_CONTEXT_MANAGERS = (_GeneratorContextManager, _AsyncGeneratorContextManager)
_limited_threads: list[int] = []
_is_watched = False


class Escaped(Exception):
    """Carries what the user's code has raised, if that is no ``Exception``."""

    def __init__(self, raised: BaseException) -> None:
        super().__init__(raised)
        self.raised = raised


class UserCodeError(UserError):
    """The user's code has raised an exception, or has not returned in time."""

    def __init__(self, event: str, place: Place | None, detail: str, raised: BaseException | None = None) -> None:
        super().__init__(event, place, detail)
        self.event = event
        """Continues a sentence about the code, as in "raised KeyError"."""
        self.place = place
        self.detail = detail
        self.raised = raised
        """None if the time was up."""

    def __str__(self) -> str:
        where = f" at {self.place}" if self.place else ""
        return f"{self.event}{where}: {self.detail}".removesuffix(": ")


def call(
    function: Callable[..., Any], /, *arguments: Any, limit_s: float | None, yields: list[Any] | None = None
) -> Any:
    """Like ``attempt``, but within a time limit, unless that is None. Raises UserCodeError."""
    try:
        with _within(limit_s):
            return attempt(_exhausting, function, arguments, yields)
    except time_limit.Hang as hang:
        if limit_s is None:  # the limit of a caller
            raise
        place = place_of(hang) or definition_of(function)
        raise UserCodeError(f"did not return within {limit_s:g} s", place, "") from None
    except Exception as error:
        raised = as_raised(error)
        place = place_of(raised) or definition_of(function)
        raise UserCodeError(f"raised {type(raised).__name__}", place, message_of(raised), raised) from raised


def attempt(function: Callable[..., Any], /, *arguments: Any, yields: list[Any] | None = None) -> Any:
    """Run the function to its end, and return its result. Raises an ``Exception`` or an interrupt.

    A generator's items are appended to ``yields``, which is then the result. Without that list, it is a TypeError.
    """
    try:
        return _finished(awaited(function(*arguments)), yields)
    except (Exception, *_INTERRUPTS):
        raise
    except BaseException as error:
        if isinstance(error, BaseExceptionGroup) and error.subgroup(KeyboardInterrupt):
            raise KeyboardInterrupt from error
        raise Escaped(error) from error


def as_raised(error: BaseException) -> BaseException:
    """What the user's code has raised, given what ``attempt`` or ``call`` has."""
    if isinstance(error, Escaped | UserCodeError) and error.raised is not None:
        return error.raised
    return error


def is_generator_function(function: Any) -> bool:
    return inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function)


def has_time_limit(thread_id: int) -> bool:
    """Whether the thread is in a ``call`` that has a limit of its own."""
    return thread_id in _limited_threads


def leave_time_limits_to_parent() -> None:
    """For a client's process, which the harness watches. Its clock may be virtual, and a timer would change the run."""
    global _is_watched
    _is_watched = True


def _finished(result: Any, yields: list[Any] | None) -> Any:
    if isinstance(result, _CONTEXT_MANAGERS) and yields is None:
        result = result.gen
    if not isinstance(result, GeneratorType | AsyncGeneratorType):
        return result
    if yields is None:
        raise TypeError(f"{result.__qualname__}() {NEVER_RUNS}")
    if isinstance(result, GeneratorType):
        yields.extend(result)
    else:
        awaited(_collect(result, yields))
    return yields


async def _collect(generator: AsyncGenerator[Any], items: list[Any]) -> None:
    async for item in generator:
        items.append(item)  # noqa: PERF401 (keeps those before an exception)


def _exhausting(function: Callable[..., Any], arguments: tuple[Any, ...], yields: list[Any] | None) -> Any:
    """Other iterators, such as a ``map``, run the user's code too. A client's may be a cursor, so ``attempt`` leaves them."""
    result = attempt(function, *arguments, yields=yields)
    if yields is None or not isinstance(result, Iterator):
        return result
    yields.extend(result)
    return yields


@contextmanager
def _within(limit_s: float | None) -> Iterator[None]:
    if limit_s is None or _is_watched or _is_deadline_near():
        yield
        return
    _limited_threads.append(threading.get_ident())
    try:
        with time_limit.time_limit(limit_s):
            yield
    finally:
        _limited_threads.remove(threading.get_ident())


def _is_deadline_near() -> bool:
    left_s, interval_s = signal.getitimer(signal.ITIMER_REAL)
    is_main_thread = threading.current_thread() is threading.main_thread()
    return is_main_thread and 0 < left_s < NEAR_DEADLINE_S and not interval_s


def message_of(error: BaseException) -> str:
    """The exception's ``__str__`` is the user's code too."""
    try:
        return str(attempt(str, error))
    except Exception:
        return ""
