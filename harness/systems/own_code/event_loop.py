"""Lets blocking code call the ``async`` functions of a user. Only ``calls.py`` uses it for that.

Each calling thread gets an event loop in a thread of its own. A client's background tasks, such as keep-alives,
therefore run between its operations, and a coroutine that blocks holds up no other client.
"""

import inspect
import os
import threading
import weakref
from collections.abc import Awaitable
from types import TracebackType
from typing import Any
lazy import asyncio

_local = threading.local()
os.register_at_fork(after_in_child=lambda: vars(_local).clear())  # the child lacks the loop's thread


def awaited(result: Any) -> Any:
    """Return the result of a call, after waiting for it if it is awaitable."""
    if not inspect.isawaitable(result):
        return result
    if not hasattr(_local, "loop"):
        _local.loop = _Loop()
    result = _local.loop.run(result)
    return awaited(result) if inspect.iscoroutine(result) else result


def event_loop_thread() -> int:
    """The kernel's id of the thread that runs this thread's coroutines, or 0."""
    return int(_local.loop.thread.native_id) if hasattr(_local, "loop") else 0


class _Loop:
    """An event loop that runs until the thread that owns this object ends."""

    def __init__(self) -> None:
        loop = self._loop = asyncio.new_event_loop()

        def serve() -> None:
            loop.run_forever()
            tasks = asyncio.all_tasks(loop)
            for task in tasks:
                task.cancel()
            if tasks:
                loop.run_until_complete(asyncio.wait(tasks, timeout=1.0))
            loop.close()

        self.thread = threading.Thread(target=serve, name="event loop", daemon=True)
        self.thread.start()
        weakref.finalize(self, loop.call_soon_threadsafe, loop.stop).atexit = False

    def run(self, awaitable: Awaitable[Any]) -> Any:
        future = asyncio.run_coroutine_threadsafe(_outcome_of(awaitable), self._loop)
        try:
            result, raised = future.result()
        except BaseException as interrupt:
            waits_at = _traceback_of(awaitable)
            future.cancel()
            del _local.loop  # the coroutine may be blocking it
            raise interrupt.with_traceback(waits_at) from None
        if raised is None:
            return result
        try:
            raise raised
        finally:
            del raised, future  # a cycle through the traceback would keep the coroutine's sockets open


async def _outcome_of(awaitable: Awaitable[Any]) -> tuple[Any, BaseException | None]:
    """A ``SystemExit`` that left the task would end the loop, and the caller would wait forever."""
    try:
        return await awaitable, None
    except BaseException as error:
        return None, error


def _traceback_of(awaitable: object) -> TracebackType | None:
    """The lines at which a coroutine waits, and those that it awaits."""
    frame = getattr(awaitable, "cr_frame", None)
    if frame is None:
        return None
    inner = _traceback_of(getattr(awaitable, "cr_await", None))
    return TracebackType(inner, frame, frame.f_lasti, frame.f_lineno)
