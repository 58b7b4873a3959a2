"""The files, directories and names of one disk, and which of their changes a power cut can still undo.

A change becomes durable as on ext4 and xfs; POSIX promises less:
* *Contents and size of a file*: when that file is synced. A sync covers only the changes made before it began. As on btrfs,
  a sync of another file does not commit a truncation, although it may on ext4 and xfs.
* *Names* (create, link, rename, unlink, mkdir, …): in order, as with a single journal. Syncing a file or directory commits all
  name changes on the disk that precede its last modification. A new file that was synced therefore keeps its name and its
  parent directories. A rename is committed by a sync of its directory, or of any file that was written later. A rename does not
  sync the renamed file (although ext4 usually does if it replaces a file). For ``fdatasync``, an overwrite in place does not
  count as a modification, because it needs no journal commit. A file's new size or new blocks survive only if all earlier name
  changes do.
* *Mode, owner and times*: immediately.
* *Any change* after ``EXPIRE_NS``, because the kernel has written it back by then.
* *The oldest changes*, when the undo log exceeds ``OLD_BYTES_MAX``, ``NAMES_MAX`` or ``REMOVED_BYTES_MAX``. A real kernel may
  write them at any time; ``written_back`` counts them. Appends have no limit, because undoing one needs only the old size.

A file's data is stored in the backing directory under its inode number. Names, sizes and modes are kept in memory.
"""

from __future__ import annotations

import errno
import os
import stat
import time
from collections import deque
from collections.abc import Callable
from dataclasses import InitVar, dataclass, field
from pathlib import Path

import msgspec

from harness.backends.boxes.disk import unsynced
from harness.backends.boxes.disk.unsynced import END_OF_FILE, Change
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
EXPIRE_NS = 30_000_000_000
"""How long data stays unsynced before the kernel writes it back; Linux's default (dirty_expire_centisecs)."""
JOIN_NS = 1_000_000_000
"""Consecutive appends within this time are recorded as one change."""
NAME_BYTES_MAX = 255
PAGE = 4096
TOP = 1
"""The inode number of the root directory."""

_PUNCH_HOLE, _KEEP_SIZE, _ZERO_RANGE = 0x02, 0x01, 0x10
_NO_REPLACE, _EXCHANGE = 1, 2
_ZEROS = bytes(1 << 20)
DEPTH_MAX = 64
"""Reported paths are truncated to this many components."""


@dataclass(slots=True, eq=False, repr=False)
class Inode:
    """A file, folder, symbolic link, pipe or socket."""

    number: int
    mode: int
    uid: int
    gid: int
    now_ns: InitVar[int] = 0
    atime_ns: int = 0
    mtime_ns: int = 0
    ctime_ns: int = 0
    device: int = 0
    size: int = 0
    entries: dict[bytes, Inode] = field(default_factory=dict)
    target: bytes = b""
    name: bytes = b""
    folder: Inode | None = None
    """Its latest name and the folder of that name, for reports."""
    links: int = 0
    """The number of its current names."""
    undo_links: int = 0
    """The number of removed names that a power cut could restore."""
    node: int = 0
    lookups: int = 0
    """Its FUSE node id and lookup count."""
    fsync_seq: int = 0
    """The sequence number of the disk's latest name change when this inode was last modified. fsync commits names up to it."""
    fdatasync_seq: int = 0
    """Like ``fsync_seq``, but for changes of its names, size or blocks only: what ``fdatasync`` commits."""
    reserved: list[tuple[int, int]] = field(default_factory=list)
    """Ranges (start, end) for which ``fallocate`` has reserved space; sorted and disjoint."""
    lost_tail: Change | None = None
    """The change that extended the file, if a failed sync has lost the appended bytes."""
    unsynced: list[Change] = field(default_factory=list)
    fd: int = -1
    """The descriptor of its backing file, while open."""

    def __post_init__(self, now_ns: int) -> None:
        self.atime_ns = self.mtime_ns = self.ctime_ns = now_ns

    @property
    def is_folder(self) -> bool:
        return stat.S_ISDIR(self.mode)

    def relative_path(self, *below: bytes) -> str:
        """Return its latest path relative to the root, or the path of the entry ``below`` it."""
        names, inode = list(below), self
        while inode.folder is not None and len(names) < DEPTH_MAX:
            names.append(inode.name)
            inode = inode.folder
        return b"/".join(reversed(names)).decode(errors="replace") or "."


class NameChange(msgspec.Struct):
    """One name change, with the previous directory entries that undo it."""

    number: int
    before: list[tuple[Inode, bytes, Inode | None]]
    removed_bytes: int
    time_ns: int


class Coverage(msgspec.Struct):
    """What a sync makes durable when it ends. It is fixed when the sync begins."""

    files: list[Inode]
    last_change: int
    last_name: int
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
        self.failures_left = self.operations_failed = self._failures_requested = 0
        """Injected EIO failures: how many remain, how many have happened, and the total that the active faults request."""
        self.written_back = 0
        """The number of changes that became durable without a sync, because too much was unsynced."""
        self._last_inode = TOP
        self._names: deque[NameChange] = deque()
        self._name_seq = 0
        self._last_change = self._last_covered = 0
        """The sequence numbers of the latest file change, and of the latest change made before a sync began."""
        self._removed_bytes = 0
        self._old_bytes = 0
        self._unsynced: dict[Inode, None] = {}
        """Files with unsynced changes, the oldest first."""
        self._open: dict[Inode, None] = {}
        self._newest: tuple[Inode, int, int] | None = None
        """File, start and end of the write that was synced last."""

    def _observe(self, operation: str, inode: Inode, *below: bytes) -> None:
        if self.observer is not None:
            if inode not in self._paths:
                self._paths[inode] = inode.relative_path()
            self.observer(operation, inode.relative_path(*below) if below else self._paths[inode])

    # -- names --------------------------------------------------------------------------------------------------------

    def find(self, folder: Inode, name: bytes) -> Inode:
        if (inode := folder.entries.get(name)) is None:
            raise FileNotFoundError(errno.ENOENT, "no such name")
        return inode

    def make(self, folder: Inode, name: bytes, mode: int, uid: int, gid: int) -> Inode:
        self._check_name_is_free(folder, name)
        inode = self.make_nameless(mode, uid, gid, folder)
        self._change_names((folder, name, inode))
        self._observe("create", folder, name)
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
        self._observe("create", folder, name)

    def remove(self, folder: Inode, name: bytes) -> None:
        if self.find(folder, name).entries:
            raise OSError(errno.ENOTEMPTY, "folder not empty")
        self._change_names((folder, name, None))
        self._observe("remove", folder, name)

    def rename(self, folder: Inode, name: bytes, new_folder: Inode, new_name: bytes, flags: int = 0) -> None:
        inode, existing = self.find(folder, name), new_folder.entries.get(new_name)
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
            self.observer("rename", folder.relative_path(name), new_folder.relative_path(new_name))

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
        self._names.append(NameChange(self._name_seq, before, removed, now))
        self._removed_bytes += removed
        while len(self._names) > NAMES_MAX or self._removed_bytes > REMOVED_BYTES_MAX:
            self.written_back += 1
            self._sync_names(self._names[0].number)

    def _set_name(self, folder: Inode, name: bytes, inode: Inode | None) -> None:
        self._paths.clear()
        if inode is not None:
            inode.links += 1
            inode.name, inode.folder = name, folder
        previous = folder.entries.pop(name, None)
        if previous is not None:
            previous.links -= 1
        if inode is not None:
            folder.entries[name] = inode

    def _sync_names(self, until: int) -> None:
        """Commit the name changes up to this number."""
        names = self._names
        while names and names[0].number <= until:
            change = names.popleft()
            self._removed_bytes -= change.removed_bytes
            for _, _, previous in change.before:
                if previous is not None:
                    previous.undo_links -= 1
                    self._discard_unused(previous)

    def _undo_name_change(self) -> None:
        change = self._names.pop()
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
        self._close_backing(inode)
        self.path(inode).unlink(missing_ok=True)

    # -- bytes --------------------------------------------------------------------------------------------------------

    def read(self, inode: Inode, offset: int, size: int) -> bytes:
        return os.pread(inode.fd if inode.fd >= 0 else self._open_backing(inode), size, offset)

    def write(self, inode: Inode, offset: int, data: memoryview | bytes, through: int = -1) -> int:
        """``through``: the program's own descriptor for the file, if any. Writing through it lets inotify report the write."""
        fd = inode.fd if inode.fd >= 0 else self._open_backing(inode)
        size = inode.size
        end = offset + len(data)
        if self.full and end > size and not _is_reserved(inode, max(offset, size), end):
            self._check_space()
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
        last = inode.unsynced[-1] if inode.unsynced and offset == size else None
        joins = last and last.is_append and last.number > self._last_covered and last.last_name == inode.fdatasync_seq
        if last and joins and now - last.time_ns < JOIN_NS:
            last.last = offset
            last.length = offset + written - last.offset
        else:
            self._record_change(inode, Change(offset, written, old, size, now))
        if offset + written > size:
            inode.size = offset + written
        inode.mtime_ns = inode.ctime_ns = now
        inode.fsync_seq = self._name_seq

    def resize(self, inode: Inode, size: int, allowed: Callable[[], bool] = lambda: True) -> None:
        """``allowed`` runs after the old bytes are saved, so it may do the real resize. It returns False to cancel."""
        fd, now = self._open_backing(inode), self.now_ns()
        data_end = max((end for _, end in written_ranges(fd, inode.size, size)), default=size)
        old = os.pread(fd, data_end - size, size) if data_end - size <= OLD_BYTES_MAX else None
        if not allowed():
            return
        if size <= inode.size:
            inode.reserved = [(start, min(end, size)) for start, end in inode.reserved if start < size]
        inode.fsync_seq = inode.fdatasync_seq = self._name_seq
        if old is None:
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
        elif end > inode.size and not _is_reserved(inode, max(offset, inode.size), end):
            self._check_space()
        if mode & _PUNCH_HOLE:
            inode.reserved = [left for part in inode.reserved for left in gaps([(offset, end)], *part)]
        else:
            inode.reserved = _merged([*inode.reserved, (offset, end)])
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
        self._unsynced[inode] = None
        change.number = self._last_change = self._last_change + 1
        change.last_name = inode.fdatasync_seq
        inode.unsynced.append(change)
        self._old_bytes += len(change.old) + CHANGE_BYTES
        while self._old_bytes > OLD_BYTES_MAX:
            oldest = next(iter(self._unsynced))
            self._forget_changes(oldest, (len(oldest.unsynced) + 1) // 2)
            self.written_back += 1

    def _forget_changes(self, inode: Inode, end: int | None = None, start: int = 0) -> None:
        """Drop the undo information for this slice of a file's changes, by default for all of them."""
        changes = inode.unsynced
        for change in changes[start:end]:
            self._old_bytes -= len(change.old) + CHANGE_BYTES
        del changes[start:end]
        if not changes:
            self._unsynced.pop(inode, None)

    # -- syncs --------------------------------------------------------------------------------------------------------

    def sync(self, inode: Inode, data_only: bool = False) -> None:
        """A sync that takes no time."""
        self.end_sync(self.begin_sync(inode, data_only))

    def begin_sync(
        self, inode: Inode | None, data_only: bool = False, start: int = 0, end: int = END_OF_FILE
    ) -> Coverage:
        """Start an fsync(2) of ``inode``, or a syncfs(2) if it is None. ``data_only`` selects fdatasync(2). ``start`` and
        ``end`` limit the sync to those pages, as for msync(2) and O_DSYNC."""
        self._last_covered = self._last_change
        if inode is None:
            return Coverage(list(self._unsynced), self._last_change, self._name_seq)
        last_name = inode.fdatasync_seq if data_only else inode.fsync_seq
        return Coverage([inode], self._last_change, last_name, start - start % PAGE, end + -end % PAGE)

    def end_sync(self, coverage: Coverage) -> None:
        files, last_change, start, end = coverage.files, coverage.last_change, coverage.start, coverage.end
        for inode in files:
            changes = inode.unsynced
            count = len(changes)
            while count and changes[count - 1].number > last_change:
                count -= 1
            if not count:
                continue
            last = changes[count - 1]
            if last.length and start <= last.last < end:
                self._newest = (inode, last.last, min(end, last.offset + last.length))
            left = unsynced.outside(changes[:count], start, end) if start or end < END_OF_FILE else []
            if left:
                changes[count:count] = left
                self._old_bytes += sum(len(change.old) + CHANGE_BYTES for change in left)
            self._forget_changes(inode, count)
        if self._names:
            self._sync_names(coverage.last_name)
        if files:
            self._observe("sync", files[0] if len(files) == 1 else self.top)

    def fail_sync(self, inode: Inode) -> None:
        """Fail a writeback: dirty pages revert to their old bytes, or to zeros where the file grew. The size is kept."""
        changes = inode.unsynced
        first = max((index + 1 for index, change in enumerate(changes) if not change.length), default=0)
        failed = changes[first:]
        if not failed:
            return
        fd = self._open_backing(inode)
        unsynced.undo(fd, failed)
        os.ftruncate(fd, inode.size)
        self._forget_changes(inode, start=first)
        if failed[0].size < inode.size:
            inode.lost_tail = Change(inode.size, 0, b"", failed[0].size, self.now_ns())
            self._record_change(inode, inode.lost_tail)

    def evict(self, inode: Inode) -> bool:
        """Call this when the file's last descriptor is closed. If the file has not changed since a failed sync, it reverts to
        its on-disk size (as on xfs). Returns whether the size has changed."""
        tail, inode.lost_tail = inode.lost_tail, None
        if tail is None or not inode.unsynced or inode.unsynced[-1] is not tail:
            return False
        unsynced.undo(self._open_backing(inode), [tail])
        self._forget_changes(inode, start=-1)
        inode.size = tail.size
        return True

    # -- I/O errors ---------------------------------------------------------------------------------------------------

    def fail_operations(self, count: int) -> None:
        """Inject EIO failures. ``count`` is the total over all active faults; an increase is added to ``failures_left``."""
        self.failures_left = min(count, self.failures_left + max(0, count - self._failures_requested))
        self._failures_requested = count

    def take_failure(self) -> bool:
        """Return whether the current operation must fail, and if so, use up one injected failure."""
        if not self.failures_left:
            return False
        self.failures_left -= 1
        self.operations_failed += 1
        return True

    def check_io(self) -> None:
        """Raise EIO if an injected failure is pending. Call this before any modifying operation other than a sync."""
        if self.failures_left and self.take_failure():
            raise OSError(errno.EIO, "injected I/O error")

    # -- power cuts and corruption, while no process uses the disk -----------------------------------------------------

    def cut_power(self, how: str, draw: Draw) -> Evidence:
        """Undo unsynced changes in the mode ``how`` (lost, torn, garbled, scattered or kept; see ``unsynced.py``)."""
        self._expire()
        names = len(self._names)
        lost_names = names if how == "lost" else 0 if how == "kept" else below(draw, names + 1)
        last_name = self._names[-lost_names].number - 1 if lost_names else self._name_seq
        for _ in range(lost_names):
            self._undo_name_change()
        self._sync_names(self._name_seq)
        unsynced_bytes = lost = garbled = 0
        for inode in list(self._unsynced):
            if inode.links:
                fd, changes = self._open_backing(inode), inode.unsynced
                unsynced_bytes += sum(change.length for change in changes)
                count = sum(change.last_name <= last_name for change in changes)
                unsynced.undo(fd, changes[count:])
                loss = unsynced.cut(fd, os.fstat(fd).st_size, changes[:count], how, draw)
                if loss.size < inode.size:
                    inode.reserved = [
                        (start, min(end, loss.size)) for start, end in inode.reserved if start < loss.size
                    ]
                inode.size = loss.size
                lost += loss.lost + sum(change.length for change in changes[count:])
                garbled += loss.garbled
            self._forget_changes(inode)
        evidence = {
            "unsynced_bytes": unsynced_bytes,
            "lost_bytes": lost,
            "garbled_bytes": garbled,
            "lost_names": lost_names,
        }
        return evidence | ({"written_back": self.written_back} if self.written_back else {})

    def _expire(self) -> None:
        """Mark as synced what the kernel would have written back by now."""
        until_ns = self.now_ns() - EXPIRE_NS
        while self._names and self._names[0].time_ns < until_ns:
            self._sync_names(self._names[0].number)
        for inode in list(self._unsynced):
            if expired := sum(change.time_ns < until_ns for change in inode.unsynced):
                self._forget_changes(inode, expired)

    def wipe(self) -> Evidence:
        self._sync_names(self._name_seq)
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
        left = below(draw, sum(end - start for start, end in ranges))
        for start, end in ranges:
            if left < end - start:
                break
            left -= end - start
        at, fd = start + left, self._open_backing(inode)
        os.pwrite(fd, bytes([os.pread(fd, 1, at)[0] ^ 1 << below(draw, 8)]), at)
        return {"file": inode.name.decode(errors="backslashreplace"), "byte": at}

    def _newest_synced(self) -> list[tuple[Inode, list[tuple[int, int]]]]:
        if self._newest is None:
            return []
        inode, start, end = self._newest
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
        found: dict[int, Inode] = {}
        folders = [self.top]
        while folders:
            for inode in folders.pop().entries.values():
                if inode.is_folder:
                    folders.append(inode)
                elif stat.S_ISREG(inode.mode):
                    found[inode.number] = inode
        return [found[number] for number in sorted(found)]

    def unsynced_totals(self) -> tuple[int, int]:
        """Return the number of bytes and of name changes that a power cut could undo."""
        self._expire()
        return sum(change.length for inode in self._unsynced for change in inode.unsynced), len(self._names)

    def commit_names(self) -> None:
        self._sync_names(self._name_seq)

    def all_synced(self) -> None:
        self.commit_names()
        for inode in list(self._unsynced):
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
                for one in list(self._open)[: OPEN_FILES_MAX // 2]:
                    self._close_backing(one)
            inode.fd = os.open(self.path(inode), os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
            self._open[inode] = None
        return inode.fd

    def _close_backing(self, inode: Inode) -> None:
        if inode.fd >= 0:
            os.close(inode.fd)
            inode.fd = -1
            del self._open[inode]


def _is_reserved(inode: Inode, start: int, end: int) -> bool:
    return any(first <= start and end <= last for first, last in inode.reserved)


def _merged(ranges: list[tuple[int, int]]) -> list[tuple[int, int]]:
    merged: list[tuple[int, int]] = []
    for start, end in sorted(ranges):
        if merged and start <= merged[-1][1]:
            merged[-1] = (merged[-1][0], max(end, merged[-1][1]))
        else:
            merged.append((start, end))
    return merged


def gaps(ranges: list[tuple[int, int]], start: int, end: int) -> list[tuple[int, int]]:
    """The parts from ``start`` to ``end`` that none of the ranges covers."""
    edges = [start, *(edge for part in _merged(ranges) for edge in part), end]
    parts = ((max(low, start), min(high, end)) for low, high in zip(edges[::2], edges[1::2], strict=True))
    return [(low, high) for low, high in parts if low < high]


def written_ranges(fd: int, until: int, since: int = 0) -> list[tuple[int, int]]:
    ranges = []
    end = since
    while end < until:
        try:
            start = os.lseek(fd, end, os.SEEK_DATA)
        except OSError as error:
            if error.errno != errno.ENXIO:  # only a hole follows
                raise
            break
        if start >= until:
            break
        end = min(until, os.lseek(fd, start, os.SEEK_HOLE))
        ranges.append((start, end))
    return ranges
