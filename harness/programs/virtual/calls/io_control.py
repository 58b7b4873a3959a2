"""fcntl and ioctl. Only the commands that may block, change cached flags or ask about the network reach the tracer.

A handler returns ``UNLOGGED`` to let the kernel execute the call, outside virtual time and the call log; see
``table.py``.
"""

import fcntl
import os
import socket
import struct
import termios

from harness.backends.isolation.network import DEVICE
from harness.programs.virtual.calls.descriptor_lookup import describe
from harness.programs.virtual.calls.table import handles
from harness.programs.virtual.kernel.descriptors import UNLOGGED, Description, Result
from harness.programs.virtual.kernel.emulated import Emulated
from harness.programs.virtual.kernel.seccomp import When
from harness.programs.virtual.kernel.tracee import Thread, signed
from harness.programs.virtual.kernel.waiting import retry_in_kernel
from harness.programs.virtual.network.links import InetSocket
from harness.programs.virtual.network.udp import UdpSocket

_WAIT_FOR_LOCK = (fcntl.F_SETLKW, fcntl.F_OFD_SETLKW)

_LIST_INTERFACES = 0x8912  # SIOCGIFCONF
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
_REQUESTS = (termios.FIONBIO, termios.FIONREAD, *_UNSENT_QUERIES, _LIST_INTERFACES, *_INTERFACE_QUERIES)

_INTERFACE = struct.Struct("16sH2x4s16x")
"""struct ifreq: name, address family, IPv4 address."""
_INTERFACE_LIST = struct.Struct("i4xq")
"""struct ifconf: the size and the address of a buffer."""


@handles("fcntl", when=When(argument=1, values=(fcntl.F_SETFL, *_WAIT_FOR_LOCK)))
def control_file(thread: Thread, fd: int, command: int, flags: int, *_: int) -> Result:
    if signed(command) in _WAIT_FOR_LOCK:
        return retry_in_kernel(thread)
    thread.machine.change_flags(may_block=not flags & os.O_NONBLOCK)
    return UNLOGGED


@handles("ioctl", when=When(argument=1, values=_REQUESTS))
def control_device(thread: Thread, fd: int, request: int, address: int, *_: int) -> Result:
    request = signed(request)
    description = describe(thread, signed(fd))
    if request == termios.FIONBIO:
        _update_cached_flags(thread, description, nonblocking=bool(thread.read_int(address)))
        return UNLOGGED
    if isinstance(description, InetSocket):
        return _query_socket(thread, description, request, address)
    return UNLOGGED


def _update_cached_flags(thread: Thread, description: Description, *, nonblocking: bool) -> None:
    """In general this invalidates the cached flags of all the node's files, because any could be a duplicate.

    The frequent case, a new connection that becomes nonblocking, avoids that cost. The opposite change cannot: it must
    also withdraw the socket's direct reads (``shortcuts.py``), which would block in the kernel.
    """
    if nonblocking and isinstance(description, Emulated):
        description.note_nonblocking()
    else:
        thread.machine.change_flags(may_block=not nonblocking)


def _query_socket(thread: Thread, sock: InetSocket, request: int, address: int) -> Result:
    """Answer for a simulated socket, which the kernel knows only as one end of a Unix socket pair."""
    if request == termios.FIONREAD:
        if not isinstance(sock, UdpSocket):
            return UNLOGGED  # TCP's unread bytes are in that pair, so the kernel can count them
        datagram = sock.items[0] if sock.items else None
        thread.write_int(address, len(datagram.data) if datagram else 0)
    elif request in _UNSENT_QUERIES:
        unsent, _unread = sock.queued()
        thread.write_int(address, unsent)
    elif request == _LIST_INTERFACES:
        _list_interfaces(thread, address)
    else:  # repeat the query on a real socket in the node's network namespace
        query = thread.read(address, _INTERFACE.size)
        thread.write(address, fcntl.ioctl(thread.machine.interfaces, request, query))
    return 0


def _list_interfaces(thread: Thread, address: int) -> None:
    """Write as many whole entries as fit. A program that passes no buffer asks only for the size."""
    size, buffer = _INTERFACE_LIST.unpack(thread.read(address, _INTERFACE_LIST.size))
    interfaces = {b"lo": "127.0.0.1", DEVICE.encode(): thread.machine.address}
    data = b"".join(_INTERFACE.pack(name, socket.AF_INET, socket.inet_aton(ip)) for name, ip in interfaces.items())
    room = size - size % _INTERFACE.size
    length = thread.scatter([(buffer, room)], data) if buffer else len(data)
    thread.write_int(address, length)
