"""The pages of a file whose writeback has failed.

Linux marks such a page clean and keeps it in the cache. Its new bytes stay readable until it is evicted, but no later
sync writes them, unless the program makes the page dirty again.

Sources:

* Linux's VFS documentation, "Handling errors during writeback": every descriptor that was open gets the error once, and
  its next sync succeeds.
* Rebello et al., "Can Applications Recover from fsync Failures?" (USENIX ATC 2020), and its CuttleFS
  (https://github.com/WiscADSL/cuttlefs): ext4 in ordered mode and xfs behave as above. Not modelled: btrfs reverts to
  the old content at once, and ext4 with ``data=journal`` reports the error one sync late.
* Linux 5.19, "iomap: don't invalidate folios after writeback errors": before that version, xfs dropped the pages at
  once. The model drops them no sooner than at the last close.
"""

from harness.backends.disk_model.ranges import PAGE
from harness.backends.disk_model.unsynced import END_OF_FILE, Change, restore


class FailedPages(dict[int, list[Change]]):
    """The offset of a page -> the writes to it that the disk lacks, the oldest first."""

    __slots__ = ()

    def add(self, write: Change) -> None:
        for page in _pages(write.offset, write.end):
            part = write.part(max(page, write.offset), min(page + PAGE, write.end))
            self.setdefault(page, []).append(part)

    def overlaps(self, start: int, end: int) -> bool:
        writes = (write for page in _pages(start, end) for write in self.get(page, ()))
        return any(write.offset < end and start < write.end for write in writes)

    def take(self, start: int, end: int) -> list[Change]:
        """Remove the pages that overlap these bytes, and return their failed writes."""
        return [write for page in _pages(start, end) for write in self.pop(page, ())]

    def evict(self, fd: int, start: int = 0, end: int = END_OF_FILE) -> None:
        """Give the pages that lie wholly between ``start`` and ``end`` the bytes that they have on the disk."""
        for page in [page for page in self if start <= page <= end - PAGE]:
            for write in reversed(self.pop(page)):
                restore(fd, write, write.offset, write.end)


def _pages(start: int, end: int) -> range:
    return range(start - start % PAGE, end, PAGE)
