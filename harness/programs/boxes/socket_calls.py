"""The socket calls that boxes intercept, for a program that was written for one machine.

* A node's bind of a Unix socket goes to the relay in the switch (``unix_links.py``), and waits for its answer.
* The clients' connect and sendto are led to the relay's stand-ins.
* A multicast TTL of 0 is not set, because such packets would never leave their box.
"""

import os
import socket
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import msgspec

from harness.host import procfs
from harness.host.syscalls import pidfd_getfd, pidfd_open
from harness.programs.boxes.intercepted_calls import Call, Rule, intercept
from harness.programs.unix_relay.places import ADDRESS_BYTES, Place, name_in
from harness.programs.unix_relay.redirection import redirect
from nemesis.faults.messages import CLIENTS

ANSWER_S = 30.0
MAX_DATAGRAM_BYTES = 8 << 20


class Arrival(msgspec.Struct, frozen=True):
    """A machine's first message to the relay. It carries a connection, and the descriptors of its ``Place``.

    For a process of the clients, the connection is the listener of its filter.
    """

    machine: int
    folder: bytes


class Bind(msgspec.Struct, frozen=True):
    name: bytes
    kind: int
    working_directory: bytes


class RelayConnection:
    """A node's connection to the relay, which takes its end for the node's. Create it in the node's box."""

    def __init__(self, arrivals: socket.socket, node: int, folder: Path) -> None:
        self._connection, far_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self._connection.settimeout(ANSWER_S)
        with far_end:
            _announce(arrivals, Arrival(node, bytes(folder)), far_end.fileno())
        self._connection.recv(1)  # the stand-ins must exist before the program starts
        self.rule = Rule("bind", self._on_bind)

    def _on_bind(self, call: Call) -> None:
        fd, address, size, *_ = call.arguments
        with suppress(OSError):  # the kernel rejects the call, or the run is ending
            if name := _read_name(call, address, size):
                with _borrowed(call, fd) as own_fd, socket.socket(fileno=os.dup(own_fd)) as sock:
                    kind = sock.type
                directory = bytes(Path(f"/proc/{call.tid}/cwd").readlink())
                self._connection.send(msgspec.msgpack.encode(Bind(name, kind, directory)))
                self._connection.recv(1)


def redirect_to_relay(arrivals: socket.socket) -> None:
    """Call this in a process of the clients. The switch answers its calls, so no lock of its own can hold them up."""
    listener = intercept(CLIENT_RULES)
    _announce(arrivals, Arrival(CLIENTS, b"/"), listener)
    os.close(listener)


def _announce(arrivals: socket.socket, arrival: Arrival, connection: int) -> None:
    place = Place.here()
    socket.send_fds(arrivals, [msgspec.msgpack.encode(arrival)], [connection, place.network, place.mounts])
    place.close()


def _on_connect(call: Call) -> int | None:
    fd, address, size, *_ = call.arguments
    with suppress(OSError):
        if name := _read_name(call, address, size):
            with _borrowed(call, fd) as own_fd:
                return redirect(own_fd, name, datagram=None)
    return None


def _on_send(call: Call) -> int | None:
    fd, data, data_size, _flags, address, size = call.arguments
    with suppress(OSError):
        if data_size <= MAX_DATAGRAM_BYTES and (name := _read_name(call, address, size)):
            with _borrowed(call, fd) as own_fd:
                return redirect(own_fd, name, _read(call, data, data_size))
    return None


def _on_multicast_ttl(call: Call) -> int | None:
    _fd, _level, _option, value, size, _ = call.arguments
    with suppress(OSError):
        if 0 < size & 0xFFFFFFFF <= 4 and not any(_read(call, value, size & 0xFFFFFFFF)):
            return 0
    return None


CLIENT_RULES = (Rule("connect", _on_connect), Rule("sendto", _on_send, unless={5: 0}))
"""A send without an address stays in the kernel."""
MULTICAST_TTL = Rule("setsockopt", _on_multicast_ttl, only_if={1: socket.IPPROTO_IP, 2: socket.IP_MULTICAST_TTL})


def _read(call: Call, address: int, size: int) -> bytes:
    with open(f"/proc/{call.tid}/mem", "rb", buffering=0) as memory:  # noqa: PTH123
        return os.pread(memory.fileno(), size, address & (2**63 - 1))


def _read_name(call: Call, address: int, size: int) -> bytes:
    return name_in(_read(call, address, min(size & 0xFFFFFFFF, ADDRESS_BYTES)))


@contextmanager
def _borrowed(call: Call, fd: int) -> Iterator[int]:
    [pid] = procfs.status_field(call.tid, "Tgid")
    process = pidfd_open(int(pid))
    try:
        own_fd = pidfd_getfd(process, fd & 0xFFFFFFFF)
    finally:
        os.close(process)
    try:
        yield own_fd
    finally:
        os.close(own_fd)
