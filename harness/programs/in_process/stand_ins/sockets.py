"""``_socket``: TCP, UDP and pairs of Unix sockets. As in CPython, a timeout makes the descriptor nonblocking."""

import _socket
import errno
import socket
import struct
from collections.abc import Buffer, Iterable
from operator import attrgetter
from types import ModuleType
from typing import Any

from harness.programs.in_process.core.calls import query, system_call
from harness.programs.in_process.core.files import File
from harness.programs.in_process.core.interpreter import Active
from harness.programs.in_process.core.threads import Thread, cpu, for_program, leave, os_error
from harness.programs.in_process.devices.pipes import PipeEnd, new_socket_pair
from harness.programs.in_process.devices.sockets import Tcp, Udp, checked
from harness.programs.in_process.stand_ins import host_names, socket_options
from harness.programs.in_process.stand_ins.building import like, stand_in
from harness.programs.in_process.stand_ins.descriptors import close, dup
from harness.programs.virtual.network.links import CLOSE, MAPPED, SYN_SENT, Address

_TYPE_MASK = 0xF
_DONT_WAIT = int(socket.MSG_DONTWAIT)
_WAIT_FOR_ALL = int(socket.MSG_WAITALL)
_UNKNOWN_FLAGS = ~int(_DONT_WAIT | _WAIT_FOR_ALL | socket.MSG_PEEK | socket.MSG_NOSIGNAL | socket.MSG_MORE)
_NONBLOCKING = int(socket.SOCK_NONBLOCK)
_CLASSES: dict[int, type[Tcp | Udp]] = {socket.SOCK_STREAM: Tcp, socket.SOCK_DGRAM: Udp}
_INET, _INET6, _UNIX = int(socket.AF_INET), int(socket.AF_INET6), int(socket.AF_UNIX)
_STREAM = int(socket.SOCK_STREAM)


def _as_bytes(data: Buffer) -> bytes:
    if not isinstance(data, Buffer):
        raise for_program(TypeError(f"a bytes-like object is required, not '{type(data).__name__}'"))
    return bytes(data)


def _not_a_socket(file: File | None) -> OSError:
    return os_error(errno.EBADF if file is None else errno.ENOTSOCK)


class Socket:
    """Its names begin with two underscores, because programs derive classes from it."""

    __slots__ = ("__family", "__fd", "__interpreter", "__protocol", "__timeout_s", "__type")

    def __new__(cls, *_: Any, **__: Any) -> Any:
        sock = super().__new__(cls)
        sock.__fd = -1
        sock.__timeout_s = None
        return sock

    @query
    def __init__(self, family: int = -1, type: int = -1, proto: int = -1, fileno: int | None = None) -> None:
        thread = cpu.thread
        self.__interpreter = Active.interpreter
        self.__fd = _create(thread, family, type) if fileno is None else fileno
        file = self.__file()
        self.__family: int = getattr(file, "family", _UNIX)
        self.__type = int(getattr(file, "kind", _STREAM))
        self.__protocol = max(proto, 0)
        self.__timeout_s: float | None = None
        if type > 0 and type & _NONBLOCKING:
            self.settimeout(0)
        elif Active.interpreter.socket_timeout_s is not None:
            self.settimeout(Active.interpreter.socket_timeout_s)

    family = property(attrgetter("_Socket__family"))
    type = property(attrgetter("_Socket__type"))
    proto = property(attrgetter("_Socket__protocol"))
    timeout = property(attrgetter("_Socket__timeout_s"))

    def __file(self) -> Any:
        file = cpu.thread.process.files.get(self.__fd)
        if file is None or not file.is_socket:
            raise _not_a_socket(file)
        return file

    def __internet(self) -> Tcp | Udp:
        file = self.__file()
        if isinstance(file, PipeEnd):
            leave("it uses the name of a Unix socket")
        return file  # type: ignore[no-any-return]

    def __deadline(self) -> int | None:
        return cpu.thread.deadline_after(self.__timeout_s) if self.__timeout_s else None

    def __address(self, address: Any) -> Address:
        host, port = address[:2]
        if not 0 <= port <= 0xFFFF or not isinstance(address, tuple):
            raise ValueError(address)
        return host_names.resolved(host, self.__family), port

    def __shown(self, address: Address) -> tuple[Any, ...]:
        if self.__family == _INET:
            return address
        ip, port = address
        return ip if ":" in ip else MAPPED + ip, port, 0, 0

    # -- settings

    def fileno(self) -> int:
        return self.__fd

    def detach(self) -> int:
        fd, self.__fd = self.__fd, -1
        return fd

    def close(self) -> None:
        if self.__fd >= 0:
            close(Socket.detach(self))

    def __del__(self) -> None:
        if self.__fd >= 0 and self.__interpreter is Active.interpreter and self.__fd in cpu.thread.process.files:
            cpu.thread.process.close(self.__fd)

    @query
    def settimeout(self, timeout_s: float | None) -> None:
        if timeout_s is not None and timeout_s < 0:
            raise for_program(ValueError("Timeout value out of range"))
        self.__file().set_blocking(timeout_s is None)
        self.__timeout_s = None if timeout_s is None else float(timeout_s)

    def gettimeout(self) -> float | None:
        return self.__timeout_s

    def setblocking(self, blocks: bool) -> None:
        Socket.settimeout(self, None if blocks else 0)

    def getblocking(self) -> bool:
        return self.__timeout_s != 0

    @query
    def setsockopt(self, level: int, name: int, value: int | Buffer) -> None:
        packed = struct.pack("i", value) if isinstance(value, int) else bytes(value)
        socket_options.set_option(self.__file(), (level, name), packed)

    @query
    def getsockopt(self, level: int, name: int, size: int = 0) -> int | bytes:
        value = socket_options.get_option(cpu.thread, self.__file(), (level, name))
        return value[:size] if size else int.from_bytes(value[:4], "little", signed=True)

    @query
    def getsockname(self) -> Any:
        return "" if self.__family == _UNIX else self.__shown(self.__file().local)

    @query
    def getpeername(self) -> Any:
        if self.__family == _UNIX:
            return ""
        sock = self.__internet()
        if sock.remote is None or sock.linux_state() in (CLOSE, SYN_SENT):
            raise os_error(errno.ENOTCONN)
        return self.__shown(sock.remote)

    # -- connections

    @system_call("bind")
    def bind(self, address: Any) -> None:
        sock = self.__internet()
        wanted = self.__address(address)
        try:
            sock.bind(wanted)
        except OSError as error:
            sock.network.failed_calls.note(sock.machine.name, "bind", wanted, error.errno or 0)
            raise
        sock.network.failed_calls.note(sock.machine.name, "bind", wanted)

    @system_call("listen")
    def listen(self, backlog: int = 128) -> None:
        sock = self.__internet()
        if not isinstance(sock, Tcp):
            raise os_error(errno.EOPNOTSUPP)
        checked(sock.listen(cpu.thread, self.__fd, max(backlog, 0)))

    @system_call("accept4")
    def _accept(self) -> tuple[int, Any]:
        thread, sock, deadline = cpu.thread, self.__internet(), self.__deadline()
        if not isinstance(sock, Tcp):
            raise os_error(errno.EOPNOTSUPP)
        while (fd := sock.try_accept(thread)) is None:
            sock.wait(thread, deadline)
        accepted: Any = thread.process.files[fd]
        return fd, self.__shown(accepted.remote)

    @system_call("connect")
    def connect(self, address: Any) -> None:
        thread, sock = cpu.thread, self.__internet()
        wanted = self.__address(address)
        if isinstance(sock, Udp):
            sock.connect(thread, self.__fd, wanted)
            return
        sock = sock.renewed(thread)
        error = sock.try_connect(thread, wanted)
        if error == errno.EINPROGRESS and self.__timeout_s != 0:
            deadline = self.__deadline()
            while sock.is_connecting():
                sock.wait(thread, deadline)
            error = sock.try_connect(thread, wanted)
        checked(-error)

    def connect_ex(self, address: Any) -> int:
        try:
            Socket.connect(self, address)
        except socket.gaierror:
            raise
        except OSError as error:
            return error.errno or errno.EAGAIN
        return 0

    @system_call("shutdown")
    def shutdown(self, how: int) -> None:
        self.__file().shut_down(cpu.thread, (socket.SHUT_RD, socket.SHUT_WR, socket.SHUT_RDWR)[how])

    # -- sending

    def __write(self, data: Buffer, flags: int, takes_all: bool) -> int:
        thread = cpu.thread
        if type(data) is not bytes:
            data = _as_bytes(data)
        file = thread.process.files.get(self.__fd)
        if file is None or not file.is_socket:
            raise _not_a_socket(file)
        if flags and flags & _UNKNOWN_FLAGS:
            leave(f"it sends with the flags {flags:#x}")
        done = file.try_write(thread, data)
        if done == len(data):
            return done
        deadline = self.__deadline()
        while True:
            if not flags & _DONT_WAIT:
                done = file.write_rest(thread, data, done, deadline)
            elif done is None:
                raise os_error(errno.EAGAIN)
            if not takes_all or not (data := data[done:]):
                return done
            file = self.__file()
            done = file.try_write(thread, data)

    @system_call("sendto")
    def send(self, data: Buffer, flags: int = 0) -> int:
        return self.__write(data, flags, False)

    @system_call("sendto")
    def sendall(self, data: Buffer, flags: int = 0) -> None:
        self.__write(data, flags, True)

    @system_call("sendto")
    def sendto(self, data: Buffer, *flags_and_address: Any) -> int:
        return self.__send_to(data if type(data) is bytes else _as_bytes(data), flags_and_address[-1])

    @system_call("sendmsg")
    def sendmsg(self, buffers: Iterable[Buffer], ancillary: Any = (), flags: int = 0, address: Any = None) -> int:
        if list(ancillary):
            leave("it sends ancillary data")
        data = b"".join(buffers)
        return self.__write(data, flags, False) if address is None else self.__send_to(data, address)

    def __send_to(self, data: bytes, address: Any) -> int:
        sock = self.__file()
        if type(sock) is not Udp:
            return self.__write(data, 0, False)
        return sock.try_write(cpu.thread, data, self.__address(address))

    # -- receiving

    def __read(self, size: int, flags: int) -> bytes:
        thread = cpu.thread
        file = thread.process.files.get(self.__fd)
        if file is None or not file.is_socket:
            raise _not_a_socket(file)
        if (flags and flags & _UNKNOWN_FLAGS) or size < 0:
            leave(f"it receives {size} bytes with the flags {flags:#x}")
        data = file.try_read(thread, size, flags) if size else b""
        if data is None:
            if flags & _DONT_WAIT:
                raise os_error(errno.EAGAIN)
            deadline = self.__deadline()
            while data is None:
                file.wait(thread, deadline)
                data = file.try_read(thread, size, flags)
        if flags & _WAIT_FOR_ALL and self.__type == _STREAM and self.__timeout_s is None:
            return _read_rest(thread, file, data, size, flags)
        return data

    def __read_from(self, size: int, flags: int) -> tuple[bytes, Any]:
        thread, sock = cpu.thread, self.__file()
        if type(sock) is not Udp or flags & _UNKNOWN_FLAGS:
            return self.__read(size, flags), None
        received = sock.try_receive(thread, flags)
        if received is True:
            if flags & _DONT_WAIT:
                raise os_error(errno.EAGAIN)
            deadline = self.__deadline()
            while received is True:
                sock.wait(thread, deadline)
                received = sock.try_receive(thread, flags)
        if received is False:
            return b"", None
        return received.data[:size], self.__shown(received.source)

    @system_call("recvfrom")
    def recv(self, size: int, flags: int = 0) -> bytes:
        return self.__read(size, flags)

    @system_call("recvfrom")
    def recvfrom(self, size: int, flags: int = 0) -> tuple[bytes, Any]:
        return self.__read_from(size, flags)

    @system_call("recvmsg")
    def recvmsg(self, size: int, ancillary_size: int = 0, flags: int = 0) -> tuple[bytes, list[Any], int, Any]:
        """The options that ask for ancillary data are not simulated."""
        data, source = self.__read_from(size if self.__type == _STREAM else size + 1, flags)
        return data[:size], [], int(socket.MSG_TRUNC) if len(data) > size else 0, source

    @system_call("recvfrom")
    def recv_into(self, buffer: Buffer, nbytes: int = 0, flags: int = 0) -> int:
        with memoryview(buffer).cast("B") as view:
            data = self.__read(nbytes or len(view), flags)
            view[: len(data)] = data
        return len(data)

    @system_call("recvfrom")
    def recvfrom_into(self, buffer: Buffer, nbytes: int = 0, flags: int = 0) -> tuple[int, Any]:
        with memoryview(buffer).cast("B") as view:
            data, source = self.__read_from(nbytes or len(view), flags)
            view[: len(data)] = data
        return len(data), source


def _read_rest(thread: Thread, file: File, data: bytes, size: int, flags: int) -> bytes:
    if flags != _WAIT_FOR_ALL:
        leave("it combines MSG_WAITALL with other flags")
    while 0 < len(data) < size and (more := file.read_some(thread, size - len(data))):
        data += more
    return data


def _create(thread: Thread, family: int, kind: int) -> int:
    family = _INET if family < 0 else int(family)
    class_ = _CLASSES.get(_STREAM if kind < 0 else kind & _TYPE_MASK)
    if family not in (_INET, _INET6) or class_ is None:
        leave("it opens a Unix socket" if family == _UNIX else f"it opens a socket of family {family} and type {kind}")
    sock = class_(thread.machine, family)
    return sock.install(thread) if isinstance(sock, Tcp) else thread.process.add(sock)


@system_call("socketpair")
def socketpair(family: int = _UNIX, type: int = _STREAM, proto: int = 0) -> tuple[Socket, Socket]:
    if family != _UNIX or type & _TYPE_MASK != _STREAM:
        leave("it opens a pair of datagram sockets")
    first, second = (Socket(family, type, proto, cpu.thread.process.add(end)) for end in new_socket_pair())
    return first, second


def _set_default_timeout(timeout_s: float | None) -> None:
    Active.interpreter.socket_timeout_s = timeout_s


def socket_module() -> ModuleType:
    functions = {
        **host_names.FUNCTIONS,
        **dict.fromkeys(("socket", "SocketType"), like(_socket.socket, Socket)),
        "socketpair": socketpair,
        "close": close,
        "dup": dup,
        "getdefaulttimeout": lambda: Active.interpreter.socket_timeout_s,
        "setdefaulttimeout": _set_default_timeout,
    }
    pure = "htonl htons ntohl ntohs inet_aton inet_ntoa inet_ntop inet_pton CMSG_LEN CMSG_SPACE"
    return stand_in(_socket, functions, keep=pure)
