"""A node's disk: a tmpfs folder that the program uses directly, mirrored in the shared disk model.

The model (``Volume``) tracks unsynced changes. Each of its backing files is a hard link to the program's file, so the
program sees the model's writes. This file handles writes, syncs and faults; ``mirror.py`` handles names.
"""

import errno
import os
import resource
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import partial, reduce
from operator import or_
from pathlib import Path
from statistics import mode
from types import GeneratorType
from typing import Literal

import msgspec

from harness.backends.disk_model.data_log import Coverage
from harness.backends.disk_model.inodes import Inode
from harness.backends.disk_model.space import Space
from harness.backends.disk_model.unsynced import END_OF_FILE, SECTOR_BYTES
from harness.backends.disk_model.volume import Volume
from harness.host.syscalls import RWF_APPEND, RWF_DSYNC, RWF_SYNC
from harness.programs.virtual.disk import file_calls
from harness.programs.virtual.disk.file_calls import FileCall
from harness.programs.virtual.disk.interfaces import FileObserverInterface
from harness.programs.virtual.disk.mappings import Mappings
from harness.programs.virtual.disk.mirror import Mirror
from harness.programs.virtual.disk.page_cache import PageCache
from harness.programs.virtual.disk.steps import FileSteps
from harness.programs.virtual.kernel.descriptors import UNLOGGED, Description, Result, total
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.tracee import Spans, Thread, Waiting
from harness.programs.virtual.kernel.waiting import end_short_sleeps
from harness.record.file_operations import MAX_OPERATIONS, OperationRow
from nemesis.backend_interface import Evidence
from nemesis.draws import stream
from nemesis.faults.disks import LAST_ERROR
from nemesis.faults.power import OUT_OF_ORDER

SYNC_TIMES_NS = (200_000, 1_000_000, 1_000_000, 5_000_000)
"""Typical sync durations. Each run picks one, and each sync takes between half and twice that value."""
COUNTS = ("writes", "written_bytes", "syncs", "syncs_failed", "syncs_slowed")
NO_DESCRIPTOR = -1
"""The ``own_fd`` of a file that is closed, or known only through a mapping."""
_SYNC_FLAGS = {RWF_DSYNC: os.O_DSYNC, RWF_SYNC: os.O_SYNC, RWF_APPEND: os.O_APPEND}


class Sync(msgspec.Struct):
    """A sync in progress. ``file`` is None for the whole disk, and ``coverage`` is what it will make durable."""

    file: DiskFile | None
    coverage: Coverage
    began_ns: int
    duration_ns: int
    observed: int = 0
    """The number of its observation, if there is an observer."""
    fails: bool = False
    """A fault was aimed at it."""


class Disk:
    """``home``: an empty file system. Its subdirectory ``files`` appears to the node at the path ``folder``.

    ``monitor_misses``: whether a thread can block for this many nanoseconds, unnoticed by its language runtime.
    """

    mappings_class = Mappings

    def __init__(
        self, machine: Machine, home: Path, folder: Path, monitor_misses: Callable[[Thread, int], bool]
    ) -> None:
        self.machine = machine
        self._monitor_misses = monitor_misses
        self.device = home.stat().st_dev
        (home / "store").mkdir()
        self.volume = Volume(home / "store", uid=0, gid=0, now_ns=lambda: machine.scheduler.now)
        self.operations: deque[OperationRow] = deque(maxlen=MAX_OPERATIONS)
        self.volume.observer = self.report_sites
        self.observer: FileObserverInterface | None = None
        self.counts = dict.fromkeys(COUNTS, 0)
        self.slow_sync_ns = 0
        self.fail_next_sync = False
        self.cache = PageCache(self.volume, outlives_close=machine.virtual.cached_failed_pages)
        drawn_ns = machine.scheduler.stream("disks").choice(SYNC_TIMES_NS)
        self._sync_ns = mode(SYNC_TIMES_NS) if machine.virtual.typical_speeds else drawn_ns
        self.mappings = self.mappings_class(machine, self.volume, self.device)
        self.mirror = Mirror(machine, self.volume, self.mappings, home / "files", folder)
        scheduler = machine.scheduler
        self.steps = FileSteps(machine.number, scheduler.sites, scheduler.report, self.volume, self.mappings.copies)
        self.space = Space(self.volume, machine.virtual.disk_mb << 20, lambda: self.mirror.inodes.values())

    def report_sites(self, operation: str, *paths: str, call: FileCall | None = None) -> None:
        """Record a file operation, and report the triggers' patterns (*sites*) that it matches."""
        machine = self.machine
        if not machine.processes:  # the harness is preparing the disk
            return
        if machine.trust.tested:
            self.operations.append((machine.scheduler.now, machine.name, operation, paths))
        if self.observer is not None:
            self.observer.changed_name(machine.scheduler.thread_in_call(), operation, *paths)
        steps, watcher = self.steps, machine.scheduler.sites
        steps.names.observe(operation, *paths)
        if steps.situations is not None:
            steps.situations.after(operation, paths)
        if watcher.follows_files and (sites := watcher.file_operation(machine.number, operation, *paths)):
            steps.report(call or FileCall(operation, paths), sites)

    def program_starts(self) -> None:
        self.volume.program_starts()
        if self.steps.situations is not None:
            self.steps.situations.on_restart()

    def sent(self, reaches_client_ns: int | None) -> None:
        """The node has sent a message. Only one that is on its way to a client has a time."""
        if self.volume.risks.changed_since_send:
            self.volume.risks.sent()
        if self.steps.situations is not None:
            self.steps.situations.sent(reaches_client_ns)

    # -- calls at which a fault may be aimed

    def hold(self, thread: Thread) -> Waiting:
        self.machine.scheduler.suspended = thread
        yield

    def run(self, thread: Thread, call: FileCall, execute: Callable[[], Result]) -> Result:
        """Announce a call that happens wholly or not at all, and execute it."""
        if self.steps.announce(call):
            return self.run_held(thread, call, lambda _: execute())
        return execute()

    def run_held(self, thread: Thread, call: FileCall, execute: Callable[[int], Result]) -> Waiting:
        """``execute`` gets the number of bytes that the call may write."""
        yield from self.hold(thread)
        result = execute(self.steps.release(call))
        if isinstance(result, GeneratorType):
            result = yield from result
        return result

    def announce_read(self, inode: Inode | None, offset: int, length: int) -> FileCall | None:
        """Returns the call if it must be held. Raises OSError if reads fail."""
        if inode is None or inode in self.mappings.copies:  # any page of a writable mapping may be dirty
            return None
        call = file_calls.read(inode, offset, length)
        if call is None or self.steps.announce(call):
            return call
        if self.steps.reads_fail:
            self.volume.check_io()
        return None

    # -- open files

    def open_file(self, own_fd: int, status: os.stat_result) -> DiskFile:
        return DiskFile(self, own_fd, status.st_ino)

    def open_inodes(self) -> set[Inode]:
        files = self.machine.supervisor.open_files(self.machine)
        inodes = (self.mirror.inode(file.number) for file in files if isinstance(file, DiskFile))
        return {inode for inode in inodes if inode}

    def allow_execution(self) -> None:
        """Close the model's descriptors. The kernel refuses to execute a file that is open for writing."""
        self.mappings.forget_unmapped()
        self.volume.close()

    # -- syncs

    def sync(
        self, thread: Thread, file: DiskFile | None, data_only: bool = False, start: int = 0, end: int = END_OF_FILE
    ) -> Waiting:
        """Sync one file, or the whole disk if ``file`` is None. Returns 0 or an error."""
        is_held = file is not None and file.announce_sync()
        if is_held:
            yield from self.hold(thread)
        sync = self.begin_sync(file, data_only, start, end)
        sync.fails = is_held and self.take_sync_failure()  # before another thread's call can take it
        # A runtime's monitor thread may notice the blocked thread, and hand its work to another (``go_idle_threads.py``).
        is_noticed = not self._monitor_misses(thread, sync.duration_ns)
        if is_noticed:
            end_short_sleeps(thread.process)
        yield from self.machine.scheduler.delay(thread, sync.duration_ns, wakes_monitor=is_noticed)
        return self.end_sync(sync)

    def begin_sync(self, file: DiskFile | None, data_only: bool, start: int, end: int) -> Sync:
        """Decide which writes a sync covers, and how long it takes. Later writes stay unsynced."""
        if self.slow_sync_ns:
            self.counts["syncs_slowed"] += 1
        if file is None:
            self.mappings.collect_all()
            coverage = self.volume.begin_sync(None)
        elif (inode := self.mirror.inode(file.number)) is not None:
            if inode in self.mappings.copies:
                self.mappings.collect(inode, start, end)
            coverage = self.volume.begin_sync(inode, data_only, start, end)
        else:  # the model learns of a nameless file only if it gets a name, so note how much of it is durable by then
            size = END_OF_FILE if file.own_fd == NO_DESCRIPTOR else os.fstat(file.own_fd).st_size
            self.mirror.synced_nameless[file.number] = size
            coverage = Coverage(files=[], last_change=0, last_name=0)
        duration_ns = int(self._sync_ns * (0.5 + 1.5 * self.machine.draw())) + self.slow_sync_ns
        sync = Sync(file, coverage, self.machine.scheduler.now, duration_ns)
        if self.observer is not None and (file is None or coverage.files):
            synced = None if file is None else coverage.files[0]
            sync.observed = self.observer.sync_begins(self.machine.scheduler.thread_in_call(), synced)
        return sync

    def take_sync_failure(self) -> bool:
        fails = self.volume.take_failure() or self.fail_next_sync
        self.fail_next_sync = False
        return fails

    def end_sync(self, sync: Sync) -> int:
        """Make the covered writes durable, unless a fault fails the sync. Returns 0 or an error."""
        machine = self.machine
        file = sync.file
        coverage = sync.coverage
        failed = sync.fails or self.take_sync_failure()
        if failed:
            self._fail(coverage.files)
        else:
            self.volume.end_sync(coverage)
        if file is not None and file.has_unreported_error:
            file.has_unreported_error = False
            failed = True
        if self.observer is not None and sync.observed:
            self.observer.sync_ends(sync.observed, has_failed=failed)
        if failed:
            self.volume.note_error()
            return -errno.EIO
        self.counts["syncs"] += 1
        name = coverage.files[0].name if file is not None and coverage.files else b""
        machine.network.record_sync(sync.began_ns, machine, name.decode(errors="replace"))
        machine.scheduler.report(machine.number, "synced")
        return 0

    def _fail(self, inodes: list[Inode]) -> None:
        """As fsync(2) promises, every descriptor that is open reports the error once."""
        self.counts["syncs_failed"] += 1
        for inode in inodes:
            with self.mappings.changing(inode):
                self.volume.fail_sync(inode)
        self.cache.failed += inodes
        for file in self.machine.supervisor.open_files(self.machine):
            if isinstance(file, DiskFile) and self.mirror.inode(file.number) in inodes:
                file.has_unreported_error = True

    def evict_closed_files(self) -> None:
        if self.cache.failed:
            self.cache.evict_closed_files(still_open=self.open_inodes() | self.mappings.copies.keys())
            self._report_eviction()

    def drop_from_cache(self, inode: Inode, start: int = 0, end: int = END_OF_FILE) -> None:
        """The program wants to read these bytes from the disk itself."""
        if inode.failed_pages and self.cache.outlives_close:
            with self.mappings.changing(inode):
                self.volume.drop_from_cache(inode, start, end)
            self._report_eviction()

    def _report_eviction(self) -> None:
        if self.observer is not None:
            self.observer.evicted()

    # -- sizes

    def resize(self, inode: Inode, size: int, allowed: Callable[[], bool] = lambda: True) -> None:
        self.volume.check_io()
        size_before = inode.size
        with self.mappings.changing(inode, size):
            self.volume.resize(inode, size, allowed)
        if self.observer is not None:
            self.observer.resized(self.machine.scheduler.thread_in_call(), inode, size_before)

    # -- faults

    def set_full(self, on: int) -> None:
        self.volume.full = bool(on)
        self.space.credit = 0
        self.steps.end_shortage()

    def sync_error(self, on: int) -> None:
        self.fail_next_sync = bool(on)

    def fail_operations(self, count: int) -> None:
        self.volume.fail_operations(count)
        if not count:
            self.steps.reads_fail = False

    def slow_sync(self, delay_ns: int) -> None:
        self.slow_sync_ns = delay_ns

    def wipe(self) -> Evidence:
        return self.rebuild_after(Volume.wipe, "wipe")

    def cut_power(self, unsynced: str, seed: str) -> Evidence:
        never_stored = self.cache.paths_never_stored()
        evidence = self.rebuild_after(lambda volume: volume.cut_power(unsynced, stream(seed)), "power")
        if never_stored:  # they lose older data, and keep what was synced since
            evidence[OUT_OF_ORDER] = sorted({*never_stored, *evidence.get(OUT_OF_ORDER, ())})
        return evidence

    def corrupt(self, seed: str, newest: bool, damage: str = "bit") -> Evidence:
        if damage != "bit":  # a flipped bit keeps the copies, so that stored plans replay as they ran
            self.mappings.clear()  # or the damage would count as an unsynced write through a mapping
        evidence = self.volume.corrupt(stream(seed), newest, damage)
        if self.observer is not None:
            self.observer.corrupted(evidence)
        return evidence

    def count(self) -> dict[str, int]:
        return {
            **self.counts,
            "writes": self.counts["writes"] + self.mappings.pages_written + self.mirror.adopted_writes,
            "appends_refused": self.volume.refused,
            "operations_failed": self.volume.operations_failed,
            LAST_ERROR: self.volume.last_error_ns,
        }

    # -- while no program runs

    def rebuild_after(self, change: Callable[[Volume], Evidence], cause: Literal["power", "wipe"]) -> Evidence:
        """Apply ``change`` to the model, and then rebuild the node's folder to match it."""
        self.mappings.clear()
        self.space.credit = 0
        self.cache.clear()
        if observer := self.observer:
            return self.mirror.rebuild_after(lambda _: observer.rebuilding(change, cause))
        return self.mirror.rebuild_after(change)


class DiskFile(Description):
    """A file or folder on the node's disk.

    ``own_fd`` is the tracer's duplicate of its descriptor, with a shared position.
    """

    def __init__(self, disk: Disk, own_fd: int, number: int) -> None:
        self.disk = disk
        self.own_fd = own_fd
        self.number = number
        """The real inode number."""
        self.has_unreported_error = False
        self._size_limit: int | None = None
        """The process's RLIMIT_FSIZE at its first write."""

    def release(self) -> None:
        with suppress(OSError):
            os.close(self.own_fd)
        self.own_fd = NO_DESCRIPTOR

    def writable_inode(self, thread: Thread, fd: int) -> Inode | None:
        """The file's inode in the model; None if the kernel should execute or refuse the change."""
        if self.flags(thread, fd) & os.O_ACCMODE != os.O_RDONLY:
            return self.disk.mirror.inode(self.number)
        return None

    def announce_sync(self) -> bool:
        """Returns whether the call must be held."""
        steps = self.disk.steps
        inode = self.disk.mirror.inode(self.number) if steps.are_followed else None
        return inode is not None and steps.announce(file_calls.on_file("sync", inode))

    def announce_write(self, offset: int, length: int) -> FileCall | None:
        """Returns the call if it must be held."""
        disk = self.disk
        inode = disk.mirror.inode(self.number) if disk.steps.are_followed else None
        if inode is None:
            return None
        call = file_calls.write(disk.volume, inode, offset, length)
        return call if disk.steps.announce(call) else None

    def read(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Result:
        disk = self.disk
        if not disk.steps.are_followed or self.flags(thread, fd) & (os.O_WRONLY | os.O_PATH):
            return UNLOGGED
        offset = self.tell()
        held = disk.announce_read(disk.mirror.inode(self.number), offset, total(spans))
        return disk.run_held(thread, held, lambda _: UNLOGGED) if held else UNLOGGED

    def write(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Result:
        return self.write_at(thread, fd, thread.gather(spans), None)

    def write_at(self, thread: Thread, fd: int, data: bytes, offset: int | None, sync: int = 0) -> Result:
        """Write at ``offset``, or at the file position if it is None. ``sync``: O_ flags for this call alone.

        Returns the count, or a generator if it has to wait. None leaves an empty or invalid write to the kernel.
        """
        flags = self.flags(thread, fd) | sync
        is_invalid = flags & os.O_ACCMODE == os.O_RDONLY or (offset is not None and offset < 0)
        if is_invalid or not data:
            return None
        at = self._position(flags, offset)
        if self._size_limit is None:
            soft_limit, _ = resource.prlimit(thread.tid, resource.RLIMIT_FSIZE)
            self._size_limit = END_OF_FILE - 1 if soft_limit < 0 else soft_limit  # RLIM_INFINITY is -1
        if at >= self._size_limit:
            return None  # the kernel fails the call and sends SIGXFSZ
        if flags & os.O_DIRECT:
            check_alignment(at, len(data))
            self.note_direct_write()
        if at + len(data) > self._size_limit:
            data = data[: self._size_limit - at]
        held = self.announce_write(at, len(data))
        if held is None:
            return self._write(thread, at, data, flags, offset is None, END_OF_FILE)
        return self.disk.run_held(thread, held, partial(self._write_part, thread, data, offset, flags))

    def _write_part(self, thread: Thread, data: bytes, offset: int | None, flags: int, length: int) -> Result:
        at = self._position(flags, offset)  # if the thread was stalled, others may have appended
        return self._write(thread, at, data, flags, offset is None, length)

    def _position(self, flags: int, offset: int | None) -> int:
        if flags & os.O_APPEND:
            inode = self.disk.mirror.inode(self.number)
            return inode.size if inode else os.fstat(self.own_fd).st_size
        return self.tell() if offset is None else offset

    def tell(self) -> int:
        return os.lseek(self.own_fd, 0, os.SEEK_CUR)

    def seek(self, position: int) -> None:
        os.lseek(self.own_fd, position, os.SEEK_SET)

    def _write(self, thread: Thread, at: int, data: bytes, flags: int, advances: bool, limit: int) -> Result:
        written = self.store(thread, self.own_fd, at, data, limit)
        activity = self.disk.machine.scheduler.activity
        if activity is not None and self.log_tap is None:
            activity.stored(thread, syncs=bool(flags & os.O_DSYNC))
        if advances:
            self.seek(at + written)
        if flags & os.O_DSYNC:
            data_only = flags & os.O_SYNC != os.O_SYNC  # O_SYNC is O_DSYNC plus another bit
            return self._sync_written(thread, at, written, data_only)
        return written

    def store(self, thread: Thread, own_fd: int, at: int, data: bytes, limit: int = END_OF_FILE) -> int:
        """Write as much as fits, up to ``limit`` bytes, through the tracer's descriptor ``own_fd``. Raises OSError."""
        disk = self.disk
        inode = disk.mirror.inode(self.number)
        if disk.volume.failures_left:
            disk.volume.check_io(inode)
        asked = len(data)
        data = data[: disk.space.take(inode, at, asked if asked < limit else limit)]
        if inode is None:
            return os.pwrite(own_fd, data, at)
        disk.steps.check_rest(inode, at)
        size_before = inode.size
        through = None if own_fd == NO_DESCRIPTOR else own_fd
        if inode in disk.mappings.copies:
            with disk.mappings.changing(inode, at, at + len(data)):
                written = disk.volume.write(inode, at, data, through)
        else:
            written = disk.volume.write(inode, at, data, through)
        disk.counts["writes"] += 1
        disk.counts["written_bytes"] += written
        disk.machine.log_data(thread, data)
        if self.log_tap is not None:
            self.log_tap(thread, data[:written])
        if disk.observer is not None:
            disk.observer.wrote(thread, inode, at, data[:written], asked, size_before)
        disk.machine.scheduler.report(disk.machine.number, "appended")
        return written

    def note_direct_write(self) -> None:
        inode = self.disk.mirror.inode(self.number)
        if inode is not None:
            self.disk.cache.bypassed.add(inode)

    def _sync_written(self, thread: Thread, at: int, written: int, data_only: bool) -> Waiting:
        error = yield from self.disk.sync(thread, self, data_only, at, at + written)
        return error or written


def sync_flags(flags: int) -> int:
    """Convert the RWF_ flags of pwritev2(2) to the equivalent O_ flags of open(2)."""
    return reduce(or_, (meaning for flag, meaning in _SYNC_FLAGS.items() if flags & flag), 0)


def check_alignment(offset: int, length: int) -> None:
    if (offset | length) % SECTOR_BYTES:
        raise OSError(errno.EINVAL, "direct I/O must be aligned")
