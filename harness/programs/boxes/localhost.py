"""``cluster.shared_localhost``: finds the box for a packet that another box has sent to itself.

Such packets leave through the box's cable (``isolation/network.py``), and the switch passes them on.

* A reply goes to the box that began the exchange.
* Otherwise a packet returns to its own box if that was ever seen to listen on the port, or else goes to one that was.
* A packet to the box's own address, which is what its host name means, goes to another box only if that is the only
  one. Nodes that all use the same port mean themselves by their address.

A box is named by its address. Only IPv4 is shared.
"""

import os
import socket
from collections import OrderedDict, defaultdict
from collections.abc import Sequence
from contextlib import suppress
from socket import IPPROTO_TCP, IPPROTO_UDP

from harness.backends.open_files import TCP_LISTEN, local_endpoints
from harness.programs.boxes.packets import Flow, Packet

TABLES = {
    "tcp": (IPPROTO_TCP, socket.AF_INET),
    "udp": (IPPROTO_UDP, socket.AF_INET),
    "tcp6": (IPPROTO_TCP, socket.AF_INET6),
    "udp6": (IPPROTO_UDP, socket.AF_INET6),
}
"""The files in /proc/net. A kernel without IPv6 lacks the last two."""
MAX_FLOWS = 100_000
REMEMBER_NS = 10**9
"""How long a port's owner is used without reading the tables again."""
GRACE_NS = 500_000_000
"""How long the switch holds a packet for which ``needs_grace`` is true."""
_WILDCARDS = ("0.0.0.0", "::")


def announce_box(switch: socket.socket, address: str) -> None:
    """Send the socket tables of this process's network namespace to the switch. Raises OSError."""
    tables = []
    try:
        for name in TABLES:
            with suppress(FileNotFoundError):
                tables.append(os.open(f"/proc/self/net/{name}", os.O_RDONLY))
        socket.send_fds(switch, [address.encode()], tables)
    finally:
        for table in tables:
            os.close(table)


class SharedLocalhost:
    """``announcements`` receives what ``announce_box`` sends."""

    def __init__(self, announcements: socket.socket) -> None:
        announcements.setblocking(False)
        self.announcements = announcements
        self._tables: dict[str, Sequence[int]] = {}
        """The descriptors of the ``TABLES`` of each box that has power."""
        self._listeners: defaultdict[tuple[int, int], list[tuple[str, str]]] = defaultdict(list)
        """(protocol, port) -> each box and local address that was seen to listen there, the most recent last."""
        self._owners: dict[tuple[str, int, tuple[str, int]], tuple[str, int]] = {}
        """(sender, protocol, destination) -> the box that was found, and when."""
        self._flows: OrderedDict[tuple[str, Flow], str] = OrderedDict()
        self._datagrams: dict[tuple[str, int], str] = {}
        """(sender, packet number) -> where the first fragment went."""
        self._had_grace: set[tuple[str, int]] = set()

    def read_announcements(self) -> None:
        while True:
            try:
                address, tables, *_ = socket.recv_fds(self.announcements, 64, len(TABLES))
            except BlockingIOError:
                return
            self._close_tables(address.decode())
            self._tables[address.decode()] = tables

    def power_off(self, box: str) -> None:
        self.read_announcements()
        self._close_tables(box)

    def _close_tables(self, box: str) -> None:
        for table in self._tables.pop(box, ()):
            os.close(table)

    def needs_grace(self, sender: str, packet: Packet) -> bool:
        """Whether this is a first connection to the own address that would leave a box which may be about to listen."""
        if packet.destination != sender or not packet.opens_connection():
            return False
        flow = packet.flow()
        if flow.destination in self._had_grace or self._find_owner(sender, flow) in (None, sender):
            return False
        self._had_grace.add(flow.destination)
        return True

    def route(self, sender: str, packet: Packet, now_ns: int) -> tuple[str, Packet]:
        """The receiving box, and the packet as that must see it."""
        receiver = self._receiver(sender, packet, now_ns)
        if packet.protocol == IPPROTO_UDP:
            self._datagrams[sender, packet.number] = receiver
        if receiver == sender:
            return receiver, packet
        arriving = packet.with_address_replaced(sender, receiver) if packet.destination == sender else packet
        self._remember(receiver, arriving.flow().reverse(), sender)
        return receiver, arriving

    def _receiver(self, sender: str, packet: Packet, now_ns: int) -> str:
        if packet.is_later_fragment:
            return self._datagrams.get((sender, packet.number), sender)
        if refused := packet.refused_flow():
            return self._flows.get((sender, refused.reverse()), sender)
        flow = packet.flow()
        if packet.opens_connection():
            self._flows.pop((sender, flow), None)
        elif (sender, flow) in self._flows or packet.protocol != IPPROTO_UDP:
            return self._flows.get((sender, flow), sender)
        owner = self._owner(sender, flow, now_ns)
        return owner if owner in self._tables else sender  # localhost refuses; it is never silent

    def _remember(self, sender: str, flow: Flow, receiver: str) -> None:
        self._flows[sender, flow] = receiver
        self._flows.move_to_end((sender, flow))
        if len(self._flows) > MAX_FLOWS:
            self._flows.popitem(last=False)

    def _owner(self, sender: str, flow: Flow, now_ns: int) -> str:
        key = (sender, flow.protocol, flow.destination)
        known, found_ns = self._owners.get(key, ("", 0))
        if known and now_ns - found_ns < REMEMBER_NS:
            return known
        owner = self._find_owner(sender, flow)
        if owner is not None:
            self._owners[key] = (owner, now_ns)
        return owner or sender

    def _find_owner(self, sender: str, flow: Flow) -> str | None:
        if sender not in self._boxes_for(sender, flow):
            self._read_tables(flow.protocol)
        boxes = self._boxes_for(sender, flow)
        ip, _ = flow.destination
        if sender in boxes or (ip == sender and len(set(boxes)) > 1):
            return sender
        return boxes[-1] if boxes else None

    def _boxes_for(self, sender: str, flow: Flow) -> list[str]:
        ip, port = flow.destination
        listeners = self._listeners[flow.protocol, port]
        return [box for box, bound_to in listeners if ip == sender or bound_to in (ip, *_WILDCARDS)]

    def _read_tables(self, protocol: int) -> None:
        self.read_announcements()
        for box, tables in self._tables.items():
            for ip, port in _endpoints(tables, protocol):
                listeners = self._listeners[protocol, port]
                if (box, ip) in listeners:
                    listeners.remove((box, ip))
                listeners.append((box, ip))


def _endpoints(tables: Sequence[int], wanted: int) -> list[tuple[str, int]]:
    endpoints = []
    for table, (protocol, family) in zip(tables, TABLES.values(), strict=False):
        if protocol == wanted:
            with open(table, encoding="ascii", closefd=False) as file:
                file.seek(0)
                endpoints += local_endpoints(file.read(), family, TCP_LISTEN if protocol == IPPROTO_TCP else None)
    return endpoints
