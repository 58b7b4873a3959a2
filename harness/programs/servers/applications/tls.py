"""Tells the records of a TLS handshake from those of a request, which a client may send in the same call."""

from collections.abc import Iterator

from harness.programs.servers.applications.reader import UNREADABLE, Command, Reader

HANDSHAKE_STARTS = (b"\x16\x03", b"\x14\x03", b"\x15\x03")
_CHANGE_CIPHER, _HANDSHAKE, _ENCRYPTED = 0x14, 0x16, 0x17
_HEADER_BYTES = 5
_CLIENT_HELLO = b"\x01"
_FINISHED_BYTES = (53, 69)
"""TLS 1.3 encrypts the end of the handshake. These are the lengths of ``Finished`` with SHA-256 and with SHA-384."""
_MAX_HIDDEN_RECORDS = 3
"""A certificate and its signature may precede it."""
_ALERT_BYTES = 19


class Tls(Reader):
    def __init__(self) -> None:
        self._buffer = bytearray()
        self._has_changed_cipher = False
        self._hidden_records_left = _MAX_HIDDEN_RECORDS

    def feed(self, data: bytes) -> Iterator[Command]:
        buffer = self._buffer
        buffer += data
        has_request = False
        while len(buffer) >= (end := _HEADER_BYTES + int.from_bytes(buffer[3:_HEADER_BYTES])):
            has_request |= self._is_request(buffer[0], bytes(buffer[_HEADER_BYTES:end]))
            del buffer[:end]
        if has_request:
            yield UNREADABLE

    def _is_request(self, kind: int, body: bytes) -> bool:
        if kind == _CHANGE_CIPHER:
            self._has_changed_cipher = True
        elif kind == _HANDSHAKE and self._has_changed_cipher:
            is_second_hello = body.startswith(_CLIENT_HELLO) and int.from_bytes(body[1:4]) == len(body) - 4
            if not is_second_hello:  # TLS 1.2 ends its handshake openly
                self._hidden_records_left = 0
        elif kind == _ENCRYPTED and self._hidden_records_left:
            self._hidden_records_left = 0 if len(body) in _FINISHED_BYTES else self._hidden_records_left - 1
        elif kind == _ENCRYPTED:
            return len(body) != _ALERT_BYTES
        return False
