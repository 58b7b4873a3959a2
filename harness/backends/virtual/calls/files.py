"""System calls that sync, resize, map and stat files. Real timestamps and device and inode numbers are made deterministic."""

import mmap
import os
import stat
import struct
from contextlib import suppress

from harness.backends.boxes.disk.ranges import PAGE
from harness.backends.virtual import x86_64
from harness.backends.virtual.calls.names import AT_CWD, locate, resolved_path, truncate
from harness.backends.virtual.calls.table import handles
from harness.backends.virtual.descriptors import UNLOGGED, Result, describe
from harness.backends.virtual.devices import CHANGING, stable_device
from harness.backends.virtual.disk import Disk, DiskFile
from harness.backends.virtual.machine import Machine
from harness.backends.virtual.mappings import Region, shared_regions
from harness.backends.virtual.messages import BOOT_NS
from harness.backends.virtual.seccomp import When
from harness.backends.virtual.tracee import Thread, Waiting, signed
from harness.backends.virtual.x86_64 import NUMBERS

DISK_DEVICE = os.makedev(8, 1)
DISK_BLOCKS, EXT4 = 25 << 20, 0xEF53
MAX_RUN_NS = 86_400 * 10**9
BYTES_PER_INODE = 16_384
_PUNCH_HOLE, _ZERO_RANGE = 2, 16
_SYNCHRONOUSLY, _NO_FOLLOW, _NOW, _OMIT = 4, 0x100, 2**30 - 1, 2**30 - 2
_TIME = struct.Struct("qi")
_STAT_OWNER, _STATX_OWNER = 28, 20
_STAT_BLOCKS, _STATX_BLOCKS = 64, 48
_STATX_SIZE, _STATX_LINKS, _STATX_INODE, _STATX_TIMES, _STATX_DEVICE = 152, 16, 32, 64, 136


@handles("fsync", "fdatasync")
def sync_file(thread: Thread, fd: int, *_: int) -> Result:
    file = describe(thread, signed(fd))
    data_only = thread.number == NUMBERS["fdatasync"]
    return file.disk.sync(thread, file, data_only) if isinstance(file, DiskFile) else UNLOGGED


@handles("sync")
def sync_everything(thread: Thread, *_: int) -> Waiting:
    if thread.machine.disk is not None:
        yield from thread.machine.disk.sync(thread, None)
    return 0


@handles("syncfs")
def sync_file_system(thread: Thread, fd: int, *_: int) -> Result:
    return file.disk.sync(thread, None) if isinstance(file := describe(thread, signed(fd)), DiskFile) else 0


@handles("ftruncate")
def resize(thread: Thread, fd: int, size: int, *_: int) -> Result:
    file = describe(thread, signed(fd))
    if not isinstance(file, DiskFile) or size < 0 or (inode := file.writable_inode(thread, fd)) is None:
        return UNLOGGED
    file.disk.resize(inode, size)
    return None  # the file is already resized; the kernel repeats the call only to trigger inotify


@handles("truncate")
def resize_by_name(thread: Thread, address: int, size: int, *_: int) -> Result:
    place, disk = locate(thread, AT_CWD, thread.read_path(address), follow=True), thread.machine.disk
    inode = place and place.folder.entries.get(place.name)
    if not inode or disk is None or size < 0 or not stat.S_ISREG(inode.mode):
        return UNLOGGED
    return truncate(thread, disk, inode, size)


@handles("fallocate")
def allocate(thread: Thread, fd: int, mode: int, offset: int, length: int, *_: int) -> Result:
    file = describe(thread, signed(fd))
    if not isinstance(file, DiskFile) or offset < 0 or length <= 0 or not file.flags(thread, fd) & os.O_ACCMODE:
        return UNLOGGED
    disk, inode = file.disk, file.disk.inode(file.number)
    disk.volume.check_io()
    if not mode & _PUNCH_HOLE and disk.space.take(inode, offset, length) < length:
        raise disk.space.refusal()
    if inode is not None:
        with disk.mappings.changing(inode, offset, offset + length if mode & (_PUNCH_HOLE | _ZERO_RANGE) else 0):
            disk.volume.allocate(inode, offset, length, signed(mode))
    return None if inode is None or mode & _PUNCH_HOLE else 0


@handles("mmap", when=When(3, (mmap.MAP_SHARED,), mmap.MAP_SHARED | mmap.MAP_ANONYMOUS))
def map_shared(thread: Thread, address: int, size: int, protection: int, flags: int, fd: int, _: int) -> Result:
    file = describe(thread, signed(fd))
    if isinstance(file, DiskFile) and (inode := file.writable_inode(thread, fd)):
        if protection & mmap.PROT_WRITE:
            file.disk.mappings.track(inode)
        else:
            file.disk.mappings.may_become_writable = True
    return UNLOGGED


@handles("mprotect", "pkey_mprotect", when=When(2, mask=mmap.PROT_WRITE))
def make_writable(thread: Thread, address: int, length: int, *_: int) -> Result:
    if (disk := thread.machine.disk) is not None and disk.mappings.may_become_writable:
        for region in shared_regions(thread, disk.device, address, length):
            if inode := disk.inode(region.number):
                disk.mappings.track(inode)
    return UNLOGGED


@handles("msync", when=When(2, mask=_SYNCHRONOUSLY))
def sync_mapping(thread: Thread, address: int, length: int, *_: int) -> Result:
    if (disk := thread.machine.disk) is None or address % PAGE:
        return UNLOGGED
    regions = shared_regions(thread, disk.device, address, length)
    return _sync_regions(thread, disk, regions) if regions else UNLOGGED


def _sync_regions(thread: Thread, disk: Disk, regions: list[Region]) -> Waiting:
    for number, start, end in regions:
        if error := (yield from disk.sync(thread, DiskFile(disk, -1, number), True, start, end)):
            return error
    return 0


@handles("fchmodat", "fchmodat2")
def set_mode(thread: Thread, directory: int, address: int, mode: int, *_: int) -> Result:
    disk = thread.machine.disk
    if disk is None:
        return UNLOGGED
    inode = disk.inode_at(_path_at(thread, directory, address))
    if inode is not None and thread.execute_call() == 0:
        disk.set_mode(inode, mode & 0o7777)
    return UNLOGGED


handles("chmod")(lambda thread, path, mode, *_: set_mode(thread, AT_CWD, path, mode))
handles("fchmod")(lambda thread, fd, mode, *_: set_mode(thread, fd, 0, mode))


@handles("utimensat")
def set_times(thread: Thread, directory: int, address: int, times: int, flags: int, *_: int) -> Result:
    seconds, part = struct.unpack("qq", thread.read(times + 16, 16)) if times else (0, _NOW)
    if part != _OMIT:
        time_ns = None if part == _NOW else seconds * 10**9 + part
        follow = not flags & _NO_FOLLOW
        _set_modified(thread, _path_at(thread, directory, address, follow), time_ns, follow)
    return UNLOGGED


@handles("futimesat")
def set_times_in_microseconds(thread: Thread, directory: int, address: int, times: int, *_: int) -> Result:
    _set_modified(thread, _path_at(thread, directory, address), thread.read_ns(times + 16, 1000) if times else None)
    return UNLOGGED


handles("utimes")(lambda thread, path, times, *_: set_times_in_microseconds(thread, AT_CWD, path, times))


@handles("utime")
def set_times_in_seconds(thread: Thread, address: int, times: int, *_: int) -> Result:
    time_ns = struct.unpack("q", thread.read(times + 8, 8))[0] * 10**9 if times else None
    _set_modified(thread, _path_at(thread, AT_CWD, address), time_ns)
    return UNLOGGED


def _path_at(thread: Thread, directory: int, address: int, follow: bool = True) -> bytes:
    """The tracer's path for a directory descriptor and the address of a path. Address 0 means the descriptor itself."""
    return resolved_path(thread, directory, thread.read_path(address) if address else b"", follow)


def _set_modified(thread: Thread, path: bytes, time_ns: int | None, follow: bool = True) -> None:
    machine = thread.machine
    time_ns = machine.wall() if time_ns is None else time_ns
    with suppress(OSError):
        status = os.stat(path, follow_symlinks=follow)  # noqa: PTH116
        machine.modified_ns[status.st_dev, status.st_ino] = time_ns
        if machine.disk and status.st_dev == machine.disk.device and (inode := machine.disk.inode(status.st_ino)):
            inode.mtime_ns = time_ns - machine.clock.epoch_ns + BOOT_NS


# -- status


def _may_change(thread: Thread, directory: int, address: int) -> bool:
    if thread.machine.image:
        return True
    path = thread.read_path(address) if address else b""
    if not path and signed(directory) != AT_CWD:
        return not describe(thread, signed(directory)).is_host_file
    return not path.startswith(b"/") or path.startswith(CHANGING)


def _deterministic_status(
    thread: Thread, directory: int, address: int, device: int, number: int, mode: int, links: int, times: list[int]
) -> tuple[int, ...]:
    """Return the device, inode, link count, mtime and ctime that the program should see."""
    machine, epoch_ns = thread.machine, thread.machine.clock.epoch_ns
    if machine.disk is not None and device == machine.disk.device:
        inode = machine.disk.inode(number)
        if inode is None:
            return DISK_DEVICE, number, links, epoch_ns, epoch_ns
        links = inode.links if stat.S_ISREG(mode) else links
        return DISK_DEVICE, number, links, *(one - BOOT_NS + epoch_ns for one in (inode.mtime_ns, inode.ctime_ns))
    modified_ns, began_ns = machine.modified_ns.get((device, number), epoch_ns), machine.supervisor.real_start_ns
    if not (stat.S_ISREG(mode) or stat.S_ISLNK(mode) or stat.S_ISDIR(mode)) or not links:
        return 1, machine.stable_number(device, number), links, epoch_ns, epoch_ns
    if device == machine.supervisor.proc_device:  # the link count of /proc depends on the host's processes
        number, links = (1, 2) if number == 1 else (1 + machine.stable_number(device, number), links)
    path = b"" if device in machine.devices else _path_at(thread, directory, address, follow=not stat.S_ISLNK(mode))
    device = stable_device(machine, device, path)
    if machine.image:  # ctime would reveal when the image was unpacked
        times = [times[0]] * 2
    if stat.S_ISDIR(mode):
        return device, number, links, modified_ns, modified_ns
    return device, number, links, *(modified_ns if 0 <= one - began_ns < MAX_RUN_NS else one for one in times)


@handles("newfstatat")
def status_at(thread: Thread, directory: int, address: int, buffer: int, *_: int) -> Result:
    if _may_change(thread, directory, address) and thread.execute_call() == 0:
        data = bytearray(thread.read(buffer, x86_64.STAT_SIZE))
        device, number, links, mode = x86_64.STAT_HEAD.unpack_from(data)
        _show_owner(thread, data, _STAT_OWNER, device, number)
        times = [_read_time(data, x86_64.STAT_TIMES + 16 * place) for place in (1, 2)]
        device, number, links, modified_ns, changed_ns = _deterministic_status(
            thread, directory, address, device, number, mode, links, times
        )
        x86_64.STAT_HEAD.pack_into(data, 0, device, number, links, mode)
        _add_reserved_blocks(thread.machine, data, _STAT_BLOCKS, device, number)
        _write_times(data, x86_64.STAT_TIMES, (modified_ns, modified_ns, changed_ns))
        thread.write(buffer, bytes(data))
    return UNLOGGED


handles("stat", "lstat")(lambda thread, path, buffer, *_: status_at(thread, AT_CWD, path, buffer))
handles("fstat")(lambda thread, fd, buffer, *_: status_at(thread, fd, 0, buffer))


@handles("statx")
def extended_status(thread: Thread, directory: int, address: int, flags: int, mask: int, buffer: int, _: int) -> Result:
    if _may_change(thread, directory, address) and thread.execute_call() == 0:
        data = bytearray(thread.read(buffer, _STATX_SIZE))
        links, mode, number = struct.unpack_from("I8xH2xQ", data, _STATX_LINKS)
        device = os.makedev(*struct.unpack_from("II", data, _STATX_DEVICE))
        _show_owner(thread, data, _STATX_OWNER, device, number)
        times = [_read_time(data, _STATX_TIMES + 16 * place) for place in (3, 2)]
        device, number, links, modified_ns, changed_ns = _deterministic_status(
            thread, directory, address, device, number, mode, links, times
        )
        _add_reserved_blocks(thread.machine, data, _STATX_BLOCKS, device, number)
        struct.pack_into("I", data, _STATX_LINKS, links)
        struct.pack_into("Q", data, _STATX_INODE, number)
        struct.pack_into("IIQ", data, _STATX_DEVICE, os.major(device), os.minor(device), 1)
        born_ns = min(modified_ns, thread.machine.clock.epoch_ns)
        _write_times(data, _STATX_TIMES, (modified_ns, born_ns, changed_ns, modified_ns))
        thread.write(buffer, bytes(data))
    return UNLOGGED


def _show_owner(thread: Thread, data: bytearray, offset: int, device: int, number: int) -> None:
    identity = thread.process.identity
    if identity is not None:
        owner = thread.machine.file_owners.get((device, number), identity.owner)
        struct.pack_into("II", data, offset, *owner)


def _add_reserved_blocks(machine: Machine, data: bytearray, offset: int, device: int, number: int) -> None:
    if machine.disk and device == DISK_DEVICE and (inode := machine.disk.inode(number)) and inode.reserved:
        blocks = struct.unpack_from("q", data, offset)[0] + machine.disk.space.unwritten(inode) // 512
        struct.pack_into("q", data, offset, blocks)


def _read_time(data: bytearray, offset: int) -> int:
    seconds, part = _TIME.unpack_from(data, offset)
    return int(seconds * 10**9 + part)


def _write_times(data: bytearray, offset: int, times: tuple[int, ...]) -> None:
    for place, time_ns in enumerate(times):
        _TIME.pack_into(data, offset + 16 * place, *divmod(time_ns, 10**9))


@handles("statfs", "fstatfs")
def file_system_status(thread: Thread, which: int, buffer: int, *_: int) -> Result:
    """Report the node's disk as ext4 with its simulated size and free space, and every other file system as half empty."""
    path = _path_at(thread, AT_CWD, which) if thread.number == NUMBERS["statfs"] else _path_at(thread, which, 0)
    if thread.execute_call() == 0:
        kind, disk, blocks, free = thread.read(buffer, 8), thread.machine.disk, DISK_BLOCKS, DISK_BLOCKS // 2
        with suppress(OSError):
            if disk is not None and os.stat(path).st_dev == disk.device:  # noqa: PTH116
                kind, blocks, free = struct.pack("q", EXT4), disk.space.size // PAGE, _free_blocks(disk)
        files = blocks * PAGE // BYTES_PER_INODE
        thread.write(buffer, kind + struct.pack("7q", PAGE, blocks, free, free, files, files // 2, 0))
    return UNLOGGED


def _free_blocks(disk: Disk) -> int:
    if disk.volume.full:
        disk.volume.refused += 1  # a program may stop because it sees no free space
        return 0
    return max(0, disk.space.free() + disk.space.reclaimable(disk.open_inodes)) // PAGE
