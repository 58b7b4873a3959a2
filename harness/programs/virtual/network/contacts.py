"""Follows the TCP connections of each program, as evidence for its exit. Nothing here changes the run."""

import select
from _socket import socket as RawSocket
from collections import defaultdict
from dataclasses import dataclass
from typing import Protocol

from harness.record.contacts import Connection, Contacts

CLOSED_PER_PEER = 16


@dataclass(slots=True)
class Traffic:
    """The activity of a socket until its program closed it. ``request_fate.py`` reads this too."""

    has_opened: bool = False
    has_sent: bool = False
    has_failed: bool = False
    peer_has_closed: bool = False
    received_ns: int = 0
    closed_ns: int = 0
    late_ns: int = 0
    noticed_ns: int = 0
    """When the connection failed, or the program later learned of that."""
    has_read_all: bool = False
    """Set when the program closes it."""


class _Machine(Protocol):
    name: str
    is_node: bool


class _Socket(Protocol):
    """The part of ``tcp.TcpSocket`` that is used here."""

    traffic: Traffic
    last_sent_ns: int
    end: RawSocket | None

    @property
    def machine(self) -> _Machine: ...

    @property
    def target(self) -> _Machine: ...


class _Program:
    def __init__(self) -> None:
        self.opened_ns: dict[_Machine, dict[_Socket, int]] = defaultdict(dict)
        """By peer."""
        self.has_read_request = False

    def forget_old(self, peer: _Machine) -> None:
        sockets = self.opened_ns[peer]
        if not peer.is_node and not self.has_read_request:
            self.has_read_request = any(map(_has_read, sockets))
        closed = sorted(filter(_ended_ns, sockets), key=_ended_ns)
        for sock in closed[:-CLOSED_PER_PEER]:
            del sockets[sock]


class ContactLog:
    def __init__(self) -> None:
        self._programs: dict[tuple[_Machine, str], _Program] = defaultdict(_Program)
        self.datagram_senders: set[_Machine] = set()

    def program_starts(self, machine: _Machine, program: str) -> None:
        self._programs.pop((machine, program), None)

    def add(self, name: str, sock: _Socket, now_ns: int) -> None:
        """The program of that name connects this socket, or has accepted it."""
        machine = sock.machine
        if not machine.is_node or sock.target is machine:
            return
        program = self._programs[machine, name]
        sockets = program.opened_ns[sock.target]
        sockets[sock] = now_ns
        if len(sockets) % (4 * CLOSED_PER_PEER) == 0:
            program.forget_old(sock.target)

    def at_exit(self, machine: _Machine, name: str, now_ns: int) -> Contacts:
        program = self._programs[machine, name]
        connections = []
        for peer, sockets in program.opened_ns.items():
            program.forget_old(peer)
            if peer.is_node:
                connections += [_summary(sock, opened_ns, now_ns) for sock, opened_ns in sockets.items()]
        return Contacts(connections, program.has_read_request, machine in self.datagram_senders)


def _ended_ns(sock: _Socket) -> int:
    return max(sock.traffic.closed_ns, sock.traffic.noticed_ns)


def _has_read(sock: _Socket) -> bool:
    traffic = sock.traffic
    if not traffic.received_ns:
        return False
    if traffic.has_read_all or sock.last_sent_ns >= traffic.received_ns:
        return True
    if sock.end is None:
        return False
    poll = select.poll()  # the tracer may not have seen the close yet. Unread data would add POLLERR.
    poll.register(sock.end, 0)
    return any(events == select.POLLHUP for _, events in poll.poll(0))


def _summary(sock: _Socket, opened_ns: int, now_ns: int) -> Connection:
    traffic = sock.traffic
    return Connection(
        peer=sock.target.name,
        opened_ns=opened_ns,
        closed_ns=_ended_ns(sock) or now_ns,
        sent_ns=sock.last_sent_ns,
        received_ns=traffic.received_ns,
        late_ns=traffic.late_ns,
        has_failed=traffic.has_failed,
        peer_has_closed=traffic.peer_has_closed,
    )
