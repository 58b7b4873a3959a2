"""Reads and edits the headers of IPv4 packets. A truncated packet is no error: it just lacks ports."""

import socket
import struct
from socket import IPPROTO_ICMP, IPPROTO_TCP, IPPROTO_UDP
from typing import NamedTuple

_HEADER = struct.Struct("!B3xHHxB2x4s4s")
_OFFSET_MASK = 0x1FFF
_IP_CHECKSUM_AT = 10
_ADDRESSES = slice(12, 20)
_CHECKSUM_AT = {IPPROTO_TCP: 16, IPPROTO_UDP: 6}
_TCP_FLAGS_AT = 13
_SYN = 0x02
_ACK = 0x10
_UNREACHABLE = b"\x03"
_ICMP_HEADER_BYTES = 8
_LOOPBACK_BROADCAST = socket.inet_aton("127.255.255.255")


class Flow(NamedTuple):
    protocol: int
    source: tuple[str, int]
    destination: tuple[str, int]

    def reverse(self) -> Flow:
        return Flow(self.protocol, self.destination, self.source)


def _is_broadcast(address: bytes) -> bool:
    return address == _LOOPBACK_BROADCAST if address[0] == 127 else address[3] == 255


class Packet:
    def __init__(self, data: bytes) -> None:
        self.data = data
        first_byte, number, fragment, protocol, source, destination = _HEADER.unpack_from(data.ljust(_HEADER.size))
        self.number: int = number
        """The same in all fragments of a datagram."""
        self.protocol: int = protocol
        self.source = socket.inet_ntoa(source)
        self.destination = socket.inet_ntoa(destination)
        self.is_later_fragment = bool(fragment & _OFFSET_MASK)
        self.is_for_group = destination[0] >= 224 or _is_broadcast(destination)
        self._payload_at = 4 * (first_byte & 0x0F)

    def _field(self, offset: int, size: int) -> bytes:
        start = self._payload_at + offset
        return b"" if self.is_later_fragment else self.data[start : start + size]

    def flow(self) -> Flow:
        source_port = int.from_bytes(self._field(0, 2))
        destination_port = int.from_bytes(self._field(2, 2))
        return Flow(self.protocol, (self.source, source_port), (self.destination, destination_port))

    def opens_connection(self) -> bool:
        flags = int.from_bytes(self._field(_TCP_FLAGS_AT, 1))
        return self.protocol == IPPROTO_TCP and flags & (_SYN | _ACK) == _SYN

    def refused_flow(self) -> Flow | None:
        """The flow that this packet reports as unreachable, if it is such an ICMP error."""
        if self.protocol != IPPROTO_ICMP or self._field(0, 1) != _UNREACHABLE:
            return None
        return Packet(self.data[self._payload_at + _ICMP_HEADER_BYTES :]).flow()

    def without_udp_checksum(self) -> Packet:
        """The kernel leaves the checksum to the device, and a veth never computes it. UDP may go without one."""
        offset = _CHECKSUM_AT[IPPROTO_UDP]
        if self.protocol != IPPROTO_UDP or not self._field(offset, 2):
            return self
        start = self._payload_at + offset
        return Packet(self.data[:start] + bytes(2) + self.data[start + 2 :])

    def with_address_replaced(self, old: str, new: str) -> Packet:
        addresses = b"".join(socket.inet_aton(new if ip == old else ip) for ip in (self.source, self.destination))
        data = bytearray(self.without_udp_checksum().data)
        # A checksum is the negative sum of 16-bit words modulo 0xFFFF, and so is linear in the addresses.
        change = int.from_bytes(addresses) - int.from_bytes(data[_ADDRESSES])
        data[_ADDRESSES] = addresses
        checksums = [_IP_CHECKSUM_AT]
        if self.protocol == IPPROTO_TCP and not self.is_later_fragment:
            checksums.append(self._payload_at + _CHECKSUM_AT[IPPROTO_TCP])
        for start in checksums:
            checksum = int.from_bytes(data[start : start + 2])
            data[start : start + 2] = ((checksum - change) % 0xFFFF).to_bytes(2)
        return Packet(bytes(data))
