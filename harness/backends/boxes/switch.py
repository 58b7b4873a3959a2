"""The switch: decides the fate of packets while a link fault is on. A process of its own, one thread, never blocked.

Rules
* While no link fault is on, the kernel passes packets on, and nothing comes here (``network.py``).
* Else every IP packet between boxes comes in, and goes out again at once unless a fault is on its link.
* ``nemesis.links`` decides the fate of each packet; a delayed one waits in a heap. All clients are one end.
* Only IPv4 between boxes; broadcasts and multicasts reach nobody.

The harness asks through the same ``Line`` as it does the switchboard of our own agents.
"""

from __future__ import annotations

import heapq
import os
import select
import socket
import struct
import time
from collections.abc import Callable, Mapping
from typing import Any

import msgspec

from harness.backends.boxes.network import CLIENTS_ADDRESS, MTU_BYTES
from harness.backends.link_orders import SWITCHBOARD_ADDRESS
from nemesis.links import CLIENTS, Links
from nemesis.port import LinkRule
from paxos_impl.process.mailbox import CONTROL_ADDRESS, SeqQueue, decode_control, encode_frames

PACKETS_AT_ONCE = 64
_ADDRESSES = struct.Struct("!12xII")
"""Where an IPv4 packet comes from, and where it goes."""


class Switch:
    """``control``: the queue to the harness; ``detour``: the device by which packets come and go; ``nodes``: id of the node at
    an address; ``take_detour``: sends all packets here, or none; ``cut_cable``: takes a machine off the network."""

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
        self.links = Links(seed)
        self.ids = {_number(address): id_ for address, id_ in nodes.items()} | {_number(CLIENTS_ADDRESS): CLIENTS}
        self.take_detour = take_detour
        self.cut_cable = cut_cable
        self.taken = False
        self._delayed: list[tuple[int, int, bytes]] = []
        self._buffer = bytearray(MTU_BYTES + 64)
        self._number = 0
        self.forwarded = 0

    def run(self) -> None:
        """Until the harness is gone."""
        epoll = select.epoll()
        epoll.register(self.control, select.EPOLLIN)
        epoll.register(self.detour, select.EPOLLIN)
        try:
            while True:
                for fd, _ in epoll.poll(self._timeout_s() if self._delayed else -1):
                    if fd == self.detour:
                        self._forward()
                    else:
                        self._obey(decode_control(self.control.receive()))
                if self._delayed:
                    self._deliver_due()
        except EOFError:
            return
        finally:
            epoll.close()
            os.close(self.detour)
            self.control.close()

    # -- packets ------------------------------------------------------------------------------------------------------

    def _forward(self) -> None:
        device, view, ids, by_link = self.detour, memoryview(self._buffer), self.ids, self.links.by_link
        buffers, readv, write, addresses_of = (self._buffer,), os.readv, os.write, _ADDRESSES.unpack_from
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
        """Each of its copies goes on at once, or waits for its time."""
        now_ns = time.monotonic_ns()
        for extra_ns in self.links.fate(*link, now_ns):
            if not extra_ns:
                os.write(self.detour, packet)
                self.forwarded += 1
                continue
            self._number += 1
            heapq.heappush(self._delayed, (now_ns + extra_ns, self._number, packet))

    def _timeout_s(self) -> float:
        return max(0.0, (self._delayed[0][0] - time.monotonic_ns()) / 1e9)

    def _deliver_due(self) -> None:
        now_ns = time.monotonic_ns()
        while self._delayed and self._delayed[0][0] <= now_ns:
            os.write(self.detour, heapq.heappop(self._delayed)[2])
            self.forwarded += 1

    # -- orders -------------------------------------------------------------------------------------------------------

    def _obey(self, order: list[Any]) -> None:
        word, number, *rest = order
        result: Any
        if word == "add_links":
            result = self.links.add(msgspec.convert(rest[0], list[LinkRule]))
            self._take_detour_if_needed()
        elif word == "remove_links":
            result = self.links.remove(rest[0])
            self._take_detour_if_needed()
        elif word == "cut_cables":
            for address in rest[0]:
                self.cut_cable(address)
            result = {}
        elif word == "links_so_far":
            result = self.links.so_far(rest[0])
        elif word == "counters":
            result = {"packets_in_detour": self.forwarded, "delayed_now": len(self._delayed)}
        else:
            result = {"error": f"unknown order {word!r}"}
        for answer in encode_frames(SWITCHBOARD_ADDRESS, 0, (CONTROL_ADDRESS,), ("answer", number, result)):
            self.control.put(answer, timeout=5)

    def _take_detour_if_needed(self) -> None:
        if self.taken != bool(self.links.by_link):
            self.taken = not self.taken
            self.take_detour(self.taken)


def _number(address: str) -> int:
    return int.from_bytes(socket.inet_aton(address), "big")
