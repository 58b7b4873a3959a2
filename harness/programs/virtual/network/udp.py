"""UDP in virtual time. Link faults apply to each datagram separately, so it can be lost, duplicated or reordered.

A multicast or broadcast is one datagram to each machine that listens for it. Not modelled: ancillary data on a send.
"""

import errno
import ipaddress
import socket
import struct
from collections.abc import Callable
from socket import IPPROTO_IP, IPPROTO_IPV6, SOL_SOCKET

import msgspec

from harness.programs.virtual.kernel.descriptors import PEEK, Result
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.streams import as_socket
from harness.programs.virtual.kernel.tracee import Spans, Thread, Waiting
from harness.programs.virtual.network.arrivals import ARRIVAL, Arrivals, Lane, Senders, WireRow
from harness.programs.virtual.network.links import Address, InetSocket, Link, destination
from harness.programs.virtual.network.multicast import (
    ALL_HOSTS,
    CLUSTER_INTERFACE,
    LOOPBACK_BROADCAST,
    LOOPBACK_INTERFACE,
    Memberships,
    is_multicast,
    named_interface,
)
from harness.programs.virtual.network.socket_options import RECEIVE_BUFFER, Key
from nemesis.tolerance.fault_model import UDP

MAX_DATAGRAM_BYTES = 65507
MAX_PATHS = 1000
BUFFER_BYTES = 212_992
OVERHEAD_BYTES = 832
"""Linux's default receive buffer, and the overhead that each datagram adds to its payload there."""
_PACKET_INFO = 8  # IP_PKTINFO
_RECEIVE_TTL = 12  # IP_RECVTTL
_TIMESTAMP = 29  # SO_TIMESTAMP
_TIMESTAMP_NS = 35  # SO_TIMESTAMPNS
_MULTICAST_ALL = 49  # IP_MULTICAST_ALL
_ERROR_QUEUE = int(socket.MSG_ERRQUEUE)  # a test with the enum itself is slow
_WHOLE_LENGTH = int(socket.MSG_TRUNC)
_HOPS = 64
_CONTROL_AT = 32
"""The offset of ``msg_control`` in ``struct msghdr``. Its length and the flags follow."""
_CONTROL_HEADER = struct.Struct("qii")


class _Path(msgspec.Struct):
    """What is the same for all datagrams from one socket to one address."""

    link: Link
    source: Address
    address: Address
    """This and ``source`` are as the receiver sees them."""
    interface: int
    is_group: bool
    lane: Lane | None = None
    """Set once it is known, if it is the same for all processes."""
    has_arrived: bool = False
    """Whether ``FailedCalls`` knows that a datagram has found a socket."""


_Packet = tuple[_Path, bytes, int, Senders, WireRow]
"""A datagram on its way: its path, ``data``, ``observed`` and ``senders``."""


class Datagram(msgspec.Struct):
    sender: UdpSocket
    source: Address
    destination_ip: str
    interface: int
    arrived_ns: int
    data: bytes
    observed: int
    """Its number in an observed replay."""
    senders: Senders
    """See ``arrivals.py``."""
    buffer_bytes: int
    """How much of the receive buffer it takes."""


class UdpSocket(InetSocket):
    """A simulated UDP socket.

    ``items`` holds the received datagrams, or a single None for a "port unreachable" error.
    """

    kind = socket.SOCK_DGRAM
    _queued_bytes = 0
    _writes = True

    def __init__(self, machine: Machine, family: int) -> None:
        super().__init__(machine, family)
        self.memberships = Memberships(machine.address)
        self._direct_paths: dict[tuple[Address, Address], list[_Path]] = {}
        """By its own address and the receiver's, which is another machine's own."""

    def option_changed(self, key: Key | None = None) -> None:
        self._direct_paths.clear()

    def queued(self) -> tuple[int, int]:
        return 0, self._queued_bytes

    def connect(self, thread: Thread, fd: int, address: Address) -> Result:
        self._targets("connect", address)
        self.remote = destination(address)
        if not self.local_port:
            self.bind(self.local)
        remote_ip, _ = self.remote
        if not self.is_group(self.local_ip):
            self.local = (self.source_for(remote_ip), self.local_port)
        return 0

    def _targets(self, call: str, address: Address) -> list[Machine]:
        """The machines that get a datagram to this address. Raises OSError."""
        ip, _ = address
        if self.is_group(ip):
            return self._group_targets(address)
        self._note_if_refused(call, ip)
        return [self.route(address)]

    def _note_if_refused(self, call: str, ip: str) -> None:
        """There is no route to a group that the network does not carry, so the call is about to fail."""
        if ip in self.network.machines or ip.startswith("127."):
            return
        if ipaddress.ip_address(ip).is_multicast:
            self.machine.usage.note_refused(f"{call} (IPv6 multicast)")

    def disconnect(self, thread: Thread, fd: int) -> None:
        _, requested_port = self.requested
        if not requested_port:
            self.release_port()
        self.local = self.requested
        self.remote = None

    def shutdown(self, thread: Thread, fd: int, how: int) -> Result:
        """As on Linux, this wakes the readers even if it fails."""
        if how != socket.SHUT_RD:
            self._writes = False
        with thread.process.borrowed(fd) as own_fd, as_socket(own_fd) as program_end:
            program_end.shutdown(how)
        return -errno.ENOTCONN if self.remote is None else 0

    def take_error(self, thread: Thread, fd: int) -> int:
        if not self.items or self.items[0] is not None:
            return 0
        self.items.popleft()
        self.update_readiness(thread, fd)
        return errno.ECONNREFUSED

    def write(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Result:
        return self.send(thread, fd, thread.gather(spans), None)

    def send(self, thread: Thread, fd: int, data: bytes, address: Address | None) -> int:
        address = self.remote if address is None else destination(address)
        if address is None:
            return -errno.EDESTADDRREQ
        _, port = address
        if not port:
            return -errno.EINVAL
        if len(data) > MAX_DATAGRAM_BYTES:
            return -errno.EMSGSIZE
        if self.items and (error := self.take_error(thread, fd)):
            return -error
        if not self._writes:
            return -errno.EPIPE
        paths = self._direct_paths.get((self.local, address)) or self._paths_to(address)
        machine = self.machine
        machine.log_data(thread, data)
        for path in paths:
            self._transmit(thread, path, data)
        if "sent" in machine.scheduler.watched:
            machine.scheduler.report(machine.number, "sent")
        return len(data)

    def _paths_to(self, address: Address) -> list[_Path]:
        """Binds the socket if it has no port. Raises OSError."""
        targets = self._targets("sendto", address)
        if not self.local_port:
            self.bind(self.local)
        ip, _ = address
        source = (self.source_for(ip), self.local_port)
        paths = []
        for target in targets:
            link = self.network.link(self.machine, target)
            ends = self.as_seen_by(target, source, address)
            paths.append(_Path(link, *ends, self._interface_to(ip), self.is_group(ip)))
        if ip in self.network.machines and ip != self.machine.address and len(self._direct_paths) < MAX_PATHS:
            self._direct_paths[self.local, address] = paths
        return paths

    def _transmit(self, thread: Thread, path: _Path, data: bytes) -> None:
        machine, link, arrivals = self.machine, path.link, self.network.arrivals
        target = link.target
        now_ns = machine.scheduler.now
        delays = link.delays()
        spacing = self.network.repeat_spacing
        if spacing is not None and machine.is_node and target.is_node:
            delays = spacing.delays((link, path.source, path.address, data), now_ns, delays)
        observed = 0 if machine.observer is None else machine.observer.sent_datagram(thread, target, data)
        arrives_ns = now_ns + min(delays) if delays else None
        row = link.record(now_ns, arrives_ns, data, UDP)
        senders = () if arrivals is None else arrivals.endpoint(machine.number, thread.process.pid).note_sent()
        packet = (path, data, observed, senders, row)
        for delay_ns in delays:
            own_row = row if now_ns + delay_ns == arrives_ns else None  # the record follows the first copy
            if arrivals is None or not delay_ns:
                self._after(delay_ns, self._arrive, packet, own_row)
            else:
                (path.lane or self._lane_of(arrivals, thread, path)).send(now_ns + delay_ns, packet, own_row)
        machine.usage.note_contact()
        if target.is_node and target is not machine:
            self.network.contacts.datagram_senders.add(machine)
        if machine.disk is not None:
            machine.disk.sent(None if target.is_node else arrives_ns)

    def _lane_of(self, arrivals: Arrivals, thread: Thread, path: _Path) -> Lane:
        receiver = self._receiver(path) if path.link.is_loopback else None
        source = arrivals.endpoint(self.machine.number, thread.process.pid)
        target = arrivals.endpoint(path.link.target.number, receiver.user_pid if receiver else 0)
        lane = Lane(arrivals, source, target, self._arrive)
        if not arrivals.by_process:
            path.lane = lane
        return lane

    def source_for(self, ip: str) -> str:
        if self.is_group(ip):
            ip = self._address_of(self._interface_to(ip))
        return super().source_for(ip)

    def _address_of(self, interface: int) -> str:
        return "127.0.0.1" if interface == LOOPBACK_INTERFACE else self.machine.address

    def _interface_to(self, ip: str) -> int:
        """The interface through which a datagram to ``ip`` leaves and arrives. Raises OSError."""
        if not self.is_group(ip):
            return CLUSTER_INTERFACE if ip in self.network.machines else LOOPBACK_INTERFACE
        chosen = self.options.values.get((IPPROTO_IP, socket.IP_MULTICAST_IF))
        if chosen and is_multicast(ip) and (interface := named_interface(chosen, self.machine.address)):
            return interface
        is_loopback = ip == LOOPBACK_BROADCAST or self.local_ip.startswith("127.")
        return LOOPBACK_INTERFACE if is_loopback else CLUSTER_INTERFACE

    def _group_targets(self, address: Address) -> list[Machine]:
        ip, _ = address
        interface = self._interface_to(ip)
        leaves_machine = interface == CLUSTER_INTERFACE
        loops_back = True
        if not is_multicast(ip):
            if not self.option(SOL_SOCKET, socket.SO_BROADCAST):
                raise OSError(errno.EACCES, "SO_BROADCAST is not set")
        elif leaves_machine:
            leaves_machine = bool(self.option(IPPROTO_IP, socket.IP_MULTICAST_TTL, 1))
            loops_back = bool(self.option(IPPROTO_IP, socket.IP_MULTICAST_LOOP, 1))
        reached = [self.machine] if loops_back else []
        if leaves_machine or self.network.localhost is not None:
            self.machine.has_sought_peer = True
            reached += [machine for machine in self.network.machines.values() if machine is not self.machine]
        return [machine for machine in reached if self._group_listeners(machine, address, interface)]

    def _group_listeners(self, target: Machine, address: Address, interface: int) -> list[InetSocket]:
        """As on Linux, a socket by default also gets the groups that other sockets of its machine have joined."""
        ip, _ = address
        bound = self.network.find(target, self.kind, address)
        if not is_multicast(ip):
            return bound

        def is_member(sock: InetSocket) -> bool:
            return sock.machine is target and isinstance(sock, UdpSocket) and (ip, interface) in sock.memberships.joined

        def overhears(sock: InetSocket) -> bool:
            wants_all = bool(sock.option(IPPROTO_IP, _MULTICAST_ALL, 1))
            return wants_all and (ip == ALL_HOSTS or any(map(is_member, self.network.sockets)))

        return [sock for sock in bound if is_member(sock) or overhears(sock)]

    def _after(self, delay_ns: int, action: Callable[..., None], *arguments: object) -> None:
        """Schedule the action.

        Within a machine there is no delay, so as on Linux it happens before the call returns.
        """
        if delay_ns:
            self.machine.scheduler.at(self.machine.scheduler.now + delay_ns, action, *arguments)
        else:
            action(*arguments)

    def _receiver(self, path: _Path) -> InetSocket | None:
        """Prefer a socket that is connected to the sender. With SO_REUSEPORT, the sender's port picks among equals."""
        source = path.source
        found = self.network.find(path.link.target, self.kind, path.address)
        candidates = [sock for sock in found if sock.remote in (None, source)]
        if len(candidates) == 1:
            return candidates[0]
        if not candidates:
            return None
        connected = [sock for sock in candidates if sock.remote]
        best = connected or [sock for sock in candidates if sock.local == candidates[0].local]
        if best[0].option(SOL_SOCKET, socket.SO_REUSEPORT):
            _, source_port = source
            return best[source_port % len(best)]
        return best[-1]

    def _arrive(self, packet: _Packet, row: WireRow | None) -> None:
        path, data, observed, senders, row_of_send = packet
        network, target, source, address = self.network, path.link.target, path.source, path.address
        if path.is_group:
            listeners = self._group_listeners(target, address, path.interface)
            receivers = [sock for sock in listeners if sock.remote in (None, source)]
        elif receiver := self._receiver(path):
            receivers = [receiver]
            if not path.has_arrived:
                path.has_arrived = network.failed_calls.note(self.machine.name, "send", address)
        else:
            network.failed_calls.note(self.machine.name, "send", address, errno.ECONNREFUSED)
            self._answer_unreachable(target)
            receivers = []
        # All datagrams that a partition has held must arrive, however many come at once.
        is_exempt = network.arrivals is not None and network.arrivals.is_resuming
        size = 0 if is_exempt else len(data) + OVERHEAD_BYTES
        is_taken = False
        for sock in receivers:
            if isinstance(sock, UdpSocket) and (is_exempt or sock._has_room()):
                is_taken = True
                sock._queued_bytes += size
                sock.put(
                    Datagram(self, source, address[0], path.interface, target.wall(), data, observed, senders, size)
                )
        if is_taken and target.observer is not None:
            target.observer.arrived(observed)
        if is_taken and row_of_send[ARRIVAL] is None:  # the earlier copies were lost
            row_of_send[ARRIVAL] = network.scheduler.now
        if not is_taken and target.is_node and row is not None:
            row[ARRIVAL] = None

    def _has_room(self) -> bool:
        return self._queued_bytes < self.options.buffer_bytes(RECEIVE_BUFFER, BUFFER_BYTES)

    def _answer_unreachable(self, target: Machine) -> None:
        """Only a connected socket sees the ICMP error."""
        if self.remote is not None and target.powered:
            delays = self.network.link(target, self.machine).delays()
            if delays:
                self._after(delays[0], self._port_unreachable)

    def _port_unreachable(self) -> None:
        if not self.items:
            self.put(None)

    def read(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Result:
        return self.receive(thread, fd, spans, flags, name=0, size_at=0)

    def receive(
        self, thread: Thread, fd: int, spans: Spans, flags: int, name: int, size_at: int, header: int = 0
    ) -> Waiting:
        """``name``, ``size_at``: where the sender's address and its size go. ``header``: the struct msghdr.

        Each may be 0.
        """
        if flags & _ERROR_QUEUE:
            return -errno.EAGAIN
        self.user_pid = thread.process.pid
        error = yield from self.until_item(thread, fd, flags)
        if error is not None:
            return 0 if error == -errno.EINVAL else error  # after a shutdown
        if error := self.take_error(thread, fd):
            return -error
        datagram = self.next_datagram(thread, fd, flags)
        size = thread.scatter(spans, datagram.data)
        self.write_address(thread, name, size_at, datagram.source)
        if header:
            self._write_control(thread, header, datagram, truncated=size < len(datagram.data))
        return len(datagram.data) if flags & _WHOLE_LENGTH else size

    def next_datagram(self, thread: Thread, fd: int, flags: int) -> Datagram:
        """One must be waiting."""
        datagram: Datagram = self.items[0]
        self.machine.usage.note_contact()
        if not flags & PEEK:
            self._queued_bytes -= self.items.popleft().buffer_bytes
            self.update_readiness(thread, fd)
            if (arrivals := self.network.arrivals) is not None:
                arrivals.endpoint(self.machine.number, thread.process.pid).note_received(datagram.senders)
            if self.machine.observer is not None:
                self.machine.observer.read_datagram(thread, datagram.observed)
        return datagram

    def _write_control(self, thread: Thread, header: int, datagram: Datagram, truncated: bool) -> None:
        """Fill in the control messages and the flags of the ``struct msghdr`` at ``header``."""
        address, room = struct.unpack("qq", thread.read(header + _CONTROL_AT, 16))
        control = b""
        flags = socket.MSG_TRUNC if truncated else 0
        for level, kind, data in self._control_messages(datagram):
            whole = _CONTROL_HEADER.size + len(data)
            length = min(whole, room - len(control))
            if length < whole:
                flags |= socket.MSG_CTRUNC
            if length >= _CONTROL_HEADER.size:
                padding = bytes(-len(data) % 8)
                control += _CONTROL_HEADER.pack(length, level, kind) + data + padding
        written = thread.scatter([(address, room)], control)
        thread.write(header + _CONTROL_AT + 8, struct.pack("qi", written, flags))

    def _control_messages(self, datagram: Datagram) -> list[tuple[int, int, bytes]]:
        """The level, type and data of the control messages that the program has asked for."""
        ip = datagram.destination_ip
        sent_with = datagram.sender.option
        integer = struct.Struct("i").pack
        interface = integer(datagram.interface)
        seconds, nanoseconds = divmod(datagram.arrived_ns, 10**9)
        offers = [  # level, the option that asks for it, type, data
            (SOL_SOCKET, _TIMESTAMP, _TIMESTAMP, struct.pack("qq", seconds, nanoseconds // 1000)),
            (SOL_SOCKET, _TIMESTAMP_NS, _TIMESTAMP_NS, struct.pack("qq", seconds, nanoseconds)),
            (IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, socket.IPV6_PKTINFO, self.packed(ip) + interface),
        ]
        if ":" in ip:
            traffic_class = integer(sent_with(IPPROTO_IPV6, socket.IPV6_TCLASS))
            offers.append((IPPROTO_IPV6, socket.IPV6_RECVHOPLIMIT, socket.IPV6_HOPLIMIT, integer(_HOPS)))
            offers.append((IPPROTO_IPV6, socket.IPV6_RECVTCLASS, socket.IPV6_TCLASS, traffic_class))
        else:
            ttl = sent_with(IPPROTO_IP, socket.IP_TTL, _HOPS)
            if is_multicast(ip):
                ttl = sent_with(IPPROTO_IP, socket.IP_MULTICAST_TTL, 1) & 0xFF
            own_ip = self._address_of(datagram.interface) if self.is_group(ip) else ip
            addresses = socket.inet_aton(own_ip) + socket.inet_aton(ip)
            tos = sent_with(IPPROTO_IP, socket.IP_TOS)
            offers.append((IPPROTO_IP, _PACKET_INFO, _PACKET_INFO, interface + addresses))
            offers.append((IPPROTO_IP, _RECEIVE_TTL, socket.IP_TTL, integer(ttl)))
            offers.append((IPPROTO_IP, socket.IP_RECVTOS, socket.IP_TOS, integer(tos)[:1]))
        return [(level, kind, data) for level, option, kind, data in offers if self.option(level, option)]
