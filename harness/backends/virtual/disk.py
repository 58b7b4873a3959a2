"""A node's disk: a folder in memory that the program uses natively, kept in step with the disk model of the boxes.

The model (``Volume``) knows which changes no sync has covered. Each of its files is a hard link to the program's file, so the
model's writes are what the program reads. After a power cut the folder is rebuilt from what the model has left.
"""

from __future__ import annotations

import errno
import os
import shutil
import stat
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path

from harness.backends.boxes.disk.unsynced import END_OF_FILE
from harness.backends.boxes.disk.volume import EXPIRE_NS, PAGE, Coverage, Inode, Volume, written_ranges
from harness.backends.virtual.descriptors import Description, Result
from harness.backends.virtual.machine import Machine
from harness.backends.virtual.tracee import Spans, Thread, Waiting
from harness.backends.virtual.waiting import end_naps
from nemesis.draws import stream
from nemesis.port import Evidence

SYNC_TIMES_NS = (200_000, 1_000_000, 1_000_000, 5_000_000)
"""Each run has one of these. A sync takes between a half and twice as long."""
MAPPED_BYTES_MAX = 64 << 20
"""Of a larger file, writes through a shared mapping are taken to have reached the disk."""
COUNTS = ("writes", "written_bytes", "syncs", "syncs_failed", "syncs_slowed")


class Disk:
    """``home``: an empty file system. ``files`` below it is what the node sees as ``folder``."""

    def __init__(self, machine: Machine, home: Path, folder: Path) -> None:
        self.machine = machine
        self.files = home / "files"
        self.folder = folder
        self.device = home.stat().st_dev
        (home / "store").mkdir()
        self.volume = Volume(home / "store", 0, 0, now_ns=lambda: machine.scheduler.now)
        self.counts = Counter(dict.fromkeys(COUNTS, 0))
        self.slow_sync_ns = 0
        self.fail_next_sync = False
        self.failed: list[Inode] = []
        """Files whose writeback has failed, and which may still be open."""
        self._sync_ns = machine.scheduler.stream("disks").choice(SYNC_TIMES_NS)
        self._inodes = {self.files.stat().st_ino: self.volume.top}
        """The model's inodes by the numbers of the real ones."""
        self._mapped: dict[Inode, tuple[int, dict[int, bytes]]] = {}
        """Files with a writable shared mapping: when they were last synced, and their pages then."""

    def inode(self, number: int) -> Inode | None:
        """None for a file that has no name, now or after a power cut."""
        inode = self._inodes.get(number)
        return inode if inode is not None and (inode.links or inode.held) else None

    def open_file(self, ours: int, status: os.stat_result) -> DiskFile:
        return DiskFile(self, ours, status.st_ino)

    # -- names

    def adopt(self, folder: Inode, name: bytes, path: bytes) -> None:
        """The program has just created a name. ``path`` leads to it in the node's view."""
        status = os.lstat(path)
        if name in folder.entries or stat.S_ISSOCK(status.st_mode):
            return
        if (known := self.inode(status.st_ino)) is not None:
            self.volume.link(known, folder, name)
            return
        inode = self._inodes[status.st_ino] = self.volume.make(folder, name, status.st_mode, 0, 0)
        if stat.S_ISLNK(status.st_mode):
            inode.target = os.readlink(path)  # noqa: PTH115
        elif stat.S_ISREG(status.st_mode):
            os.link(self._own_path(path), self.volume.path(inode))
            inode.size = status.st_size

    def _own_path(self, path: bytes) -> Path:
        """The same file, reached through the mount that holds the model's links too."""
        fd = os.open(path, os.O_PATH | os.O_NOFOLLOW)
        try:
            return self.files / Path(f"/proc/self/fd/{fd}").readlink().relative_to(self.folder)
        finally:
            os.close(fd)

    def put_files(self, files: Mapping[str, str]) -> None:
        """A system's own files, which count as synced."""
        full, self.volume.full = self.volume.full, False
        for name, text in files.items():
            (self.files / name).parent.mkdir(parents=True, exist_ok=True)
            (self.files / name).write_text(text, encoding="utf-8")
            folder, path = self.volume.top, self.folder
            for part in Path(name).parts:
                path /= part
                self.adopt(folder, os.fsencode(part), os.fsencode(path))
                folder = folder.entries[os.fsencode(part)]
        self.volume.full = full
        if files:
            self.volume.all_synced()

    # -- syncs

    def sync(
        self, thread: Thread, file: DiskFile | None, data_only: bool = False, start: int = 0, end: int = END_OF_FILE
    ) -> Waiting:
        """Of one file, or of the whole disk. Returns 0 or an error."""
        machine, began_ns = self.machine, self.machine.scheduler.now
        end_naps(thread.process)
        self.counts["syncs_slowed"] += bool(self.slow_sync_ns)
        inode = None if file is None else self.inode(file.number)
        coverage = Coverage([], 0, 0) if file and not inode else self.volume.begin_sync(inode, data_only, start, end)
        yield from machine.scheduler.delay(
            thread, int(self._sync_ns * (0.5 + 1.5 * machine.draw())) + self.slow_sync_ns
        )
        if self.volume.take_failure() or self.fail_next_sync:
            self._fail(coverage.files)
            if file is not None:
                file.owes_error = False
            return -errno.EIO
        self.volume.end_sync(coverage)
        for one in [one for one in self._mapped if file is None or one is inode]:
            self._remember_pages(one)
        if file is not None and file.owes_error:
            file.owes_error = False
            return -errno.EIO
        self.counts["syncs"] += 1
        machine.network.record_sync(began_ns, machine, "" if inode is None else inode.name.decode(errors="replace"))
        machine.scheduler.report(machine.number, "synced")
        return 0

    def _fail(self, inodes: list[Inode]) -> None:
        """As fsync(2) promises, every descriptor that is open reports the error once."""
        self.fail_next_sync = False
        self.counts["syncs_failed"] += 1
        for inode in inodes:
            self.volume.fail_sync(inode)
        self.failed += inodes
        for file in self.machine.supervisor.open_files(self.machine):
            if isinstance(file, DiskFile) and self.inode(file.number) in inodes:
                file.owes_error = True

    def evict_closed_files(self) -> None:
        """Before a program can see one of ``failed`` again: if nobody has it open, it has the size that is on the disk."""
        files = self.machine.supervisor.open_files(self.machine) if self.failed else ()
        still_open = {self.inode(file.number) for file in files if isinstance(file, DiskFile)}
        for inode in (one for one in self.failed if one not in still_open and one.links):
            self.volume.evict(inode)
        self.failed = [inode for inode in self.failed if inode in still_open]

    # -- shared mappings: the tracer does not see their writes, so it compares pages

    def map(self, inode: Inode) -> None:
        if inode not in self._mapped:
            self._remember_pages(inode)

    def _remember_pages(self, inode: Inode) -> None:
        self._mapped.pop(inode, None)
        if (pages := self._pages(inode)) is not None:
            self._mapped[inode] = (self.machine.scheduler.now, pages)

    def _pages(self, inode: Inode) -> dict[int, bytes] | None:
        if not (inode.links or inode.held):
            return None
        with self.volume.path(inode).open("rb", buffering=0) as file:
            ranges = written_ranges(file.fileno(), inode.size)
            if sum(end - start for start, end in ranges) > MAPPED_BYTES_MAX:
                return None
            return {at: os.pread(file.fileno(), PAGE, at) for start, end in ranges for at in range(start, end, PAGE)}

    def _journal_mapped_writes(self) -> None:
        """Turn each page that differs from its synced state into an unsynced write."""
        full, self.volume.full = self.volume.full, False
        for inode, (synced_ns, before) in self._mapped.items():
            if self.machine.scheduler.now - synced_ns < EXPIRE_NS and (pages := self._pages(inode)):
                journaled = {at for one in inode.unsynced for at in _pages_between(one.offset, one.offset + one.length)}
                with self.volume.path(inode).open("r+b", buffering=0) as file:
                    for at, page in pages.items():
                        old = before.get(at, b"").ljust(len(page), b"\0")[: len(page)]
                        if page != old and at not in journaled:
                            os.pwrite(file.fileno(), old, at)
                            self.volume.write(inode, at, page)
        self.volume.full = full
        self._mapped.clear()

    # -- the operations that disk faults name

    def set_full(self, on: int) -> None:
        self.volume.full = bool(on)

    def sync_error(self, on: int) -> None:
        self.fail_next_sync = bool(on)

    def fail_operations(self, count: int) -> None:
        self.volume.fail_operations(count)

    def slow_sync(self, delay_ns: int) -> None:
        self.slow_sync_ns = delay_ns

    def wipe(self, *_: object) -> Evidence:
        return self.treat(Volume.wipe)

    def corrupt(self, seed: str, newest: bool) -> Evidence:
        return self.volume.flip_bit(stream(seed), newest)

    def count(self) -> dict[str, int]:
        return {
            **self.counts,
            "appends_refused": self.volume.refused,
            "operations_failed": self.volume.operations_failed,
        }

    # -- while no program runs

    def treat(self, change: Callable[[Volume], Evidence]) -> Evidence:
        """Change the model, and then make the folder show it."""
        self._journal_mapped_writes()
        for place, _, names in os.walk(self.files):
            for path in (Path(place), *(Path(place, name) for name in names)):
                if (inode := self._inodes.get((status := path.lstat()).st_ino)) is not None:
                    inode.mode = status.st_mode
        evidence = change(self.volume)
        self.failed.clear()
        for entry in self.files.iterdir():
            shutil.rmtree(entry) if entry.is_dir() and not entry.is_symlink() else entry.unlink()
        self._inodes = {self.files.stat().st_ino: self.volume.top}
        for path, inode in _walk(self.volume.top, self.files):
            if inode.is_folder:
                path.mkdir()
                path.chmod(stat.S_IMODE(inode.mode))
            elif stat.S_ISREG(inode.mode):
                os.link(self.volume.path(inode), path)
            elif stat.S_ISLNK(inode.mode):
                path.symlink_to(os.fsdecode(inode.target))
            else:
                os.mknod(path, inode.mode)
            self._inodes[path.lstat().st_ino] = inode
        return evidence

    def copy_to(self, target: Path) -> None:
        """For the run directory. Holes stay holes."""
        target.mkdir(parents=True, exist_ok=True)
        for path, inode in _walk(self.volume.top, target):
            if inode.is_folder:
                path.mkdir(exist_ok=True)
            elif stat.S_ISREG(inode.mode):
                with self.volume.path(inode).open("rb") as source, path.open("wb", buffering=0) as copy:
                    copy.truncate(inode.size)
                    for start, end in written_ranges(source.fileno(), inode.size):
                        copy.seek(start)
                        os.sendfile(copy.fileno(), source.fileno(), start, end - start)


class DiskFile(Description):
    """A file or folder on the node's disk. ``ours`` shares its position with the program's descriptor."""

    def __init__(self, disk: Disk, ours: int, number: int) -> None:
        self.disk = disk
        self.ours = ours
        self.number = number
        self.owes_error = False

    def release(self) -> None:
        with suppress(OSError):
            os.close(self.ours)
        self.ours = -1

    def writable_inode(self, thread: Thread, fd: int) -> Inode | None:
        """None if the kernel is to execute the change, or to refuse it."""
        return self.disk.inode(self.number) if self.flags(thread, fd) & os.O_ACCMODE != os.O_RDONLY else None

    def write(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Result:
        return self.write_at(thread, fd, thread.gather(spans), None)

    def write_at(self, thread: Thread, fd: int, data: bytes, offset: int | None, sync: int = 0) -> Result:
        """``sync``: O_SYNC or O_DSYNC for this call alone."""
        disk, inode = self.disk, self.writable_inode(thread, fd)
        if inode is None or not data:
            return None
        disk.volume.check_io()
        flags = self._flags | sync
        at = inode.size if flags & os.O_APPEND else os.lseek(self.ours, 0, os.SEEK_CUR) if offset is None else offset
        written = disk.volume.write(inode, at, data)
        if offset is None:
            os.lseek(self.ours, at + written, os.SEEK_SET)
        disk.counts["writes"] += 1
        disk.counts["written_bytes"] += written
        disk.machine.log_data(thread, data)
        disk.machine.scheduler.report(disk.machine.number, "appended")
        return self._and_sync(thread, at, written, flags & os.O_SYNC != os.O_SYNC) if flags & os.O_DSYNC else written

    def _and_sync(self, thread: Thread, at: int, written: int, data_only: bool) -> Waiting:
        return (yield from self.disk.sync(thread, self, data_only, at, at + written)) or written


def _pages_between(start: int, end: int) -> range:
    return range(start - start % PAGE, end, PAGE) if end > start else range(0)


def _walk(folder: Inode, path: Path) -> Iterator[tuple[Path, Inode]]:
    for name, inode in folder.entries.items():
        yield path / os.fsdecode(name), inode
        yield from _walk(inode, path / os.fsdecode(name))
