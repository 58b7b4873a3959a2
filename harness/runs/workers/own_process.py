"""Calls a function in a long-lived child process of the calling thread.

Dask runs tasks in threads, and backends need a main thread. The child is not forked, because Dask's other threads may
hold locks.
"""

import os
import socket
import sys
import threading
import weakref
from collections.abc import Callable
from typing import Any

from harness.runs.workers.pool import call_with_picklable_errors
from harness.runs.workers.worker import Worker, encoded_call, serve

_thread = threading.local()


def call_in_own_process(function: Callable[..., Any], *arguments: Any) -> Any:
    """Returns or raises what the function does.

    Raises WorkerDied if the process dies; the next call starts a new one.
    """
    child: Worker | None = getattr(_thread, "child", None)
    if child is not None and not child.is_alive():
        child.close()
        child = None
    if child is None:
        child = _thread.child = _spawn()
    return child.call(encoded_call(call_with_picklable_errors, function, *arguments))


def _spawn() -> Worker:
    near, far = socket.socketpair()
    far.setblocking(True)
    command = [sys.executable, "-P", "-m", __name__, str(os.getpid())]
    with far:
        pid = os.posix_spawn(command[0], command, os.environ, file_actions=[(os.POSIX_SPAWN_DUP2, far.fileno(), 0)])
    child = Worker(pid, near)
    weakref.finalize(child, near.close)
    return child


def _main() -> None:
    """The socket arrives as standard input, which the functions may use."""
    connection = socket.socket(fileno=os.dup(0))
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    serve(connection, parent=int(sys.argv[1]))


if __name__ == "__main__":
    _main()
