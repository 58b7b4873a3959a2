"""System calls that sync, resize and map files, and that set their modes and times.

Only a ``DiskFile`` is on the node's simulated disk (``disk.py``). The kernel handles other files, and invalid
arguments.

If a handler returns None or ``UNLOGGED``, the kernel executes the call; see ``table.py``.
"""

import mmap
import os
import stat
import struct
from contextlib import suppress

from harness.backends.boxes.disk.ranges import PAGE
from harness.backends.virtual.calls.names import locate, truncate
from harness.backends.virtual.calls.paths import AT_CWD, path_at
from harness.backends.virtual.calls.table import handles
from harness.backends.virtual.descriptor_lookup import describe
from harness.backends.virtual.descriptors import UNLOGGED, Result
from harness.backends.virtual.disk import NO_DESCRIPTOR, Disk, DiskFile
from harness.backends.virtual.mappings import Region, shared_regions
from harness.backends.virtual.messages import BOOT_NS
from harness.backends.virtual.seccomp import When
from harness.backends.virtual.tracee import Thread, Waiting, signed
from harness.backends.virtual.x86_64 import NUMBERS

# Constants of fallocate, msync and utimensat.
_PUNCH_HOLE = 2
_ZERO_RANGE = 16
_SYNCHRONOUSLY = 4
_NO_FOLLOW = 0x100
_NOW = 2**30 - 1
_OMIT = 2**30 - 2


@handles("fsync", "fdatasync")
def sync_file(thread: Thread, fd: int, *_: int) -> Result:
    file = describe(thread, signed(fd))
    data_only = thread.syscall == NUMBERS["fdatasync"]
    return file.disk.sync(thread, file, data_only) if isinstance(file, DiskFile) else UNLOGGED


@handles("sync")
def sync_everything(thread: Thread, *_: int) -> Waiting:
    if thread.machine.disk is not None:
        yield from thread.machine.disk.sync(thread, None)
    return 0


@handles("syncfs")
def sync_file_system(thread: Thread, fd: int, *_: int) -> Result:
    file = describe(thread, signed(fd))
    if isinstance(file, DiskFile):
        return file.disk.sync(thread, None)
    return 0


@handles("ftruncate")
def resize(thread: Thread, fd: int, size: int, *_: int) -> Result:
    file = describe(thread, signed(fd))
    if not isinstance(file, DiskFile) or size < 0:
        return UNLOGGED
    inode = file.writable_inode(thread, fd)
    if inode is None:
        return UNLOGGED
    file.disk.resize(inode, size)
    return None  # the file is already resized; the kernel repeats the call only to trigger inotify


@handles("truncate")
def resize_by_name(thread: Thread, address: int, size: int, *_: int) -> Result:
    place = locate(thread, AT_CWD, thread.read_path(address), follow=True)
    disk = thread.machine.disk
    inode = place and place.folder.entries.get(place.name)
    if not inode or disk is None or size < 0 or not stat.S_ISREG(inode.mode):
        return UNLOGGED
    return truncate(thread, disk, inode, size)


@handles("fallocate")
def allocate(thread: Thread, fd: int, mode: int, offset: int, length: int, *_: int) -> Result:
    file = describe(thread, signed(fd))
    if not isinstance(file, DiskFile) or offset < 0 or length <= 0 or not file.flags(thread, fd) & os.O_ACCMODE:
        return UNLOGGED
    disk = file.disk
    inode = disk.mirror.inode(file.number)
    disk.volume.check_io()
    if not mode & _PUNCH_HOLE and disk.space.take(inode, offset, length) < length:
        raise disk.space.refuse()
    if inode is not None:
        zeroed_end = offset + length if mode & (_PUNCH_HOLE | _ZERO_RANGE) else 0
        with disk.mappings.changing(inode, offset, zeroed_end):
            disk.volume.allocate(inode, offset, length, signed(mode))
    return None if inode is None or mode & _PUNCH_HOLE else 0


@handles("mmap", when=When(argument=3, values=(mmap.MAP_SHARED,), mask=mmap.MAP_SHARED | mmap.MAP_ANONYMOUS))
def map_shared(thread: Thread, address: int, size: int, protection: int, flags: int, fd: int, _: int) -> Result:
    file = describe(thread, signed(fd))
    if isinstance(file, DiskFile) and (inode := file.writable_inode(thread, fd)):
        if protection & mmap.PROT_WRITE:
            file.disk.mappings.track(inode)
        else:
            file.disk.mappings.may_become_writable = True
    return UNLOGGED


@handles("mprotect", "pkey_mprotect", when=When(argument=2, mask=mmap.PROT_WRITE))
def make_writable(thread: Thread, address: int, length: int, *_: int) -> Result:
    disk = thread.machine.disk
    if disk is not None and disk.mappings.may_become_writable:
        for region in shared_regions(thread, disk.device, address, length):
            if inode := disk.mirror.inode(region.number):
                disk.mappings.track(inode)
    return UNLOGGED


@handles("msync", when=When(argument=2, mask=_SYNCHRONOUSLY))
def sync_mapping(thread: Thread, address: int, length: int, *_: int) -> Result:
    disk = thread.machine.disk
    if disk is None or address % PAGE:
        return UNLOGGED
    regions = shared_regions(thread, disk.device, address, length)
    return _sync_regions(thread, disk, regions) if regions else UNLOGGED


def _sync_regions(thread: Thread, disk: Disk, regions: list[Region]) -> Waiting:
    for number, start, end in regions:
        if error := (
            yield from disk.sync(thread, DiskFile(disk, NO_DESCRIPTOR, number), data_only=True, start=start, end=end)
        ):
            return error
    return 0


@handles("fchmodat", "fchmodat2")
def set_mode(thread: Thread, directory: int, address: int, mode: int, *_: int) -> Result:
    disk = thread.machine.disk
    if disk is None:
        return UNLOGGED
    inode = disk.mirror.inode_at(path_at(thread, directory, address))
    if inode is not None and thread.execute_call() == 0:
        disk.mirror.set_mode(inode, mode & 0o7777)
    return UNLOGGED


handles("chmod")(lambda thread, path, mode, *_: set_mode(thread, AT_CWD, path, mode))
handles("fchmod")(lambda thread, fd, mode, *_: set_mode(thread, fd, address=0, mode=mode))


@handles("utimensat")
def set_times(thread: Thread, directory: int, address: int, times: int, flags: int, *_: int) -> Result:
    seconds = 0
    part = _NOW
    if times:  # the access time, then the modification time
        seconds, part = struct.unpack("qq", thread.read(times + 16, 16))
    if part != _OMIT:
        time_ns = None if part == _NOW else seconds * 10**9 + part
        follow = not flags & _NO_FOLLOW
        _set_modified(thread, path_at(thread, directory, address, follow), time_ns, follow)
    return UNLOGGED


@handles("futimesat")
def set_times_in_microseconds(thread: Thread, directory: int, address: int, times: int, *_: int) -> Result:
    path = path_at(thread, directory, address)
    time_ns = thread.read_ns(times + 16, unit_ns=1000) if times else None
    _set_modified(thread, path, time_ns)
    return UNLOGGED


handles("utimes")(lambda thread, path, times, *_: set_times_in_microseconds(thread, AT_CWD, path, times))


@handles("utime")
def set_times_in_seconds(thread: Thread, address: int, times: int, *_: int) -> Result:
    time_ns = None
    if times:
        (seconds,) = struct.unpack("q", thread.read(times + 8, 8))
        time_ns = seconds * 10**9
    _set_modified(thread, path_at(thread, AT_CWD, address), time_ns)
    return UNLOGGED


def _set_modified(thread: Thread, path: bytes, time_ns: int | None, follow: bool = True) -> None:
    machine = thread.machine
    time_ns = machine.wall() if time_ns is None else time_ns
    with suppress(OSError):
        status = os.stat(path, follow_symlinks=follow)  # noqa: PTH116
        machine.modified_ns[status.st_dev, status.st_ino] = time_ns
        if (
            machine.disk
            and status.st_dev == machine.disk.device
            and (inode := machine.disk.mirror.inode(status.st_ino))
        ):
            inode.mtime_ns = time_ns - machine.clock.epoch_ns + BOOT_NS
