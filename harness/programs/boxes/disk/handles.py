"""The open file descriptions of one disk, and the writeback errors that each has not reported yet.

As fsync(2) promises, every description that was open when writeback failed gets the error once.
"""

from harness.backends.disk_model.inodes import Inode


class Handles:
    def __init__(self) -> None:
        self._last = 0
        self._open: dict[Inode, set[int]] = {}
        self._pending_errors: set[int] = set()

    def open(self, inode: Inode) -> int:
        """Return a new handle. Handles are never reused."""
        self._last += 1
        self._open.setdefault(inode, set()).add(self._last)
        return self._last

    def close(self, inode: Inode, handle: int) -> bool:
        """Return whether it was the file's last handle. If so, the caller must call ``Volume.evict``."""
        self._pending_errors.discard(handle)
        if inode not in self._open:  # it was opened before a power cut
            return False
        self._open[inode].discard(handle)
        if self._open[inode]:
            return False
        del self._open[inode]
        return True

    def close_all(self) -> None:
        self._open.clear()
        self._pending_errors.clear()

    def writeback_failed(self, inode: Inode) -> None:
        self._pending_errors |= self._open.get(inode, set())

    def take_error(self, handle: int) -> bool:
        """Whether a sync of this description must fail."""
        pending = handle in self._pending_errors
        self._pending_errors.discard(handle)
        return pending
