"""The socket calls. Internet sockets are simulated (``tcp.py``, ``udp.py``); Unix and netlink sockets are real."""

import errno
import select
import socket
import struct
from types import GeneratorType

from harness.backends.virtual.calls.names import bind_to_path
from harness.backends.virtual.calls.refusal import refuse
from harness.backends.virtual.calls.table import handles
from harness.backends.virtual.descriptors import (
    DONT_WAIT,
    UNLOGGED,
    KernelSocket,
    Result,
    as_socket,
    describe,
    kernel_option,
)
from harness.backends.virtual.network import CLOSE, LISTEN, SEGMENT_BYTES, SYN_SENT, InetSocket
from harness.backends.virtual.socket_options import RECEIVE_BUFFER, SEND_BUFFER, Key
from harness.backends.virtual.socket_tables import Diagnostics
from harness.backends.virtual.tcp import TcpSocket
from harness.backends.virtual.tracee import Spans, Thread, Waiting, signed
from harness.backends.virtual.udp import BUFFER_BYTES, UdpSocket
from harness.backends.virtual.waiting import retry_in_kernel
from harness.backends.virtual.x86_64 import NUMBERS

_HEADER = struct.Struct("qi4xqqqqi4x")
"""struct msghdr: name, its size, vector, its length, control, its size, flags."""
_NAME_SIZE_AT = 8
_CONTROL_SIZE_AT = 40
_MANY_BYTES = 64

_MULTICAST = {(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP), (socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP)}
_FAST_OPEN = 0x20000000
_WAIT_FOR_ONE = 0x10000
_SOCK_DIAG = 4
_PATH_MTU = (socket.IPPROTO_IP, 14)

_Simulated = TcpSocket | UdpSocket


@handles("socket")
def create(thread: Thread, family: int, kind: int, protocol: int, *_: int) -> Result:
    family = signed(family)
    protocol = signed(protocol)
    if family == socket.AF_NETLINK and protocol == _SOCK_DIAG:
        fd = thread.execute_call()
        if fd >= 0:
            thread.process.files[fd] = Diagnostics()
        return fd
    if family in (socket.AF_UNIX, socket.AF_NETLINK):
        return None
    detail = f"family {family}, type {kind & 15}, protocol {protocol}"
    if family not in (socket.AF_INET, socket.AF_INET6):
        return refuse(thread, detail=detail, error=errno.EAFNOSUPPORT)
    for class_, own_protocol in ((TcpSocket, socket.IPPROTO_TCP), (UdpSocket, socket.IPPROTO_UDP)):
        if kind & 15 == class_.kind and protocol in (0, own_protocol):
            made = class_(thread.machine, family)
            fd = made.install(thread, kind & ~15)
            if fd < 0:
                made.unbind()
            return fd
    return refuse(thread, detail=detail, error=errno.EPROTONOSUPPORT)


@handles("bind")
def bind(thread: Thread, fd: int, address: int, size: int, *_: int) -> Result:
    if isinstance(found := describe(thread, signed(fd)), InetSocket):
        found.bind(found.read_address(thread, address, signed(size)))
        return 0
    if not found.is_socket or signed(size) != 2 or thread.read(address, 2) != struct.pack("H", socket.AF_UNIX):
        return bind_to_path(thread, address, signed(size))
    with thread.process.borrowed(fd) as own_fd, as_socket(own_fd) as unnamed:  # the kernel would choose a random name
        number = thread.machine.calls
        while not unnamed.getsockname():
            number += 1
            try:
                unnamed.bind(b"\0%05x" % (number & 0xFFFFF))
            except OSError as error:
                if error.errno != errno.EADDRINUSE:
                    raise
    return 0


@handles("listen")
def listen(thread: Thread, fd: int, backlog: int, *_: int) -> Result:
    found = describe(thread, signed(fd))
    if isinstance(found, UdpSocket):
        return -errno.EOPNOTSUPP
    return found.listen(thread, fd, backlog) if isinstance(found, TcpSocket) else None


@handles("accept", "accept4")
def accept(thread: Thread, fd: int, address: int, size_at: int, flags: int, *_: int) -> Result:
    found = describe(thread, signed(fd))
    if isinstance(found, TcpSocket):
        return found.accept(thread, fd, address, size_at, flags if thread.number == NUMBERS["accept4"] else 0)
    if not isinstance(found, KernelSocket):
        return -errno.EOPNOTSUPP if found.is_socket else -errno.ENOTSOCK
    with thread.process.borrowed(fd) as own_fd:
        listens = any(kernel_option(own_fd, socket.SO_ACCEPTCONN))
    if listens and found.blocks(thread, fd, 0):
        return found.wait(thread, fd, select.POLLIN)
    return None


@handles("connect")
def connect(thread: Thread, fd: int, address: int, size: int, *_: int) -> Result:
    if not isinstance(found := describe(thread, signed(fd)), _Simulated):
        return retry_in_kernel(thread)
    if not any(thread.read(address, 2)):  # AF_UNSPEC
        found.disconnect(thread, fd)
        return 0
    return found.connect(thread, fd, found.read_address(thread, address, signed(size)))


@handles("shutdown")
def shutdown(thread: Thread, fd: int, how: int, *_: int) -> Result:
    found = describe(thread, signed(fd))
    if isinstance(found, _Simulated) and 0 <= signed(how) <= 2:
        return found.shutdown(thread, fd, signed(how))
    return None


@handles("getsockname")
def get_own_address(thread: Thread, fd: int, address: int, size_at: int, *_: int) -> Result:
    if not isinstance(found := describe(thread, signed(fd)), InetSocket):
        return UNLOGGED
    found.write_address(thread, address, size_at, found.local)
    return 0


@handles("getpeername")
def get_peer_address(thread: Thread, fd: int, address: int, size_at: int, *_: int) -> Result:
    if not isinstance(found := describe(thread, signed(fd)), InetSocket):
        return UNLOGGED
    if found.remote is None or found.linux_state() in (CLOSE, SYN_SENT):
        return -errno.ENOTCONN
    found.write_address(thread, address, size_at, found.remote)
    return 0


@handles("setsockopt")
def set_option(thread: Thread, fd: int, level: int, name: int, address: int, size: int, _: int) -> Result:
    found = describe(thread, signed(fd))
    key = (signed(level), signed(name))
    if not isinstance(found, InetSocket):
        return UNLOGGED
    if key in _MULTICAST:
        return refuse(thread, detail="multicast", error=errno.ENODEV)
    found.options.set(key, thread.read(address, min(signed(size), 1024)) if signed(size) > 0 else b"")
    found.option_changed(key)
    return None if key == (socket.SOL_SOCKET, socket.SO_OOBINLINE) else 0


@handles("getsockopt")
def get_option(thread: Thread, fd: int, level: int, name: int, address: int, size_at: int, _: int) -> Result:
    found = describe(thread, signed(fd))
    key = (signed(level), signed(name))
    if not isinstance(found, _Simulated):
        return UNLOGGED
    size = thread.read_int(size_at)
    if size < 0:
        return -errno.EINVAL
    number = _simulated_option(thread, fd, found, key)
    value = found.options.get(key, size) if number is None else struct.pack("i", number)
    if key == (socket.IPPROTO_TCP, socket.TCP_INFO):
        value = bytes([found.linux_state()]).ljust(len(value), b"\0")
    thread.write_int(size_at, thread.scatter([(address, size)], value))
    return 0


def _simulated_option(thread: Thread, fd: int, found: TcpSocket | UdpSocket, key: Key) -> int | None:
    """The value of an option that depends on the state of the socket, or on the host's settings."""
    if key == (socket.SOL_SOCKET, socket.SO_ERROR):
        return found.take_error(thread, fd)
    if key == (socket.SOL_SOCKET, socket.SO_ACCEPTCONN):
        return found.linux_state() == LISTEN
    if key in (SEND_BUFFER, RECEIVE_BUFFER):
        if not isinstance(found, TcpSocket):
            default = BUFFER_BYTES
        elif key == RECEIVE_BUFFER:
            default = 131_072
        else:
            default = 87_040 if found.remote else 16_384
        return found.options.buffer_bytes(key, default)
    connected = {(socket.IPPROTO_TCP, socket.TCP_MAXSEG): SEGMENT_BYTES, _PATH_MTU: 1500}
    return connected.get(key) if found.remote else None


@handles("sendto")
def send(thread: Thread, fd: int, address: int, size: int, flags: int, name: int, name_size: int) -> Result:
    found = thread.process.files.get(fd) or describe(thread, signed(fd))
    if name or flags & _FAST_OPEN or not found.is_socket:
        return _send_to(thread, fd, [(address, size)], flags, name, signed(name_size))
    return found.write(thread, fd, [(address, size)], flags)


@handles("sendmsg")
def send_message(thread: Thread, fd: int, header: int, flags: int, *_: int) -> Result:
    name, name_size, vector, length, *_rest = _HEADER.unpack(thread.read(header, _HEADER.size))
    return _send_to(thread, fd, thread.read_spans(vector, length), flags, name, name_size)


def _send_to(thread: Thread, fd: int, spans: Spans, flags: int, name: int, name_size: int) -> Result:
    found = describe(thread, signed(fd))
    if not found.is_socket or flags & _FAST_OPEN:
        return -errno.EOPNOTSUPP if found.is_socket else -errno.ENOTSOCK
    if name and name_size and isinstance(found, UdpSocket):
        return found.send(thread, fd, thread.gather(spans), found.read_address(thread, name, name_size))
    if name and name_size and type(found) is KernelSocket:  # poll cannot tell whether that receiver has room
        return retry_in_kernel(thread)
    return found.write(thread, fd, spans, flags)


@handles("recvfrom")
def receive(thread: Thread, fd: int, address: int, size: int, flags: int, name: int, size_at: int) -> Result:
    found = thread.process.files.get(fd) or describe(thread, signed(fd))
    if name and isinstance(found, UdpSocket):
        return found.receive(thread, fd, [(address, size)], flags, name, size_at)
    if name and isinstance(found, TcpSocket):
        thread.write_int(size_at, 0)
    if found.is_socket:
        return found.read(thread, fd, [(address, size)], flags)
    return -errno.ENOTSOCK


@handles("recvmsg")
def receive_message(thread: Thread, fd: int, header: int, flags: int, *_: int) -> Result:
    found = describe(thread, signed(fd))
    name, _size, vector, length, *_rest = _HEADER.unpack(thread.read(header, _HEADER.size))
    spans = thread.read_spans(vector, length)
    if isinstance(found, UdpSocket):
        return found.receive(thread, fd, spans, flags, name, header + _NAME_SIZE_AT, header)
    if isinstance(found, TcpSocket):  # clear the address, control data and flags, as the tracer may answer
        thread.write_int(header + _NAME_SIZE_AT, 0)
        thread.write(header + _CONTROL_SIZE_AT, bytes(12))
    return found.read(thread, fd, spans, flags) if found.is_socket else -errno.ENOTSOCK


@handles("sendmmsg", "recvmmsg")
def several_messages(
    thread: Thread, fd: int, headers: int, max_count: int, flags: int, timeout: int, _: int
) -> Waiting:
    found = describe(thread, signed(fd))
    sends = thread.number == NUMBERS["sendmmsg"]
    if not isinstance(found, _Simulated if sends else UdpSocket):
        return (yield from retry_in_kernel(thread))
    deadline = thread.machine.monotonic() + thread.read_ns(timeout) if timeout and not sends else None
    for done in range(signed(max_count)):
        if done and deadline is not None and thread.machine.monotonic() >= deadline:
            return done
        header = headers + done * _MANY_BYTES
        own_flags = flags | DONT_WAIT if done and flags & _WAIT_FOR_ONE else flags
        result = (send_message if sends else receive_message)(thread, fd, header, own_flags)
        result = (yield from result) if isinstance(result, GeneratorType) else result
        if result < 0:
            return done or result
        thread.write_int(header + _HEADER.size, result)
    return signed(max_count)
