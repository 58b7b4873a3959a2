"""A deadline for all waits for workers, however deeply they are nested."""

import math
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from contextvars import ContextVar

_limits: ContextVar[tuple[Callable[[], float], ...]] = ContextVar("limits", default=())


class OutOfTime(BaseException):
    """A deadline has passed. Not an ``Exception``, so that nothing takes it for the failure of a call."""


@contextmanager
def deadline(left_s: Callable[[], float]) -> Iterator[None]:
    """In the block, a ``Pool`` raises OutOfTime once ``left_s()`` is not positive, and then kills its workers."""
    token = _limits.set((*_limits.get(), left_s))
    try:
        yield
    finally:
        _limits.reset(token)


def deadline_in(seconds: float) -> AbstractContextManager[None]:
    """A ``deadline`` that is so far from now. It may be infinite."""
    ends_s = time.monotonic() + seconds
    return deadline(lambda: ends_s - time.monotonic())


def seconds_left() -> float:
    """The time until the nearest deadline; infinite if there is none."""
    return min((left_s() for left_s in _limits.get()), default=math.inf)
