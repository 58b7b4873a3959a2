"""The socket calls. Internet sockets are the tracer's (``tcp.py``, ``udp.py``); Unix and netlink sockets are the kernel's."""

from __future__ import annotations

import errno
import socket
import struct
from types import GeneratorType

from harness.backends.virtual.calls.io import until_readable
from harness.backends.virtual.calls.names import bind_to_path
from harness.backends.virtual.calls.refusal import refuse
from harness.backends.virtual.calls.table import handles
from harness.backends.virtual.descriptors import DONT_WAIT, UNSEEN, Result, describe
from harness.backends.virtual.network import InetSocket
from harness.backends.virtual.tcp import OPEN, TcpSocket
from harness.backends.virtual.tracee import Thread, Waiting, signed
from harness.backends.virtual.udp import UdpSocket
from harness.backends.virtual.waiting import retry_in_kernel
from harness.backends.virtual.x86_64 import NUMBERS

_HEADER = struct.Struct("qi4xqqqqi4x")
"""struct msghdr: name, its size, vector, its length, control, its size, flags."""
_NAME_SIZE_AT, _CONTROL_SIZE_AT, _FLAGS_AT, _MANY_BYTES = 8, 40, 48, 64
_KERNEL_OPTIONS = (socket.SO_RCVTIMEO, socket.SO_SNDTIMEO)
_UNSUPPORTED_OPTIONS = {(socket.SOL_SOCKET, 60), (socket.IPPROTO_UDP, 103), (socket.IPPROTO_UDP, 104)}
"""SO_ZEROCOPY, UDP_SEGMENT and UDP_GRO would change what a send or receive means."""
_MULTICAST = {(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP), (socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP)}
_TCP_ESTABLISHED, _TCP_CLOSE, _FAST_OPEN = 1, 7, 0x20000000


@handles("socket")
def create(thread: Thread, family: int, kind: int, protocol: int, *_: int) -> Result:
    family, protocol = signed(family), signed(protocol)
    if family in (socket.AF_UNIX, socket.AF_NETLINK):
        return None
    if family in (socket.AF_INET, socket.AF_INET6):
        if kind & 15 == socket.SOCK_STREAM and protocol in (0, socket.IPPROTO_TCP):
            return TcpSocket(thread.machine, family).hand_over(thread, kind)
        if kind & 15 == socket.SOCK_DGRAM and protocol in (0, socket.IPPROTO_UDP):
            return UdpSocket(thread.machine, family).hand_over(thread, kind)
    return refuse(thread, detail=f"family {family}, type {kind & 15}, protocol {protocol}", error=errno.EPROTONOSUPPORT)


@handles("bind")
def bind(thread: Thread, fd: int, address: int, size: int, *_: int) -> Result:
    if not isinstance(found := describe(thread, signed(fd)), InetSocket):
        return bind_to_path(thread, address, signed(size))
    found.bind(found.read_address(thread, address, signed(size)))
    return 0


@handles("listen")
def listen(thread: Thread, fd: int, *_: int) -> Result:
    return found.listen() if isinstance(found := describe(thread, signed(fd)), TcpSocket) else None


@handles("accept", "accept4")
def accept(thread: Thread, fd: int, address: int, size_at: int, flags: int, *_: int) -> Result:
    if not isinstance(found := describe(thread, signed(fd)), TcpSocket):
        return until_readable(thread, fd)
    return found.accept(thread, fd, address, size_at, flags if thread.number == NUMBERS["accept4"] else 0)


@handles("connect")
def connect(thread: Thread, fd: int, address: int, size: int, *_: int) -> Result:
    if not isinstance(found := describe(thread, signed(fd)), TcpSocket | UdpSocket):
        return retry_in_kernel(thread)
    if isinstance(found, UdpSocket) and not any(thread.read(address, 2)):  # AF_UNSPEC
        found.remote = None
        return 0
    return found.connect(thread, fd, found.read_address(thread, address, signed(size)))


@handles("shutdown")
def shutdown(thread: Thread, fd: int, how: int, *_: int) -> Result:
    return found.shutdown(signed(how)) if isinstance(found := describe(thread, signed(fd)), TcpSocket) else None


@handles("getsockname")
def tell_own_address(thread: Thread, fd: int, address: int, size_at: int, *_: int) -> Result:
    if not isinstance(found := describe(thread, signed(fd)), InetSocket):
        return UNSEEN
    found.write_address(thread, address, size_at, found.local)
    return 0


@handles("getpeername")
def tell_peer_address(thread: Thread, fd: int, address: int, size_at: int, *_: int) -> Result:
    if not isinstance(found := describe(thread, signed(fd)), InetSocket):
        return UNSEEN
    if found.remote is None or (isinstance(found, TcpSocket) and found.state != OPEN):
        return -errno.ENOTCONN
    found.write_address(thread, address, size_at, found.remote)
    return 0


@handles("setsockopt")
def set_option(thread: Thread, fd: int, level: int, name: int, address: int, size: int, _: int) -> Result:
    found, key = describe(thread, signed(fd)), (signed(level), signed(name))
    if not isinstance(found, InetSocket) or (key[0] == socket.SOL_SOCKET and key[1] in _KERNEL_OPTIONS):
        return UNSEEN
    if key in _MULTICAST:
        return refuse(thread, detail="multicast", error=errno.ENODEV)
    if key in _UNSUPPORTED_OPTIONS:
        return -errno.ENOPROTOOPT
    found.options[key] = thread.read(address, min(signed(size), 256)) if signed(size) > 0 else b""
    return 0


@handles("getsockopt")
def get_option(thread: Thread, fd: int, level: int, name: int, address: int, size_at: int, _: int) -> Result:
    found, key = describe(thread, signed(fd)), (signed(level), signed(name))
    if not isinstance(found, InetSocket) or (key[0] == socket.SOL_SOCKET and key[1] in _KERNEL_OPTIONS):
        return UNSEEN
    if key in _UNSUPPORTED_OPTIONS:
        return -errno.ENOPROTOOPT
    if key == (socket.SOL_SOCKET, socket.SO_ERROR) and found.end is None and not found.error:
        return None  # the kernel knows of a reset
    value = found.options.get(key, _default_option(found, *key))[: max(0, thread.read_int(size_at))]
    if key == (socket.SOL_SOCKET, socket.SO_ERROR) and found.error:
        found.error = 0
        thread.perform()  # clears the kernel's error too
    thread.write(address, value)
    thread.write_int(size_at, len(value))
    return 0


def _default_option(found: InetSocket, level: int, name: int) -> bytes:
    if (level, name) == (socket.IPPROTO_TCP, socket.TCP_INFO):
        return bytes(
            [_TCP_ESTABLISHED if isinstance(found, TcpSocket) and found.state == OPEN else _TCP_CLOSE]
        ) + bytes(231)
    if (level, name) == (socket.IPPROTO_IP, socket.IP_OPTIONS):
        return b""
    if (level, name) == (socket.SOL_SOCKET, socket.SO_LINGER):
        return bytes(8)
    values: dict[tuple[int, int], int] = {
        (socket.SOL_SOCKET, socket.SO_ERROR): found.error,
        (socket.SOL_SOCKET, socket.SO_TYPE): found.kind,
        (socket.SOL_SOCKET, socket.SO_DOMAIN): found.family,
        (socket.SOL_SOCKET, socket.SO_PROTOCOL): socket.IPPROTO_TCP
        if isinstance(found, TcpSocket)
        else socket.IPPROTO_UDP,
        (socket.SOL_SOCKET, socket.SO_ACCEPTCONN): found.is_listening(),
        (socket.SOL_SOCKET, socket.SO_SNDBUF): 212_992,
        (socket.SOL_SOCKET, socket.SO_RCVBUF): 212_992,
        (socket.IPPROTO_TCP, socket.TCP_MAXSEG): 1448,
    }
    return struct.pack("i", values.get((level, name), 0))


@handles("sendto")
def send(thread: Thread, fd: int, address: int, size: int, flags: int, name: int, name_size: int) -> Result:
    found = thread.process.files.get(fd) or describe(thread, signed(fd))
    if name and isinstance(found, UdpSocket):
        return found.send(thread, thread.read(address, size), found.read_address(thread, name, signed(name_size)))
    if flags & _FAST_OPEN:
        return -errno.EOPNOTSUPP
    return found.write(thread, fd, [(address, size)], flags)


@handles("recvfrom")
def receive(thread: Thread, fd: int, address: int, size: int, flags: int, name: int, size_at: int) -> Result:
    found = thread.process.files.get(fd) or describe(thread, signed(fd))
    if name and isinstance(found, UdpSocket):
        return found.receive(thread, fd, [(address, size)], flags, name, size_at, 0)
    return found.read(thread, fd, [(address, size)], flags)


@handles("sendmsg")
def send_message(thread: Thread, fd: int, header: int, flags: int, *_: int) -> Result:
    found = describe(thread, signed(fd))
    name, name_size, vector, count, *_rest = _HEADER.unpack(thread.read(header, _HEADER.size))
    spans = thread.read_spans(vector, count)
    if name and isinstance(found, UdpSocket):
        return found.send(thread, thread.gather(spans), found.read_address(thread, name, name_size))
    return found.write(thread, fd, spans, flags)


@handles("recvmsg")
def receive_message(thread: Thread, fd: int, header: int, flags: int, *_: int) -> Result:
    found = describe(thread, signed(fd))
    name, _size, vector, count, *_rest = _HEADER.unpack(thread.read(header, _HEADER.size))
    if not isinstance(found, UdpSocket):
        return found.read(thread, fd, thread.read_spans(vector, count), flags)
    thread.write(header + _CONTROL_SIZE_AT, bytes(8))
    return found.receive(
        thread, fd, thread.read_spans(vector, count), flags, name, header + _NAME_SIZE_AT, header + _FLAGS_AT
    )


@handles("sendmmsg", "recvmmsg")
def several_messages(thread: Thread, fd: int, headers: int, count: int, flags: int, *_: int) -> Waiting:
    """Only the first message may wait."""
    if not isinstance(describe(thread, signed(fd)), UdpSocket):
        return -errno.ENOSYS
    one_message = send_message if thread.number == NUMBERS["sendmmsg"] else receive_message
    for done in range(signed(count)):
        header = headers + done * _MANY_BYTES
        result = one_message(thread, fd, header, flags | DONT_WAIT if done else flags)
        result = (yield from result) if isinstance(result, GeneratorType) else result
        if result < 0:
            return done or result
        thread.write_int(header + _HEADER.size, result)
    return signed(count)
