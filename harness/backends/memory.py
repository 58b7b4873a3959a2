"""In-memory directories for temporary logs.

Each is removed when its run ends or, after a kill, when the next run starts.

A run holds a lock on its directory, which the kernel releases when its last process exits. That identifies the
leftovers of killed runs reliably, even across containers, where process ids mean nothing.
"""

import fcntl
import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

MEMORY = Path("/dev/shm")
PREFIX = "paxos-torture-"
LOCKED = f"{PREFIX}locked-"
"""The prefix of directories that are locked while in use.

Others are not swept, since the first release did not lock them.
"""


@contextmanager
def memory_directory() -> Iterator[Path]:
    """A temporary directory in memory, or on disk if that is not possible.

    Also removes what killed runs left behind.
    """
    base = MEMORY if os.access(MEMORY, os.W_OK) else Path(tempfile.gettempdir())
    _remove_unlocked(base)
    made = Path(tempfile.mkdtemp(prefix=".new-", dir=base))
    lock = os.open(made, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX)
        # Renamed only after locking, so that an unlocked directory of that name is a leftover.
        made = made.rename(base / made.name.replace(".new-", LOCKED))
        yield made
    finally:
        shutil.rmtree(made, ignore_errors=True)
        os.close(lock)


def _remove_unlocked(base: Path) -> None:
    for path in base.glob(f"{LOCKED}*"):
        with suppress(OSError):  # it is in use, belongs to another user, or is already gone
            lock = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                shutil.rmtree(path, ignore_errors=True)
            finally:
                os.close(lock)
