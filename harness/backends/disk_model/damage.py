"""Power cuts, which change a disk while no process uses it."""

import os

import msgspec

from harness.backends.disk_model import unsynced
from harness.backends.disk_model.backing import BackingFiles
from harness.backends.disk_model.data_log import DataLog
from harness.backends.disk_model.inodes import Inode
from harness.backends.disk_model.journal import Journal
from nemesis.backend_interface import Evidence
from nemesis.draws import Draw, below
from nemesis.faults.power import OUT_OF_ORDER


class PowerCut(msgspec.Struct):
    """One power cut. It undoes some records of both undo logs, and makes the others durable."""

    journal: Journal
    data: DataLog
    backing: BackingFiles
    how: str
    """One of the modes of ``unsynced.py``."""
    draw: Draw

    def apply(self, top: Inode) -> Evidence:
        """Cut the names first, because they decide which files exist and which of their changes can survive."""
        lost_names = self._count_lost_names()
        last_name = self._cut_journal(lost_names)
        for inode in top.walk():
            inode.mode = inode.durable_mode
            if inode.failed_pages:
                inode.failed_pages.evict(self.backing.open(inode))
        evidence: Evidence = {"unsynced_bytes": 0, "lost_bytes": 0, "garbled_bytes": 0, "lost_names": lost_names}
        for inode in list(self.data.dirty_files):
            if inode.links:
                evidence["unsynced_bytes"] += unsynced.written_bytes(inode.unsynced)
                loss = self._cut_file(inode, last_name)
                evidence["lost_bytes"] += loss.lost
                evidence["garbled_bytes"] += loss.garbled
                if loss.is_out_of_order:
                    evidence.setdefault(OUT_OF_ORDER, []).append(inode.relative_path())
            self.data.forget(inode)
        return evidence

    def _cut_journal(self, lost_names: int) -> int:
        """Undo this many changes, and commit the rest. Returns the number of the last one that survives."""
        journal = self.journal
        last_name = journal.uncommitted[-lost_names].number - 1 if lost_names else journal.seq
        for _ in range(lost_names):
            journal.undo_last()
        journal.commit(last_name)
        return last_name

    def _cut_file(self, inode: Inode, last_name: int) -> unsynced.Loss:
        """``last_name`` is the last journal entry that survives. Changes that depend on a later one are always lost."""
        fd = self.backing.open(inode)
        count = sum(change.last_name <= last_name for change in inode.unsynced)
        may_survive = inode.unsynced[:count]
        always_lost = inode.unsynced[count:]
        unsynced.undo(fd, always_lost)
        loss = unsynced.cut(fd, os.fstat(fd).st_size, may_survive, self.how, self.draw)
        if loss.size < inode.size:
            inode.drop_reservations_beyond(loss.size)
        inode.size = loss.size
        loss.lost += unsynced.written_bytes(always_lost)
        return loss

    def _count_lost_names(self) -> int:
        if self.how in ("kept", "reordered"):
            return 0
        if self.how == "lost":
            return len(self.journal.uncommitted)
        return below(self.draw, len(self.journal.uncommitted) + 1)
