"""Decides when the pages of a failed sync leave a node's page cache (``disk_model/failed_pages.py``).

Linux keeps them when the file is closed, so a restarted program reads data that the disk does not have. It drops them
when the program asks it to, and under memory pressure. A plan without ``virtual.cached_failed_pages`` models that
pressure: the pages go when the file's last descriptor is closed.
"""

from collections.abc import Collection

from harness.backends.disk_model.inodes import Inode
from harness.backends.disk_model.volume import Volume


class PageCache:
    def __init__(self, volume: Volume, *, outlives_close: bool) -> None:
        self._volume = volume
        self.outlives_close = outlives_close
        self.failed: list[Inode] = []
        """Files whose writeback has failed, and which may still be open."""
        self.bypassed: set[Inode] = set()
        """Files that were written with O_DIRECT, whose data the cache never had."""
        self._closed: dict[Inode, None] = {}
        """Files that have kept their failed pages beyond their last close."""

    @property
    def may_have_failed_pages(self) -> bool:
        return bool(self.failed or self._closed)

    def evict_closed_files(self, still_open: Collection[Inode]) -> None:
        """Handle the ``failed`` files that nobody has open. Those that are evicted have their on-disk size again."""
        for inode in self.failed:
            if not inode.links or inode in still_open:
                continue
            if self.outlives_close and inode not in self.bypassed:
                self._closed[inode] = None
            else:
                self._volume.evict(inode)
        self.failed = [inode for inode in self.failed if inode in still_open]

    def paths_never_stored(self) -> list[str]:
        """The files that were closed after a failed sync, and still show data that the disk lacks."""
        return [inode.relative_path() for inode in self._closed if inode.links and inode.failed_pages]

    def clear(self) -> None:
        self.failed.clear()
        self.bypassed.clear()
        self._closed.clear()
