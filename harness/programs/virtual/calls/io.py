"""Reading, writing and closing descriptors of any kind. Each kind implements these calls in ``descriptors.py``.

A handler returns None to let the kernel execute the call. ``UNLOGGED`` does the same, but the call then takes no
virtual time and stays out of the call log. ``table.py`` describes handlers.

*Spans* are the (address, size) pairs of a call's buffers. The most frequent calls look in ``process.files``, the cache
of ``describe``, to save a function call.
"""

import errno
import os

from harness.programs.virtual.calls.descriptor_lookup import describe
from harness.programs.virtual.calls.table import handles
from harness.programs.virtual.disk.node_disk import DiskFile, sync_flags
from harness.programs.virtual.kernel.descriptors import NO_FLAGS, UNLOGGED, Result, total
from harness.programs.virtual.kernel.seccomp import When
from harness.programs.virtual.kernel.tracee import Thread, signed, unsigned
from harness.programs.virtual.kernel.x86_64 import NUMBERS
from harness.programs.virtual.network.links import InetSocket

_CLOSE_ON_EXEC_ONLY = 4  # CLOSE_RANGE_CLOEXEC
_CURRENT_POSITION = -1  # as the offset of preadv2 and pwritev2


@handles("read")
def read(thread: Thread, fd: int, address: int, size: int, *_: int) -> Result:
    if not size:  # a read of zero bytes never waits, unlike recv
        return UNLOGGED
    file = thread.process.files.get(fd) or describe(thread, signed(fd))
    return file.read(thread, fd, [(address, size)], NO_FLAGS)


@handles("readv")
def read_vector(thread: Thread, fd: int, vector: int, count: int, *_: int) -> Result:
    spans = thread.read_spans(vector, signed(count))
    if not total(spans):
        return UNLOGGED
    return describe(thread, signed(fd)).read(thread, fd, spans, NO_FLAGS)


@handles("preadv2", when=When(argument=3, values=(unsigned(_CURRENT_POSITION),)))
def read_vector_at_position(thread: Thread, fd: int, vector: int, count: int, offset: int, *_: int) -> Result:
    """A read at an explicit offset cannot block. The filter compares only 32 bits, so the offset is checked again."""
    return read_vector(thread, fd, vector, count) if offset == _CURRENT_POSITION else UNLOGGED


@handles("write")
def write(thread: Thread, fd: int, address: int, size: int, *_: int) -> Result:
    file = thread.process.files.get(fd) or describe(thread, signed(fd))
    return file.write(thread, fd, [(address, size)], NO_FLAGS)


@handles("writev")
def write_vector(thread: Thread, fd: int, vector: int, count: int, *_: int) -> Result:
    file = describe(thread, signed(fd))
    return file.write(thread, fd, thread.read_spans(vector, signed(count)), NO_FLAGS)


@handles("pwrite64")
def write_at(thread: Thread, fd: int, address: int, size: int, offset: int, *_: int) -> Result:
    file = describe(thread, signed(fd))
    if isinstance(file, DiskFile):
        return file.write_at(thread, fd, thread.read(address, size), offset)
    if file.log_tap is not None:
        file.log_tap(thread, thread.read(address, size))
    return UNLOGGED


@handles("pwritev")
def write_vector_at(thread: Thread, fd: int, vector: int, count: int, offset: int, *_: int) -> Result:
    if offset == _CURRENT_POSITION:
        return -errno.EINVAL
    return write_vector_with_flags(thread, fd, vector, count, offset, _offset_high=0, flags=0)


@handles("pwritev2")
def write_vector_with_flags(
    thread: Thread, fd: int, vector: int, count: int, offset: int, _offset_high: int, flags: int
) -> Result:
    file = describe(thread, signed(fd))
    spans = thread.read_spans(vector, signed(count))
    if isinstance(file, DiskFile):
        explicit_offset = None if offset == _CURRENT_POSITION else offset
        return file.write_at(thread, fd, thread.gather(spans), explicit_offset, sync_flags(flags))
    if offset == _CURRENT_POSITION:
        return file.write(thread, fd, spans, NO_FLAGS)
    if file.log_tap is not None:
        file.log_tap(thread, thread.gather(spans))
    return UNLOGGED


@handles("close")
def close(thread: Thread, fd: int, *_: int) -> Result:
    description = thread.process.files.get(signed(fd))
    if description is None:
        return UNLOGGED
    thread.process.forget_descriptors([signed(fd)])
    if isinstance(description, InetSocket) and description.is_local():
        # Close it now, because the program's next call may bind the same port or use the other end.
        thread.execute_call()
        description.notice_close()
    return UNLOGGED


@handles("dup2", "dup3")
def duplicate_onto(thread: Thread, source: int, target: int, flags: int, *_: int) -> Result:
    """The kernel closes ``target`` first, unless it is the source or the call is invalid."""
    has_invalid_flags = thread.syscall == NUMBERS["dup3"] and signed(flags) not in (0, os.O_CLOEXEC)
    if has_invalid_flags or signed(source) == signed(target):
        return UNLOGGED
    if thread.process.is_open(source):
        thread.process.forget_descriptors([signed(target)])
    return UNLOGGED


@handles("close_range")
def close_range(thread: Thread, first: int, last: int, flags: int, *_: int) -> Result:
    if not flags & _CLOSE_ON_EXEC_ONLY:
        process = thread.process
        closed = range(unsigned(first), unsigned(last) + 1)
        process.forget_descriptors([fd for fd in process.files if fd in closed])
    return UNLOGGED
