"""IPv4 multicast and broadcast: their addresses, and the groups that a socket has joined. ``udp.py`` delivers.

Not modelled: IPv6 groups and source filters, which are recorded as refused calls.
"""

import errno
import ipaddress
import socket
from functools import lru_cache
from socket import IPPROTO_IP, IPPROTO_IPV6

from harness.programs.virtual.network.socket_options import Key

LOOPBACK_INTERFACE = 1
CLUSTER_INTERFACE = 2
ALL_HOSTS = "224.0.0.1"
"""Every machine is a member of this group."""
LOOPBACK_BROADCAST = "127.255.255.255"
MAX_MEMBERSHIPS = 20  # net.ipv4.igmp_max_memberships

ADD_MEMBERSHIP = (IPPROTO_IP, socket.IP_ADD_MEMBERSHIP)
JOIN_IPV6_GROUP = (IPPROTO_IPV6, socket.IPV6_JOIN_GROUP)
_DROP_MEMBERSHIP = (IPPROTO_IP, socket.IP_DROP_MEMBERSHIP)
_JOIN_GROUP = (IPPROTO_IP, 42)  # MCAST_JOIN_GROUP
_LEAVE_GROUP = (IPPROTO_IP, 45)  # MCAST_LEAVE_GROUP
MEMBERSHIP_OPTIONS = {ADD_MEMBERSHIP, _DROP_MEMBERSHIP, _JOIN_GROUP, _LEAVE_GROUP}
UNSUPPORTED_OPTIONS = {
    JOIN_IPV6_GROUP: "IPv6 multicast",
    (IPPROTO_IPV6, 42): "IPv6 multicast",  # MCAST_JOIN_GROUP
    (IPPROTO_IP, 39): "source-specific multicast",  # IP_ADD_SOURCE_MEMBERSHIP
    (IPPROTO_IP, 46): "source-specific multicast",  # MCAST_JOIN_SOURCE_GROUP
}

_IP_MREQ_BYTES = 8
_GROUP_REQ_BYTES = 136
_ANY = bytes(4)


@lru_cache(1024)
def is_multicast(ip: str) -> bool:
    return ":" not in ip and ipaddress.IPv4Address(ip).is_multicast


def is_broadcast(ip: str, own_address: str) -> bool:
    if not ip.endswith(".255"):
        return False
    network, _, _ = own_address.rpartition(".")
    return ip in ("255.255.255.255", f"{network}.255", LOOPBACK_BROADCAST)


@lru_cache(1024)
def is_group(ip: str, own_address: str) -> bool:
    return is_multicast(ip) or is_broadcast(ip, own_address)


def named_interface(value: bytes, own_address: str) -> int | None:
    """The interface in a struct in_addr, ip_mreq or ip_mreqn. None leaves the choice to the kernel. Raises OSError."""
    if len(value) < _IP_MREQ_BYTES:
        return _interface(value[:4].ljust(4, b"\0"), _ANY, own_address)
    return _interface(value[4:8], value[8:12], own_address)


def _interface(address: bytes, index: bytes, own_address: str) -> int | None:
    number = int.from_bytes(index, "little")
    ip = socket.inet_ntoa(address)
    if number in (LOOPBACK_INTERFACE, CLUSTER_INTERFACE):
        return number
    if not number:
        if address == _ANY:
            return None
        if ip == own_address:
            return CLUSTER_INTERFACE
        if ip.startswith("127."):
            return LOOPBACK_INTERFACE
    raise OSError(errno.ENODEV, "no such interface")


class Memberships:
    """The groups of one socket."""

    def __init__(self, own_address: str) -> None:
        self._own_address = own_address
        self.joined: list[tuple[str, int]] = []
        """Each group, with its interface."""

    def change(self, key: Key, value: bytes) -> None:
        """Apply one of the ``MEMBERSHIP_OPTIONS``. Raises OSError."""
        group, interface = self._parse(key, value)
        if key in (ADD_MEMBERSHIP, _JOIN_GROUP):
            self._join(group, interface or CLUSTER_INTERFACE)
        else:
            self._leave(group, interface or CLUSTER_INTERFACE)

    def _parse(self, key: Key, value: bytes) -> tuple[str, int | None]:
        is_group_req = key in (_JOIN_GROUP, _LEAVE_GROUP)
        if len(value) < (_GROUP_REQ_BYTES if is_group_req else _IP_MREQ_BYTES):
            raise OSError(errno.EINVAL, "the request is too short")
        if is_group_req:  # the index, padding, and a struct sockaddr_in
            return socket.inet_ntoa(value[12:16]), _interface(_ANY, value[:4], self._own_address)
        return socket.inet_ntoa(value[:4]), named_interface(value, self._own_address)

    def _join(self, group: str, interface: int) -> None:
        if not is_multicast(group):
            raise OSError(errno.EINVAL, "not a multicast address")
        if (group, interface) in self.joined:
            raise OSError(errno.EADDRINUSE, "already a member")
        if len(self.joined) >= MAX_MEMBERSHIPS:
            raise OSError(errno.ENOBUFS, "too many groups")
        self.joined.append((group, interface))

    def _leave(self, group: str, interface: int) -> None:
        if (group, interface) not in self.joined:
            raise OSError(errno.EADDRNOTAVAIL, "not a member")
        self.joined.remove((group, interface))
