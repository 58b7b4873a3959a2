"""Temporary directories that can be removed after their process was killed.

A process holds a lock on its directory, which the kernel releases when it exits. That identifies leftovers reliably,
even across containers, where process ids mean nothing.
"""

import fcntl
import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from pathlib import Path

PREFIX = "paxos-torture-locked-"
SHARED = (Path("/tmp"), Path("/dev/shm"))
"""Where backends put what needs a short path, or memory."""

_default_parent: ContextVar[Path | None] = ContextVar("default_parent", default=None)
_private_parent: ContextVar[Path | None] = ContextVar("private_parent", default=None)


class TemporaryDirectory:
    """Creates ``path``, and removes what killed processes have left beside it under the same prefix."""

    def __init__(self, parent: Path | None = None, prefix: str = PREFIX) -> None:
        self._lock: int | None = None
        if private := _private_parent.get():
            self.path = Path(tempfile.mkdtemp(dir=private))
            return
        parent = parent or _default_parent.get() or Path(tempfile.gettempdir())
        _remove_unlocked(parent, prefix)
        while self._lock is None:  # another process may take it for a leftover before it is locked
            self.path = Path(tempfile.mkdtemp(prefix=prefix, dir=parent))
            self._lock = _locked(self.path)

    def remove(self) -> None:
        """Idempotent."""
        shutil.rmtree(self.path, ignore_errors=True)
        if self._lock is not None:
            os.close(self._lock)
            self._lock = None

    def __enter__(self) -> Path:
        return self.path

    def __exit__(self, *_: object) -> None:
        self.remove()


@contextmanager
def temporary_directories_below(parent: Path) -> Iterator[None]:
    """Set the default parent for the block, and for the workers that it forks."""
    token = _default_parent.set(parent.absolute())
    try:
        yield
    finally:
        _default_parent.reset(token)


def keep_temporary_directories_in(parent: Path) -> None:
    """For a process in virtual time, whose system calls must not depend on the directories of other processes.

    It then takes no locks and removes no leftovers. Whoever has made ``parent`` removes it.
    """
    _private_parent.set(parent)


def remove_leftovers() -> None:
    """Remove the directories of killed processes from the system's temporary directories."""
    with suppress(OSError):  # no temporary directory is writable
        for parent in {*SHARED, Path(tempfile.gettempdir())}:
            _remove_unlocked(parent, PREFIX)


def _locked(path: Path) -> int | None:
    """A descriptor that holds the directory's lock; None if the directory is gone."""
    try:
        lock = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    except FileNotFoundError:
        return None
    with suppress(OSError):  # some network file systems have no locks
        fcntl.flock(lock, fcntl.LOCK_EX)
    if path.exists():
        return lock
    os.close(lock)
    return None


def _remove_unlocked(parent: Path, prefix: str) -> None:
    for path in parent.glob(f"{prefix}*"):
        with suppress(OSError):  # it is in use, belongs to another user, or is already gone
            lock = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                shutil.rmtree(path, ignore_errors=True)
            finally:
                os.close(lock)
