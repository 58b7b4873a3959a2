"""The switch's direct access to the boxes' cables, for packets that the hub cannot route by their address.

Those are multicast, broadcast, and what a box sends to itself while localhost is shared (``localhost.py``).
"""

import ctypes
import socket
import struct
from collections.abc import Iterable, Iterator
from contextlib import suppress

from harness.backends.isolation.network import MTU_BYTES, cable_name, mac_address

_IPV4 = 0x0800  # ETH_P_IP
_ATTACH_FILTER = 26  # SO_ATTACH_FILTER
_BUFFER_BYTES = 4 << 20

# Instructions of classic BPF.
_LOAD_BYTE = 0x30
_LOAD_WORD = 0x20
_COPY_TO_X = 0x07
_IF_EQUAL = 0x15
_IF_AT_LEAST = 0x35
_IF_EQUAL_TO_X = 0x1D
_RETURN = 0x06
_SOURCE_AT = 12
_DESTINATION_AT = 16
_FILTER = (
    (_LOAD_BYTE, _DESTINATION_AT),
    (_IF_AT_LEAST, 224),
    (_IF_EQUAL, 127),
    (_LOAD_BYTE, _DESTINATION_AT + 3),
    (_IF_EQUAL, 255),
    (_LOAD_BYTE, _SOURCE_AT),
    (_IF_EQUAL, 127),
    (_LOAD_WORD, _SOURCE_AT),
    (_COPY_TO_X, 0),
    (_LOAD_WORD, _DESTINATION_AT),
    (_IF_EQUAL_TO_X, 0),
    (_RETURN, 0),
    (_RETURN, MTU_BYTES),
)
"""A condition that holds jumps to the last instruction, which accepts the packet."""


class Cables:
    """Create it in the hub. Raises OSError if the kernel has no packet sockets."""

    def __init__(self, addresses: Iterable[str]) -> None:
        self._addresses = {cable_name(address): address for address in addresses}
        self._socket = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(_IPV4))
        self._socket.setblocking(False)
        self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _BUFFER_BYTES)
        self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, _BUFFER_BYTES)
        program = ctypes.create_string_buffer(_assemble())
        description = struct.pack("HP", len(_FILTER), ctypes.addressof(program))
        self._socket.setsockopt(socket.SOL_SOCKET, _ATTACH_FILTER, description)

    def fileno(self) -> int:
        return self._socket.fileno()

    def close(self) -> None:
        self._socket.close()

    def receive(self, limit: int) -> Iterator[tuple[str, bytes]]:
        """The waiting packets, each after the address of the box that sent it."""
        for _ in range(limit):
            try:
                packet, (device, *_) = self._socket.recvfrom(MTU_BYTES)
            except BlockingIOError:
                return
            if device in self._addresses:
                yield self._addresses[device], packet

    def send(self, address: str, packet: bytes) -> None:
        with suppress(OSError):  # the box has no power, or does not exist yet
            self._socket.sendto(packet, (cable_name(address), _IPV4, 0, 0, mac_address(address)))


def _assemble() -> bytes:
    program = b""
    for position, (code, operand) in enumerate(_FILTER):
        is_condition = code in (_IF_EQUAL, _IF_AT_LEAST, _IF_EQUAL_TO_X)
        skipped = len(_FILTER) - position - 2 if is_condition else 0
        program += struct.pack("HBBI", code, skipped, 0, operand)
    return program
