"""sendfile, splice and copy_file_range.

If the target descriptor is simulated, the tracer copies the data, not the kernel.

A handler returns None to let the kernel execute the call. ``UNLOGGED`` does the same, but the call then takes no
virtual time and stays out of the call log. ``table.py`` describes handlers.

A parameter that ends in ``offset_at`` is the address of a file offset. If it is null, the file's position is used.
"""

import errno
import os
import select
import stat
import struct
from types import GeneratorType

from harness.programs.virtual.calls.descriptor_lookup import describe
from harness.programs.virtual.calls.table import handles
from harness.programs.virtual.disk.node_disk import DiskFile
from harness.programs.virtual.kernel.descriptors import DONT_WAIT, Description, Output, PlainFile, Result
from harness.programs.virtual.kernel.streams import Stream
from harness.programs.virtual.kernel.tracee import Thread, Waiting, signed
from harness.programs.virtual.kernel.waiting import TIMED_OUT, retry_in_kernel, until_ready
from harness.programs.virtual.network.tcp import TcpSocket
from harness.programs.virtual.network.tcp_buffers import WINDOW_BYTES
from harness.programs.virtual.network.udp import UdpSocket

_SIMULATED = TcpSocket | DiskFile | Output
_SMALL_CHUNK_BYTES = 1 << 16
_LARGE_CHUNK_BYTES = 64 << 20
_MAX_SIZE = 2**63 - 1
"""A larger size arrives as a negative number. Programs pass one to mean "everything"."""


@handles("sendfile")
def send_file(thread: Thread, target_fd: int, source_fd: int, offset_at: int, size: int, *_: int) -> Result:
    target = describe(thread, signed(target_fd))
    if isinstance(target, _SIMULATED):
        return _copy_from_file(thread, source_fd, offset_at, target_fd, target_offset_at=0, size=size)
    return -errno.EINVAL if isinstance(target, UdpSocket) else _in_kernel(thread, target, target_fd)


@handles("copy_file_range")
def copy_range(
    thread: Thread, source_fd: int, offset_at: int, target_fd: int, target_offset_at: int, size: int, flags: int
) -> Result:
    target = describe(thread, signed(target_fd))
    if not isinstance(target, DiskFile) or signed(flags) or target.flags(thread, target_fd) & os.O_APPEND:
        return _in_kernel(thread, target, target_fd)
    return _copy_from_file(thread, source_fd, offset_at, target_fd, target_offset_at, size)


@handles("splice")
def splice(
    thread: Thread, source_fd: int, offset_at: int, target_fd: int, target_offset_at: int, size: int, flags: int
) -> Waiting:
    """Wait for both ends. The tracer copies from a pipe to a simulated descriptor, and the kernel does the rest."""
    source = describe(thread, signed(source_fd))
    target = describe(thread, signed(target_fd))
    if isinstance(source, UdpSocket) or isinstance(target, UdpSocket):
        return -errno.EINVAL  # programs fall back to read and write
    with thread.process.borrowed(source_fd) as own_fd:
        from_pipe = stat.S_ISFIFO(os.fstat(own_fd).st_mode)
        if not size:
            return (yield from _in_kernel(thread, target, target_fd))
        for end, fd, event in ((source, source_fd, select.POLLIN), (target, target_fd, select.POLLOUT)):
            error = yield from _await_end(thread, end, fd, event, flags)
            if error is not None:
                return error
        if from_pipe and isinstance(target, _SIMULATED):
            outcome = yield from until_ready(thread, {source_fd: select.POLLIN}, timeout_ns=0)
            if outcome == TIMED_OUT:
                return -errno.EAGAIN  # another thread has emptied the pipe
            # Bytes cannot be put back into a pipe, so take only what the target accepts.
            room = max(target.room_bytes(), 1) if isinstance(target, TcpSocket) else WINDOW_BYTES
            data = os.read(own_fd, min(size, room))
            return (yield from _write(thread, target_fd, target_offset_at, data))
        if isinstance(target, Output):
            return -errno.EINVAL  # the kernel's copy would bypass the program's log
        return (yield from _in_kernel(thread, target, target_fd))


def _await_end(thread: Thread, end: Description, fd: int, event: int, flags: int) -> Waiting:
    """Wait until one end of a splice is ready. Returns None, or an error."""
    if not isinstance(end, Stream):
        return None
    outcome = yield from until_ready(thread, {fd: event}, timeout_ns=0)
    if outcome != TIMED_OUT:
        return None
    nonblocking = flags & os.SPLICE_F_NONBLOCK and not end.is_socket
    if not end.blocks(thread, fd, DONT_WAIT if nonblocking else 0):
        return -errno.EAGAIN
    return (yield from end.wait(thread, fd, event))


def _in_kernel(thread: Thread, target: Description, target_fd: int) -> Waiting:
    if isinstance(target, PlainFile):
        if target.log_tap is not None:
            raise OSError(errno.EINVAL, "the copy would bypass the log")  # programs fall back to read and write
        target.write(thread, target_fd, spans=[], flags=0)  # records the time of the change
    return retry_in_kernel(thread)


def _copy_from_file(
    thread: Thread, source_fd: int, offset_at: int, target_fd: int, target_offset_at: int, size: int
) -> Waiting:
    """Copy from a regular file to a simulated descriptor, and advance both offsets. Returns the count or an error."""
    with thread.process.borrowed(source_fd) as own_fd:
        if not stat.S_ISREG(os.fstat(own_fd).st_mode):
            return -errno.EINVAL
        position = _offset(thread, offset_at) if offset_at else os.lseek(own_fd, 0, os.SEEK_CUR)
        remaining = os.fstat(own_fd).st_size - position
        if remaining <= 0:  # files such as those in /proc have content, but no size
            remaining = _SMALL_CHUNK_BYTES
        size = min(size & _MAX_SIZE, remaining)
        done = yield from _copy_chunks(thread, own_fd, position, size, target_fd, target_offset_at)
        if done < 0:
            return done
        if offset_at:
            thread.write(offset_at, struct.pack("q", position + done))
        else:
            os.lseek(own_fd, position + done, os.SEEK_SET)
        return done


def _copy_chunks(
    thread: Thread, own_fd: int, position: int, size: int, target_fd: int, target_offset_at: int
) -> Waiting:
    """Copy up to ``size`` bytes from the tracer's ``own_fd``. Returns the count, or an error if nothing was copied.

    A socket gets chunks until it takes no more. Any other target gets one large chunk, and the program calls again.
    """
    target = describe(thread, signed(target_fd))
    chunk_bytes = max(target.room_bytes(), _SMALL_CHUNK_BYTES) if isinstance(target, TcpSocket) else _LARGE_CHUNK_BYTES
    done = 0
    while done < size:
        data = os.pread(own_fd, min(size - done, chunk_bytes), position + done)
        if not data:
            break
        result = yield from _write(thread, target_fd, target_offset_at, data)
        if result <= 0:
            return done or result
        done += result
        if result < len(data) or not isinstance(target, TcpSocket):
            break
    return done


def _write(thread: Thread, target_fd: int, offset_at: int, data: bytes) -> Waiting:
    """Write to a simulated descriptor. Returns the count or an error."""
    target = describe(thread, signed(target_fd))
    offset = _offset(thread, offset_at) if offset_at else None
    if isinstance(target, TcpSocket):
        done = target.send(thread, target_fd, data, flags=0)
    elif isinstance(target, DiskFile):
        done = target.write_at(thread, target_fd, data, offset) if data else 0
    else:
        assert isinstance(target, Output)
        thread.machine.log_data(thread, data)
        target.take(thread, data)
        done = len(data)
    if isinstance(done, GeneratorType):  # the write has to wait
        done = yield from done
    elif done is None:  # ``write_at`` leaves an invalid write to the kernel, which does not see this call
        done = -errno.EBADF
    if offset is not None and done > 0:
        thread.write(offset_at, struct.pack("q", offset + done))
    return done


def _offset(thread: Thread, address: int) -> int:
    return int.from_bytes(thread.read(address, 8), "little", signed=True)
