"""The functions of ``posix`` and ``fcntl`` that take a descriptor."""

import errno
import fcntl
import os
import struct
import termios
from collections.abc import Buffer, Iterable
from types import ModuleType
from typing import Any

from harness.programs.in_process.core.calls import query, system_call
from harness.programs.in_process.core.files import File
from harness.programs.in_process.core.threads import cpu, leave, os_error
from harness.programs.in_process.devices.disk import LockHolder, OpenFile
from harness.programs.in_process.devices.pipes import new_pipe
from harness.programs.in_process.devices.streams import RealFile
from harness.programs.in_process.stand_ins.building import nothing, stand_in
from harness.programs.in_process.stand_ins.polling import descriptor_of
from harness.programs.virtual.kernel.waiting import RETRY_NS

_CHANGEABLE_FLAGS = os.O_APPEND | os.O_NONBLOCK


def _file(fd: Any) -> File:
    return cpu.thread.process.file(fd if type(fd) is int else descriptor_of(fd))


def _on_disk(fd: Any, call: str) -> OpenFile:
    file = _file(fd)
    if not isinstance(file, OpenFile):
        leave(f"it calls {call} on something other than a file of the node's disk")
    return file


@system_call("read")
def _read(file: File, size: int) -> bytes:
    thread = cpu.thread
    while (data := file.try_read(thread, size, 0)) is None:
        file.wait(thread, None)
    return data


def read(fd: int, size: int) -> bytes:
    file = cpu.thread.process.files.get(fd) if type(fd) is type(size) is int else None
    if file is not None and file.can_be_polled and size >= 0:
        return _read(file, size)
    return _read_any(fd, size)


@query
def _read_any(fd: int, size: int) -> bytes:
    """As under the tracer, reading a file takes no time."""
    file = _file(fd)
    if size < 0:
        raise os_error(errno.EINVAL)
    if file.can_be_polled:
        return _read(file, size)
    data = file.read_some(cpu.thread, size)
    if not data:
        cpu.thread.count_poll()
    return data


def readinto(fd: int, buffer: Buffer) -> int:
    with memoryview(buffer).cast("B") as view:
        data = read(fd, len(view))
        view[: len(data)] = data
    return len(data)


@system_call("write")
def write(fd: int, data: Buffer) -> int:
    """A blocking descriptor takes everything."""
    thread = cpu.thread
    file = thread.process.files.get(fd) or thread.process.file(fd)
    if type(data) is not bytes:
        data = bytes(memoryview(data))
    done = file.try_write(thread, data)
    return done if done == len(data) else file.write_rest(thread, data, done, None)


@query
def writev(fd: int, buffers: Iterable[Buffer]) -> int:
    return write(fd, b"".join(buffers))


@system_call("pwrite64")
def pwrite(fd: int, data: Buffer, offset: int) -> int:
    if offset < 0:
        raise os_error(errno.EINVAL)
    return _on_disk(fd, "os.pwrite").try_write(cpu.thread, bytes(memoryview(data)), offset)


@query
def pread(fd: int, size: int, offset: int) -> bytes:
    return _on_disk(fd, "os.pread").read_at(cpu.thread, size, offset)


@query
def close(fd: int) -> None:
    cpu.thread.process.close(fd)


@query
def dup(fd: int) -> int:
    return cpu.thread.process.add(_file(fd))


@query
def dup2(fd: int, fd2: int, inheritable: bool = True) -> int:
    process, file = cpu.thread.process, _file(fd)
    if fd != fd2:
        if fd2 in process.files:
            process.close(fd2)
        process.add(file, fd2)
        set_inheritable(fd2, inheritable)
    return fd2


@query
def set_inheritable(fd: int, inheritable: bool) -> None:
    _file(fd)
    chosen = cpu.thread.process.inheritable
    chosen.discard(fd)
    if inheritable:
        chosen.add(fd)


@system_call("pipe2")
def pipe(flags: int = 0) -> tuple[int, int]:
    ends = new_pipe()
    for end in ends:
        end.set_blocking(not flags & os.O_NONBLOCK)
    reader, writer = map(cpu.thread.process.add, ends)
    return reader, writer


def _sync(fd: Any, *, data_only: bool) -> None:
    file = _file(fd)
    if isinstance(file, OpenFile):
        file.sync(cpu.thread, data_only=data_only)
    elif not isinstance(file, RealFile):
        raise os_error(errno.EINVAL)


@system_call("fsync")
def fsync(fd: Any) -> None:
    _sync(fd, data_only=False)


@system_call("fdatasync")
def fdatasync(fd: Any) -> None:
    _sync(fd, data_only=True)


@system_call("ftruncate")
def ftruncate(fd: int, size: int) -> None:
    file = _on_disk(fd, "os.ftruncate")
    if not file.status_flags & os.O_ACCMODE:
        raise os_error(errno.EINVAL)
    file.disk.truncate(cpu.thread, file.inode, size)


@system_call("fallocate")
def allocate(fd: int, offset: int, length: int) -> None:
    file = _on_disk(fd, "os.posix_fallocate")
    if offset < 0 or length <= 0:
        raise os_error(errno.EINVAL)
    if not file.status_flags & os.O_ACCMODE:
        raise os_error(errno.EBADF)
    file.disk.allocate(cpu.thread, file.inode, offset, length)


@system_call("fchmod")
def fchmod(fd: int, mode: int) -> None:
    file = _on_disk(fd, "os.fchmod")
    file.disk.volume.set_mode(file.inode, mode)


@query
def advise(fd: int, offset: int, length: int, advice: int) -> None:
    file = _file(fd)
    if isinstance(file, OpenFile) and advice == os.POSIX_FADV_DONTNEED:
        file.disk.drop_from_cache(file.inode, offset, offset + length if length else file.inode.size)


def _no_terminal(fd: int = 1) -> None:
    raise os_error(errno.ENOTTY)


FUNCTIONS = {
    "read": read,
    "readinto": readinto,
    "pread": pread,
    "write": write,
    "writev": writev,
    "pwrite": pwrite,
    "close": close,
    "dup": dup,
    "dup2": dup2,
    "pipe": pipe,
    "pipe2": pipe,
    "fsync": fsync,
    "fdatasync": fdatasync,
    "ftruncate": ftruncate,
    "posix_fallocate": allocate,
    "fchmod": fchmod,
    "posix_fadvise": advise,
    "set_inheritable": set_inheritable,
    "get_inheritable": lambda fd: fd in cpu.thread.process.inheritable,
    "set_blocking": query(lambda fd, blocks: _file(fd).set_blocking(blocks)),
    "get_blocking": query(lambda fd: not _file(fd).status_flags & os.O_NONBLOCK),
    "lseek": query(lambda fd, offset, whence: _file(fd).move(offset, whence)),
    "fstat": query(lambda fd: _file(fd).status()),
    "isatty": lambda fd: fd in cpu.thread.process.files and _file(fd).is_terminal,
    "get_terminal_size": _no_terminal,
    "device_encoding": nothing,
}


@query
def control(fd: Any, command: int, argument: int = 0) -> int:
    file, fd = _file(fd), descriptor_of(fd)
    match command:
        case fcntl.F_GETFL:
            return file.status_flags & ~(os.O_CREAT | os.O_EXCL | os.O_TRUNC | os.O_CLOEXEC)
        case fcntl.F_SETFL:
            file.status_flags = file.status_flags & ~_CHANGEABLE_FLAGS | argument & _CHANGEABLE_FLAGS
        case fcntl.F_GETFD:
            return int(fd not in cpu.thread.process.inheritable)
        case fcntl.F_SETFD:
            set_inheritable(fd, not argument & fcntl.FD_CLOEXEC)
        case _:
            leave(f"it calls fcntl with the command {command}")
    return 0


@query
def device_control(fd: Any, request: int, argument: Any = 0, mutate_flag: bool = True) -> bytes | int:
    if request == fcntl.FICLONE:
        raise os_error(errno.EOPNOTSUPP)
    if request != termios.FIONREAD:
        leave(f"it calls ioctl with the request {request:#x}")
    count = struct.pack("i", _file(fd).unread_bytes())
    cpu.thread.count_poll()
    if isinstance(argument, bytes | str) or not mutate_flag:
        return count.ljust(len(argument), b"\0")
    memoryview(argument).cast("B")[: len(count)] = count
    return 0


@system_call("flock")
def flock(fd: Any, operation: int) -> None:
    file = _on_disk(fd, "fcntl.flock")
    _lock(file, file, operation)


@system_call("fcntl")
def lockf(fd: Any, operation: int, *part: int) -> None:
    file = _on_disk(fd, "fcntl.lockf")
    if any(part):
        leave("it locks a part of a file")
    lacks_access = os.O_RDONLY if operation & fcntl.LOCK_EX else os.O_WRONLY
    if not operation & fcntl.LOCK_UN and file.status_flags & os.O_ACCMODE == lacks_access:
        raise os_error(errno.EBADF)
    _lock(file, cpu.thread.process, operation)


def _lock(file: OpenFile, holder: LockHolder, operation: int) -> None:
    if operation & fcntl.LOCK_UN:
        file.unlock(holder)
        return
    while not file.try_lock(holder, is_exclusive=bool(operation & fcntl.LOCK_EX)):
        if operation & fcntl.LOCK_NB:
            raise os_error(errno.EAGAIN)
        cpu.thread.wait(cpu.thread.machine.monotonic() + RETRY_NS)


def fcntl_module() -> ModuleType:
    return stand_in(fcntl, {"fcntl": control, "flock": flock, "lockf": lockf, "ioctl": device_control})


def termios_module() -> ModuleType:
    return stand_in(termios, {})
