"""The files, directories and names of one disk, and which of their changes a power cut can still undo.

A change becomes durable as on ext4 and xfs; POSIX promises less:
* *Contents and size of a file*: when that file is synced. A sync covers only the changes made before it began. As on
  btrfs, a sync of another file does not commit a truncation, although it may on ext4 and xfs.
* *Names* (create, link, rename, unlink, mkdir, …): in order, as with a single journal. Syncing a file or directory
  commits all name changes on the disk that precede its last modification. A new file that was synced therefore keeps
  its name and its parent directories. A rename is committed by a sync of its directory, or of any file that was written
  later. A rename does not sync the renamed file (although ext4 usually does if it replaces a file). For ``fdatasync``,
  an overwrite in place does not count as a modification, because it needs no journal commit. A file's new size or new
  blocks survive only if all earlier name changes do.
* *Mode*: in order with the names. ``fdatasync`` alone does not commit it.
* *Owner and times*: immediately.
* *Any change* after ``EXPIRE_NS``, because the kernel has written it back by then.
* *The oldest changes*, when the undo log exceeds ``OLD_BYTES_MAX``, ``NAMES_MAX`` or ``REMOVED_BYTES_MAX``. A real
  kernel may write them at any time; ``written_back`` counts them. Appends have no limit, because undoing one needs only
  the old size.

Names, sizes and modes are kept in memory, and the bytes of files in ``backing.py``. Every change is applied at once,
and recorded in one of two undo logs, each with its own sequence numbers and limits: ``journal.py`` for names and modes,
and ``data_log.py`` for contents. A sync drops records, and a power cut (``damage.py``) undoes them.
"""

import errno
import os
import stat
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from harness.backends.disk_model import corruption, damage, unsynced
from harness.backends.disk_model.backing import BackingFiles
from harness.backends.disk_model.data_log import Coverage, DataLog
from harness.backends.disk_model.inodes import EXPIRE_NS, Entry, Inode
from harness.backends.disk_model.journal import Journal
from harness.backends.disk_model.ranges import gaps, merge, whole_pages, written_ranges
from harness.backends.disk_model.risks import Moment, RiskFinder
from harness.backends.disk_model.unsynced import END_OF_FILE, Change
from nemesis.backend_interface import Evidence
from nemesis.draws import Draw
from nemesis.triggers.disk_risks import RENAME_UNSYNCED

NAME_BYTES_MAX = 255
TOP = 1
"""The inode number of the root directory."""

# The modes of fallocate(2).
_KEEP_SIZE = 0x01
_PUNCH_HOLE = 0x02
_ZERO_RANGE = 0x10

# The flags of renameat2(2).
_NO_REPLACE = 1
_EXCHANGE = 2

_ZEROS = bytes(1 << 20)


class Volume:
    """One disk. Methods raise OSError as the system calls do."""

    def __init__(self, store: Path, uid: int, gid: int, now_ns: Callable[[], int] | None = None) -> None:
        """``store``: an empty folder for the bytes of files. ``now_ns``: the wall clock, by default the real one."""
        self.now_ns = now_ns or (lambda: time.time_ns())
        self.store = store
        self.top = Inode(TOP, stat.S_IFDIR | 0o755, uid, gid, self.now_ns())
        self.top.links = 1
        self.observer: Callable[..., None] | None = None
        """Called after each operation with its name and its paths, in the form that ``nemesis.triggers.sites`` expects."""
        self.full = False
        self.refused = 0
        """The number of calls that failed or were cut short because the disk was full."""
        self.failures_left = 0
        """How many more operations must fail with an injected EIO."""
        self.operations_failed = 0
        self.last_error_ns = 0
        """When a fault last made a call fail, by ``now_ns``."""
        self._failures_requested = 0
        self._last_inode = TOP
        self._backing = BackingFiles(store)
        self._journal = Journal(self._discard_unused)
        self._data = DataLog()
        self.risks = RiskFinder(self._journal.uncommitted, self.now_ns, self._observe)

    @property
    def written_back(self) -> int:
        """The number of changes that became durable without a sync, because too much was unsynced."""
        return self._journal.written_back + self._data.written_back

    def _observe(self, operation: str, inode: Inode, other: Inode | None = None) -> None:
        if self.observer is None:
            return
        if other is None:
            self.observer(operation, self._journal.path_of(inode))
        else:
            self.observer(operation, self._journal.path_of(inode), self._journal.path_of(other))

    def _observe_entry(self, operation: str, folder: Inode, name: bytes) -> None:
        if self.observer is not None:
            self.observer(operation, folder.relative_path(name))

    def program_starts(self) -> None:
        """Whatever is unsynced now was left by an earlier incarnation."""
        self.risks.restarted(Moment(self._data.seq, self._journal.seq))

    # -- names --------------------------------------------------------------------------------------------------------

    def find(self, folder: Inode, name: bytes) -> Inode:
        inode = folder.entries.get(name)
        if inode is None:
            raise FileNotFoundError(errno.ENOENT, "no such name")
        return inode

    def make(self, folder: Inode, name: bytes, mode: int, uid: int, gid: int) -> Inode:
        self._check_name_is_free(folder, name)
        inode = self.make_nameless(mode, uid, gid, folder)
        self._change_names(Entry(folder, name, inode))
        self._observe_entry("create", folder, name)
        return inode

    def make_nameless(self, mode: int, uid: int, gid: int, folder: Inode) -> Inode:
        """Create an inode without a name, as for O_TMPFILE. It may inherit the group of ``folder``."""
        self._refuse_if_full()
        if folder.mode & stat.S_ISGID:
            gid = folder.gid
            if stat.S_ISDIR(mode):
                mode |= stat.S_ISGID
        self._last_inode += 1
        return Inode(self._last_inode, mode, uid, gid, self.now_ns())

    def link(self, inode: Inode, folder: Inode, name: bytes) -> None:
        self._check_name_is_free(folder, name)
        self._change_names(Entry(folder, name, inode))
        self._observe_entry("create", folder, name)

    def remove(self, folder: Inode, name: bytes) -> None:
        if self.find(folder, name).entries:
            raise OSError(errno.ENOTEMPTY, "folder not empty")
        self._change_names(Entry(folder, name, None))
        self._observe_entry("remove", folder, name)

    def rename(self, folder: Inode, name: bytes, new_folder: Inode, new_name: bytes, flags: int = 0) -> None:
        inode = self.find(folder, name)
        existing = new_folder.entries.get(new_name)
        if flags & ~(_NO_REPLACE | _EXCHANGE):
            raise OSError(errno.EINVAL, "unknown way to rename")
        if flags & _EXCHANGE:
            self._change_names(Entry(new_folder, new_name, inode), Entry(folder, name, self.find(new_folder, new_name)))
        elif existing is not None and flags & _NO_REPLACE:
            raise FileExistsError(errno.EEXIST, "name is taken")
        elif existing is not None and existing.entries:
            raise OSError(errno.ENOTEMPTY, "folder not empty")
        elif existing is not inode:
            self._change_names(Entry(new_folder, new_name, inode), Entry(folder, name, None))
        if self.observer is not None:
            paths = folder.relative_path(name), new_folder.relative_path(new_name)
            self.observer("rename", *paths)
            if self.risks.has_unsynced_data(inode):
                self.observer(RENAME_UNSYNCED, *paths)

    def set_mode(self, inode: Inode, permissions: int) -> None:
        mode = stat.S_IFMT(inode.mode) | stat.S_IMODE(permissions)
        if mode != inode.mode:
            self._journal.change_mode(inode, mode, self.now_ns())

    def _check_name_is_free(self, folder: Inode, name: bytes) -> None:
        if name in folder.entries:
            raise FileExistsError(errno.EEXIST, "name is taken")
        if len(name) > NAME_BYTES_MAX:
            raise OSError(errno.ENAMETOOLONG, "name too long")

    def _change_names(self, *entries: Entry) -> None:
        self._journal.change_names(entries, self.now_ns())
        for entry in entries:
            if entry.inode is not None:
                self.risks.changed(entry.inode)

    def forget(self, inode: Inode, lookups: int) -> None:
        """The kernel has dropped this many references to the inode (FUSE's FORGET)."""
        inode.lookups -= lookups
        self._discard_unused(inode)

    def _discard_unused(self, inode: Inode) -> None:
        """Delete a file's bytes, unless a name, the journal or the kernel still refers to it."""
        if inode.links or inode.undo_links or inode.lookups > 0 or not stat.S_ISREG(inode.mode):
            return
        self._data.forget(inode)
        self.risks.forget(inode)
        self._backing.close(inode)
        self.path(inode).unlink(missing_ok=True)

    # -- bytes --------------------------------------------------------------------------------------------------------

    def read(self, inode: Inode, offset: int, size: int) -> bytes:
        return os.pread(inode.fd if inode.fd >= 0 else self._backing.open(inode), size, offset)

    def write(self, inode: Inode, offset: int, data: memoryview | bytes, through: int | None = None) -> int:
        """Write as much as fits, and return the number of bytes.

        ``through``: the program's own descriptor for the file. Writing through it lets inotify report the write.
        """
        if self.full:
            data = data[: self._room_for_write(inode, offset, len(data))]
        return self.write_accepted(inode, offset, data, through)

    def _room_for_write(self, inode: Inode, offset: int, length: int) -> int:
        """How much of a write fits into the pages that the file already has. Raises ENOSPC if nothing does."""
        missing = self.missing_pages(inode, offset, offset + length)
        if not missing:
            return length
        first_missing, _ = missing[0]
        if first_missing <= offset:
            self.risks.failed(inode)
            self._refuse_if_full()
        self.count_refusal()
        return first_missing - offset

    def missing_pages(self, inode: Inode, start: int, end: int) -> list[tuple[int, int]]:
        """The ranges for which a write from ``start`` to ``end`` needs new space."""
        ((start, end),) = whole_pages([(start, end)])
        return gaps(whole_pages([*self.written(inode, start, end), *inode.reserved]), start, end)

    def write_accepted(self, inode: Inode, offset: int, data: memoryview | bytes, through: int | None = None) -> int:
        """Like ``write``, for data that cannot be refused for lack of space, such as a mapped page."""
        fd = inode.fd if inode.fd >= 0 else self._backing.open(inode)
        size = inode.size
        end = offset + len(data)
        # A write that extends the file or fills a hole needs new blocks, so even fdatasync must commit the journal.
        if inode.fdatasync_seq < self._journal.seq and (end > size or os.lseek(fd, offset, os.SEEK_HOLE) < end):
            inode.fdatasync_seq = self._journal.seq
        old = os.pread(fd, min(end, size) - offset, offset) if offset < size else b""
        written = os.pwrite(fd if through is None else through, data, offset)
        self.note_write(inode, offset, written, old, size)
        self._observe("write", inode)
        return written

    def note_write(self, inode: Inode, offset: int, written: int, old: bytes, size: int) -> None:
        """Record a write that has already happened. ``old`` and ``size`` are the bytes and the size before it."""
        now = self.now_ns()
        self.risks.changed(inode)
        if inode.failed_pages:
            self._make_dirty_again(inode, offset, offset + written)
        if offset != size or not inode.unsynced or not self._data.join_append(inode, offset, written, now):
            self._data.record(inode, Change(offset, written, old, size, now))
        if offset + written > size:
            inode.size = offset + written
        inode.mtime_ns = inode.ctime_ns = now
        inode.fsync_seq = self._journal.seq

    def _make_dirty_again(self, inode: Inode, start: int, end: int) -> None:
        """The next sync writes these pages in full, with the bytes that a failed sync has left out."""
        for write in inode.failed_pages.take(start, end):
            self._data.record(inode, Change(write.offset, write.length, write.old, inode.size, self.now_ns()))

    def resize(self, inode: Inode, size: int, allowed: Callable[[], bool] = lambda: True) -> None:
        """``allowed`` runs after the old bytes are saved, so it may do the real resize. It returns False to cancel."""
        if self._resize(inode, size, allowed):
            self._observe("truncate", inode)

    def _resize(self, inode: Inode, size: int, allowed: Callable[[], bool] = lambda: True) -> bool:
        fd = self._backing.open(inode)
        now = self.now_ns()
        inode.failed_pages.evict(fd, start=size)
        data_end = max((end for _, end in written_ranges(fd, since=size, until=inode.size)), default=size)
        old = os.pread(fd, data_end - size, size) if self._data.can_hold(data_end - size) else None
        if not allowed():
            return False
        if size < inode.size:
            self._make_dirty_again(inode, size, size + 1)  # the kernel zeroes the rest of the last page
        if size <= inode.size:
            inode.drop_reservations_beyond(size)
        self.risks.changed(inode)
        inode.fsync_seq = inode.fdatasync_seq = self._journal.seq
        if old is None:  # too much to keep for undoing, so the truncation is durable at once
            self._data.write_back(inode)
        else:
            self._data.record(inode, Change.resize(inode.size, size, old, now))
        os.ftruncate(fd, size)
        inode.size = size
        inode.mtime_ns = inode.ctime_ns = now
        return True

    def allocate(self, inode: Inode, offset: int, length: int, mode: int, *, as_truncation: bool = True) -> None:
        """fallocate(2): reserve space, which stays writable when the disk is full, or zero a range.

        ``as_truncation``: whether the observer gets a ``truncate`` if the file grows.
        """
        end = offset + length
        if mode & ~(_KEEP_SIZE | _PUNCH_HOLE | _ZERO_RANGE):
            raise OSError(errno.EOPNOTSUPP, "this way to allocate is not supported")
        if mode & (_PUNCH_HOLE | _ZERO_RANGE):
            for low, high in self.written(inode, offset, end):
                for start in range(low, high, len(_ZEROS)):
                    self.write(inode, start, _ZEROS[: high - start])
        elif self.full and self.missing_pages(inode, offset, end):
            self._refuse_if_full()
        if mode & _PUNCH_HOLE:
            inode.reserved = [left for part in inode.reserved for left in gaps([(offset, end)], *part)]
        else:
            inode.reserved = merge([*inode.reserved, (offset, end)])
        if end > inode.size and not mode & _KEEP_SIZE:
            resize = self.resize if as_truncation else self._resize
            resize(inode, end)

    def written(self, inode: Inode, start: int = 0, end: int = END_OF_FILE) -> list[tuple[int, int]]:
        """The ranges between these offsets that are not holes."""
        if inode.fd >= 0 or not inode.size:
            return written_ranges(inode.fd, min(end, inode.size), start)
        with self.path(inode).open("rb", buffering=0) as file:  # a running program's file cannot be opened for writing
            return written_ranges(file.fileno(), min(end, inode.size), start)

    def seek(self, inode: Inode, offset: int, whence: int) -> int:
        """SEEK_DATA and SEEK_HOLE."""
        return os.lseek(self._backing.open(inode), offset, whence)

    # -- syncs --------------------------------------------------------------------------------------------------------

    def sync(self, inode: Inode, data_only: bool = False) -> None:
        """A sync that takes no time."""
        self.end_sync(self.begin_sync(inode, data_only))

    def begin_sync(
        self, inode: Inode | None, data_only: bool = False, start: int = 0, end: int = END_OF_FILE
    ) -> Coverage:
        """Start an fsync(2) of ``inode``, or a syncfs(2) if it is None.

        ``data_only`` selects fdatasync(2). ``start`` and ``end`` limit the sync to those pages, as for msync(2) and
        O_DSYNC.
        """
        self._data.begin_sync()
        if inode is None:
            return Coverage(list(self._data.dirty_files), self._data.seq, self._journal.seq)
        last_name = inode.fdatasync_seq if data_only else inode.fsync_seq
        if start or end < END_OF_FILE:
            ((start, end),) = whole_pages([(start, end)])
        self.risks.sync_begins(inode, start, end)
        return Coverage([inode], self._data.seq, last_name, start, end)

    def end_sync(self, coverage: Coverage) -> None:
        """Make the covered changes durable, and report the sync to the observer and to ``risks``."""
        files = coverage.files
        uncommitted_names = len(self._journal.uncommitted)
        last_synced = [self._data.end_sync(inode, coverage) for inode in files]
        if uncommitted_names:
            self._journal.commit(coverage.last_name)
        if len(files) == 1:
            (inode,) = files
            self._observe("sync", inode)
            (data_seq,) = last_synced
            committed_names = len(self._journal.uncommitted) < uncommitted_names
            if data_seq or committed_names:
                self.risks.synced(inode, Moment(data_seq or coverage.last_change, inode.fsync_seq))
        elif files:
            self._observe("sync", self.top)
        self.risks.sync_succeeded()

    def fail_sync(self, inode: Inode) -> None:
        """Fail a writeback: the dirty pages become ``failed_pages``. A later sync still commits the file's new size."""
        self.risks.failed(inode)
        changes = inode.unsynced
        first = unsynced.after_last_resize(changes)
        failed = changes[first:]
        if not failed:
            return
        for write in failed:
            inode.failed_pages.add(write)
        self._data.forget(inode, start=first)
        size_before = failed[0].size
        if size_before < inode.size:
            inode.lost_tail = Change.resize(size_before, inode.size, old=b"", time_ns=self.now_ns())
            self._data.record(inode, inode.lost_tail)

    def evict(self, inode: Inode) -> bool:
        """Drop the file's failed pages, when its last descriptor is closed. Returns whether the file has changed.

        The pages revert to what the disk holds, and so does the size if nothing was written since (as on xfs).
        """
        tail = inode.lost_tail
        inode.lost_tail = None
        if not inode.failed_pages:
            return False
        fd = self._backing.open(inode)
        inode.failed_pages.evict(fd)
        if tail is not None and inode.unsynced and inode.unsynced[-1] is tail:
            unsynced.undo(fd, [tail])
            self._data.forget(inode, start=-1)
            inode.size = tail.size
        return True

    def drop_from_cache(self, inode: Inode, start: int = 0, end: int = END_OF_FILE) -> None:
        """Evict the failed pages that lie within these bytes. Unlike in ``evict``, the file keeps its size."""
        inode.failed_pages.evict(self._backing.open(inode), start, end)

    # -- I/O errors ---------------------------------------------------------------------------------------------------

    def note_error(self) -> None:
        self.last_error_ns = self.now_ns()

    def count_refusal(self) -> None:
        self.refused += 1
        self.note_error()

    def _refuse_if_full(self) -> None:
        if self.full:
            self.count_refusal()
            raise OSError(errno.ENOSPC, "no space left")

    def fail_operations(self, count: int) -> None:
        """Inject EIO failures.

        ``count`` is the total over all active faults; an increase is added to ``failures_left``.
        """
        self.failures_left = min(count, self.failures_left + max(0, count - self._failures_requested))
        self._failures_requested = count

    def take_failure(self) -> bool:
        """Return whether the current operation must fail, and if so, use up one injected failure."""
        if not self.failures_left:
            return False
        self.failures_left -= 1
        self.operations_failed += 1
        self.note_error()
        return True

    def check_io(self, written: Inode | None = None) -> None:
        """Raise EIO if an injected failure is pending. Call this before any modifying operation other than a sync."""
        if self.failures_left and self.take_failure():
            if written is not None:
                self.risks.failed(written)
            raise OSError(errno.EIO, "injected I/O error")

    # -- power cuts and corruption, while no process uses the disk -----------------------------------------------------

    def cut_power(self, how: str, draw: Draw) -> Evidence:
        """Undo unsynced changes in the mode ``how`` (see ``unsynced.py``)."""
        self._expire()
        evidence = damage.PowerCut(self._journal, self._data, self._backing, how, draw).apply(self.top)
        return evidence | ({"written_back": self.written_back} if self.written_back else {})

    def _expire(self) -> None:
        """Mark as synced what the kernel would have written back by now."""
        until_ns = self.now_ns() - EXPIRE_NS
        self._journal.commit_older_than(until_ns)
        self._data.forget_older_than(until_ns)

    def wipe(self) -> Evidence:
        self.commit_names()
        files = self.files()
        evidence = {"wiped_files": len(files), "wiped_bytes": sum(inode.size for inode in files)}
        folders = [self.top]
        while folders:
            folder = folders.pop()
            for name, inode in list(folder.entries.items()):
                self._journal.set_name(folder, name, None)
                self._discard_unused(inode)
                folders.append(inode)
        return evidence

    def corrupt(self, draw: Draw, newest: bool, how: str = "bit") -> Evidence:
        """Damage synced bytes; with ``newest``, those of the write that was synced last.

        ``how`` is the parameter ``damage`` of the fault ``corrupt``.
        """
        everything = corruption.all_synced_bytes(self.files(), self._backing)
        candidates = corruption.newest_synced_bytes(self._data) if newest else everything
        if not candidates:
            return {"nothing_to_damage": True}
        if how == "truncated":
            return corruption.truncate(candidates, self._backing, self._data, draw)
        if how == "misdirected":
            return corruption.misdirect_block(candidates, everything or candidates, self._backing, draw)
        return corruption.flip_bit(candidates, self._backing, draw)

    def flip_bit(self, draw: Draw, newest: bool) -> Evidence:
        return self.corrupt(draw, newest, "bit")

    # -- the disk as a whole -------------------------------------------------------------------------------------------

    def files(self) -> list[Inode]:
        """Return the regular files, ordered by inode number."""
        by_number = {inode.number: inode for inode in self.top.walk() if stat.S_ISREG(inode.mode)}
        return [by_number[number] for number in sorted(by_number)]

    def recoverable(self) -> list[Inode]:
        """All that has a name, or may get one back in a power cut."""
        removed = (entry.inode for change in self._journal.uncommitted for entry in change.before if entry.inode)
        return list(dict.fromkeys([*self.top.walk(), *removed]))

    def attachments(self) -> dict[str, object]:
        """The objects that belong to this process, and so are no part of a copy (``copies.py``)."""
        parts = ("now_ns", "store", "observer", "_backing")
        return {"volume": self} | {name: getattr(self, name) for name in parts}

    @property
    def dirty_files(self) -> Iterator[Inode]:
        return filter(self.risks.has_unsynced_data, self._data.dirty_files)

    @property
    def has_uncommitted_names(self) -> bool:
        return bool(self._journal.uncommitted)

    def unsynced_totals(self) -> tuple[int, int]:
        """Return the number of bytes and of name changes that a power cut could undo."""
        self._expire()
        unsynced_bytes = sum(change.length for inode in self._data.dirty_files for change in inode.unsynced)
        return unsynced_bytes, len(self._journal.uncommitted)

    def has_durable_name(self, inode: Inode) -> bool:
        """Whether a power cut would leave the inode at its present path."""
        uncommitted = self._journal.uncommitted
        return not uncommitted or all(one.named_seq < uncommitted[0].number for one in inode.lineage())

    def commit_names(self) -> None:
        self._journal.commit(self._journal.seq)

    def all_synced(self) -> None:
        """Make every change durable, without reporting a sync."""
        self.commit_names()
        for inode in list(self._data.dirty_files):
            self._data.forget(inode)

    def close(self) -> None:
        self._backing.close_all()

    def replace_bytes(self, inode: Inode, path: Path) -> None:
        """Move the file at ``path`` into the store as this inode's content."""
        self._backing.close(inode)
        path.replace(self.path(inode))
        self.path(inode).chmod(0o600)

    def path(self, inode: Inode) -> Path:
        """Return the path of its backing file, which is created on first use."""
        return self._backing.path(inode)
