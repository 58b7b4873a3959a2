"""The switch: a single-threaded, non-blocking process that applies link faults to packets.

Rules
* While no link fault is active, the kernel forwards packets, and the switch sees none (``isolation/network.py``).
* Otherwise every IP packet between boxes passes through it, and is forwarded at once unless its link has a fault.
* ``nemesis.faults.active_links`` decides whether a packet is dropped, duplicated or delayed. All clients count as one endpoint.
* A UDP multicast or broadcast always passes through it, and is copied to every other box over their link.
* With a shared localhost, so does every packet that a box sends to itself (``localhost.py``).
* It also relays Unix sockets, if they are shared (``unix_links.py``).
* Only IPv4 is forwarded.
"""

import os
import select
import socket
import struct
import time
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from harness.backends.isolation.network import CLIENTS_ADDRESS, MTU_BYTES
from harness.backends.link_proxy import LinkProxy, answer_frames
from harness.programs.boxes.cables import Cables
from harness.programs.boxes.localhost import GRACE_NS, SharedLocalhost
from harness.programs.boxes.packets import Packet
from harness.programs.boxes.resets import carries_tcp_data, resets_for
from harness.programs.boxes.unix_links import UnixLinks
from nemesis.faults.messages import CLIENTS, Link
from paxos_impl.ipc.frames import decode_control
from paxos_impl.ipc.seq_queue import SeqQueue

PACKETS_AT_ONCE = 64
_ADDRESSES = struct.Struct("!12xII")
"""The source and destination addresses of an IPv4 packet."""
_Send = Callable[[bytes], None]


class Switch:
    """``control`` is the queue to the harness, ``detour`` the TUN device, and ``nodes`` maps addresses to node ids.

    ``take_detour`` turns routing through the switch on or off, and ``cut_cable`` disconnects a machine.
    """

    def __init__(
        self,
        control: SeqQueue,
        detour: int,
        seed: int,
        nodes: Mapping[str, int],
        take_detour: Callable[[bool], None],
        cut_cable: Callable[[str], None],
        cables: Cables | None = None,
        localhost: SharedLocalhost | None = None,
        unix_arrivals: socket.socket | None = None,
    ) -> None:
        self.control = control
        self.detour = detour
        self._proxy: LinkProxy[Callable[[], None]] = LinkProxy(
            seed, {"counters": self._counters, "cut_cables": self._cut_cables}
        )
        self.links = self._proxy.links
        self._boxes = {**nodes, CLIENTS_ADDRESS: CLIENTS}
        self.ids = {_number(address): id_ for address, id_ in self._boxes.items()}
        self._cables = cables
        self._localhost = localhost
        self._unix_links = UnixLinks(unix_arrivals, self._proxy) if unix_arrivals else None
        self._to_groups = 0
        self.take_detour = take_detour
        self.cut_cable = cut_cable
        self.detour_active = False
        self._buffer = bytearray(MTU_BYTES + 64)
        self.forwarded = 0

    def run(self) -> None:
        readers: dict[int, Callable[[], None]] = {
            self.control.fileno(): lambda: self._handle(decode_control(self.control.receive())),
            self.detour: self._forward,
        }
        if self._cables is not None:
            readers[self._cables.fileno()] = partial(self._forward_from_cables, self._cables)
        if self._localhost is not None:
            readers[self._localhost.announcements.fileno()] = self._localhost.read_announcements
        if self._unix_links is not None:
            readers[self._unix_links.fileno()] = self._unix_links.serve
        epoll = select.epoll()
        for fd in readers:
            epoll.register(fd, select.EPOLLIN)
        try:
            while True:
                for fd, _ in epoll.poll(self._proxy.timeout_s()):
                    readers[fd]()
                for action in self._proxy.due():
                    action()
        except EOFError:
            return
        finally:
            epoll.close()
            os.close(self.detour)
            self.control.close()

    # -- packets ------------------------------------------------------------------------------------------------------

    def _forward(self) -> None:
        device = self.detour
        view = memoryview(self._buffer)
        ids = self.ids
        by_link = self.links.by_link
        buffers = (self._buffer,)
        readv = os.readv
        write = os.write
        addresses_of = _ADDRESSES.unpack_from
        try:
            for _ in range(PACKETS_AT_ONCE):
                size = readv(device, buffers)
                source, target = addresses_of(view)
                link = (ids.get(source), ids.get(target))
                if link in by_link:
                    self._decide(link, bytes(view[:size]), self._send, self._send)
                elif None not in link:
                    write(device, view[:size])
                    self.forwarded += 1
        except BlockingIOError:
            return

    def _forward_from_cables(self, cables: Cables) -> None:
        for sender, data in cables.receive(PACKETS_AT_ONCE):
            packet = Packet(data)
            if packet.is_for_group:
                self._flood(sender, packet)
            elif self._localhost is not None:
                self._forward_local(self._localhost, sender, packet)

    def _flood(self, sender: str, packet: Packet) -> None:
        if packet.protocol != socket.IPPROTO_UDP:
            return
        self._to_groups += 1
        data = packet.without_udp_checksum().data
        is_looped_back = not packet.destination.startswith("127.")  # by the sender's own kernel
        for receiver in self._boxes:
            if receiver != sender or not is_looped_back:
                self._carry(sender, receiver, data)

    def _forward_local(self, localhost: SharedLocalhost, sender: str, packet: Packet) -> None:
        now_ns = time.monotonic_ns()
        if localhost.needs_grace(sender, packet):
            self._proxy.delay(partial(self._forward_local, localhost, sender, packet), now_ns + GRACE_NS)
        else:
            receiver, packet = localhost.route(sender, packet, now_ns)
            self._carry(sender, receiver, packet.data)

    def _carry(self, sender: str, receiver: str, packet: bytes) -> None:
        """Put a packet on the receiver's cable, whatever its addresses are."""
        assert self._cables is not None
        send = self._cables.send
        link = (self._boxes[sender], self._boxes[receiver])
        if sender != receiver and link in self.links.by_link:
            self._decide(link, packet, partial(send, receiver), partial(send, sender))
        else:
            send(receiver, packet)

    def _decide(self, link: Link, packet: bytes, send: _Send, send_back: _Send) -> None:
        """Drop, delay or duplicate the packet, or reset its connection, as the link's faults decide."""
        now_ns = time.monotonic_ns()
        copies = self.links.fate(*link, now_ns)
        _, receiver = link
        if copies and receiver == CLIENTS and carries_tcp_data(packet) and self.links.resets_connection(*link):
            to_receiver, to_sender = resets_for(packet)
            send(to_receiver)
            send_back(to_sender)
            return
        for extra_ns in copies:
            if extra_ns:
                self._proxy.delay(partial(self._deliver, link, packet, send), now_ns + extra_ns)
            else:
                self._deliver(link, packet, send)

    def _deliver(self, link: Link, packet: bytes, send: _Send) -> None:
        send(packet)
        self.links.on_departure(link, time.monotonic_ns())

    def _send(self, packet: bytes) -> None:
        os.write(self.detour, packet)
        self.forwarded += 1

    # -- commands ------------------------------------------------------------------------------------------------------

    def _handle(self, command: list[Any]) -> None:
        word, number, *rest = command
        result = self._proxy.execute(word, *rest)
        if self.detour_active != bool(self.links.by_link):
            self.detour_active = not self.detour_active
            self.take_detour(self.detour_active)
        for answer in answer_frames(number, result):
            self.control.put(answer, timeout=5)

    def _cut_cables(self, addresses: list[str]) -> None:
        for address in addresses:
            self.cut_cable(address)
            if self._localhost is not None:
                self._localhost.power_off(address)

    def _counters(self) -> dict[str, int]:
        counters = {"packets_in_detour": self.forwarded, "delayed_now": len(self._proxy.delayed)}
        if self._cables is not None:
            counters["packets_to_groups"] = self._to_groups
        return counters


def _number(address: str) -> int:
    return int.from_bytes(socket.inet_aton(address), "big")
