"""The socket calls. Internet sockets are simulated (``tcp.py``, ``udp.py``); Unix and netlink sockets are real.

A handler returns None to let the kernel execute the call. ``UNLOGGED`` does the same, but the call then takes no
virtual time and stays out of the call log. ``table.py`` describes handlers.

``address`` is a pointer into the program's memory. As in struct msghdr, ``name`` points to a peer's socket address, and
may be null. ``size_at`` points to a size that the call reads and updates.
"""

import errno
import select
import socket
import struct
from types import GeneratorType

from harness.programs.virtual.calls.descriptor_lookup import describe
from harness.programs.virtual.calls.names import bind_to_path
from harness.programs.virtual.calls.refusal import refuse
from harness.programs.virtual.calls.table import Handler, handles
from harness.programs.virtual.calls.unix_names import bind_name, call_with_name
from harness.programs.virtual.kernel.descriptors import DONT_WAIT, UNLOGGED, Result
from harness.programs.virtual.kernel.streams import KernelSocket, as_socket, kernel_option
from harness.programs.virtual.kernel.tracee import Spans, Thread, Waiting, signed
from harness.programs.virtual.kernel.visible_ids import simulated_identity
from harness.programs.virtual.kernel.waiting import retry_in_kernel
from harness.programs.virtual.kernel.x86_64 import NUMBERS
from harness.programs.virtual.network import multicast
from harness.programs.virtual.network.links import CLOSE, LISTEN, SEGMENT_BYTES, SYN_SENT, Address, InetSocket
from harness.programs.virtual.network.socket_options import RECEIVE_BUFFER, SEND_BUFFER, Key
from harness.programs.virtual.network.socket_tables import Diagnostics
from harness.programs.virtual.network.tcp import TcpSocket
from harness.programs.virtual.network.udp import BUFFER_BYTES, UdpSocket

_HEADER = struct.Struct("qi4xqqqqi4x")
"""struct msghdr: name, its size, vector, its length, control, its size, flags."""
_NAME_SIZE_AT = 8
_CONTROL_SIZE_AT = 40
_CONTROL_SIZE_AND_FLAGS_BYTES = 12
_MMSGHDR_BYTES = 64
"""A struct mmsghdr is a msghdr, followed by the number of bytes transferred."""
_FAMILY_BYTES = 2
"""Every socket address begins with its family."""
_MAX_OPTION_BYTES = 1024

_TYPE_MASK = 0xF  # the other bits of a socket's type are flags
_FAST_OPEN = 0x20000000  # MSG_FASTOPEN
_WAIT_FOR_ONE = 0x10000  # MSG_WAITFORONE
_SOCK_DIAG = 4  # NETLINK_SOCK_DIAG
_PATH_MTU = (socket.IPPROTO_IP, 14)  # IP_MTU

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
    detail = f"family {family}, type {kind & _TYPE_MASK}, protocol {protocol}"
    if family not in (socket.AF_INET, socket.AF_INET6):
        return refuse(thread, detail=detail, error=errno.EAFNOSUPPORT)
    for class_, own_protocol in ((TcpSocket, socket.IPPROTO_TCP), (UdpSocket, socket.IPPROTO_UDP)):
        if kind & _TYPE_MASK == class_.kind and protocol in (0, own_protocol):
            sock = class_(thread.machine, family)
            fd = sock.install(thread, kind & ~_TYPE_MASK)
            if fd < 0:
                sock.unbind()
            return fd
    return refuse(thread, detail=detail, error=errno.EPROTONOSUPPORT)


@handles("bind")
def bind(thread: Thread, fd: int, address: int, size: int, *_: int) -> Result:
    sock = describe(thread, signed(fd))
    if isinstance(sock, InetSocket):
        return _bind_internet_socket(sock, sock.read_address(thread, address, signed(size)))
    if sock.is_socket and signed(size) == _FAMILY_BYTES and _read_family(thread, address) == socket.AF_UNIX:
        return _autobind(thread, fd)
    if sock.is_socket and thread.machine.network.unix_relay is not None:
        return bind_name(thread, fd, address, signed(size))
    return bind_to_path(thread, address, signed(size))


def _bind_internet_socket(sock: InetSocket, address: Address) -> int:
    error = 0
    try:
        sock.bind(address)
    except OSError as failure:
        error = failure.errno or errno.EINVAL
    sock.network.failed_calls.note(sock.machine.name, "bind", address, error)
    return -error


def _read_family(thread: Thread, address: int) -> int:
    return int.from_bytes(thread.read(address, _FAMILY_BYTES), "little")


def _autobind(thread: Thread, fd: int) -> int:
    """Bind a Unix socket whose address has only a family. The kernel would choose a random name."""
    with thread.process.borrowed(fd) as own_fd, as_socket(own_fd) as unnamed:
        number = thread.machine.usage.calls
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
    sock = describe(thread, signed(fd))
    if isinstance(sock, UdpSocket):
        return -errno.EOPNOTSUPP
    return sock.listen(thread, fd, backlog) if isinstance(sock, TcpSocket) else None


@handles("accept", "accept4")
def accept(thread: Thread, fd: int, address: int, size_at: int, flags: int, *_: int) -> Result:
    sock = describe(thread, signed(fd))
    if isinstance(sock, TcpSocket):
        return sock.accept(thread, fd, address, size_at, flags if thread.syscall == NUMBERS["accept4"] else 0)
    if not isinstance(sock, KernelSocket):
        return -errno.EOPNOTSUPP if sock.is_socket else -errno.ENOTSOCK
    with thread.process.borrowed(fd) as own_fd:
        listens = any(kernel_option(own_fd, socket.SO_ACCEPTCONN))
    if listens and sock.blocks(thread, fd, flags=0):
        return sock.wait(thread, fd, select.POLLIN)
    return None


@handles("connect")
def connect(thread: Thread, fd: int, address: int, size: int, *_: int) -> Result:
    sock = describe(thread, signed(fd))
    if not isinstance(sock, _Simulated):
        return call_with_name(thread, fd, address, signed(size))
    if _read_family(thread, address) == socket.AF_UNSPEC:
        sock.disconnect(thread, fd)
        return 0
    return sock.connect(thread, fd, sock.read_address(thread, address, signed(size)))


@handles("shutdown")
def shutdown(thread: Thread, fd: int, how: int, *_: int) -> Result:
    sock = describe(thread, signed(fd))
    if isinstance(sock, _Simulated) and signed(how) in (socket.SHUT_RD, socket.SHUT_WR, socket.SHUT_RDWR):
        return sock.shutdown(thread, fd, signed(how))
    return None


@handles("getsockname")
def get_own_address(thread: Thread, fd: int, address: int, size_at: int, *_: int) -> Result:
    sock = describe(thread, signed(fd))
    if not isinstance(sock, InetSocket):
        return UNLOGGED
    sock.write_address(thread, address, size_at, sock.local)
    return 0


@handles("getpeername")
def get_peer_address(thread: Thread, fd: int, address: int, size_at: int, *_: int) -> Result:
    sock = describe(thread, signed(fd))
    if not isinstance(sock, InetSocket):
        return UNLOGGED
    if sock.remote is None or sock.linux_state() in (CLOSE, SYN_SENT):
        return -errno.ENOTCONN
    sock.write_address(thread, address, size_at, sock.remote)
    return 0


@handles("setsockopt")
def set_option(thread: Thread, fd: int, level: int, name: int, address: int, size: int, _: int) -> Result:
    sock = describe(thread, signed(fd))
    key = (signed(level), signed(name))
    if not isinstance(sock, InetSocket):
        return UNLOGGED
    if key in multicast.UNSUPPORTED_OPTIONS:
        return refuse(thread, detail=multicast.UNSUPPORTED_OPTIONS[key], error=errno.ENODEV)
    size = min(signed(size), _MAX_OPTION_BYTES)
    value = thread.read(address, size) if size > 0 else b""
    if key in multicast.MEMBERSHIP_OPTIONS:
        if not isinstance(sock, UdpSocket):
            return -errno.EPROTO
        sock.memberships.change(key, value)
        return 0
    sock.options.set(key, value)
    sock.option_changed(key)
    if key == (socket.SOL_SOCKET, socket.SO_OOBINLINE):
        return None  # the real socket pair behind the descriptor delivers urgent data, so it needs the option too
    return 0


@handles("getsockopt")
def get_option(thread: Thread, fd: int, level: int, name: int, address: int, size_at: int, _: int) -> Result:
    sock = describe(thread, signed(fd))
    key = (signed(level), signed(name))
    if not isinstance(sock, _Simulated):
        if key == (socket.SOL_SOCKET, socket.SO_PEERCRED) and thread.machine.image:
            _show_simulated_peer(thread, address, size_at)
        return UNLOGGED
    size = thread.read_int(size_at)
    if size < 0:
        return -errno.EINVAL
    number = _simulated_option(thread, fd, sock, key)
    value = sock.options.get(key, size) if number is None else struct.pack("i", number)
    if key == (socket.IPPROTO_TCP, socket.TCP_INFO):  # only its first field, the state, is simulated
        value = bytes([sock.linux_state()]).ljust(len(value), b"\0")
    thread.write_int(size_at, thread.scatter([(address, size)], value))
    return 0


def _show_simulated_peer(thread: Thread, address: int, size_at: int) -> None:
    """Execute the call for SO_PEERCRED, and replace the peer's user and group if they are simulated."""
    credentials = struct.Struct("iII")
    if thread.execute_call() != 0 or thread.read_int(size_at) < credentials.size:
        return
    pid = thread.read_int(address)
    identity = simulated_identity(thread, pid)
    if identity is not None:
        thread.write(address, credentials.pack(pid, *identity.owner))


def _simulated_option(thread: Thread, fd: int, sock: TcpSocket | UdpSocket, key: Key) -> int | None:
    """The value of an option that depends on the state of the socket, or on the host's settings."""
    if key == (socket.SOL_SOCKET, socket.SO_ERROR):
        return sock.take_error(thread, fd)
    if key == (socket.SOL_SOCKET, socket.SO_ACCEPTCONN):
        return sock.linux_state() == LISTEN
    if key in (SEND_BUFFER, RECEIVE_BUFFER):  # the defaults are Linux's
        if not isinstance(sock, TcpSocket):
            default = BUFFER_BYTES
        elif key == RECEIVE_BUFFER:
            default = 131_072
        else:
            default = 87_040 if sock.remote else 16_384
        return sock.options.buffer_bytes(key, default)
    connected = {(socket.IPPROTO_TCP, socket.TCP_MAXSEG): SEGMENT_BYTES, _PATH_MTU: 1500}
    return connected.get(key) if sock.remote else None


@handles("sendto")
def send(thread: Thread, fd: int, address: int, size: int, flags: int, name: int, name_size: int) -> Result:
    sock = thread.process.files.get(fd) or describe(thread, signed(fd))
    if name or flags & _FAST_OPEN or not sock.is_socket:
        return _send_to(thread, fd, [(address, size)], flags, name, signed(name_size))
    return sock.write(thread, fd, [(address, size)], flags)


@handles("sendmsg")
def send_message(thread: Thread, fd: int, header: int, flags: int, *_: int) -> Result:
    name, name_size, vector, length, *_rest = _HEADER.unpack(thread.read(header, _HEADER.size))
    return _send_to(thread, fd, thread.read_spans(vector, length), flags, name, name_size)


def _send_to(thread: Thread, fd: int, spans: Spans, flags: int, name: int, name_size: int) -> Result:
    sock = describe(thread, signed(fd))
    if not sock.is_socket:
        return -errno.ENOTSOCK
    if flags & _FAST_OPEN:
        return -errno.EOPNOTSUPP
    if name and name_size and isinstance(sock, UdpSocket):
        return sock.send(thread, fd, thread.gather(spans), sock.read_address(thread, name, name_size))
    if name and name_size and type(sock) is KernelSocket:  # poll cannot tell whether that receiver has room
        return call_with_name(thread, fd, name, name_size, datagram=spans)
    return sock.write(thread, fd, spans, flags)


@handles("recvfrom")
def receive(thread: Thread, fd: int, address: int, size: int, flags: int, name: int, size_at: int) -> Result:
    sock = thread.process.files.get(fd) or describe(thread, signed(fd))
    if name and isinstance(sock, UdpSocket):
        return sock.receive(thread, fd, [(address, size)], flags, name, size_at)
    if name and isinstance(sock, TcpSocket):
        thread.write_int(size_at, 0)
    if sock.is_socket:
        return sock.read(thread, fd, [(address, size)], flags)
    return -errno.ENOTSOCK


@handles("recvmsg")
def receive_message(thread: Thread, fd: int, header: int, flags: int, *_: int) -> Result:
    sock = describe(thread, signed(fd))
    name, _size, vector, length, *_rest = _HEADER.unpack(thread.read(header, _HEADER.size))
    spans = thread.read_spans(vector, length)
    if isinstance(sock, UdpSocket):
        return sock.receive(thread, fd, spans, flags, name, header + _NAME_SIZE_AT, header)
    if isinstance(sock, TcpSocket):  # clear the address, control data and flags, as the tracer may answer
        thread.write_int(header + _NAME_SIZE_AT, 0)
        thread.write(header + _CONTROL_SIZE_AT, bytes(_CONTROL_SIZE_AND_FLAGS_BYTES))
    return sock.read(thread, fd, spans, flags) if sock.is_socket else -errno.ENOTSOCK


@handles("sendmmsg")
def send_messages(thread: Thread, fd: int, headers: int, max_count: int, flags: int, *_: int) -> Waiting:
    if not isinstance(describe(thread, signed(fd)), _Simulated):
        return retry_in_kernel(thread)
    return _transfer_each(send_message, thread, fd, headers, max_count, flags, deadline=None)


@handles("recvmmsg")
def receive_messages(
    thread: Thread, fd: int, headers: int, max_count: int, flags: int, timeout: int, _: int
) -> Waiting:
    if not isinstance(describe(thread, signed(fd)), UdpSocket):
        return retry_in_kernel(thread)
    deadline = thread.machine.monotonic() + thread.read_ns(timeout) if timeout else None
    return _transfer_each(receive_message, thread, fd, headers, max_count, flags, deadline)


def _transfer_each(
    transfer: Handler, thread: Thread, fd: int, headers: int, max_count: int, flags: int, deadline: int | None
) -> Waiting:
    """Call ``transfer`` for each struct mmsghdr. Returns the number of messages, or an error if the first one fails.

    As on Linux, the deadline is checked only between messages.
    """
    for done in range(signed(max_count)):
        if done and deadline is not None and thread.machine.monotonic() >= deadline:
            return done
        header = headers + done * _MMSGHDR_BYTES
        if done and flags & _WAIT_FOR_ONE:
            flags |= DONT_WAIT
        result = transfer(thread, fd, header, flags)
        if isinstance(result, GeneratorType):
            result = yield from result
        if result < 0:
            return done or result
        thread.write_int(header + _HEADER.size, result)
    return signed(max_count)
