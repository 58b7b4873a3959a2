"""System calls that sync, resize and map files.

Only a ``DiskFile`` is on the node's simulated disk (``disk/node_disk.py``). The kernel handles other files, and invalid
arguments.

A handler returns None to let the kernel execute the call. ``UNLOGGED`` does the same, but the call then takes no
virtual time and stays out of the call log. ``table.py`` describes handlers.
"""

import mmap
import os
import stat

from harness.backends.disk_model.inodes import Inode
from harness.backends.disk_model.ranges import PAGE
from harness.backends.disk_model.unsynced import END_OF_FILE
from harness.programs.virtual.calls.descriptor_lookup import describe
from harness.programs.virtual.calls.names import locate, truncate
from harness.programs.virtual.calls.paths import AT_CWD
from harness.programs.virtual.calls.table import handles
from harness.programs.virtual.disk import file_calls
from harness.programs.virtual.disk.mappings import Region, shared_regions
from harness.programs.virtual.disk.node_disk import NO_DESCRIPTOR, Disk, DiskFile
from harness.programs.virtual.kernel.descriptors import UNLOGGED, Result
from harness.programs.virtual.kernel.seccomp import When
from harness.programs.virtual.kernel.tracee import Thread, Waiting, signed
from harness.programs.virtual.kernel.x86_64 import NUMBERS

_PUNCH_HOLE = 2  # FALLOC_FL_PUNCH_HOLE
_ZERO_RANGE = 16  # FALLOC_FL_ZERO_RANGE
_SYNCHRONOUSLY = 4  # MS_SYNC


@handles("fsync", "fdatasync")
def sync_file(thread: Thread, fd: int, *_: int) -> Result:
    file = describe(thread, signed(fd))
    data_only = thread.syscall == NUMBERS["fdatasync"]
    return file.disk.sync(thread, file, data_only) if isinstance(file, DiskFile) else UNLOGGED


@handles("sync")
def sync_everything(thread: Thread, *_: int) -> Waiting:
    if thread.machine.disk is not None:
        yield from thread.machine.disk.sync(thread, file=None)
    return 0


@handles("syncfs")
def sync_file_system(thread: Thread, fd: int, *_: int) -> Result:
    file = describe(thread, signed(fd))
    if isinstance(file, DiskFile):
        return file.disk.sync(thread, file=None)
    return 0


@handles("ftruncate")
def resize(thread: Thread, fd: int, size: int, *_: int) -> Result:
    file = describe(thread, signed(fd))
    if not isinstance(file, DiskFile) or size < 0:
        return UNLOGGED
    inode = file.writable_inode(thread, fd)
    if inode is None:
        return UNLOGGED
    # The result None lets the kernel repeat the call, which only triggers inotify.
    return file.disk.run(thread, file_calls.on_file("truncate", inode), lambda: file.disk.resize(inode, size))


@handles("truncate")
def resize_by_name(thread: Thread, address: int, size: int, *_: int) -> Result:
    entry = locate(thread, AT_CWD, thread.read_path(address), follow=True)
    disk = thread.machine.disk
    if entry is None or disk is None or size < 0:
        return UNLOGGED
    inode = entry.folder.entries.get(entry.name)
    if inode is None or not stat.S_ISREG(inode.mode):
        return UNLOGGED
    return truncate(thread, disk, inode, size)


@handles("fallocate")
def allocate(thread: Thread, fd: int, mode: int, offset: int, length: int, *_: int) -> Result:
    file = describe(thread, signed(fd))
    if not isinstance(file, DiskFile) or offset < 0 or length <= 0:
        return UNLOGGED
    if file.flags(thread, fd) & os.O_ACCMODE == os.O_RDONLY:
        return UNLOGGED
    disk = file.disk
    inode = disk.mirror.inode(file.number)
    if inode is None:
        return _allocate(disk, None, mode, offset, length)
    call = file_calls.allocation(disk.volume, inode, offset, length, frees=bool(mode & _PUNCH_HOLE))

    def execute() -> Result:
        result = _allocate(disk, inode, mode, offset, length)
        disk.report_sites(call.operation, *call.paths, call=call)
        return result

    return disk.run(thread, call, execute)


def _allocate(disk: Disk, inode: Inode | None, mode: int, offset: int, length: int) -> Result:
    disk.volume.check_io()
    if not mode & _PUNCH_HOLE:
        granted_bytes = disk.space.take(inode, offset, length)
        if granted_bytes < length:
            raise disk.space.refuse()
    if inode is None:  # a file without a name is not in the disk model
        return None
    zeroed_end = offset + length if mode & (_PUNCH_HOLE | _ZERO_RANGE) else 0  # other modes change no bytes
    with disk.mappings.changing(inode, offset, zeroed_end):
        disk.volume.allocate(inode, offset, length, signed(mode), as_truncation=False)
    if mode & _PUNCH_HOLE:
        return None  # the model has only written zeros; the kernel frees the pages
    return 0  # the space is reserved in the model alone, so that it takes none of the host's memory


@handles("fadvise64", when=When(argument=3, values=(os.POSIX_FADV_DONTNEED,)))
def drop_cached_pages(thread: Thread, fd: int, offset: int, length: int, *_: int) -> Result:
    disk = thread.machine.disk
    if disk is None or not disk.cache.may_have_failed_pages or length < 0:
        return UNLOGGED
    inode = disk.mirror.inode_at(b"/proc/%d/fd/%d" % (thread.tid, signed(fd)))
    if inode is not None:
        reaches_end = not length or offset + length >= inode.size
        disk.drop_from_cache(inode, offset, END_OF_FILE if reaches_end else offset + length)
    return UNLOGGED


# -- shared mappings. The tracer cannot see writes through them, so ``mappings.py`` tracks each file that may get some.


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
        file = DiskFile(disk, NO_DESCRIPTOR, number)
        error = yield from disk.sync(thread, file, data_only=True, start=start, end=end)
        if error:
            return error
    return 0
