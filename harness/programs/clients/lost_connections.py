"""Tells whether a client's exception stands for a lost connection, whatever its class.

In virtual time the kernel knows what became of the request. Elsewhere, and for a request that another thread has sent,
only the exceptions that led to this one can show it.
"""

import errno
import threading
from collections.abc import Callable, Iterator
from enum import IntEnum

from harness.systems.own_code.event_loop import event_loop_thread

_LOSSES = (ConnectionError, TimeoutError, EOFError)
_NO_ROUTE = (errno.EHOSTUNREACH, errno.ENETUNREACH, errno.EHOSTDOWN)


class Fate(IntEnum):
    """The outcome of the latest request of some threads."""

    UNKNOWN = 0
    ANSWERED = 1
    LOST = 2


_ask_kernel: Callable[[int, int], Fate] | None = None


def connect(ask_kernel: Callable[[int, int], Fate]) -> None:
    """``ask_kernel`` takes the ids of two threads, of which the second may be 0."""
    global _ask_kernel
    _ask_kernel = ask_kernel


def is_lost_connection(error: BaseException) -> bool:
    """Call this in the thread that has called the client, as soon as it has raised the error."""
    fate = _ask_kernel(threading.get_native_id(), event_loop_thread()) if _ask_kernel else Fate.UNKNOWN
    if fate is Fate.LOST:
        return True
    # A client that retries in an ``except`` block gets a real answer, whose context is the earlier loss.
    return any(map(_is_loss, _chain(error, with_context=fate is Fate.UNKNOWN)))


def stems_from_lost_connection(error: BaseException) -> bool:
    """Go by the exceptions alone, because the client may have raised this one without sending a request."""
    return any(map(_is_loss, _chain(error, with_context=True)))


def _is_loss(error: BaseException) -> bool:
    return isinstance(error, _LOSSES) or (isinstance(error, OSError) and error.errno in _NO_ROUTE)


def _chain(error: BaseException | None, *, with_context: bool) -> Iterator[BaseException]:
    seen = set()
    while error is not None and id(error) not in seen:
        seen.add(id(error))
        yield error
        context = error.__context__ if with_context else None
        error = error.__cause__ or context
