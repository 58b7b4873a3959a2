"""Lets blocking code call the ``async`` methods of a system file and its clients.

Each calling thread gets an event loop in a thread of its own. A client's background tasks, such as keep-alives,
therefore run between its operations, and a coroutine that blocks holds up no other client.
"""

import inspect
import threading
import weakref
from collections.abc import Awaitable
from typing import Any

_local = threading.local()


def awaited(result: Any) -> Any:
    """Return the result of a call, after waiting for it if it is awaitable."""
    if not inspect.isawaitable(result):
        return result
    if not hasattr(_local, "loop"):
        _local.loop = _Loop()
    return _local.loop.run(result)


def event_loop_thread() -> int:
    """The kernel's id of the thread that runs this thread's coroutines, or 0."""
    return int(_local.loop.thread.native_id) if hasattr(_local, "loop") else 0


class _Loop:
    """An event loop that runs until the thread that owns this object ends."""

    def __init__(self) -> None:
        import asyncio  # slow to import, and most systems never need it

        loop = self._loop = asyncio.new_event_loop()
        self._submit = asyncio.run_coroutine_threadsafe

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
        async def wait() -> Any:
            return await awaitable

        return self._submit(wait(), self._loop).result()
