"""``cluster.shared_localhost``: programs that were written for one machine find each other by their ports.

* A packet to a loopback address stays on its machine if that has ever bound the port. Otherwise it goes to the machine
  that holds the port, or held it last, over their usual link.
* So does a packet to the machine's own address, if a program may have got that from the host name, and only one machine
  has ever bound the port. Nodes that all use the same port mean themselves by their address.
* A bind never conflicts with one on another machine.
"""

from typing import Protocol


class _Addressed(Protocol):
    address: str


class _Socket[Machine: _Addressed](Protocol):
    """The part of ``links.InetSocket`` that this module uses."""

    machine: Machine
    local: tuple[str, int]
    requested: tuple[str, int]

    def covers(self, ip: str) -> bool: ...
    def holds_port(self) -> bool: ...


class SharedLocalhost[Machine: _Addressed]:
    def __init__(self) -> None:
        self.resolvers: set[Machine] = set()
        """The machines whose programs may take their own address for everyone's."""
        self._binds: dict[tuple[int, int], list[_Socket[Machine]]] = {}
        """(socket type, port) -> the sockets that were bound there, the oldest first. Some may be closed."""

    def note_bind(self, kind: int, sock: _Socket[Machine]) -> None:
        _, port = sock.local
        earlier = self._binds.get((kind, port), [])
        kept = [old for old in earlier if old.holds_port() or not _supersedes(sock, old)]
        self._binds[kind, port] = [*kept, sock]

    def is_reserved(self, kind: int, port: int) -> bool:
        """Whether the port is in use on any machine, or a program will want it again after a restart."""
        return any(sock.holds_port() or not _is_ephemeral(sock) for sock in self._binds.get((kind, port), ()))

    def owner(self, source: Machine, kind: int, address: tuple[str, int]) -> Machine:
        """The machine that gets a packet which ``source`` sends to one of its own addresses."""
        ip, port = address
        binds = self._binds.get((kind, port), [])
        if ip == source.address:
            return self._owner_by_host_name(source, binds)
        matching = [sock for sock in binds if sock.covers(ip)]
        if not matching or any(sock.machine is source for sock in matching):
            return source
        still_open = [sock for sock in matching if sock.holds_port()]
        return (still_open or matching)[-1].machine

    def _owner_by_host_name(self, source: Machine, binds: list[_Socket[Machine]]) -> Machine:
        owners = {sock.machine for sock in binds}
        if source not in self.resolvers or len(owners) != 1:
            return source
        self.resolvers |= owners  # it sees its own address as the sender's, and may reply to that
        return owners.pop()


def _is_ephemeral[Machine: _Addressed](sock: _Socket[Machine]) -> bool:
    _, port = sock.requested
    return not port


def _supersedes[Machine: _Addressed](new: _Socket[Machine], closed: _Socket[Machine]) -> bool:
    return _is_ephemeral(closed) or (closed.machine is new.machine and closed.requested == new.requested)
