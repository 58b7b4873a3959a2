"""Finds out what a program's descriptor refers to on its first use, and caches that in ``Process.files``."""

import errno
import os
import stat

from harness.programs.virtual.kernel.descriptors import Description, PlainFile, RandomDevice
from harness.programs.virtual.kernel.devices import stable_device
from harness.programs.virtual.kernel.epoll import Epoll
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.streams import KernelSocket, Stream
from harness.programs.virtual.kernel.tracee import Thread

RANDOM_DEVICES = (os.makedev(1, 8), os.makedev(1, 9))
"""/dev/random and /dev/urandom."""


def describe(thread: Thread, fd: int) -> Description:
    """Return the object that the thread's descriptor refers to. Raises OSError (EBADF).

    Disk files and epoll instances keep ``own_fd``, the tracer's duplicate of the descriptor, and close it later.
    """
    process = thread.process
    machine = thread.machine
    description = process.files.get(fd)
    if description is not None:
        return description
    own_fd = process.borrow(fd)
    if own_fd < 0:
        raise OSError(errno.EBADF, "bad descriptor")
    status = os.fstat(own_fd)
    kind = stat.S_IFMT(status.st_mode)
    if machine.disk is not None and status.st_dev == machine.disk.device and kind in (stat.S_IFREG, stat.S_IFDIR):
        description = machine.disk.open_file(own_fd, status)
    elif not kind and os.readlink(f"/proc/self/fd/{own_fd}") == "anon_inode:[eventpoll]":  # noqa: PTH115
        description = Epoll(machine, own_fd)
    elif kind in (stat.S_IFREG, stat.S_IFDIR):
        description = PlainFile(status, _is_host_file(machine, own_fd, status))
        os.close(own_fd)
    else:
        os.close(own_fd)
        description = _describe_special_file(machine, kind, status)
    if kind == stat.S_IFREG and machine.tap_for is not None:
        description.log_tap = machine.tap_for(os.readlink(f"/proc/{thread.tid}/fd/{fd}"))  # noqa: PTH115
    process.files[fd] = description
    return description


def _is_host_file(machine: Machine, own_fd: int, status: os.stat_result) -> bool:
    """Whether the file's real status is the same in every run: it predates the run, and its device keeps its number."""
    if not status.st_nlink:
        return False
    shown_device = stable_device(machine, status.st_dev, b"/proc/self/fd/%d" % own_fd)
    changed_ns = status.st_ctime_ns if status.st_nlink == 1 else status.st_mtime_ns  # a new link is no change
    return shown_device == status.st_dev and changed_ns < machine.supervisor.real_start_ns


def _describe_special_file(machine: Machine, kind: int, status: os.stat_result) -> Description:
    if kind == stat.S_IFCHR and os.major(status.st_rdev) == 1:  # /dev/null, /dev/zero and the like
        return RandomDevice() if status.st_rdev in RANDOM_DEVICES else Description()
    # It may be an inherited or duplicated descriptor of a simulated socket, or of the program's output.
    if known := machine.known_files.get((status.st_dev, status.st_ino)):
        return known
    return KernelSocket() if kind == stat.S_IFSOCK else Stream()
