"""UDP in virtual time. Each datagram meets the link faults by itself, so it can be lost, duplicated or overtaken.

Not modelled: broadcast, multicast, and ancillary data other than the destination address and the time of arrival.
"""

from __future__ import annotations

import errno
import socket
import struct
from typing import NamedTuple

from harness.backends.virtual.descriptors import PEEK, Result, as_socket
from harness.backends.virtual.machine import Machine
from harness.backends.virtual.network import Address, InetSocket, destination
from harness.backends.virtual.socket_options import RECEIVE_BUFFER
from harness.backends.virtual.tracee import Spans, Thread, Waiting

LONGEST = 65507
BUFFER_BYTES, OVERHEAD_BYTES = 212_992, 832
"""Linux's default receive buffer, and what each datagram takes of it besides its data."""
_PACKET_INFO, _TIMESTAMP, _TIMESTAMP_NS = 8, 29, 35


class Datagram(NamedTuple):
    source: Address
    destination_ip: str
    arrived_ns: int
    data: bytes


class UdpSocket(InetSocket):
    """Its items are datagrams, or a single None for the error after "port unreachable"."""

    kind = socket.SOCK_DGRAM
    _queued_bytes = 0
    _writes = True

    def queued(self) -> tuple[int, int]:
        return 0, self._queued_bytes

    def connect(self, thread: Thread, fd: int, address: Address) -> Result:
        self.route(address[0])
        self.remote = destination(address)
        if not self.local[1]:
            self.bind(self.local)
        self.local = (self.source_for(self.remote[0]), self.local[1])
        return 0

    def disconnect(self, thread: Thread, fd: int) -> None:
        if not self.requested[1]:
            self.release_port()
        self.local, self.remote = self.requested, None

    def shutdown(self, thread: Thread, fd: int, how: int) -> Result:
        """It wakes the readers even if it fails."""
        self._writes &= how == socket.SHUT_RD
        with thread.process.borrowed(fd) as ours, as_socket(ours) as theirs:
            theirs.shutdown(how)
        return -errno.ENOTCONN if self.remote is None else 0

    def take_error(self, thread: Thread, fd: int) -> int:
        if not self.items or self.items[0] is not None:
            return 0
        self.items.popleft()
        self.taken(thread, fd)
        return errno.ECONNREFUSED

    def write(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Result:
        return self.send(thread, fd, thread.gather(spans), None)

    def send(self, thread: Thread, fd: int, data: bytes, address: Address | None) -> int:
        address = self.remote if address is None else destination(address)
        if address is None or not address[1]:
            return -errno.EDESTADDRREQ if address is None else -errno.EINVAL
        if len(data) > LONGEST:
            return -errno.EMSGSIZE
        if error := self.take_error(thread, fd) or (0 if self._writes else errno.EPIPE):
            return -error
        machine, network, scheduler = self.machine, self.network, self.machine.scheduler
        target = self.route(address[0])
        if not self.local[1]:
            self.bind(self.local)
        machine.log_data(thread, data)
        delays, source = network.delays(machine, target), (self.source_for(address[0]), self.local[1])
        for delay_ns in delays:
            scheduler.at(scheduler.now + delay_ns, self._arrive, source, target, address, data)
        network.record_message(scheduler.now, scheduler.now + min(delays) if delays else None, machine, target, data)
        scheduler.report(machine.number, "sent")
        return len(data)

    def _arrive(self, source: Address, target: Machine, address: Address, data: bytes) -> None:
        found = [one for one in self.network.find(target, self.kind, address) if one.remote in (None, source)]
        if found := [one for one in found if one.remote] or [one for one in found if one.local == found[0].local]:
            receiver = found[source[1] % len(found) if found[0].option(socket.SOL_SOCKET, socket.SO_REUSEPORT) else -1]
            assert isinstance(receiver, UdpSocket)
            if receiver._queued_bytes < receiver.options.buffer_bytes(RECEIVE_BUFFER, BUFFER_BYTES):
                receiver._queued_bytes += len(data) + OVERHEAD_BYTES
                receiver.put(Datagram(source, address[0], target.wall(), data))
        elif self.remote is not None and target.powered and (delays := self.network.delays(target, self.machine)):
            self.machine.scheduler.at(self.machine.scheduler.now + delays[0], self._port_unreachable)

    def _port_unreachable(self) -> None:
        if not self.items:
            self.put(None)

    def read(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Result:
        return self.receive(thread, fd, spans, flags, 0, 0)

    def receive(
        self, thread: Thread, fd: int, spans: Spans, flags: int, name: int, size_at: int, header: int = 0
    ) -> Waiting:
        """``name`` and ``size_at``: where the sender's address and its size go. ``header``: the struct msghdr. Or 0."""
        if flags & socket.MSG_ERRQUEUE:
            return -errno.EAGAIN
        if (error := (yield from self.until_item(thread, fd, flags))) is not None:
            return 0 if error == -errno.EINVAL else error  # after a shutdown
        if error := self.take_error(thread, fd):
            return -error
        datagram: Datagram = self.items[0]
        if not flags & PEEK:
            self._queued_bytes -= len(self.items.popleft().data) + OVERHEAD_BYTES
            self.taken(thread, fd)
        size = thread.scatter(spans, datagram.data)
        self.write_address(thread, name, size_at, datagram.source)
        if header:
            control, (address, room) = self._control(datagram), struct.unpack("qq", thread.read(header + 32, 16))
            cut = (socket.MSG_TRUNC if size < len(datagram.data) else 0) | (
                socket.MSG_CTRUNC if room < len(control) else 0
            )
            thread.write(header + 40, struct.pack("qi", thread.scatter([(address, room)], control), cut))
        return len(datagram.data) if flags & socket.MSG_TRUNC else size

    def _control(self, datagram: Datagram) -> bytes:
        """The control messages that the program has asked for."""
        ip, (seconds, nanoseconds) = datagram.destination_ip, divmod(datagram.arrived_ns, 10**9)
        interface = struct.pack("i", 2 if ip == self.machine.address else 1)
        messages = []
        for name, unit_ns in ((_TIMESTAMP, 1000), (_TIMESTAMP_NS, 1)):
            if self.option(socket.SOL_SOCKET, name):
                messages.append((socket.SOL_SOCKET, name, struct.pack("qq", seconds, nanoseconds // unit_ns)))
        if self.option(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO):
            messages.append((socket.IPPROTO_IPV6, socket.IPV6_PKTINFO, self.packed(ip) + interface))
        if self.option(socket.IPPROTO_IP, _PACKET_INFO) and ":" not in ip:
            messages.append((socket.IPPROTO_IP, _PACKET_INFO, interface + 2 * socket.inet_aton(ip)))
        return b"".join(
            struct.pack("qii", 16 + len(data), level, name) + data + bytes(-len(data) % 8)
            for level, name, data in messages
        )
