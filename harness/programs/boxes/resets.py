"""Forges the TCP resets with which the switch breaks a connection, as a proxy or a firewall does."""

import socket
import struct

_IP_HEADER = struct.Struct("!BBHHHBBH4s4s")
_TCP_HEADER = struct.Struct("!HHIIBBHHH")
_VERSION_AND_LENGTH = 0x45
_TIME_TO_LIVE = 64
_RST = 0x04


def carries_tcp_data(packet: bytes) -> bool:
    first_byte, _, _, _, fragment, _, protocol, *_ = _IP_HEADER.unpack_from(packet)
    tcp_at = 4 * (first_byte & 0x0F)
    is_later_fragment = fragment & 0x1FFF
    if protocol != socket.IPPROTO_TCP or is_later_fragment or len(packet) < tcp_at + _TCP_HEADER.size:
        return False
    _, _, _, _, data_offset, *_ = _TCP_HEADER.unpack_from(packet, tcp_at)
    return bool(len(packet) > tcp_at + 4 * (data_offset >> 4))


def resets_for(packet: bytes) -> tuple[bytes, bytes]:
    """A reset for each end of this TCP packet's connection, with the sequence number which that end expects next."""
    first_byte, *_, source, target = _IP_HEADER.unpack_from(packet)
    source_port, target_port, sequence, acknowledged, *_ = _TCP_HEADER.unpack_from(packet, 4 * (first_byte & 0x0F))
    to_receiver = _reset(source, target, source_port, target_port, sequence)
    to_sender = _reset(target, source, target_port, source_port, acknowledged)
    return to_receiver, to_sender


def _reset(source: bytes, target: bytes, source_port: int, target_port: int, sequence: int) -> bytes:
    def ip_header(checksum: int) -> bytes:
        size = _IP_HEADER.size + _TCP_HEADER.size
        return _IP_HEADER.pack(
            _VERSION_AND_LENGTH, 0, size, 0, 0, _TIME_TO_LIVE, socket.IPPROTO_TCP, checksum, source, target
        )

    def tcp_header(checksum: int) -> bytes:
        data_offset = (_TCP_HEADER.size // 4) << 4
        return _TCP_HEADER.pack(source_port, target_port, sequence, 0, data_offset, _RST, 0, checksum, 0)

    pseudo_header = source + target + struct.pack("!HH", socket.IPPROTO_TCP, _TCP_HEADER.size)
    return ip_header(_checksum(ip_header(0))) + tcp_header(_checksum(pseudo_header + tcp_header(0)))


def _checksum(data: bytes) -> int:
    total: int = sum(struct.unpack(f"!{len(data) // 2}H", data))
    while total > 0xFFFF:
        total = (total & 0xFFFF) + (total >> 16)
    return ~total & 0xFFFF
