"""The options of a simulated TCP or UDP socket.

The kernel validates each value and supplies the defaults, on a real socket that is never bound or connected. The simulation
reads the options that it models, and ignores the others.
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
UNSUPPORTED = {(SOL_SOCKET, 57), (SOL_SOCKET, 60), (SOL_SOCKET, 71), (IPPROTO_TCP, 31)}
UNSUPPORTED |= {(IPPROTO_UDP, 103), (IPPROTO_UDP, 104)}
"""SO_COOKIE and SO_NETNS_COOKIE differ between runs. SO_ZEROCOPY, TCP_ULP, UDP_SEGMENT and UDP_GRO change what a send means."""
_UNCHECKED = {(SOL_SOCKET, name) for name in (25, 26, 50, 51, 52, 62)}
_UNCHECKED |= {(IPPROTO_IP, 32), (IPPROTO_IP, 50), (IPPROTO_IPV6, 17)}
"""Options that name an interface, a packet filter or a descriptor of the node. The tracer's socket cannot validate them."""
_FIRST_FIREWALL_OPTION = 64


class Options:
    def __init__(self, family: int, kind: int) -> None:
        self._family = family
        self._kind = kind
        self.values: dict[Key, bytes] = {}
        """The option values that the program has set."""

    def buffer_bytes(self, key: Key, default: int) -> int:
        """Linux doubles the size that a program asks for."""
        if key not in self.values:
            return default
        return max(2 * min(int.from_bytes(self.values[key][:4], "little"), MAX_BUFFER), MIN_BUFFERS[key])

    def set(self, key: Key, value: bytes) -> None:
        """Raises OSError."""
        _ask_kernel(self._family, self._kind, ((key, value),), key, None)
        self.values[key] = value

    def get(self, key: Key, size: int) -> bytes:
        """Raises OSError."""
        if key in _UNCHECKED and key in self.values:
            return self.values[key][:size]
        own = ((key, self.values[key]),) if key in self.values else ()
        return _ask_kernel(self._family, self._kind, own, key, min(max(size, 1), 1024))[:size]


@lru_cache(256)
def _ask_kernel(family: int, kind: int, settings: tuple[tuple[Key, bytes], ...], key: Key, size: int | None) -> bytes:
    """Apply the settings to a new socket, and then read the option ``key`` unless ``size`` is None."""
    if key in UNSUPPORTED or (key[0] == IPPROTO_IP and key[1] >= _FIRST_FIREWALL_OPTION):
        raise OSError(errno.ENOPROTOOPT, "not simulated")
    if key in _UNCHECKED and size is None:
        return b""
    try:
        real = RawSocket(family, kind)
    except OSError:  # the host's kernel has no IPv6
        return settings[0][1] if settings else bytes(4)
    with closing(real):
        for setting, value in settings:
            real.setsockopt(*setting, value)
        return b"" if size is None else real.getsockopt(*key, size)
