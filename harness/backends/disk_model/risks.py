"""Finds the risky states of one disk (``nemesis.triggers.disk_risks``) as they arise. It only observes, and changes nothing."""

import stat
from bisect import bisect_right
from collections.abc import Callable, Sequence
from itertools import islice
from operator import attrgetter

import msgspec

from harness.backends.disk_model.inodes import EXPIRE_NS, Inode, NameChange
from harness.backends.disk_model.unsynced import SECTOR_BYTES
from nemesis.triggers import disk_risks

FILES_MAX = 16
"""A sync or a message is compared with this many files, the most recently changed, so that its cost is bounded."""
WRITES_MAX = 64
"""For the same reason, only this many of a file's latest writes are examined when a sync begins."""


class Moment(msgspec.Struct, frozen=True, gc=False):
    """A point in a disk's history: the sequence numbers of its latest change of data, and of names."""

    data: int
    names: int


_NOW = Moment(data=1 << 63, names=1 << 63)
"""Later than every change."""
_number = attrgetter("number")


class RiskFinder:
    """``journal``: the disk's uncommitted name changes. ``report`` receives a risk and the inodes that it concerns."""

    def __init__(self, journal: Sequence[NameChange], now_ns: Callable[[], int], report: Callable[..., None]) -> None:
        self._journal = journal
        self._now_ns = now_ns
        self._report = report
        self._restart = Moment(data=0, names=0)
        # Ordered sets. They may still hold files that have been synced since.
        self._changed: dict[Inode, None] = {}
        self.changed_since_send: dict[Inode, None] = {}
        self._failed: dict[Inode, None] = {}
        self.inherited: dict[Inode, None] = {}
        """The files that an earlier incarnation has left unsynced."""

    def changed(self, inode: Inode) -> None:
        """The inode has new data or a new name."""
        if stat.S_ISREG(inode.mode) or inode.is_folder:
            self._changed.pop(inode, None)
            self._changed[inode] = None
            self.changed_since_send[inode] = None

    def forget(self, inode: Inode) -> None:
        self._changed.pop(inode, None)
        self.changed_since_send.pop(inode, None)

    def failed(self, inode: Inode) -> None:
        self._failed[inode] = None

    def restarted(self, moment: Moment) -> None:
        self._restart = moment
        self._changed = {inode: None for inode in self._changed if self._is_unsynced(inode, moment)}
        self.inherited = dict(self._changed)
        self._failed.clear()

    def sent(self) -> None:
        """The node has sent a message. Only the first message after each change is reported."""
        if self.changed_since_send:
            for inode in self._prune_and_list_unsynced(self.changed_since_send, _NOW):
                self._report(disk_risks.SEND_UNSYNCED, inode)
            self.changed_since_send.clear()

    def opened(self, inode: Inode) -> None:
        """A file is also at risk if the name of a folder above it is."""
        if not self.inherited:
            return
        for ancestor in inode.lineage():
            if ancestor in self.inherited and self._is_unsynced(ancestor, self._restart):
                self._report(disk_risks.OPEN_INHERITED, ancestor)
                return

    def sync_begins(self, inode: Inode, start: int, end: int) -> None:
        """Until a sync of these bytes ends, the disk may store the writes that it covers in any order."""
        changes = inode.unsynced
        if len(changes) == 1 and changes[0].last_write_offset == changes[0].offset:  # a single write has no order
            return
        writes = [
            change for change in changes[-WRITES_MAX:] if change.length and change.offset < end and start < change.end
        ]
        if not writes or not inode.links:
            return
        are_several = len(writes) > 1 or writes[0].last_write_offset != writes[0].offset
        first_sector = min([write.offset for write in writes]) // SECTOR_BYTES
        last_sector = (max([write.end for write in writes]) - 1) // SECTOR_BYTES
        if are_several and first_sector != last_sector:
            self._report(disk_risks.SYNC_UNORDERED, inode)

    def synced(self, inode: Inode, modified: Moment) -> None:
        """A sync has made changes of the inode durable, the last of which happened at ``modified``."""
        inherited = self._prune_and_list_unsynced(self.inherited, self._restart) if self.inherited else ()
        for other in inherited:
            if other is not inode:
                self._report(disk_risks.SYNC_OVER_INHERITED, other, inode)
        for other in self._prune_and_list_unsynced(self._changed, _NOW):
            if other is not inode and other not in inherited and self._is_unsynced(other, modified):
                self._report(disk_risks.SYNC_OUT_OF_ORDER, other, inode)

    def sync_succeeded(self) -> None:
        for inode in self._failed:
            if inode.links:
                self._report(disk_risks.SYNC_AFTER_ERROR, inode)
        self._failed.clear()

    def has_unsynced_data(self, inode: Inode, until: Moment = _NOW) -> bool:
        """Changes expire in order, so it is enough to look at the newest one up to that moment."""
        count = bisect_right(inode.unsynced, until.data, key=_number)
        return count > 0 and self._is_recent(inode.unsynced[count - 1].time_ns)

    def _has_unsynced_name(self, inode: Inode, until: Moment) -> bool:
        if not self._journal:
            return False
        first_uncommitted = self._journal[0].number
        return first_uncommitted <= inode.named_seq <= until.names and self._is_recent(inode.named_ns)

    def _is_unsynced(self, inode: Inode, until: Moment) -> bool:
        """Whether a power cut could undo a change of the inode that was made up to that moment."""
        if not (inode.unsynced or self._journal):
            return False
        return inode.links > 0 and (self.has_unsynced_data(inode, until) or self._has_unsynced_name(inode, until))

    def _is_recent(self, time_ns: int) -> bool:
        return time_ns >= self._now_ns() - EXPIRE_NS

    def _prune_and_list_unsynced(self, files: dict[Inode, None], until: Moment) -> list[Inode]:
        """Check the newest of ``files``. Return the unsynced ones, and remove the others."""
        unsynced = []
        for inode in [*files][::-1] if len(files) <= FILES_MAX else [*islice(reversed(files), FILES_MAX)]:
            if self._is_unsynced(inode, until):
                unsynced.append(inode)
            else:
                del files[inode]
        return unsynced
