"""System calls that set a file's mode and times.

The kernel executes them all, outside virtual time and the call log (``UNLOGGED``; see ``table.py``). The tracer notes
the mode, which a power cut can undo, and the modification time, which ``file_status.py`` reports.

As in openat(2), ``directory`` is the descriptor at which a relative path starts, and ``address`` points to the path.
``times`` points to the access time, which is ignored, followed by the modification time. Null means now.
"""

import os
import struct

from harness.programs.virtual.calls.paths import AT_CWD, AT_NO_FOLLOW, path_at
from harness.programs.virtual.calls.table import handles
from harness.programs.virtual.kernel.descriptors import UNLOGGED, Result
from harness.programs.virtual.kernel.tracee import Thread
from harness.programs.virtual.messages import BOOT_NS

# Special values in place of the nanoseconds
_UTIME_NOW = 2**30 - 1
_UTIME_OMIT = 2**30 - 2

_SECONDS = struct.Struct("q")
_SECONDS_AND_FRACTION = struct.Struct("qq")


@handles("fchmodat", "fchmodat2")
def set_mode_at(thread: Thread, directory: int, address: int, mode: int, *_: int) -> Result:
    disk = thread.machine.disk
    if disk is None:
        return UNLOGGED
    inode = disk.mirror.inode_at(path_at(thread, directory, address))
    if inode is not None and thread.execute_call() == 0:
        disk.mirror.set_mode(inode, mode & 0o7777)
    return UNLOGGED


@handles("chmod")
def set_mode_by_path(thread: Thread, address: int, mode: int, *_: int) -> Result:
    return set_mode_at(thread, AT_CWD, address, mode)


@handles("fchmod")
def set_mode_by_descriptor(thread: Thread, fd: int, mode: int, *_: int) -> Result:
    return set_mode_at(thread, fd, address=0, mode=mode)


@handles("utimensat")
def set_times_in_nanoseconds(thread: Thread, directory: int, address: int, times: int, flags: int, *_: int) -> Result:
    time_ns = thread.machine.wall()
    if times:
        size = _SECONDS_AND_FRACTION.size
        seconds, nanoseconds = _SECONDS_AND_FRACTION.unpack(thread.read(times + size, size))
        if nanoseconds == _UTIME_OMIT:
            return UNLOGGED
        if nanoseconds != _UTIME_NOW:
            time_ns = seconds * 10**9 + nanoseconds
    follow = not flags & AT_NO_FOLLOW
    _note_modified(thread, path_at(thread, directory, address, follow), time_ns, follow)
    return UNLOGGED


@handles("futimesat")
def set_times_in_microseconds_at(thread: Thread, directory: int, address: int, times: int, *_: int) -> Result:
    path = path_at(thread, directory, address)
    time_ns = thread.machine.wall()
    if times:
        time_ns = thread.read_ns(times + _SECONDS_AND_FRACTION.size, unit_ns=1000)
    _note_modified(thread, path, time_ns)
    return UNLOGGED


@handles("utimes")
def set_times_in_microseconds(thread: Thread, address: int, times: int, *_: int) -> Result:
    return set_times_in_microseconds_at(thread, AT_CWD, address, times)


@handles("utime")
def set_times_in_seconds(thread: Thread, address: int, times: int, *_: int) -> Result:
    time_ns = thread.machine.wall()
    if times:
        (seconds,) = _SECONDS.unpack(thread.read(times + _SECONDS.size, _SECONDS.size))
        time_ns = seconds * 10**9
    _note_modified(thread, path_at(thread, AT_CWD, address), time_ns)
    return UNLOGGED


def _note_modified(thread: Thread, path: bytes, wall_ns: int, follow: bool = True) -> None:
    """Execute the call, and note the new time if it succeeds."""
    machine = thread.machine
    try:
        status = os.stat(path, follow_symlinks=follow)  # noqa: PTH116
    except OSError:
        return  # the kernel will fail the call
    if thread.execute_call() != 0:
        return
    machine.file_metadata.modified_ns[status.st_dev, status.st_ino] = wall_ns
    if machine.disk is None or status.st_dev != machine.disk.device:
        return
    inode = machine.disk.mirror.inode(status.st_ino)
    if inode is not None:  # the disk model counts in virtual time, which starts at BOOT_NS
        inode.mtime_ns = wall_ns - machine.clock.epoch_ns + BOOT_NS
