"""The options of a simulated TCP or UDP socket.

The kernel validates each value and supplies the defaults, on a real socket that is never bound or connected. The
simulation reads the options that it models, and ignores the others.
"""

import errno
import socket
from _socket import socket as RawSocket
from contextlib import closing
from functools import lru_cache
from socket import IPPROTO_IP, IPPROTO_IPV6, IPPROTO_TCP, IPPROTO_UDP, SOL_SOCKET

Key = tuple[int, int]
SEND_BUFFER = (SOL_SOCKET, socket.SO_SNDBUF)
RECEIVE_BUFFER = (SOL_SOCKET, socket.SO_RCVBUF)
MIN_BUFFERS = {SEND_BUFFER: 4608, RECEIVE_BUFFER: 2304}
MAX_BUFFER = 4 << 20
"""net.core.rmem_max and wmem_max. They are fixed, so that the host's settings cannot affect a run."""
UNSUPPORTED = {
    # These differ between runs.
    (SOL_SOCKET, 57),  # SO_COOKIE
    (SOL_SOCKET, 71),  # SO_NETNS_COOKIE
    # These change what a send means.
    (SOL_SOCKET, 60),  # SO_ZEROCOPY
    (IPPROTO_TCP, 31),  # TCP_ULP
    (IPPROTO_UDP, 103),  # UDP_SEGMENT
    (IPPROTO_UDP, 104),  # UDP_GRO
}
_UNCHECKED = {
    (SOL_SOCKET, 25),  # SO_BINDTODEVICE
    (SOL_SOCKET, 26),  # SO_ATTACH_FILTER
    (SOL_SOCKET, 50),  # SO_ATTACH_BPF
    (SOL_SOCKET, 51),  # SO_ATTACH_REUSEPORT_CBPF
    (SOL_SOCKET, 52),  # SO_ATTACH_REUSEPORT_EBPF
    (SOL_SOCKET, 62),  # SO_BINDTOIFINDEX
    (IPPROTO_IP, 32),  # IP_MULTICAST_IF
    (IPPROTO_IP, 50),  # IP_UNICAST_IF
    (IPPROTO_IPV6, 17),  # IPV6_MULTICAST_IF
}
"""Options that name an interface, a packet filter or a descriptor of the node.

The tracer's socket cannot validate them.
"""
_FIRST_FIREWALL_OPTION = 64


class Options:
    __slots__ = ("_family", "_kind", "values")

    def __init__(self, family: int, kind: int) -> None:
        self._family = family
        self._kind = kind
        self.values: dict[Key, bytes] = {}
        """The option values that the program has set."""

    def buffer_bytes(self, key: Key, default: int) -> int:
        """Linux doubles the size that a program asks for."""
        if key not in self.values:
            return default
        asked = int.from_bytes(self.values[key][:4], "little")
        return max(2 * min(asked, MAX_BUFFER), MIN_BUFFERS[key])

    def set(self, key: Key, value: bytes) -> None:
        """Raises OSError."""
        _ask_kernel(self._family, self._kind, key, value, size=None)
        self.values[key] = value

    def get(self, key: Key, size: int) -> bytes:
        """Raises OSError."""
        if key in _UNCHECKED and key in self.values:
            return self.values[key][:size]
        room = min(max(size, 1), 1024)
        return _ask_kernel(self._family, self._kind, key, self.values.get(key), room)[:size]


@lru_cache(256)
def _ask_kernel(family: int, kind: int, key: Key, value: bytes | None, size: int | None) -> bytes:
    """On a new socket, set the option unless ``value`` is None, and then read it unless ``size`` is None."""
    level, option = key
    if key in UNSUPPORTED or (level == IPPROTO_IP and option >= _FIRST_FIREWALL_OPTION):
        raise OSError(errno.ENOPROTOOPT, "not simulated")
    if key in _UNCHECKED and size is None:
        return b""
    try:
        real = RawSocket(family, kind)
    except OSError:  # the host's kernel has no IPv6
        return bytes(4) if value is None else value
    with closing(real):
        if value is not None:
            real.setsockopt(level, option, value)
        return b"" if size is None else real.getsockopt(level, option, size)
