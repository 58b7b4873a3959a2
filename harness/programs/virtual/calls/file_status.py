"""stat, statx and statfs.

The kernel executes the call, and the tracer overwrites what would differ between runs: timestamps, device and inode
numbers, and free space. That takes a ptrace stop, and an interpreter asks hundreds of times while it starts. So the
tracer makes the call itself where it is sure to get the same answer. ``table.py`` explains the handlers' arguments and
results.

As in openat(2), ``directory`` is the descriptor at which a relative path starts. ``address`` points to the path; null
means that descriptor itself. ``number`` is an inode number.
"""

import ctypes
import os
import stat
import struct
from contextlib import suppress
from typing import NamedTuple

from harness.backends.disk_model.ranges import PAGE
from harness.programs.virtual.calls.descriptor_lookup import describe
from harness.programs.virtual.calls.opened_files import note_consulted
from harness.programs.virtual.calls.paths import AT_CWD, AT_EMPTY_PATH, AT_NO_FOLLOW, path_at, tracer_path
from harness.programs.virtual.calls.table import handles
from harness.programs.virtual.disk.node_disk import Disk
from harness.programs.virtual.kernel import x86_64
from harness.programs.virtual.kernel.descriptors import UNLOGGED, UNLOGGED_SUCCESS, Result
from harness.programs.virtual.kernel.devices import CHANGING, stable_device
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.seccomp import libc
from harness.programs.virtual.kernel.tracee import Thread, signed
from harness.programs.virtual.kernel.visible_ids import shares_ids, visible_id
from harness.programs.virtual.kernel.x86_64 import NUMBERS
from harness.programs.virtual.messages import BOOT_NS

DISK_DEVICE = os.makedev(8, 1)
DISK_BLOCKS = 25 << 20
EXT4 = 0xEF53
MAX_RUN_NS = 86_400 * 10**9
"""A real timestamp up to this long after the start of the run counts as made by the run."""
BYTES_PER_INODE = 16_384

_NAMELESS_DEVICE = 1
_MOUNT_ID = 1
"""Arbitrary, but the same in every run."""
_PROC_ROOT_INODE = 1
_MOST_FOUND_FILES = 1000
_FILE_IDENTITY = slice(16)
"""The device and the inode number in a `struct stat`."""
_TIME_BYTES = 16
"""The size of a timestamp with its padding."""
_TIME = struct.Struct("qi")
_STAT_TIMES = struct.Struct("6q")
"""Seconds and nanoseconds of the last access, modification and change."""
_STATUS_AT = NUMBERS["newfstatat"]
_StatusBuffer = ctypes.c_char * x86_64.STAT_SIZE

# Offsets in `struct stat` and `struct statx`.
_STAT_OWNER = 28
_STATX_OWNER = 20
_STAT_BLOCKS = 64
_STATX_BLOCKS = 48
_STATX_SIZE = 152
_STATX_LINKS = 16
_STATX_INODE = 32
_STATX_TIMES = 64
_STATX_CHANGED = _STATX_TIMES + 2 * _TIME_BYTES
_STATX_MODIFIED = _STATX_TIMES + 3 * _TIME_BYTES
_STATX_DEVICE = 136


def _path(thread: Thread, address: int) -> bytes:
    return thread.read_path(address) if address else b""


def _may_change(thread: Thread, directory: int, path: bytes) -> bool:
    """Whether the file's status may differ between runs. That of the host's installed files does not."""
    if thread.machine.image:
        return True
    if not path and signed(directory) != AT_CWD:
        return not describe(thread, signed(directory)).is_host_file
    return not path.startswith(b"/") or path.startswith(CHANGING)


class _Status(NamedTuple):
    """The fields of a file's status that may differ between runs."""

    device: int
    number: int
    links: int
    modified_ns: int
    changed_ns: int


def _status_on_disk(disk: Disk, epoch_ns: int, mode: int, real: _Status) -> _Status:
    inode = disk.mirror.inode(real.number)
    if inode is None:
        return _Status(DISK_DEVICE, real.number, real.links, epoch_ns, epoch_ns)
    links = inode.links if stat.S_ISREG(mode) else real.links
    to_wall_ns = epoch_ns - BOOT_NS
    return _Status(DISK_DEVICE, real.number, links, inode.mtime_ns + to_wall_ns, inode.ctime_ns + to_wall_ns)


def _deterministic_status(thread: Thread, directory: int, address: int, mode: int, real: _Status) -> _Status:
    """Return the status that the program should see."""
    machine = thread.machine
    epoch_ns = machine.clock.epoch_ns
    if machine.disk is not None and real.device == machine.disk.device:
        return _status_on_disk(machine.disk, epoch_ns, mode, real)
    is_ordinary = stat.S_ISREG(mode) or stat.S_ISLNK(mode) or stat.S_ISDIR(mode)
    if not is_ordinary or not real.links:  # a pipe, socket, device or deleted file
        number = machine.file_metadata.stable_number(real.device, real.number)
        return _Status(_NAMELESS_DEVICE, number, real.links, epoch_ns, epoch_ns)
    number = real.number
    links = real.links
    if real.device == machine.supervisor.proc_device:
        if number == _PROC_ROOT_INODE:  # the link count of /proc depends on the host's processes
            links = 2
        else:
            number = _PROC_ROOT_INODE + machine.file_metadata.stable_number(real.device, number)
    path = b""  # slow to resolve, and needed only for the first file on each device
    if real.device not in machine.file_metadata.devices:
        path = path_at(thread, directory, address, follow=not stat.S_ISLNK(mode))
    device = stable_device(machine, real.device, path)

    def shown_ns(real_ns: int) -> int:
        is_from_this_run = 0 <= real_ns - machine.supervisor.real_start_ns < MAX_RUN_NS
        if is_from_this_run or stat.S_ISDIR(mode):
            return machine.file_metadata.modified_ns.get((real.device, real.number), epoch_ns)
        return real_ns

    # In an image, ctime would reveal when it was unpacked.
    changed_ns = real.modified_ns if machine.image else real.changed_ns
    return _Status(device, number, links, shown_ns(real.modified_ns), shown_ns(changed_ns))


@handles("newfstatat")
def status_at(thread: Thread, directory: int, address: int, buffer: int, flags: int, *_: int) -> Result:
    path = _path(thread, address)
    note_consulted(thread, directory, path)
    if not _may_change(thread, directory, path):
        return UNLOGGED
    # A ptrace stop also lets the thread take a pending signal of its process.
    data = None if thread.process.signals_sent else _status_from_tracer(thread, directory, path, flags)
    if data is not None:
        _translate_owner(thread, data)
        _show_status(thread, directory, address, buffer, data)
        return UNLOGGED_SUCCESS
    if thread.execute_call() == 0:
        data = bytearray(thread.read(buffer, x86_64.STAT_SIZE))
        found = thread.process.found_files
        if path.startswith(b"/") and len(found) < _MOST_FOUND_FILES:
            found[path] = bytes(data[_FILE_IDENTITY])
        _show_status(thread, directory, address, buffer, data)
    return UNLOGGED


def _status_from_tracer(thread: Thread, directory: int, path: bytes, flags: int) -> bytearray | None:
    """The real status of a descriptor, or of a file that the process has found at this path before; otherwise None.

    The tracer has other permissions, and links may lead it elsewhere. So it cannot be trusted with a new path.
    """
    process = thread.process
    if path in process.found_files:
        data = _own_status(AT_CWD, tracer_path(thread, directory, path), flags)
        return data if data is not None and data[_FILE_IDENTITY] == process.found_files[path] else None
    if path or (own_fd := process.borrow(directory)) < 0:
        return None
    data = _own_status(own_fd, path, flags)
    os.close(own_fd)
    return data


def _own_status(directory: int, path: bytes, flags: int) -> bytearray | None:
    status = _StatusBuffer()
    has_failed = libc.syscall(_STATUS_AT, directory, path, status, signed(flags))
    return None if has_failed else bytearray(status)


def _translate_owner(thread: Thread, data: bytearray) -> None:
    if shares_ids(thread):
        return
    user, group = struct.unpack_from("II", data, _STAT_OWNER)
    struct.pack_into("II", data, _STAT_OWNER, visible_id(thread, "uid", user), visible_id(thread, "gid", group))


def _show_status(thread: Thread, directory: int, address: int, buffer: int, data: bytearray) -> None:
    """Write the real status ``data`` to the program's buffer, without what would differ between runs."""
    device, number, links, mode = x86_64.STAT_HEAD.unpack_from(data)
    _show_owner(thread, data, _STAT_OWNER, device, number)
    _, _, modified_s, modified_ns, changed_s, changed_ns = _STAT_TIMES.unpack_from(data, x86_64.STAT_TIMES)
    real = _Status(device, number, links, modified_s * 10**9 + modified_ns, changed_s * 10**9 + changed_ns)
    shown = _deterministic_status(thread, directory, address, mode, real)
    x86_64.STAT_HEAD.pack_into(data, 0, shown.device, shown.number, shown.links, mode)
    _add_reserved_blocks(thread.machine, data, _STAT_BLOCKS, shown.device, shown.number)
    modified = divmod(shown.modified_ns, 10**9)
    _STAT_TIMES.pack_into(data, x86_64.STAT_TIMES, *modified, *modified, *divmod(shown.changed_ns, 10**9))
    thread.write(buffer, bytes(data))


@handles("stat", "lstat")
def status_by_path(thread: Thread, address: int, buffer: int, *_: int) -> Result:
    flags = AT_NO_FOLLOW if thread.syscall == NUMBERS["lstat"] else 0
    return status_at(thread, AT_CWD, address, buffer, flags)


@handles("fstat")
def status_by_descriptor(thread: Thread, fd: int, buffer: int, *_: int) -> Result:
    return status_at(thread, fd, address=0, buffer=buffer, flags=AT_EMPTY_PATH)


@handles("statx")
def extended_status(thread: Thread, directory: int, address: int, flags: int, mask: int, buffer: int, _: int) -> Result:
    path = _path(thread, address)
    note_consulted(thread, directory, path)
    if _may_change(thread, directory, path) and thread.execute_call() == 0:
        data = bytearray(thread.read(buffer, _STATX_SIZE))
        links, mode, number = struct.unpack_from("I8xH2xQ", data, _STATX_LINKS)
        device = os.makedev(*struct.unpack_from("II", data, _STATX_DEVICE))
        _show_owner(thread, data, _STATX_OWNER, device, number)
        real = _Status(device, number, links, _read_time(data, _STATX_MODIFIED), _read_time(data, _STATX_CHANGED))
        shown = _deterministic_status(thread, directory, address, mode, real)
        _add_reserved_blocks(thread.machine, data, _STATX_BLOCKS, shown.device, shown.number)
        struct.pack_into("I", data, _STATX_LINKS, shown.links)
        struct.pack_into("Q", data, _STATX_INODE, shown.number)
        struct.pack_into("IIQ", data, _STATX_DEVICE, os.major(shown.device), os.minor(shown.device), _MOUNT_ID)
        born_ns = min(shown.modified_ns, thread.machine.clock.epoch_ns)
        # Access, birth, change, modification
        _write_times(data, _STATX_TIMES, (shown.modified_ns, born_ns, shown.changed_ns, shown.modified_ns))
        thread.write(buffer, bytes(data))
    return UNLOGGED


def _show_owner(thread: Thread, data: bytearray, offset: int, device: int, number: int) -> None:
    identity = thread.process.identity
    if identity is not None:
        owner = thread.machine.file_metadata.owners.get((device, number), identity.owner)
        struct.pack_into("II", data, offset, *owner)


def _add_reserved_blocks(machine: Machine, data: bytearray, offset: int, device: int, number: int) -> None:
    """Count the space that fallocate has reserved, which only the disk model knows."""
    if not machine.disk or device != DISK_DEVICE:
        return
    inode = machine.disk.mirror.inode(number)
    if inode and inode.reserved:
        (blocks,) = struct.unpack_from("q", data, offset)
        struct.pack_into("q", data, offset, blocks + machine.disk.space.unwritten(inode) // 512)


def _read_time(data: bytearray, offset: int) -> int:
    seconds, part = _TIME.unpack_from(data, offset)
    return int(seconds * 10**9 + part)


def _write_times(data: bytearray, offset: int, times: tuple[int, ...]) -> None:
    for place, time_ns in enumerate(times):
        _TIME.pack_into(data, offset + _TIME_BYTES * place, *divmod(time_ns, 10**9))


@handles("statfs", "fstatfs")
def file_system_status(thread: Thread, path_or_fd: int, buffer: int, *_: int) -> Result:
    """Report the node's disk as ext4 with its simulated size and free space.

    Every other file system appears half empty.
    """
    if thread.syscall == NUMBERS["statfs"]:
        path = path_at(thread, AT_CWD, address=path_or_fd)
    else:
        path = path_at(thread, directory=path_or_fd, address=0)
    if thread.execute_call() == 0:
        kind = thread.read(buffer, 8)
        disk = thread.machine.disk
        blocks = DISK_BLOCKS
        free = DISK_BLOCKS // 2
        with suppress(OSError):
            if disk is not None and os.stat(path).st_dev == disk.device:  # noqa: PTH116
                free = _free_blocks(disk)
                blocks = disk.space.size // PAGE
                kind = struct.pack("q", EXT4)
        files = blocks * PAGE // BYTES_PER_INODE
        available = free
        free_files = files // 2
        file_system_id = 0
        thread.write(buffer, kind + struct.pack("7q", PAGE, blocks, free, available, files, free_files, file_system_id))
    return UNLOGGED


def _free_blocks(disk: Disk) -> int:
    if disk.volume.full:
        disk.volume.count_refusal()  # a program may stop because it sees no free space
        return 0
    return max(0, disk.space.free() + disk.space.reclaimable(disk.open_inodes)) // PAGE
