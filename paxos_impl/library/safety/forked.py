"""Runs a function in a forked copy of this process, where it can neither delay this process nor change its objects."""

import gc
import os
import signal
import stat
import traceback
from collections.abc import Callable
from contextlib import suppress
from typing import NoReturn

from paxos_impl.ipc.forking import forking
from paxos_impl.library.descriptors import drop_descriptors, open_descriptors

_PARENT_CHECK_S = 0.2
_READ_BYTES = 1 << 16
_COMPLETE = b"\0complete"


class Forked:
    """Raises OSError, and its subclass ChildProcessError if the child ends without a result."""

    def __init__(self, function: Callable[[], bytes]) -> None:
        parent = os.getpid()
        self._received = b""
        self._reader, writer = os.pipe()
        try:
            with forking():
                self._pid = os.fork()
            if self._pid == 0:
                _run_child(function, writer, parent)
        except OSError:
            os.close(self._reader)
            raise
        finally:
            os.close(writer)

    def poll(self) -> bytes | None:
        """The function's result, or None if it is still running."""
        os.set_blocking(self._reader, False)
        try:
            return self.wait()
        except BlockingIOError:
            return None

    def wait(self) -> bytes:
        while not self._received.endswith(_COMPLETE):
            data = os.read(self._reader, _READ_BYTES)
            if not data:
                raise ChildProcessError("the checking process has died, perhaps for lack of memory")
            self._received += data
        return self._received.removesuffix(_COMPLETE)

    def close(self) -> None:
        os.close(self._reader)
        with suppress(ChildProcessError, ProcessLookupError):  # the application may reap all children itself
            ended, _ = os.waitpid(self._pid, os.WNOHANG)
            if not ended:
                os.kill(self._pid, signal.SIGKILL)
                os.waitpid(self._pid, 0)


def _run_child(function: Callable[[], bytes], writer: int, parent: int) -> NoReturn:
    def exit_if_orphaned(*_: object) -> None:
        if os.getppid() != parent:
            os._exit(1)

    try:
        gc.freeze()  # the parent's garbage is not this process's to finalise
        signal.set_wakeup_fd(-1)
        signal.signal(signal.SIGALRM, exit_if_orphaned)
        signal.setitimer(signal.ITIMER_REAL, _PARENT_CHECK_S, _PARENT_CHECK_S)
        _release_descriptors(writer)
        with os.fdopen(writer, "wb") as pipe:
            pipe.write(function() + _COMPLETE)
    except BrokenPipeError:
        pass  # the parent has ended, or no longer wants the result
    except Exception:
        traceback.print_exc()
    finally:
        os._exit(0)


def _release_descriptors(keep: int) -> None:
    """Let go of the parent's sockets and directory locks, which must end with it. Its code may need regular files."""
    inherited = open_descriptors()
    files = {descriptor for descriptor in inherited if stat.S_ISREG(os.fstat(descriptor.number).st_mode)}
    drop_descriptors(inherited, files, [keep])
