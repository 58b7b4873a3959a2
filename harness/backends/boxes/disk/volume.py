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

A file's data is stored in the backing directory under its inode number. Names, sizes and modes are kept in memory.
Every change is applied at once, and recorded in one of two undo logs: the disk's *journal* for names and modes, or the
file's ``Inode.unsynced`` for data. Each has its own sequence numbers. A sync drops records; a power cut undoes them.
"""

from __future__ import annotations

import errno
import os
import stat
import time
from collections import deque
from collections.abc import Callable, Iterator
from pathlib import Path

import msgspec

from harness.backends.boxes.disk import unsynced
from harness.backends.boxes.disk.inodes import EXPIRE_NS, Inode, ModeChange, NameChange
from harness.backends.boxes.disk.ranges import PAGE, gaps, merge, whole_pages, written_ranges
from harness.backends.boxes.disk.risks import Moment, RiskFinder
from harness.backends.boxes.disk.unsynced import END_OF_FILE, Change
from nemesis.disk_risks import RENAME_UNSYNCED
from nemesis.draws import Draw, below, choice
from nemesis.port import Evidence

OLD_BYTES_MAX = 256 << 20
"""The limit on overwritten bytes that are kept for undoing, over all files."""
CHANGE_BYTES = 200
"""The memory overhead of one recorded change."""
NAMES_MAX = 100_000
REMOVED_BYTES_MAX = 1 << 30
"""The limit on the size of files whose removal is not synced."""
OPEN_FILES_MAX = 400
JOIN_NS = 1_000_000_000
"""Consecutive appends within this time are recorded as one change."""
NAME_BYTES_MAX = 255
TOP = 1
"""The inode number of the root directory."""

_PUNCH_HOLE = 0x02
_KEEP_SIZE = 0x01
_ZERO_RANGE = 0x10

_NO_REPLACE = 1
_EXCHANGE = 2
_ZEROS = bytes(1 << 20)


class Coverage(msgspec.Struct):
    """The changes that a sync makes durable when it ends. They are fixed when the sync begins."""

    files: list[Inode]
    last_change: int
    last_name: int
    """The sequence numbers of the last data change and of the last journal entry that are covered."""
    start: int = 0
    end: int = END_OF_FILE


class Volume:
    """One disk. Methods raise OSError as the system calls do."""

    def __init__(self, store: Path, uid: int, gid: int, now_ns: Callable[[], int] | None = None) -> None:
        """``store``: an empty folder for the bytes of files. ``now_ns``: the wall clock, by default the real one."""
        self.now_ns = now_ns or (lambda: time.time_ns())
        self.store = store
        self.top = Inode(TOP, stat.S_IFDIR | 0o755, uid, gid, self.now_ns())
        self.top.links = 1
        self.observer: Callable[..., None] | None = None
        """Called after each operation with its name and its paths, in the form that ``nemesis.sites`` expects."""
        self._paths: dict[Inode, str] = {}
        self.full = False
        self.refused = 0
        """The number of changes refused because the disk was full."""
        self.failures_left = 0
        """How many more operations must fail with an injected EIO."""
        self.operations_failed = 0
        self._failures_requested = 0
        self.written_back = 0
        """The number of changes that became durable without a sync, because too much was unsynced."""
        self._last_inode = TOP
        self._journal: deque[NameChange] = deque()
        self._name_seq = 0
        self._data_seq = 0
        self._data_seq_at_last_sync = 0
        self._removed_bytes = 0
        self._old_bytes = 0
        self._dirty_files: dict[Inode, None] = {}
        """Files with unsynced changes, the oldest first."""
        self._open: dict[Inode, None] = {}
        self._last_synced_write: tuple[Inode, int, int] | None = None
        """File, start and end of the write that was synced last."""
        self.risks = RiskFinder(self._journal, self.now_ns, self._observe)

    def _observe(self, operation: str, *inodes: Inode) -> None:
        if self.observer is not None:
            self.observer(operation, *map(self._cached_path, inodes))

    def _observe_entry(self, operation: str, folder: Inode, name: bytes) -> None:
        if self.observer is not None:
            self.observer(operation, folder.relative_path(name))

    def _cached_path(self, inode: Inode) -> str:
        if inode not in self._paths:
            self._paths[inode] = inode.relative_path()
        return self._paths[inode]

    def program_starts(self) -> None:
        """Whatever is unsynced now was left by an earlier incarnation."""
        self.risks.restarted(Moment(self._data_seq, self._name_seq))

    # -- names --------------------------------------------------------------------------------------------------------

    def find(self, folder: Inode, name: bytes) -> Inode:
        inode = folder.entries.get(name)
        if inode is None:
            raise FileNotFoundError(errno.ENOENT, "no such name")
        return inode

    def make(self, folder: Inode, name: bytes, mode: int, uid: int, gid: int) -> Inode:
        self._check_name_is_free(folder, name)
        inode = self.make_nameless(mode, uid, gid, folder)
        self._change_names((folder, name, inode))
        self._observe_entry("create", folder, name)
        return inode

    def make_nameless(self, mode: int, uid: int, gid: int, folder: Inode) -> Inode:
        self._check_space()
        if folder.mode & stat.S_ISGID:
            gid = folder.gid
            if stat.S_ISDIR(mode):
                mode |= stat.S_ISGID
        self._last_inode += 1
        return Inode(self._last_inode, mode, uid, gid, self.now_ns())

    def link(self, inode: Inode, folder: Inode, name: bytes) -> None:
        self._check_name_is_free(folder, name)
        self._change_names((folder, name, inode))
        self._observe_entry("create", folder, name)

    def remove(self, folder: Inode, name: bytes) -> None:
        if self.find(folder, name).entries:
            raise OSError(errno.ENOTEMPTY, "folder not empty")
        self._change_names((folder, name, None))
        self._observe_entry("remove", folder, name)

    def rename(self, folder: Inode, name: bytes, new_folder: Inode, new_name: bytes, flags: int = 0) -> None:
        inode = self.find(folder, name)
        existing = new_folder.entries.get(new_name)
        if flags & ~(_NO_REPLACE | _EXCHANGE):
            raise OSError(errno.EINVAL, "unknown way to rename")
        if flags & _EXCHANGE:
            self._change_names((new_folder, new_name, inode), (folder, name, self.find(new_folder, new_name)))
        elif existing is not None and flags & _NO_REPLACE:
            raise FileExistsError(errno.EEXIST, "name is taken")
        elif existing is not None and existing.entries:
            raise OSError(errno.ENOTEMPTY, "folder not empty")
        elif existing is not inode:
            self._change_names((new_folder, new_name, inode), (folder, name, None))
        if self.observer is not None:
            paths = folder.relative_path(name), new_folder.relative_path(new_name)
            self.observer("rename", *paths)
            if self.risks.has_unsynced_data(inode):
                self.observer(RENAME_UNSYNCED, *paths)

    def set_mode(self, inode: Inode, permissions: int) -> None:
        mode = stat.S_IFMT(inode.mode) | stat.S_IMODE(permissions)
        if mode == inode.mode:
            return
        self._name_seq += 1
        inode.mode = mode
        inode.fsync_seq = self._name_seq
        chmod = ModeChange(inode, mode)
        self._add_to_journal(NameChange(self._name_seq, before=[], removed_bytes=0, time_ns=self.now_ns(), chmod=chmod))

    def _check_name_is_free(self, folder: Inode, name: bytes) -> None:
        if name in folder.entries:
            raise FileExistsError(errno.EEXIST, "name is taken")
        if len(name) > NAME_BYTES_MAX:
            raise OSError(errno.ENAMETOOLONG, "name too long")

    def _change_names(self, *changes: tuple[Inode, bytes, Inode | None]) -> None:
        """Atomically set each (folder, name) to an inode or to None, and record how to undo that."""
        self._name_seq += 1
        before = [(folder, name, folder.entries.get(name)) for folder, name, _ in changes]
        now = self.now_ns()
        for folder, name, inode in changes:
            self._set_name(folder, name, inode)
            folder.fsync_seq = folder.fdatasync_seq = self._name_seq
            folder.mtime_ns = folder.ctime_ns = now
        removed = 0
        for _, _, previous in before:
            if previous is not None:
                previous.undo_links += 1
                previous.fsync_seq = previous.fdatasync_seq = self._name_seq
                previous.ctime_ns = now
                removed += 0 if previous.links else previous.size
        for _, _, inode in changes:
            if inode is not None:
                inode.fsync_seq = inode.fdatasync_seq = self._name_seq
                inode.ctime_ns = now
                inode.named_seq = self._name_seq
                inode.named_ns = now
                self.risks.changed(inode)
        self._add_to_journal(NameChange(self._name_seq, before, removed, now))

    def _add_to_journal(self, change: NameChange) -> None:
        self._journal.append(change)
        self._removed_bytes += change.removed_bytes
        while len(self._journal) > NAMES_MAX or self._removed_bytes > REMOVED_BYTES_MAX:
            self.written_back += 1
            self._commit_journal(self._journal[0].number)

    def _set_name(self, folder: Inode, name: bytes, inode: Inode | None) -> None:
        self._paths.clear()
        if inode is not None:
            inode.links += 1
            inode.name = name
            inode.folder = folder
        previous = folder.entries.pop(name, None)
        if previous is not None:
            previous.links -= 1
        if inode is not None:
            folder.entries[name] = inode

    def _commit_journal(self, until: int) -> None:
        """Commit the name changes up to this number."""
        names = self._journal
        while names and names[0].number <= until:
            change = names.popleft()
            if change.chmod is not None:
                change.chmod.inode.durable_mode = change.chmod.mode
            self._removed_bytes -= change.removed_bytes
            for _, _, previous in change.before:
                if previous is not None:
                    previous.undo_links -= 1
                    self._discard_unused(previous)

    def _undo_name_change(self) -> None:
        change = self._journal.pop()
        self._removed_bytes -= change.removed_bytes
        for folder, name, previous in reversed(change.before):
            existing = folder.entries.get(name)
            self._set_name(folder, name, previous)
            if previous is not None:
                previous.undo_links -= 1
            if existing is not None:
                self._discard_unused(existing)

    def forget(self, inode: Inode, lookups: int) -> None:
        inode.lookups -= lookups
        self._discard_unused(inode)

    def _discard_unused(self, inode: Inode) -> None:
        if inode.links or inode.undo_links or inode.lookups > 0 or not stat.S_ISREG(inode.mode):
            return
        self._forget_changes(inode)
        self.risks.forget(inode)
        self._close_backing(inode)
        self.path(inode).unlink(missing_ok=True)

    # -- bytes --------------------------------------------------------------------------------------------------------

    def read(self, inode: Inode, offset: int, size: int) -> bytes:
        return os.pread(inode.fd if inode.fd >= 0 else self._open_backing(inode), size, offset)

    def write(self, inode: Inode, offset: int, data: memoryview | bytes, through: int = -1) -> int:
        """``through``: the program's own descriptor for the file, if any.
        Writing through it lets inotify report the write."""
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
            self._check_space()
        return first_missing - offset

    def missing_pages(self, inode: Inode, start: int, end: int) -> list[tuple[int, int]]:
        """The ranges for which a write from ``start`` to ``end`` needs new space."""
        ((start, end),) = whole_pages([(start, end)])
        return gaps(whole_pages([*self.written(inode, start, end), *inode.reserved]), start, end)

    def write_accepted(self, inode: Inode, offset: int, data: memoryview | bytes, through: int = -1) -> int:
        """Like ``write``, for data that cannot be refused for lack of space, such as a mapped page."""
        fd = inode.fd if inode.fd >= 0 else self._open_backing(inode)
        size = inode.size
        end = offset + len(data)
        # A write that extends the file or fills a hole needs new blocks, so even fdatasync must commit the journal.
        if inode.fdatasync_seq < self._name_seq and (end > size or os.lseek(fd, offset, os.SEEK_HOLE) < end):
            inode.fdatasync_seq = self._name_seq
        old = os.pread(fd, min(end, size) - offset, offset) if offset < size else b""
        written = os.pwrite(fd if through < 0 else through, data, offset)
        self.note_write(inode, offset, written, old, size)
        self._observe("write", inode)
        return written

    def note_write(self, inode: Inode, offset: int, written: int, old: bytes, size: int) -> None:
        """Record a write that has already happened. ``old`` and ``size`` are the bytes and the size before it."""
        now = self.now_ns()
        self.risks.changed(inode)
        if inode.failed_pages:
            self._make_dirty_again(inode, offset, offset + written)
        last = inode.unsynced[-1] if inode.unsynced and offset == size else None
        # Join consecutive appends, unless a sync or a name change between them could give them different fates.
        if (
            last is not None
            and last.is_append
            and last.number > self._data_seq_at_last_sync
            and last.last_name == inode.fdatasync_seq
            and now - last.time_ns < JOIN_NS
        ):
            last.last_write_offset = offset
            last.length = offset + written - last.offset
        else:
            self._record_change(inode, Change(offset, written, old, size, now))
        if offset + written > size:
            inode.size = offset + written
        inode.mtime_ns = inode.ctime_ns = now
        inode.fsync_seq = self._name_seq

    def _make_dirty_again(self, inode: Inode, start: int, end: int) -> None:
        """The next sync writes these pages in full, with the bytes that a failed sync has left out."""
        for write in inode.failed_pages.take(start, end):
            self._record_change(inode, Change(write.offset, write.length, write.old, inode.size, self.now_ns()))

    def resize(self, inode: Inode, size: int, allowed: Callable[[], bool] = lambda: True) -> None:
        """``allowed`` runs after the old bytes are saved, so it may do the real resize. It returns False to cancel."""
        fd = self._open_backing(inode)
        now = self.now_ns()
        inode.failed_pages.evict(fd, start=size)
        data_end = max((end for _, end in written_ranges(fd, inode.size, size)), default=size)
        old = os.pread(fd, data_end - size, size) if data_end - size <= OLD_BYTES_MAX else None
        if not allowed():
            return
        if size < inode.size:
            self._make_dirty_again(inode, size, size + 1)  # the kernel zeroes the rest of the last page
        if size <= inode.size:
            _drop_reservations_beyond(inode, size)
        self.risks.changed(inode)
        inode.fsync_seq = inode.fdatasync_seq = self._name_seq
        if old is None:  # too much to keep for undoing, so the truncation is durable at once
            self._forget_changes(inode)
            self.written_back += 1
        else:
            self._record_change(inode, Change(size, 0, old, inode.size, now))
        os.ftruncate(fd, size)
        inode.size = size
        inode.mtime_ns = inode.ctime_ns = now
        self._observe("truncate", inode)

    def allocate(self, inode: Inode, offset: int, length: int, mode: int) -> None:
        """fallocate(2): reserve space, which stays writable when the disk is full, or zero a range."""
        end = offset + length
        if mode & ~(_KEEP_SIZE | _PUNCH_HOLE | _ZERO_RANGE):
            raise OSError(errno.EOPNOTSUPP, "this way to allocate is not supported")
        if mode & (_PUNCH_HOLE | _ZERO_RANGE):
            for low, high in self.written(inode, offset, end):
                for start in range(low, high, len(_ZEROS)):
                    self.write(inode, start, _ZEROS[: high - start])
        elif self.full and self.missing_pages(inode, offset, end):
            self._check_space()
        if mode & _PUNCH_HOLE:
            inode.reserved = [left for part in inode.reserved for left in gaps([(offset, end)], *part)]
        else:
            inode.reserved = merge([*inode.reserved, (offset, end)])
        if end > inode.size and not mode & _KEEP_SIZE:
            self.resize(inode, end)

    def written(self, inode: Inode, start: int = 0, end: int = END_OF_FILE) -> list[tuple[int, int]]:
        if inode.fd >= 0 or not inode.size:
            return written_ranges(inode.fd, min(end, inode.size), start)
        with self.path(inode).open("rb", buffering=0) as file:  # a running program's file cannot be opened for writing
            return written_ranges(file.fileno(), min(end, inode.size), start)

    def seek(self, inode: Inode, offset: int, whence: int) -> int:
        """SEEK_DATA and SEEK_HOLE."""
        return os.lseek(self._open_backing(inode), offset, whence)

    def _record_change(self, inode: Inode, change: Change) -> None:
        self._dirty_files[inode] = None
        self._data_seq += 1
        change.number = self._data_seq
        change.last_name = inode.fdatasync_seq
        inode.unsynced.append(change)
        self._old_bytes += len(change.old) + CHANGE_BYTES
        while self._old_bytes > OLD_BYTES_MAX:
            oldest = next(iter(self._dirty_files))
            older_half = (len(oldest.unsynced) + 1) // 2
            self._forget_changes(oldest, end=older_half)
            self.written_back += 1

    def _forget_changes(self, inode: Inode, end: int | None = None, start: int = 0) -> None:
        """Drop the undo information for this slice of a file's changes, by default for all of them."""
        changes = inode.unsynced
        for change in changes[start:end]:
            self._old_bytes -= len(change.old) + CHANGE_BYTES
        del changes[start:end]
        if not changes:
            self._dirty_files.pop(inode, None)

    # -- syncs --------------------------------------------------------------------------------------------------------

    def sync(self, inode: Inode, data_only: bool = False) -> None:
        """A sync that takes no time."""
        self.end_sync(self.begin_sync(inode, data_only))

    def begin_sync(
        self, inode: Inode | None, data_only: bool = False, start: int = 0, end: int = END_OF_FILE
    ) -> Coverage:
        """Start an fsync(2) of ``inode``, or a syncfs(2) if it is None. ``data_only`` selects fdatasync(2). ``start``
        and ``end`` limit the sync to those pages, as for msync(2) and O_DSYNC."""
        self._data_seq_at_last_sync = self._data_seq
        if inode is None:
            return Coverage(list(self._dirty_files), self._data_seq, self._name_seq)
        last_name = inode.fdatasync_seq if data_only else inode.fsync_seq
        return Coverage([inode], self._data_seq, last_name, start - start % PAGE, end + -end % PAGE)

    def end_sync(self, coverage: Coverage) -> None:
        files = coverage.files
        uncommitted_names = len(self._journal)
        last_synced = [self._sync_data(inode, coverage) for inode in files]
        self._commit_journal(coverage.last_name)
        if len(files) == 1:
            (inode,) = files
            self._observe("sync", inode)
            (data_seq,) = last_synced
            committed_names = len(self._journal) < uncommitted_names
            if data_seq or committed_names:
                self.risks.synced(inode, Moment(data=data_seq or coverage.last_change, names=inode.fsync_seq))
        elif files:
            self._observe("sync", self.top)
        self.risks.sync_succeeded()

    def _sync_data(self, inode: Inode, coverage: Coverage) -> int:
        """Make the covered changes of one file durable. Returns the number of the last one, or 0."""
        start = coverage.start
        end = coverage.end
        changes = inode.unsynced
        count = len(changes)
        while count and changes[count - 1].number > coverage.last_change:
            count -= 1
        if not count:
            return 0
        last = changes[count - 1]
        if last.length and start <= last.last_write_offset < end:
            self._last_synced_write = (inode, last.last_write_offset, min(end, last.end))
        if start or end < END_OF_FILE:
            left = unsynced.outside(changes[:count], start, end)
            changes[count:count] = left  # they take the place of the covered changes, which are dropped below
            self._old_bytes += sum(len(change.old) + CHANGE_BYTES for change in left)
        self._forget_changes(inode, end=count)
        return last.number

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
        self._forget_changes(inode, start=first)
        if failed[0].size < inode.size:
            inode.lost_tail = Change(inode.size, 0, b"", failed[0].size, self.now_ns())
            self._record_change(inode, inode.lost_tail)

    def evict(self, inode: Inode) -> bool:
        """Call this when the file's last descriptor is closed. Its failed pages revert to what the disk holds, and so
        does its size if nothing was written since (as on xfs). Returns whether the file has changed."""
        tail = inode.lost_tail
        inode.lost_tail = None
        if not inode.failed_pages:
            return False
        fd = self._open_backing(inode)
        inode.failed_pages.evict(fd)
        if tail is not None and inode.unsynced and inode.unsynced[-1] is tail:
            unsynced.undo(fd, [tail])
            self._forget_changes(inode, start=-1)
            inode.size = tail.size
        return True

    # -- I/O errors ---------------------------------------------------------------------------------------------------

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
        return True

    def check_io(self, written: Inode | None = None) -> None:
        """Raise EIO if an injected failure is pending. Call this before any modifying operation other than a sync."""
        if self.failures_left and self.take_failure():
            if written is not None:
                self.risks.failed(written)
            raise OSError(errno.EIO, "injected I/O error")

    # -- power cuts and corruption, while no process uses the disk -----------------------------------------------------

    def cut_power(self, how: str, draw: Draw) -> Evidence:
        """Undo unsynced changes in the mode ``how`` (lost, torn, garbled, scattered or kept; see ``unsynced.py``)."""
        self._expire()
        lost_names = self._count_lost_names(how, draw)
        last_name = self._journal[-lost_names].number - 1 if lost_names else self._name_seq
        for _ in range(lost_names):
            self._undo_name_change()
        self.commit_names()
        for inode in self._walk():
            inode.mode = inode.durable_mode
            if inode.failed_pages:
                inode.failed_pages.evict(self._open_backing(inode))
        unsynced_bytes = lost = garbled = 0
        for inode in list(self._dirty_files):
            if inode.links:
                unsynced_bytes += unsynced.written_bytes(inode.unsynced)
                loss = self._cut_file(inode, last_name, how, draw)
                lost += loss.lost
                garbled += loss.garbled
            self._forget_changes(inode)
        evidence = {
            "unsynced_bytes": unsynced_bytes,
            "lost_bytes": lost,
            "garbled_bytes": garbled,
            "lost_names": lost_names,
        }
        return evidence | ({"written_back": self.written_back} if self.written_back else {})

    def _cut_file(self, inode: Inode, last_name: int, how: str, draw: Draw) -> unsynced.Loss:
        """``last_name`` is the last journal entry that survives. Changes that depend on a later one are always lost."""
        fd = self._open_backing(inode)
        count = sum(change.last_name <= last_name for change in inode.unsynced)
        may_survive = inode.unsynced[:count]
        always_lost = inode.unsynced[count:]
        unsynced.undo(fd, always_lost)
        loss = unsynced.cut(fd, os.fstat(fd).st_size, may_survive, how, draw)
        if loss.size < inode.size:
            _drop_reservations_beyond(inode, loss.size)
        inode.size = loss.size
        loss.lost += unsynced.written_bytes(always_lost)
        return loss

    def _count_lost_names(self, how: str, draw: Draw) -> int:
        if how == "kept":
            return 0
        if how == "lost":
            return len(self._journal)
        return below(draw, len(self._journal) + 1)

    def _expire(self) -> None:
        """Mark as synced what the kernel would have written back by now."""
        until_ns = self.now_ns() - EXPIRE_NS
        while self._journal and self._journal[0].time_ns < until_ns:
            self._commit_journal(self._journal[0].number)
        for inode in list(self._dirty_files):
            if expired := sum(change.time_ns < until_ns for change in inode.unsynced):
                self._forget_changes(inode, end=expired)

    def wipe(self) -> Evidence:
        self.commit_names()
        files = self.files()
        evidence = {"wiped_files": len(files), "wiped_bytes": sum(inode.size for inode in files)}
        folders = [self.top]
        while folders:
            folder = folders.pop()
            for name, inode in list(folder.entries.items()):
                self._set_name(folder, name, None)
                self._discard_unused(inode)
                folders.append(inode)
        return evidence

    def flip_bit(self, draw: Draw, newest: bool) -> Evidence:
        """Flip a bit of a synced byte; with ``newest``, of the write that was synced last."""
        candidates = self._newest_synced() if newest else self._synced()
        if not candidates:
            return {"nothing_to_damage": True}
        inode, ranges = choice(draw, candidates)
        offset = _random_offset(draw, ranges)
        fd = self._open_backing(inode)
        (byte,) = os.pread(fd, 1, offset)
        bit = 1 << below(draw, 8)
        os.pwrite(fd, bytes([byte ^ bit]), offset)
        return {"file": inode.name.decode(errors="backslashreplace"), "byte": offset}

    def _newest_synced(self) -> list[tuple[Inode, list[tuple[int, int]]]]:
        if self._last_synced_write is None:
            return []
        inode, start, end = self._last_synced_write
        end = min(end, inode.size)
        return [(inode, [(start, end)])] if inode.links and start < end else []

    def _synced(self) -> list[tuple[Inode, list[tuple[int, int]]]]:
        """Return each file with its synced ranges. Holes are left out, because many logs are preallocated."""
        candidates = []
        for inode in self.files():
            until = min([inode.size, *(change.offset for change in inode.unsynced)])
            if ranges := written_ranges(self._open_backing(inode), until):
                candidates.append((inode, ranges))
        return candidates

    # -- the bytes of files in the backing folder ---------------------------------------------------------------------

    def files(self) -> list[Inode]:
        """Return the regular files, ordered by inode number."""
        by_number = {inode.number: inode for inode in self._walk() if stat.S_ISREG(inode.mode)}
        return [by_number[number] for number in sorted(by_number)]

    def _walk(self) -> Iterator[Inode]:
        waiting = [self.top]
        while waiting:
            inode = waiting.pop()
            yield inode
            waiting += inode.entries.values()

    def unsynced_totals(self) -> tuple[int, int]:
        """Return the number of bytes and of name changes that a power cut could undo."""
        self._expire()
        return sum(change.length for inode in self._dirty_files for change in inode.unsynced), len(self._journal)

    def commit_names(self) -> None:
        self._commit_journal(self._name_seq)

    def all_synced(self) -> None:
        self.commit_names()
        for inode in list(self._dirty_files):
            self._forget_changes(inode)

    def close(self) -> None:
        for inode in list(self._open):
            self._close_backing(inode)

    def replace_bytes(self, inode: Inode, path: Path) -> None:
        """Move the file at ``path`` into the store as this inode's content."""
        self._close_backing(inode)
        path.replace(self.path(inode))
        self.path(inode).chmod(0o600)

    def path(self, inode: Inode) -> Path:
        """Return the path of its backing file, which is created on first use."""
        return self.store / str(inode.number)

    def _check_space(self) -> None:
        if self.full:
            self.refused += 1
            raise OSError(errno.ENOSPC, "no space left")

    def _open_backing(self, inode: Inode) -> int:
        if inode.fd < 0:
            if len(self._open) >= OPEN_FILES_MAX:
                for oldest in list(self._open)[: OPEN_FILES_MAX // 2]:
                    self._close_backing(oldest)
            inode.fd = os.open(self.path(inode), os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
            self._open[inode] = None
        return inode.fd

    def _close_backing(self, inode: Inode) -> None:
        if inode.fd >= 0:
            os.close(inode.fd)
            inode.fd = -1
            del self._open[inode]


def _random_offset(draw: Draw, ranges: list[tuple[int, int]]) -> int:
    """Choose one of the bytes in these ranges, each with the same probability."""
    to_skip = below(draw, sum(end - start for start, end in ranges))
    for start, end in ranges:
        if to_skip < end - start:
            break
        to_skip -= end - start
    return start + to_skip


def _drop_reservations_beyond(inode: Inode, size: int) -> None:
    inode.reserved = [(start, min(end, size)) for start, end in inode.reserved if start < size]
