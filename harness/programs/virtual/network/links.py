"""The network between the machines: addresses, ports, latency and link faults. It carries TCP and UDP over IPv4.

IPv6 sockets work with the loopback address, the wildcard and IPv4-mapped addresses.
"""

import errno
import socket
import struct
from collections.abc import Callable
from math import log
from operator import itemgetter
from pathlib import Path
from statistics import mode
from typing import Any, ClassVar

import msgspec

from harness.programs.unix_relay.relay import UnixRelay
from harness.programs.virtual.kernel.emulated import Queue
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.scheduler import Scheduler
from harness.programs.virtual.kernel.streams import timeval_ns
from harness.programs.virtual.kernel.tracee import Thread
from harness.programs.virtual.messages import MESSAGES_PER_MARK, TRAFFIC_MARK
from harness.programs.virtual.network.arrivals import Arrivals, WireRow
from harness.programs.virtual.network.contacts import ContactLog
from harness.programs.virtual.network.failed_calls import FailedCalls
from harness.programs.virtual.network.localhost import SharedLocalhost
from harness.programs.virtual.network.multicast import is_group
from harness.programs.virtual.network.repeats import RepeatSpacing
from harness.programs.virtual.network.severing import Severing
from harness.programs.virtual.network.socket_options import Key, Options
from harness.programs.virtual.network.withholding import Withholding
from harness.record.redaction.masking import CONTEXT_BYTES, Mask
from harness.record.wire import WIRE
from nemesis.backend_interface import Evidence
from nemesis.faults.active_links import Links
from nemesis.plan.data import Virtual

Address = tuple[str, int]
WILDCARDS = ("0.0.0.0", "::")
_OWN_ADDRESSES = ("::1", *WILDCARDS)
_LOOPBACKS = {"0.0.0.0": "127.0.0.1", "::": "::1"}
MAPPED = "::ffff:"
FIRST_PORT = 32768
PORTS = 28232
"""The size of Linux's default range of ephemeral ports, which begins at ``FIRST_PORT``."""
MIN_LATENCY_NS = 100_000
MEAN_JITTERS_NS = (100_000, 300_000, 300_000, 2_000_000)
"""Candidate values for the mean latency jitter. Each run picks one."""
_TYPICAL_JITTER_NS = mode(MEAN_JITTERS_NS)
SEGMENT_BYTES = 1448
LONG_SPLIT_SHARE = 0.4
"""The probability that a message longer than a TCP segment reaches the receiver in two pieces."""
MIN_GAP_NS = 50_000
MAX_GAP_NS = 500_000
"""The range of the delay between the two pieces of a message."""

# Linux's numbers for the states of a socket.
ESTABLISHED = 1
SYN_SENT = 2
SYN_RECEIVED = 3
FIN_WAIT_2 = 5
CLOSE = 7
CLOSE_WAIT = 8
LISTEN = 10

_FREE_BIND = 15  # IP_FREEBIND
_SOCKADDR_IN_BYTES = 16
_SOCKADDR_IN6_BYTES = 28
_MIN_SOCKADDR_IN6_BYTES = 24  # without the scope id
PREVIEW_BYTES = 120
LONG_PREVIEW_BYTES = 1024
_KEPT_BYTES = PREVIEW_BYTES + CONTEXT_BYTES
_PRINTABLE = bytes(code if 32 <= code < 127 else ord(".") for code in range(256))
_PREVIEW, _LONG_PREVIEW = 6, 7
"""Indexes in the row of a message."""


class Link:
    """The way from one machine to another, or to itself."""

    __slots__ = ("_draw", "_has_long_previews", "_network", "_transports", "is_loopback", "rules", "source", "target")

    def __init__(self, network: Network, source: Machine, target: Machine) -> None:
        self._network = network
        self.source = source
        self.target = target
        self.is_loopback = source is target
        self.rules = network.links.rules_on[source.number, target.number]
        self._draw: Callable[[], float] = self._draw_first
        self._transports: set[str] | None = None
        """The set that its messages count for, if it joins nodes."""
        self._has_long_previews = False
        if source.is_node and target.is_node:
            self._transports = network.loopback_transports if self.is_loopback else network.transports
            self._has_long_previews = network.has_long_previews

    def delays(self) -> list[int]:
        """Return the latency of each delivered copy of a packet sent now.

        There are none if it is lost, and several if it is duplicated.
        """
        rules = self.rules
        extras = rules.copies(self._network.scheduler.now) if rules.on_send else [0]
        if self.is_loopback:
            return extras
        if not extras or not self.target.powered:
            return []
        latency_ns = MIN_LATENCY_NS - int(self._network.jitter_ns * log(1.0 - self._draw()))  # an exponential jitter
        return [latency_ns + extras[0]] if len(extras) == 1 else [latency_ns + extra for extra in extras]

    def _draw_first(self) -> float:
        """Seeding is slow, and some links carry no packet."""
        self._draw = self._network.scheduler.stream(f"link/{self.source.name}/{self.target.name}").random
        return self._draw()

    def record(self, sent_ns: int, arrives_ns: int | None, data: bytes, transport: str) -> WireRow:
        """Add a message to the record for the space-time diagram. ``Network.flush`` makes its previews."""
        network = self._network
        size = len(data)
        row = ["message", sent_ns, arrives_ns, self.source.name, self.target.name, size, data[:_KEPT_BYTES]]
        if size > PREVIEW_BYTES and self._has_long_previews:
            row.append(data[: LONG_PREVIEW_BYTES + CONTEXT_BYTES])
        network.wire.append(row)
        network.messages += 1
        network.bytes += size
        if self._transports is not None:
            self._transports.add(transport)
            network.messages_until_mark -= 1
            if not network.messages_until_mark:
                network.messages_until_mark = MESSAGES_PER_MARK
                network.scheduler.report(self.source.number, TRAFFIC_MARK)
        return row


class Network:
    def __init__(self, scheduler: Scheduler, directory: Path, shared_localhost: bool = False) -> None:
        self.scheduler = scheduler
        self.links = Links(scheduler.seed)
        self.machines: dict[str, Machine] = {}
        """Address -> machine."""
        self.bound: dict[tuple[Machine, int, int], dict[InetSocket, None]] = {}
        """(machine, socket type, port) -> the sockets bound there, the oldest first."""
        self.bound_by_call: dict[tuple[Machine, int, int], dict[InetSocket, None]] = {}
        """The same without accepted connections, of which a port may have thousands."""
        self.sockets: dict[InetSocket, None] = {}
        """All open sockets, the oldest first."""
        self.localhost: SharedLocalhost[Machine] | None = SharedLocalhost() if shared_localhost else None
        self.unix_relay: UnixRelay | None = None
        self.arrivals: Arrivals | None = None
        """Set if the plan has episodes. All messages then arrive through it."""
        self.withholdings: dict[Withholding, Machine] = {}
        """The active faults that withhold messages, each with their receiver."""
        self.severings: dict[Severing, Machine] = {}
        """Likewise, those that wait to break a connection."""
        self.repeat_spacing: RepeatSpacing | None = None
        self.new_tap: Callable[[Any, bool], Any] = lambda sock, is_accepted: None
        """Returns the ``taps.Tap`` of a new TCP socket, or None."""
        self.contacts = ContactLog()
        self.failed_calls = FailedCalls()
        self.messages = self.bytes = 0
        self.messages_until_mark = MESSAGES_PER_MARK
        self.transports: set[str] = set()
        """Those that have carried a message from one node to another."""
        self.loopback_transports: set[str] = set()
        """Likewise, within a node."""
        self.split_share = 0.0
        self.buffer_bytes = 0
        self._draw_split = scheduler.stream("splits").random
        self._next_port: dict[Machine | None, int] = {}
        """With a shared localhost, all machines count under the key None."""
        self.jitter_ns = scheduler.stream("network").choice(MEAN_JITTERS_NS)
        self._links_between: dict[tuple[Machine, Machine], Link] = {}
        self.mask = Mask({})
        """Keeps secrets out of the previews of messages."""
        self.has_long_previews = False
        """Whether the record shows more of the messages between nodes, so that the checks can find values in them."""
        self.wire: list[WireRow] = []
        self._wire_file = (directory / WIRE).open("wb", buffering=0)

    def configure(self, virtual: Virtual) -> None:
        self.split_share = virtual.split_share
        self.buffer_bytes = virtual.socket_buffer_bytes
        if virtual.typical_speeds:
            self.jitter_ns = _TYPICAL_JITTER_NS
        for sock in self.sockets:
            sock.option_changed()

    def space_repeats(self, gap_ns: int) -> None:
        """For the datagrams between nodes, from now on."""
        self.repeat_spacing = RepeatSpacing(gap_ns)

    def route(self, source: Machine, ip: str) -> Machine:
        """Return the machine that a packet from ``source`` to ``ip`` reaches. Raises OSError if there is none."""
        if ip.startswith("127.") or ip in _OWN_ADDRESSES:
            return source
        if ip not in self.machines:
            raise OSError(errno.ENETUNREACH, "no such host in the cluster")
        if ip != source.address:
            source.has_sought_peer = True
        return self.machines[ip]

    def link(self, source: Machine, target: Machine) -> Link:
        link = self._links_between.get((source, target))
        if link is None:
            link = self._links_between[source, target] = Link(self, source, target)
        return link

    def remove_links(self, fault: int) -> Evidence:
        if self.arrivals is not None:
            self.arrivals.release_soon()
        return self.links.remove(fault)

    def withholding_between(self, source: Machine, target: Machine) -> Withholding | None:
        """The fault that withholds a message sent now. The messages of clients are never withheld."""
        if not source.is_node:
            return None
        return next((one for one, receiver in self.withholdings.items() if receiver is target and one.is_open), None)

    def severings_between(self, source: Machine, target: Machine) -> list[Severing]:
        """The faults that may break a connection now. Those of clients are spared."""
        if not source.is_node:
            return []
        return [one for one, receiver in self.severings.items() if receiver is target and not one.has_fired]

    def split(self, size: int) -> tuple[int, int] | None:
        """Randomly split a TCP message.

        Return the first piece's size and the second's delay, or None to keep it whole.
        """
        draw = self._draw_split
        chance = draw()
        if chance < self.split_share and size > 1:
            first = int(size ** draw())  # often inside a header
        elif chance < LONG_SPLIT_SHARE and size > SEGMENT_BYTES:
            first = SEGMENT_BYTES * (1 + int(draw() * ((size - 1) // SEGMENT_BYTES)))
        else:
            return None
        return first, MIN_GAP_NS + int(draw() * (MAX_GAP_NS - MIN_GAP_NS))

    def free_port(self, machine: Machine, kind: int) -> int:
        """Raises OSError."""
        counter = None if self.localhost else machine
        for _ in range(PORTS):
            number = self._next_port[counter] = self._next_port.get(counter, 0) + 1
            port = FIRST_PORT + number % PORTS
            is_reserved = self.localhost is not None and self.localhost.is_reserved(kind, port)
            if (machine, kind, port) not in self.bound and not is_reserved:
                return port
        raise OSError(errno.EADDRINUSE, "all ephemeral ports are in use")

    def find(self, machine: Machine, kind: int, address: Address, *, with_accepted: bool = True) -> list[InetSocket]:
        """Return the sockets that receive packets for ``address``. Exact matches come before wildcard binds."""
        ip, port = address
        bound = self.bound if with_accepted else self.bound_by_call
        receivers = [sock for sock in bound.get((machine, kind, port), ()) if sock.covers(ip)]
        if len(receivers) > 1:
            receivers.sort(key=lambda sock: sock.local[0] in WILDCARDS)
        return receivers

    def cut_power(self, machine: Machine) -> None:
        machine.powered = False
        for sock in [sock for sock in self.sockets if sock.machine is machine]:
            sock.lose_power()

    # -- the record for the space-time diagram

    def record_sync(self, began_ns: int, machine: Machine, name: str) -> None:
        self.wire.append(["sync", began_ns, self.scheduler.now, machine.name, name])

    def flush(self) -> None:
        rows = [row for row in self.wire if len(row) > _PREVIEW]
        self._make_previews(rows, _PREVIEW, PREVIEW_BYTES)
        if self.has_long_previews:
            self._make_previews([row for row in rows if len(row) > _LONG_PREVIEW], _LONG_PREVIEW, LONG_PREVIEW_BYTES)
        self._wire_file.write(msgspec.json.Encoder().encode_lines(self.wire))
        self.wire.clear()

    def _make_previews(self, rows: list[WireRow], index: int, size: int) -> None:
        """Replace the first bytes of each message with printable text. Most batches have no secret at all."""
        mask = self.mask if self.mask and self.mask.may_occur_in(b"".join(map(itemgetter(index), rows))) else None
        for row in rows:
            data = row[index][:size] if mask is None else mask.excerpt(row[index], 0, size)
            row[index] = data.translate(_PRINTABLE).decode()


class InetSocket(Queue):
    """The base of TCP and UDP sockets: addresses and options."""

    __slots__ = ("family", "local", "network", "options", "remote", "requested", "user_pid")
    kind: ClassVar[int]
    is_socket = True

    def __init__(self, machine: Machine, family: int) -> None:
        super().__init__(machine)
        self.network = machine.network
        self.family = family
        self.local: Address = ("::" if family == socket.AF_INET6 else "0.0.0.0", 0)
        self.remote: Address | None = None
        self.requested: Address = self.local
        """The address that the program passed to bind. It survives a disconnect."""
        self.options = Options(family, self.kind)
        self.user_pid = 0
        """The process that last received on it, or else connected or accepted it."""
        self.network.sockets[self] = None

    @property
    def local_ip(self) -> str:
        return self.local[0]

    @property
    def local_port(self) -> int:
        """0 until the socket is bound."""
        return self.local[1]

    def option(self, level: int, name: int, default: int = 0) -> int:
        value = self.options.values.get((level, name))
        return default if value is None else int.from_bytes(value[:4], "little", signed=True)

    def option_changed(self, key: Key | None = None) -> None:
        """Called when the program has set an option. Without a key, apply all options again."""

    def timeout_ns(self, own_fd: int, option: int) -> int | None:
        value = self.options.values.get((socket.SOL_SOCKET, option))
        return None if value is None else timeval_ns(value)

    def linux_state(self) -> int:
        return CLOSE if self.remote is None else ESTABLISHED

    def queued(self) -> tuple[int, int]:
        """The bytes in the send queue, and the bytes or connections in the receive queue."""
        return 0, 0

    def covers(self, ip: str) -> bool:
        """Whether the socket receives packets for this address, directly or through a wildcard."""
        own_ip, _ = self.local
        if own_ip == "::":
            return ":" in ip or not self.option(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY)
        return own_ip == ip or (own_ip == "0.0.0.0" and ":" not in ip)

    def bind(self, address: Address) -> None:
        """Bind the socket as bind(2) does; port 0 picks a free port. Raises OSError."""
        ip, port = address
        port = port or self.network.free_port(self.machine, self.kind)
        if self.local_port:
            raise OSError(errno.EINVAL, "already bound")
        own = ip.startswith("127.") or ip in ("::1", self.machine.address, *WILDCARDS)
        if not (own or self.is_group(ip) or self.option(socket.IPPROTO_IP, _FREE_BIND)):
            raise OSError(errno.EADDRNOTAVAIL, "not an address of this node")
        before = self.local
        self.local = (ip, port)
        if self.port_is_taken():
            self.local = before
            raise OSError(errno.EADDRINUSE, "address in use")
        self.requested = address
        self.occupy_port()
        self.network.bound_by_call.setdefault((self.machine, self.kind, port), {})[self] = None
        if self.network.localhost is not None:
            self.network.localhost.note_bind(self.kind, self)

    def is_group(self, ip: str) -> bool:
        """Whether this is a multicast or broadcast address."""
        return is_group(ip, self.machine.address)

    def holds_port(self) -> bool:
        return self in self.network.bound.get((self.machine, self.kind, self.local_port), ())

    def occupy_port(self) -> None:
        self.network.bound.setdefault((self.machine, self.kind, self.local_port), {})[self] = None

    def port_is_taken(self) -> bool:
        key = (self.machine, self.kind, self.local_port)
        for other in list(self.network.bound.get(key, ())):
            other.notice_close()
        return any(self._conflicts_with(other) for other in self.network.bound.get(key, ()))

    def _conflicts_with(self, other: InetSocket) -> bool:
        if other is self or self.shares_port_with(other):
            return False
        return self.covers(other.local_ip) or other.covers(self.local_ip)

    def shares_port_with(self, other: InetSocket) -> bool:
        names = (socket.SO_REUSEPORT,) if other.is_listening() else (socket.SO_REUSEPORT, socket.SO_REUSEADDR)
        return any(self.option(socket.SOL_SOCKET, name) and other.option(socket.SOL_SOCKET, name) for name in names)

    def is_listening(self) -> bool:
        return False

    def route(self, address: Address) -> Machine:
        """Return the machine that this socket reaches at ``address``. Raises OSError if it is unreachable."""
        ip, _ = address
        if ":" not in ip and self.option(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY):
            raise OSError(errno.ENETUNREACH, "the socket is for IPv6 only")
        try:
            target = self.network.route(self.machine, ip)
        except OSError:
            call = "connect" if self.kind == socket.SOCK_STREAM else "send"
            self.network.failed_calls.note(self.machine.name, call, address, errno.ENETUNREACH)
            raise
        if target is not self.machine or self.network.localhost is None:
            return target
        owner = self.network.localhost.owner(self.machine, self.kind, destination(address))
        return owner if owner.powered else self.machine  # localhost refuses; it is never silent

    def as_seen_by(self, target: Machine, source: Address, address: Address) -> tuple[Address, Address]:
        """The source and destination of a packet at its arrival.

        If a shared localhost has carried it from this machine's own address, the receiver sees its own instead.
        """
        ip, port = address
        if ip != self.machine.address:
            return source, address
        source_ip, source_port = source
        if source_ip == ip:
            source = (target.address, source_port)
        return source, (target.address, port)

    def is_local(self) -> bool:
        """Whether programs on the same machine can reach this socket. If so, they must see its closing immediately."""
        if not self.local_port:
            return False
        if self.remote is None:
            return True
        remote_ip, _ = self.remote
        return self.is_group(remote_ip) or self.network.route(self.machine, remote_ip) is self.machine

    def source_for(self, ip: str) -> str:
        """The source address of a packet that this socket sends to ``ip``."""
        if self.local_ip not in WILDCARDS and not self.is_group(self.local_ip):
            return self.local_ip
        if ip == "::1":
            return ip
        return "127.0.0.1" if ip.startswith("127.") else self.machine.address

    def release_port(self) -> None:
        key = (self.machine, self.kind, self.local[1])
        for bound in (self.network.bound, self.network.bound_by_call):
            if (sockets := bound.get(key)) and self in sockets:
                del sockets[self]
                if not sockets:
                    del bound[key]

    def unbind(self) -> None:
        self.release_port()
        self.network.sockets.pop(self, None)

    def on_events(self, events: int) -> None:
        super().on_events(events)
        self.unbind()

    def lose_power(self) -> None:
        self.unbind()

    def read_address(self, thread: Thread, address: int, size: int) -> Address:
        """Read a struct sockaddr. Raises OSError."""
        length = min(max(size, 0), _SOCKADDR_IN6_BYTES)
        data = thread.read(address, length).ljust(_SOCKADDR_IN6_BYTES, b"\0")
        family = int.from_bytes(data[:2], "little")
        port = int.from_bytes(data[2:4])
        takes_ipv4 = self.family == socket.AF_INET or self.kind == socket.SOCK_DGRAM
        if size < (_SOCKADDR_IN_BYTES if takes_ipv4 else _MIN_SOCKADDR_IN6_BYTES):
            raise OSError(errno.EINVAL, "the address is too short")
        if family == socket.AF_INET:
            return socket.inet_ntoa(data[4:8]), port
        if family != socket.AF_INET6 or self.family != family:
            raise OSError(errno.EAFNOSUPPORT, "wrong address family")
        return socket.inet_ntop(family, data[8:24]).removeprefix(MAPPED), port

    def packed(self, ip: str) -> bytes:
        return socket.inet_pton(self.family, ip if ":" in ip or self.family == socket.AF_INET else MAPPED + ip)

    def write_address(self, thread: Thread, address: int, size_at: int, what: Address) -> None:
        """Write ``what`` as a struct sockaddr to ``address``, and its full size to ``size_at``."""
        if not address:
            return
        ip, port = what
        data = struct.pack("H", self.family) + port.to_bytes(2)
        if self.family == socket.AF_INET:
            data += self.packed(ip) + bytes(8)  # address, padding
        else:
            data += bytes(4) + self.packed(ip) + bytes(4)  # flow label, address, scope id
        thread.write(address, data[: max(0, thread.read_int(size_at))])
        thread.write_int(size_at, len(data))


def destination(address: Address) -> Address:
    """Connecting to the wildcard means connecting to the loopback address."""
    ip, port = address
    return _LOOPBACKS.get(ip, ip), port
