"""UDP in virtual time. Each datagram meets the link faults by itself, so it can be lost, duplicated or overtaken.

Not modelled: broadcast, multicast and ancillary data.
"""

from __future__ import annotations

import errno
import socket

from harness.backends.virtual.descriptors import PEEK, Result
from harness.backends.virtual.machine import Machine
from harness.backends.virtual.network import Address, InetSocket, destination
from harness.backends.virtual.tracee import Spans, Thread, Waiting

LONGEST = 65507
QUEUED_MAX = 256
"""About as many small datagrams as Linux's default receive buffer holds."""


class UdpSocket(InetSocket):
    kind = socket.SOCK_DGRAM

    def connect(self, thread: Thread, fd: int, address: Address) -> Result:
        self.network.route(self.machine, address[0])
        self.remote = destination(address)
        if not self.local[1]:
            self.bind((self.source_for(self.remote[0]), 0))
        return 0

    def write(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Result:
        return self.send(thread, thread.gather(spans), None)

    def send(self, thread: Thread, data: bytes, address: Address | None) -> int:
        address = self.remote if address is None else destination(address)
        if address is None:
            return -errno.EDESTADDRREQ
        if len(data) > LONGEST:
            return -errno.EMSGSIZE
        machine, network, scheduler = self.machine, self.network, self.machine.scheduler
        target = network.route(machine, address[0])
        if not self.local[1]:
            self.bind(self.local)
        machine.log_data(thread, data)
        delays = network.delays(machine, target)
        for delay_ns in delays:
            scheduler.at(scheduler.now + delay_ns, self._arrive, target, address, data)
        network.record_message(scheduler.now, scheduler.now + min(delays) if delays else None, machine, target, data)
        scheduler.report(machine.number, "sent")
        return len(data)

    def _arrive(self, target: Machine, address: Address, data: bytes) -> None:
        source = (self.source_for(address[0]), self.local[1])
        for one in self.network.find(target, self.kind, address):
            if one.remote in (None, source):
                if len(one.items) < QUEUED_MAX:
                    one.put((source, data))
                return
        if self.remote is not None and target.powered and (delays := self.network.delays(target, self.machine)):
            self.machine.scheduler.at(self.machine.scheduler.now + delays[0], self._port_unreachable)

    def _port_unreachable(self) -> None:
        if not self.items:
            self.put((None, b""))

    def read(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Result:
        return self.receive(thread, fd, spans, flags, 0, 0, 0)

    def receive(
        self, thread: Thread, fd: int, spans: Spans, flags: int, name: int, size_at: int, flags_at: int
    ) -> Waiting:
        """The last three are where the sender's address, its size and the message's flags go, or 0."""
        if flags & socket.MSG_ERRQUEUE:
            return -errno.EAGAIN
        if (error := (yield from self.until_item(thread, fd, flags))) is not None:
            return error
        source, data = self.items[0]
        if source is None or not flags & PEEK:
            self.items.popleft()
            self.taken(thread, fd)
        if source is None:
            return -errno.ECONNREFUSED
        size = thread.scatter(spans, data)
        self.write_address(thread, name, size_at, source)
        if flags_at:
            thread.write_int(flags_at, socket.MSG_TRUNC if size < len(data) else 0)
        return len(data) if flags & socket.MSG_TRUNC else size
