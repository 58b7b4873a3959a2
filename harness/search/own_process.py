"""Calls a function in a long-lived child process of the calling thread.

Dask runs tasks in threads of a daemon process. Backends need a main thread, and a daemon may not use
``multiprocessing``.
"""

import contextlib
import os
import pickle
import subprocess
import sys
import threading
from collections.abc import Callable
from typing import Any

from harness.errors import HarnessFault
from harness.search.pool import WorkerDied, call_with_picklable_errors

_thread = threading.local()


def call_in_own_process(function: Callable[..., Any], *arguments: Any) -> Any:
    """Returns or raises what the function does.

    Raises WorkerDied if the process dies; the next call starts a new one.
    """
    child: subprocess.Popen[bytes] | None = getattr(_thread, "child", None)
    if child is not None and child.poll() is not None:
        _close(child)
        child = None
    if child is None:
        command = [sys.executable, "-P", "-m", __name__]
        child = _thread.child = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    assert child.stdin is not None and child.stdout is not None
    try:
        pickle.dump((function, arguments), child.stdin)
        child.stdin.flush()
        returned, value = pickle.load(child.stdout)
    except (EOFError, BrokenPipeError, pickle.UnpicklingError) as error:
        _close(child)
        raise WorkerDied(f"exit code {child.wait()}") from error
    if returned:
        return value
    raise value


def _close(child: subprocess.Popen[bytes]) -> None:
    assert child.stdin is not None and child.stdout is not None
    child.stdout.close()
    with contextlib.suppress(BrokenPipeError):  # a call may still be buffered
        child.stdin.close()


def _serve() -> None:
    """Serve calls until the parent closes the pipe. The pipes are moved off the standard streams, which the functions
    may use."""
    with os.fdopen(os.dup(0), "rb") as calls, os.fdopen(os.dup(1), "wb") as answers, contextlib.suppress(EOFError):
        os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
        os.dup2(2, 1)
        while True:
            function, arguments = pickle.load(calls)
            answers.write(_answer(function, arguments))
            answers.flush()


def _answer(function: Callable[..., Any], arguments: tuple[Any, ...]) -> bytes:
    """Call the function, and pickle whether it returned, with its result or else its exception."""
    try:
        result = call_with_picklable_errors(function, *arguments)
    except Exception as error:
        return pickle.dumps((False, error))
    try:
        return pickle.dumps((True, result))
    except Exception as error:
        return pickle.dumps((False, HarnessFault(f"a worker cannot send its result: {error}")))


if __name__ == "__main__":
    _serve()
