"""Reading, writing and closing descriptors of any kind. Each kind implements these calls in ``descriptors.py``.

If a handler returns None or ``UNLOGGED``, the kernel executes the call; see ``table.py``.
"""

import errno
import fcntl
import os
import socket
import struct
import termios

from harness.backends.boxes.network import DEVICE
from harness.backends.virtual.calls.table import handles
from harness.backends.virtual.descriptor_lookup import describe
from harness.backends.virtual.descriptors import UNLOGGED, Result, total
from harness.backends.virtual.disk import DiskFile, sync_flags
from harness.backends.virtual.emulated import Emulated
from harness.backends.virtual.network import InetSocket
from harness.backends.virtual.seccomp import When
from harness.backends.virtual.tracee import Thread, signed
from harness.backends.virtual.udp import UdpSocket
from harness.backends.virtual.waiting import retry_in_kernel
from harness.backends.virtual.x86_64 import NUMBERS

_LIST_INTERFACES = 0x8912  # SIOCGIFCONF
_INTERFACE_BYTES = 40
_INTERFACE_QUERIES = (
    0x8910,  # SIOCGIFNAME
    0x8913,  # SIOCGIFFLAGS
    0x8915,  # SIOCGIFADDR
    0x8917,  # SIOCGIFDSTADDR
    0x8919,  # SIOCGIFBRDADDR
    0x891B,  # SIOCGIFNETMASK
    0x8921,  # SIOCGIFMTU
    0x8927,  # SIOCGIFHWADDR
    0x8933,  # SIOCGIFINDEX
)
_UNSENT_QUERIES = (termios.TIOCOUTQ, 0x894B)  # the second is SIOCOUTQNSD
_CLOSE_ON_EXEC_ONLY = 4
_CURRENT_POSITION = -1  # as the offset of preadv2 and pwritev2


@handles("read")
def read(thread: Thread, fd: int, address: int, size: int, *_: int) -> Result:
    if not size:  # a read of zero bytes never waits, unlike recv
        return UNLOGGED
    file = thread.process.files.get(fd) or describe(thread, signed(fd))
    return file.read(thread, fd, [(address, size)], 0)


@handles("readv")
def read_vector(thread: Thread, fd: int, vector: int, count: int, *_: int) -> Result:
    spans = thread.read_spans(vector, signed(count))
    return describe(thread, signed(fd)).read(thread, fd, spans, 0) if total(spans) else UNLOGGED


@handles("preadv2", when=When(argument=3, values=(0xFFFFFFFF,)))
def read_vector_at_position(thread: Thread, fd: int, vector: int, count: int, offset: int, *_: int) -> Result:
    return read_vector(thread, fd, vector, count) if offset == _CURRENT_POSITION else UNLOGGED


@handles("write")
def write(thread: Thread, fd: int, address: int, size: int, *_: int) -> Result:
    file = thread.process.files.get(fd) or describe(thread, signed(fd))
    return file.write(thread, fd, [(address, size)], 0)


@handles("writev")
def write_vector(thread: Thread, fd: int, vector: int, count: int, *_: int) -> Result:
    return describe(thread, signed(fd)).write(thread, fd, thread.read_spans(vector, signed(count)), 0)


@handles("pwrite64")
def write_at(thread: Thread, fd: int, address: int, size: int, offset: int, *_: int) -> Result:
    file = describe(thread, signed(fd))
    if isinstance(file, DiskFile):
        return file.write_at(thread, fd, thread.read(address, size), offset)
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
    if not isinstance(file, DiskFile):
        return file.write(thread, fd, spans, 0) if offset == _CURRENT_POSITION else UNLOGGED
    return file.write_at(
        thread, fd, thread.gather(spans), None if offset == _CURRENT_POSITION else offset, sync_flags(flags)
    )


@handles("close")
def close(thread: Thread, fd: int, *_: int) -> Result:
    if description := thread.process.files.pop(signed(fd), None):
        description.release()
        thread.process.set_shortcuts(signed(fd), 0)
        if isinstance(description, InetSocket) and description.is_local() and thread.syscall == NUMBERS["close"]:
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
        process.forget_descriptors([fd for fd in process.files if first & 0xFFFFFFFF <= fd <= last & 0xFFFFFFFF])
    return UNLOGGED


@handles("fcntl", when=When(argument=1, values=(fcntl.F_SETFL, fcntl.F_SETLKW, fcntl.F_OFD_SETLKW)))
def control(thread: Thread, fd: int, command: int, flags: int, *_: int) -> Result:
    if signed(command) != fcntl.F_SETFL:
        return retry_in_kernel(thread)
    thread.machine.change_flags(may_block=not flags & os.O_NONBLOCK)
    return UNLOGGED


@handles(
    "ioctl",
    when=When(
        argument=1, values=(termios.FIONBIO, termios.FIONREAD, *_UNSENT_QUERIES, _LIST_INTERFACES, *_INTERFACE_QUERIES)
    ),
)
def control_device(thread: Thread, fd: int, request: int, address: int, *_: int) -> Result:
    request = signed(request)
    description = describe(thread, signed(fd))
    if request == termios.FIONBIO:
        if isinstance(description, Emulated) and thread.read_int(address):
            description.note_nonblocking()
        else:
            thread.machine.change_flags(may_block=not thread.read_int(address))
        return UNLOGGED
    if not isinstance(description, InetSocket) or (
        request == termios.FIONREAD and not isinstance(description, UdpSocket)
    ):
        return UNLOGGED
    if request in _UNSENT_QUERIES:
        unsent, _unread = description.queued()
        thread.write_int(address, unsent)
    elif request == termios.FIONREAD:
        datagram = description.items[0] if description.items else None
        thread.write_int(address, len(datagram.data) if datagram else 0)
    elif request == _LIST_INTERFACES:
        _list_interfaces(thread, address)
    else:
        thread.write(address, fcntl.ioctl(thread.machine.interfaces, request, thread.read(address, _INTERFACE_BYTES)))
    return 0


def _list_interfaces(thread: Thread, address: int) -> None:
    size, buffer = struct.unpack("i4xq", thread.read(address, 16))
    interfaces = {b"lo": "127.0.0.1", DEVICE.encode(): thread.machine.address}
    data = b"".join(
        struct.pack("16sH2x4s16x", name, socket.AF_INET, socket.inet_aton(ip)) for name, ip in interfaces.items()
    )
    room = size - size % _INTERFACE_BYTES
    length = thread.scatter([(buffer, room)], data) if buffer else len(data)
    thread.write_int(address, length)
