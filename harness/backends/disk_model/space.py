"""The free space of a node's disk. It counts the pages that files occupy, and those that ``fallocate`` has reserved."""

import errno
import os
from collections.abc import Callable, Collection, Iterable

from harness.backends.disk_model.inodes import Inode
from harness.backends.disk_model.ranges import PAGE, gaps, whole_pages
from harness.backends.disk_model.volume import Volume


class Space:
    """The space accounting of one disk of ``size`` bytes. The callback ``inodes`` returns all inodes of the disk."""

    def __init__(self, volume: Volume, size: int, inodes: Callable[[], Iterable[Inode]]) -> None:
        self._volume = volume
        self._inodes = inodes
        self.size = size
        self.credit = 0
        """This many bytes can certainly be written before the space has to be counted again."""
        self.ran_out = False
        """Whether a call has failed or was cut short because of ``size``, and not because of a fault.

        Reset when half of the disk is free.
        """

    def occupied(self) -> int:
        """The bytes in use. Removed files count until their removal is durable."""
        status = os.statvfs(self._volume.store)
        return (status.f_blocks - status.f_bfree) * PAGE

    def free(self) -> int:
        reserved = sum(self.unwritten(inode) for inode in self._inodes() if inode.reserved and inode.links)
        return self.size - self.occupied() - reserved

    def reclaimable(self, still_open: Callable[[], Collection[Inode]]) -> int:
        """The space of removed files that nobody has open."""
        removed = {inode for inode in self._inodes() if inode.undo_links and not inode.links and inode.size}
        closed = removed.difference(still_open()) if removed else ()
        return sum(self._volume.path(inode).stat().st_blocks * 512 for inode in closed)

    def unwritten(self, inode: Inode) -> int:
        """The space that is reserved for a file, and that it does not occupy yet."""
        written = whole_pages(self._volume.written(inode))
        return sum(high - low for part in whole_pages(inode.reserved) for low, high in gaps(written, *part))

    def take(self, inode: Inode | None, start: int, length: int) -> int:
        """Return how many bytes of a write fit on the disk, or raise ENOSPC if none do.

        ``inode`` is None for unnamed files.
        """
        self.credit -= length + 2 * PAGE  # an upper bound: each end of the write may begin a page
        if self.credit >= 0:
            return length
        return self._take_exactly(inode, start, length)

    def _take_exactly(self, inode: Inode | None, start: int, length: int) -> int:
        """Compare the pages that the write adds with the free space, which is slow to count, and renew ``credit``."""
        volume = self._volume
        end = start + length
        missing = whole_pages([(start, end)]) if inode is None else volume.missing_pages(inode, start, end)
        if not volume.full and self.free() < sum(high - low for low, high in missing):
            volume.commit_names()  # frees removed files, as ext4 does before it reports ENOSPC
        free_bytes = 0 if volume.full else max(0, self.free())
        for low, high in missing:
            if high - low > free_bytes:
                if low + free_bytes > start:  # a short write
                    self._record_shortage()
                    return low + free_bytes - start
                if inode is not None:
                    volume.risks.failed(inode)
                raise self.refuse()
            free_bytes -= high - low
        self.credit = free_bytes
        if free_bytes >= self.size // 2:
            self.ran_out = False
        return length

    def refuse(self) -> OSError:
        """Record that a call is refused, and return its error."""
        self._record_shortage()
        return OSError(errno.ENOSPC, "no space left")

    def _record_shortage(self) -> None:
        """A call has failed or was cut short, because of the fault ``volume.full`` or for lack of space."""
        if self._volume.full:
            self._volume.count_refusal()
        else:
            self.ran_out = True
