"""The undo log for the contents of a disk's files.

Each file holds its own records, in ``Inode.unsynced``. This module numbers them, bounds their memory, and drops them
when they become durable.
"""

import msgspec

from harness.backends.disk_model import unsynced
from harness.backends.disk_model.inodes import Inode
from harness.backends.disk_model.unsynced import END_OF_FILE, Change

OLD_BYTES_MAX = 256 << 20
"""The limit on overwritten bytes that are kept for undoing, over all files."""
CHANGE_BYTES = 200
"""The memory overhead of one recorded change."""
JOIN_NS = 1_000_000_000
"""Consecutive appends within this time are recorded as one change."""


class Coverage(msgspec.Struct):
    """The changes that a sync makes durable when it ends. They are fixed when the sync begins."""

    files: list[Inode]
    last_change: int
    last_name: int
    """The sequence numbers of the last data change and of the last journal entry that are covered."""
    start: int = 0
    end: int = END_OF_FILE
    """The range of bytes that is covered."""


class SyncedWrite(msgspec.Struct):
    inode: Inode
    start: int
    end: int


class DataLog:
    def __init__(self) -> None:
        self.seq = 0
        """The number of the latest change."""
        self.dirty_files: dict[Inode, None] = {}
        """Files with unsynced changes, the oldest first."""
        self.last_synced_write: SyncedWrite | None = None
        self.written_back = 0
        """How often changes became durable because of ``OLD_BYTES_MAX``."""
        self._seq_at_last_sync = 0
        self._old_bytes = 0

    def record(self, inode: Inode, change: Change) -> None:
        self.dirty_files[inode] = None
        self.seq += 1
        change.number = self.seq
        change.last_name = inode.fdatasync_seq
        inode.unsynced.append(change)
        self._old_bytes += len(change.old) + CHANGE_BYTES
        while self._old_bytes > OLD_BYTES_MAX:
            oldest = next(iter(self.dirty_files))
            older_half = (len(oldest.unsynced) + 1) // 2
            self.write_back(oldest, older_half)

    def join_append(self, inode: Inode, offset: int, length: int, now_ns: int) -> bool:
        """Add an append to the record of the file's last unsynced change, if possible. Returns whether it was added."""
        last = inode.unsynced[-1]
        # After a sync or a name change between the two, one could survive a power cut without the other.
        same_fate = last.number > self._seq_at_last_sync and last.last_name == inode.fdatasync_seq
        if not (same_fate and last.is_append and now_ns - last.time_ns < JOIN_NS):
            return False
        last.last_write_offset = offset
        last.length = offset + length - last.offset
        return True

    def can_hold(self, old_bytes: int) -> bool:
        return old_bytes <= OLD_BYTES_MAX

    def write_back(self, inode: Inode, count: int | None = None) -> None:
        """Make the file's oldest changes durable for lack of memory, by default all of them."""
        self.forget(inode, end=count)
        self.written_back += 1

    def forget(self, inode: Inode, end: int | None = None, start: int = 0) -> None:
        """Drop the undo information for this slice of a file's changes, by default for all of them."""
        changes = inode.unsynced
        for change in changes[start:end]:
            self._old_bytes -= len(change.old) + CHANGE_BYTES
        del changes[start:end]
        if not changes:
            self.dirty_files.pop(inode, None)

    def forget_older_than(self, time_ns: int) -> None:
        for inode in list(self.dirty_files):
            expired = sum(change.time_ns < time_ns for change in inode.unsynced)
            if expired:
                self.forget(inode, end=expired)

    def begin_sync(self) -> None:
        self._seq_at_last_sync = self.seq

    def end_sync(self, inode: Inode, coverage: Coverage) -> int | None:
        """Make the covered changes of one file durable. Returns the number of the last one, if there are any."""
        start = coverage.start
        end = coverage.end
        changes = inode.unsynced
        covered = len(changes)  # those that were made before the sync began
        while covered and changes[covered - 1].number > coverage.last_change:
            covered -= 1
        if not covered:
            return None
        last = changes[covered - 1]
        if last.length and start <= last.last_write_offset < end:
            self.last_synced_write = SyncedWrite(inode, last.last_write_offset, min(end, last.offset + last.length))
        if start or end < END_OF_FILE:  # only a part of the file is synced
            still_unsynced = unsynced.outside(changes[:covered], start, end)
            changes[covered:covered] = still_unsynced  # inserted behind the covered changes, which are dropped below
            self._old_bytes += sum(len(change.old) + CHANGE_BYTES for change in still_unsynced)
        self.forget(inode, covered)
        return last.number
