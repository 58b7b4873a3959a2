"""The switch: a single-threaded, non-blocking process that applies link faults to packets.

Rules
* While no link fault is active, the kernel forwards packets, and the switch sees none (``isolation/network.py``).
* Otherwise every IP packet between boxes passes through it, and is forwarded at once unless its link has a fault.
* ``nemesis.links`` decides whether a packet is dropped, duplicated or delayed. All clients count as one endpoint.
* Only IPv4 unicast is forwarded.
"""

import os
import select
import socket
import struct
import time
from collections.abc import Callable, Mapping
from typing import Any

from harness.backends.boxes.resets import carries_tcp_data, resets_for
from harness.backends.isolation.network import CLIENTS_ADDRESS, MTU_BYTES
from harness.backends.link_proxy import LinkProxy, answer_frames
from nemesis.faults.messages import CLIENTS, Link
from paxos_impl.ipc.frames import decode_control
from paxos_impl.ipc.seq_queue import SeqQueue

PACKETS_AT_ONCE = 64
_ADDRESSES = struct.Struct("!12xII")
"""The source and destination addresses of an IPv4 packet."""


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
    ) -> None:
        self.control = control
        self.detour = detour
        self._proxy: LinkProxy[tuple[Link, bytes]] = LinkProxy(
            seed, {"counters": self._counters, "cut_cables": self._cut_cables}
        )
        self.links = self._proxy.links
        self.ids = {_number(address): id_ for address, id_ in nodes.items()} | {_number(CLIENTS_ADDRESS): CLIENTS}
        self.take_detour = take_detour
        self.cut_cable = cut_cable
        self.detour_active = False
        self._buffer = bytearray(MTU_BYTES + 64)
        self.forwarded = 0

    def run(self) -> None:
        epoll = select.epoll()
        epoll.register(self.control, select.EPOLLIN)
        epoll.register(self.detour, select.EPOLLIN)
        try:
            while True:
                for fd, _ in epoll.poll(self._proxy.timeout_s()):
                    if fd == self.detour:
                        self._forward()
                    else:
                        self._handle(decode_control(self.control.receive()))
                for link, packet in self._proxy.due():
                    self._deliver(link, packet)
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
                    self._decide(link, bytes(view[:size]))
                elif None not in link:
                    write(device, view[:size])
                    self.forwarded += 1
        except BlockingIOError:
            return

    def _decide(self, link: tuple[int, int], packet: bytes) -> None:
        """Drop, delay or duplicate the packet, or reset its connection, as the link's faults decide."""
        now_ns = time.monotonic_ns()
        copies = self.links.fate(*link, now_ns)
        _, receiver = link
        if copies and receiver == CLIENTS and carries_tcp_data(packet) and self.links.resets_connection(*link):
            for reset in resets_for(packet):
                self._send(reset)
            return
        for extra_ns in copies:
            if extra_ns:
                self._proxy.delay((link, packet), now_ns + extra_ns)
            else:
                self._deliver(link, packet)

    def _deliver(self, link: Link, packet: bytes) -> None:
        self._send(packet)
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

    def _counters(self) -> dict[str, int]:
        return {"packets_in_detour": self.forwarded, "delayed_now": len(self._proxy.delayed)}


def _number(address: str) -> int:
    return int.from_bytes(socket.inet_aton(address), "big")
