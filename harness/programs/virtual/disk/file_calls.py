"""Describes a call on a node's disk before it runs, and says what Linux could do to it.

The rules are those of ext4 and xfs, except that after EIO at a buffered change, those fail the later ones too:

* ENOSPC needs a new block or a new directory entry. An overwrite, a write into preallocated space, a rename over an
  existing name, a truncation and a sync need neither.
* A write is cut short only where a new block begins.
* EIO can hit any change and any sync. A read can fail only if it may have to go to the disk, so not at a dirty page.
"""

from typing import NamedTuple

from harness.backends.disk_model.inodes import Inode
from harness.backends.disk_model.ranges import PAGE
from harness.backends.disk_model.volume import Volume
from nemesis.backend_interface import Evidence
from nemesis.triggers.sites import BEFORE, BEFORE_DIVISIBLE, BEFORE_GROWING


class FileCall(NamedTuple):
    operation: str
    paths: tuple[str, ...]
    inode: Inode | None = None
    offset: int = 0
    length: int = 0
    room: int | None = None
    """How many of its bytes fit on a full disk. None if the call needs no space."""
    short_length: int = 0
    """The length that the call returns as a short write. 0 if it cannot be cut short."""

    def moments(self) -> list[str]:
        """The words with which a trigger can wait for this call."""
        moments = [BEFORE]
        if self.room is not None:
            moments.append(BEFORE_GROWING)
        if self.short_length:
            moments.append(BEFORE_DIVISIBLE)
        return moments

    def ways(self, *, has_unsynced_data: bool) -> list[str]:
        """The keys of ``aim.WAYS`` that fit. ``has_unsynced_data``: whether its file has any before the call."""
        ways = ["eio-once", "eio-onward"]
        if self.operation == "read":  # a crash here leaves what one after the previous step leaves
            return ways
        ways += ["kill", "power-lost"]
        if self.room is not None:
            ways += ["enospc-once", "enospc-onward"]
        if self.short_length:
            ways.append("short-write")
        if self.operation != "sync" or has_unsynced_data:
            ways.append("power-torn")
        if self.operation == "write" or has_unsynced_data:
            ways += ["power-garbled", "power-scattered"]
        if has_unsynced_data:
            ways.append("power-reordered")
        return ways

    def evidence(self) -> Evidence:
        evidence: Evidence = {"operation": self.operation, "paths": list(self.paths)}
        if self.length:
            evidence |= {"offset": self.offset, "bytes": self.length}
        return evidence


def on_file(operation: str, inode: Inode, offset: int = 0, length: int = 0) -> FileCall:
    return FileCall(operation, (inode.relative_path(),), inode, offset, length)


def write(volume: Volume, inode: Inode, offset: int, length: int) -> FileCall:
    call = on_file("write", inode, offset, length)
    missing = volume.missing_pages(inode, offset, offset + length)
    if not missing:
        return call
    new_blocks = [start for low, high in missing for start in range(low, high, PAGE)]
    cuts = [start - offset for start in new_blocks if start > offset]
    short_length = cuts[len(cuts) // 2] if cuts else 0
    return call._replace(room=max(0, new_blocks[0] - offset), short_length=short_length)


def allocation(volume: Volume, inode: Inode, offset: int, length: int, *, frees: bool) -> FileCall:
    needs_space = not frees and volume.missing_pages(inode, offset, offset + length)
    return on_file("allocate", inode, offset, length)._replace(room=0 if needs_space else None)


def read(inode: Inode, offset: int, length: int) -> FileCall | None:
    """None if the read cannot fail."""
    if not 0 <= offset < inode.size or length <= 0:
        return None
    page = offset - offset % PAGE
    is_dirty = any(change.offset < page + PAGE and page < change.end for change in inode.unsynced if change.length)
    if is_dirty or inode.failed_pages.overlaps(page, page + PAGE):
        return None
    return on_file("read", inode, offset, length)
