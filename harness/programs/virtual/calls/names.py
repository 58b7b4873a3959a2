"""Calls that create, rename and remove files.

The kernel executes them; those on the node's disk also update the disk model.

A handler returns None to let the kernel execute the call. ``UNLOGGED`` does the same, but the call then takes no
virtual time and stays out of the call log. ``table.py`` describes handlers.
As in openat(2), ``directory`` is the descriptor at which a relative path starts. ``address``, ``old`` and ``new`` point
to paths in the program's memory.
"""

import errno
import os
import re
import select
import socket
import stat
from contextlib import suppress
from functools import partial
from itertools import count
from pathlib import Path
from typing import NamedTuple

from harness.backends.disk_model.inodes import Inode
from harness.host.syscalls import memfd_create
from harness.programs.virtual.calls import host_facts, python_bytecode
from harness.programs.virtual.calls.opened_files import note_open
from harness.programs.virtual.calls.paths import AT_CWD, resolved_path, split_resolved, tracer_path
from harness.programs.virtual.calls.table import handles
from harness.programs.virtual.disk.file_calls import FileCall, on_file
from harness.programs.virtual.disk.node_disk import Disk
from harness.programs.virtual.kernel.descriptors import UNLOGGED, Result
from harness.programs.virtual.kernel.devices import PRIVATE
from harness.programs.virtual.kernel.tracee import RESTART, Thread, Waiting, signed
from harness.programs.virtual.kernel.waiting import RETRY_NS, SIGNALLED, sleep_until
from harness.programs.virtual.messages import FOLDERS
from harness.programs.virtual.network.failed_calls import OPEN_PIPE
from harness.record import assertions

_ASSERTIONS = bytes(FOLDERS / assertions.FOLDER)
_EXCHANGE = 2
_LINK_IN_PROC = re.compile(rb"(^|fd/)\d+$|ns/\w+$")
"""Matches /proc/self/fd/3, a relative 3, and /proc/self/ns/net."""
_INODE_TARGET = re.compile(rb"(?P<kind>\w+):\[\d+\]")
"""Matches socket:[4711]."""
_OPEN_NEVER_WAITS = os.O_NONBLOCK | os.O_RDWR | os.O_PATH | os.O_EXCL
"""With any of these flags, opening a FIFO does not wait for its other end."""


class Entry(NamedTuple):
    folder: Inode
    name: bytes
    path: bytes
    """The entry's path as the tracer sees it."""

    @property
    def path_on_disk(self) -> str:
        return self.folder.relative_path(self.name)


def locate(thread: Thread, directory: int, path: bytes, follow: bool = False) -> Entry | None:
    """Find a path's entry in the disk model.

    For a path outside the disk, mark its directory as modified and return None.
    """
    machine = thread.machine
    above, name = split_resolved(thread, directory, path.rstrip(b"/"), follow)
    try:
        status = os.stat(above)  # noqa: PTH116
    except OSError:
        return None
    if machine.disk is None or status.st_dev != machine.disk.device:
        machine.file_metadata.modified_ns[status.st_dev, status.st_ino] = machine.wall()
        return None
    folder = machine.disk.mirror.inode(status.st_ino)
    if machine.image is not None:
        above = machine.disk.mirror.volume_path(machine.image, above)
    if folder is None or name in (b"", b".", b".."):
        return None
    return Entry(folder, name, above + b"/" + name)


def _create(thread: Thread, entry: Entry | None) -> Result:
    """Let the kernel execute a call that may create ``entry``, and add the result to the disk model."""
    disk = thread.machine.disk
    if entry is None or disk is None:
        return UNLOGGED
    if entry.name in entry.folder.entries:
        return _execute_create(thread, disk, entry)
    call = FileCall("create", (entry.path_on_disk,), room=0)
    return disk.run(thread, call, lambda: _execute_create(thread, disk, entry))


def _execute_create(thread: Thread, disk: Disk, entry: Entry) -> int:
    new = entry.name not in entry.folder.entries
    if new:
        disk.volume.check_io()
    _check_room(disk, entry)
    result = thread.execute_call()
    if result >= 0:
        disk.mirror.adopt(entry.folder, entry.name, entry.path)
        if new:
            _record_owner(thread, entry)
            thread.machine.scheduler.report(thread.machine.number, "created")
    return result


def _record_owner(thread: Thread, entry: Entry) -> None:
    identity = thread.process.identity
    if identity is not None and identity.owner.user:
        status = os.lstat(entry.path)
        thread.machine.file_metadata.owners.setdefault((status.st_dev, status.st_ino), identity.owner)


def _check_room(disk: Disk, entry: Entry) -> None:
    if disk.volume.full and entry.name not in entry.folder.entries:
        disk.volume.count_refusal()
        raise OSError(errno.ENOSPC, "no space left")


def truncate(thread: Thread, disk: Disk, inode: Inode, size: int) -> Result:
    """Truncate a file by path: let the kernel execute the call, and update the disk model if it succeeds."""
    results: list[int] = []

    def execute_call() -> bool:
        results.append(thread.execute_call())
        return results[0] >= 0

    def resize() -> int:
        disk.resize(inode, size, execute_call)
        return results[0]

    return disk.run(thread, on_file("truncate", inode), resize)


def bind_to_path(thread: Thread, address: int, size: int) -> Result:
    """Handle bind(2) on a real (not simulated) socket.

    Binding a Unix socket creates a file, which can survive a power cut.
    """
    if size <= 2:
        return None
    data = thread.read(address, min(size, 110))  # struct sockaddr_un
    family = int.from_bytes(data[:2], "little")
    path, _, _ = data[2:].partition(b"\0")
    if family != socket.AF_UNIX or not path:
        return None
    entry = locate(thread, AT_CWD, path)
    return None if entry is None else _create(thread, entry)


@handles("openat")
def open_at(thread: Thread, directory: int, address: int, flags: int, *_: int) -> Result:
    """Hide or replace files that would differ between runs, wait for FIFOs, and record creation and truncation."""
    path = thread.read_path(address)
    note_open(thread, directory, path, flags)
    disk = thread.machine.disk
    if disk is not None:
        _before_open(thread, disk, directory, path, flags)
    bytecode = python_bytecode.replacement(thread, directory, path, flags)
    if bytecode == python_bytecode.HIDDEN:
        return -errno.ENOENT
    if bytecode is not None:
        return _open_text(thread, bytecode, flags)
    full_path = _with_directory(thread, directory, path)
    if full_path.startswith(host_facts.PREFIXES):
        text = host_facts.content(thread, full_path)
        if text is not None:
            return _open_text(thread, text, flags)
    if not flags & _OPEN_NEVER_WAITS and _is_named_pipe(thread, directory, path):
        return _open_named_pipe(thread, resolved_path(thread, directory, path), flags, shown=path)
    if path.rpartition(b"/")[0] == _ASSERTIONS and flags & os.O_CREAT and not flags & os.O_APPEND:
        assertions.move_aside(Path(os.fsdecode(path)))  # or this process would overwrite those of an earlier one
    if not flags & (os.O_CREAT | os.O_TRUNC) or disk is None:
        return UNLOGGED
    return _create_or_truncate(thread, disk, directory, path, flags)


def _create_or_truncate(thread: Thread, disk: Disk, directory: int, path: bytes, flags: int) -> Result:
    entry = locate(thread, directory, path, follow=not flags & (os.O_NOFOLLOW | os.O_EXCL))
    inode = entry.folder.entries.get(entry.name) if entry else None
    if inode is None:
        return _create(thread, entry) if flags & os.O_CREAT else UNLOGGED
    if flags & os.O_TRUNC and not flags & os.O_PATH and inode.size:
        return truncate(thread, disk, inode, 0)
    return None


def _before_open(thread: Thread, disk: Disk, directory: int, path: bytes, flags: int) -> None:
    """Notify the parts that follow opens: the Java agent, the cache of failed writes, and the risk finder."""
    if path.endswith((b".jar", b".war", b".class")):
        thread.machine.supervisor.opens_java_code(thread, resolved_path(thread, directory, path))
    disk.evict_closed_files()
    if flags & os.O_DIRECT and (inode := disk.mirror.inode_at(tracer_path(thread, directory, path))):
        disk.drop_from_cache(inode)
    if disk.volume.risks.inherited:
        inode = disk.mirror.inode_at(tracer_path(thread, directory, path))
        if inode is not None and not inode.is_folder:
            disk.volume.risks.opened(inode)


def _with_directory(thread: Thread, directory: int, path: bytes) -> bytes:
    """Make the path absolute if it is relative to a descriptor."""
    if path.startswith(b"/") or signed(directory) == AT_CWD:
        return path
    try:
        return os.readlink(tracer_path(thread, directory, b"")) + b"/" + path  # noqa: PTH115
    except OSError:
        return path


def _is_named_pipe(thread: Thread, directory: int, path: bytes) -> bool:
    if path.startswith(b"/") and not path.startswith(PRIVATE) and not thread.machine.image:
        return False  # a node can create FIFOs only in its private directories
    try:
        # Without an image, the node's links mostly lead to the same files for the tracer, which allows a quick answer.
        if not thread.machine.image:
            status = os.stat(tracer_path(thread, directory, path))  # noqa: PTH116
            if not stat.S_ISFIFO(status.st_mode):
                return False
        return stat.S_ISFIFO(os.lstat(resolved_path(thread, directory, path)).st_mode)
    except OSError:
        return False


def _open_named_pipe(thread: Thread, path: bytes, flags: int, shown: bytes) -> Waiting:
    """Open a FIFO, waiting in virtual time until its other end is opened."""
    note_outcome = partial(thread.machine.network.failed_calls.note, thread.machine.name, OPEN_PIPE, shown)
    fd = None
    try:
        for attempt in count(1):
            if fd is None:
                fd = _open_without_waiting(path, flags)
            if fd is not None and (flags & os.O_WRONLY or _has_writer(fd)):
                note_outcome(0)
                break
            note_outcome(errno.ENXIO)
            pause_ns = RETRY_NS * min(attempt, 20)
            outcome = yield from sleep_until(thread, thread.machine.monotonic() + pause_ns)
            if outcome == SIGNALLED:
                return RESTART
        assert fd is not None
        os.set_blocking(fd, True)
        return thread.install_fd(fd, bool(flags & os.O_CLOEXEC))
    finally:
        if fd is not None:
            os.close(fd)


def _open_without_waiting(fifo: bytes, flags: int) -> int | None:
    """Returns None for a writer while there is no reader. A reader succeeds at once."""
    try:
        return os.open(fifo, (flags & os.O_ACCMODE) | os.O_NONBLOCK)
    except OSError as error:
        if error.errno == errno.ENXIO:
            return None
        raise


def _has_writer(fifo_fd: int) -> bool:
    poll = select.poll()
    poll.register(fifo_fd, select.POLLIN)
    if poll.poll(0):
        return True
    try:  # reading an empty FIFO returns nothing without a writer, and would block with one
        return bool(os.read(fifo_fd, 1))
    except BlockingIOError:
        return True


def _open_text(thread: Thread, text: bytes, flags: int) -> int:
    if flags & os.O_ACCMODE != os.O_RDONLY:
        return -errno.EACCES
    with os.fdopen(memfd_create("virtual"), "rb", buffering=0) as file:
        os.pwrite(file.fileno(), text, 0)
        return thread.install_fd(file.fileno(), bool(flags & os.O_CLOEXEC))


@handles("readlinkat")
def read_link_at(thread: Thread, directory: int, address: int, buffer: int, size: int, *_: int) -> Result:
    """Links in /proc to sockets, pipes and namespaces contain an inode number; replace it with a deterministic one."""
    path = thread.read_path(address)
    if not _LINK_IN_PROC.search(path):
        return UNLOGGED
    length = thread.execute_call()
    if length <= 0:
        return UNLOGGED
    match = _INODE_TARGET.fullmatch(thread.read(buffer, length))
    if match:
        with suppress(OSError):
            status = os.stat(tracer_path(thread, directory, path))  # noqa: PTH116
            target = b"%s:[%d]" % (
                match["kind"],
                thread.machine.file_metadata.stable_number(status.st_dev, status.st_ino),
            )
            thread.write(buffer, bytes(length))  # the real target may be longer
            thread.set_result(thread.scatter([(buffer, signed(size))], target))
    return UNLOGGED


@handles("mkdirat", "mknodat")
def make_at(thread: Thread, directory: int, address: int, *_: int) -> Result:
    return _create(thread, locate(thread, directory, thread.read_path(address)))


@handles("unlinkat")
def remove_at(thread: Thread, directory: int, address: int, *_: int) -> Result:
    entry = locate(thread, directory, thread.read_path(address))
    disk = thread.machine.disk
    if entry is None or disk is None or entry.name not in entry.folder.entries:
        return UNLOGGED
    if entry.folder.entries[entry.name].entries:  # the kernel refuses it, so it is no step
        return _execute_remove(thread, disk, entry)
    call = FileCall("remove", (entry.path_on_disk,))
    return disk.run(thread, call, lambda: _execute_remove(thread, disk, entry))


def _execute_remove(thread: Thread, disk: Disk, entry: Entry) -> int:
    disk.volume.check_io()
    result = thread.execute_call()
    if result == 0:
        disk.volume.remove(entry.folder, entry.name)
    return result


@handles("renameat2")
def rename_at(thread: Thread, old_directory: int, old: int, directory: int, new: int, flags: int, *_: int) -> Result:
    source = locate(thread, old_directory, thread.read_path(old))
    target = locate(thread, directory, thread.read_path(new))
    disk = thread.machine.disk
    if source is None or target is None or disk is None or source.name not in source.folder.entries:
        return UNLOGGED
    paths = (source.path_on_disk, target.path_on_disk)
    room = None if target.name in target.folder.entries else 0
    call = FileCall("rename", paths, source.folder.entries[source.name], room=room)
    return disk.run(thread, call, lambda: _execute_rename(thread, disk, source, target, flags))


def _execute_rename(thread: Thread, disk: Disk, source: Entry, target: Entry, flags: int) -> int:
    machine = thread.machine
    disk.volume.check_io()
    _check_room(disk, target)
    result = thread.execute_call()
    if result == 0:
        disk.volume.rename(source.folder, source.name, target.folder, target.name, flags & _EXCHANGE)
        machine.scheduler.report(machine.number, "renamed")
    return result


# -- older variants of the calls above, and links, which only need their new name recorded


@handles("open")
def open_path(thread: Thread, address: int, flags: int, *_: int) -> Result:
    return open_at(thread, AT_CWD, address, flags)


@handles("creat")
def create_file(thread: Thread, address: int, *_: int) -> Result:
    return open_at(thread, AT_CWD, address, os.O_CREAT | os.O_WRONLY | os.O_TRUNC)


@handles("readlink")
def read_link(thread: Thread, address: int, buffer: int, size: int, *_: int) -> Result:
    return read_link_at(thread, AT_CWD, address, buffer, size)


@handles("mkdir", "mknod")
def make(thread: Thread, address: int, *_: int) -> Result:
    return make_at(thread, AT_CWD, address)


@handles("link", "symlink")
def link(thread: Thread, old: int, new: int, *_: int) -> Result:
    return make_at(thread, AT_CWD, new)


@handles("linkat")
def link_at(thread: Thread, old_directory: int, old: int, directory: int, new: int, *_: int) -> Result:
    return make_at(thread, directory, new)


@handles("symlinkat")
def symlink_at(thread: Thread, target: int, directory: int, new: int, *_: int) -> Result:
    return make_at(thread, directory, new)


@handles("unlink", "rmdir")
def remove(thread: Thread, address: int, *_: int) -> Result:
    return remove_at(thread, AT_CWD, address)


@handles("rename")
def rename(thread: Thread, old: int, new: int, *_: int) -> Result:
    return rename_at(thread, AT_CWD, old, AT_CWD, new, flags=0)


@handles("renameat")
def rename_at_without_flags(thread: Thread, old_directory: int, old: int, directory: int, new: int, *_: int) -> Result:
    return rename_at(thread, old_directory, old, directory, new, flags=0)
