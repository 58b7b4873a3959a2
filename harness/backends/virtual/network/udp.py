"""UDP in virtual time. Link faults apply to each datagram separately, so it can be lost, duplicated or reordered.

Not modelled: broadcast and multicast, which are recorded as refused calls, and ancillary data on a send.
"""

from __future__ import annotations

import errno
import ipaddress
import socket
import struct
from collections.abc import Callable
from socket import IPPROTO_IP, IPPROTO_IPV6, SOL_SOCKET
from typing import NamedTuple

from harness.backends.virtual.kernel.descriptors import PEEK, Result
from harness.backends.virtual.kernel.machine import Machine
from harness.backends.virtual.kernel.streams import as_socket
from harness.backends.virtual.kernel.tracee import Spans, Thread, Waiting
from harness.backends.virtual.network.links import Address, InetSocket, destination
from harness.backends.virtual.network.socket_options import RECEIVE_BUFFER

MAX_DATAGRAM_BYTES = 65507
BUFFER_BYTES = 212_992
OVERHEAD_BYTES = 832
"""Linux's default receive buffer, and the overhead that each datagram adds to its payload there."""
_PACKET_INFO = 8  # IP_PKTINFO
_RECEIVE_TTL = 12  # IP_RECVTTL
_TIMESTAMP = 29  # SO_TIMESTAMP
_TIMESTAMP_NS = 35  # SO_TIMESTAMPNS
_HOPS = 64
_LOOPBACK_INTERFACE = 1
_CLUSTER_INTERFACE = 2
_CONTROL_AT = 32
"""The offset of ``msg_control`` in ``struct msghdr``. Its length and the flags follow."""
_CONTROL_HEADER = struct.Struct("qii")


class Datagram(NamedTuple):
    sender: UdpSocket
    source: Address
    destination_ip: str
    arrived_ns: int
    data: bytes


class UdpSocket(InetSocket):
    """A simulated UDP socket.

    ``items`` holds the received datagrams, or a single None for a "port unreachable" error.
    """

    kind = socket.SOCK_DGRAM
    _queued_bytes = 0
    _writes = True

    def queued(self) -> tuple[int, int]:
        return 0, self._queued_bytes

    def connect(self, thread: Thread, fd: int, address: Address) -> Result:
        self._note_if_group("connect", address[0])
        self.route(address[0])
        self.remote = destination(address)
        if not self.local_port:
            self.bind(self.local)
        remote_ip, _ = self.remote
        self.local = (self.source_for(remote_ip), self.local_port)
        return 0

    def _note_if_group(self, call: str, ip: str) -> None:
        """There is no route to a multicast or broadcast address, so the call is about to fail."""
        if ip in self.network.machines or ip.startswith("127."):
            return
        if ipaddress.ip_address(ip).is_multicast:
            self.machine.usage.note_refused(f"{call} (multicast)")
        elif ip.endswith(".255"):
            self.machine.usage.note_refused(f"{call} (broadcast)")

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
        ip, port = address
        if not port:
            return -errno.EINVAL
        if len(data) > MAX_DATAGRAM_BYTES:
            return -errno.EMSGSIZE
        if error := self.take_error(thread, fd):
            return -error
        if not self._writes:
            return -errno.EPIPE
        machine = self.machine
        network = self.network
        scheduler = self.machine.scheduler
        self._note_if_group("sendto", ip)
        target = self.route(ip)
        if not self.local_port:
            self.bind(self.local)
        machine.log_data(thread, data)
        delays = network.delays(machine, target)
        source = (self.source_for(ip), self.local_port)
        observed = machine.observer.sent_datagram(thread, target, data) if machine.observer else 0
        for delay_ns in delays:
            self._after(delay_ns, self._arrive, source, target, address, data, observed)
        arrives_ns = scheduler.now + min(delays) if delays else None
        network.record_message(scheduler.now, arrives_ns, machine, target, data)
        if machine.disk is not None:
            machine.disk.sent(target, arrives_ns)
        scheduler.report(machine.number, "sent")
        return len(data)

    def _after(self, delay_ns: int, action: Callable[..., None], *arguments: object) -> None:
        """Schedule the action.

        Within a machine there is no delay, so as on Linux it happens before the call returns.
        """
        if delay_ns:
            self.machine.scheduler.at(self.machine.scheduler.now + delay_ns, action, *arguments)
        else:
            action(*arguments)

    def _receiver(self, source: Address, target: Machine, address: Address) -> InetSocket | None:
        """Prefer a socket that is connected to the sender. With SO_REUSEPORT, the sender's port picks among equals."""
        candidates = [sock for sock in self.network.find(target, self.kind, address) if sock.remote in (None, source)]
        if not candidates:
            return None
        connected = [sock for sock in candidates if sock.remote]
        best = connected or [sock for sock in candidates if sock.local == candidates[0].local]
        if best[0].option(SOL_SOCKET, socket.SO_REUSEPORT):
            _, source_port = source
            return best[source_port % len(best)]
        return best[-1]

    def _arrive(self, source: Address, target: Machine, address: Address, data: bytes, observed: int) -> None:
        receiver = self._receiver(source, target, address)
        if receiver is not None:
            assert isinstance(receiver, UdpSocket)
            if receiver._queued_bytes < receiver.options.buffer_bytes(RECEIVE_BUFFER, BUFFER_BYTES):
                receiver._queued_bytes += len(data) + OVERHEAD_BYTES
                receiver.put(Datagram(self, source, address[0], target.wall(), data))
                if target.observer is not None:
                    target.observer.arrived(observed)
        elif self.remote is not None and target.powered:
            delays = self.network.delays(target, self.machine)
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
        if flags & socket.MSG_ERRQUEUE:
            return -errno.EAGAIN
        error = yield from self.until_item(thread, fd, flags)
        if error is not None:
            return 0 if error == -errno.EINVAL else error  # after a shutdown
        if error := self.take_error(thread, fd):
            return -error
        datagram: Datagram = self.items[0]
        if not flags & PEEK:
            self._queued_bytes -= len(self.items.popleft().data) + OVERHEAD_BYTES
            self.update_readiness(thread, fd)
        size = thread.scatter(spans, datagram.data)
        self.write_address(thread, name, size_at, datagram.source)
        if header:
            self._write_control(thread, header, datagram, truncated=size < len(datagram.data))
        return len(datagram.data) if flags & socket.MSG_TRUNC else size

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
        interface = integer(_CLUSTER_INTERFACE if ip == self.machine.address else _LOOPBACK_INTERFACE)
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
            tos = sent_with(IPPROTO_IP, socket.IP_TOS)
            offers.append((IPPROTO_IP, _PACKET_INFO, _PACKET_INFO, interface + 2 * socket.inet_aton(ip)))
            offers.append((IPPROTO_IP, _RECEIVE_TTL, socket.IP_TTL, integer(ttl)))
            offers.append((IPPROTO_IP, socket.IP_RECVTOS, socket.IP_TOS, integer(tos)[:1]))
        return [(level, kind, data) for level, option, kind, data in offers if self.option(level, option)]
