"""Decrypts the TLS 1.3 connections of a program that logs its keys to ``$SSLKEYLOGFILE``, so that they can be explained.

One end's log has the keys of both directions. The program is not affected: only its file is read.
"""

import os
import struct
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

lazy from cryptography.exceptions import InvalidTag
lazy from cryptography.hazmat.primitives.ciphers.aead import AESGCM, ChaCha20Poly1305
lazy from cryptography.hazmat.primitives.hashes import SHA256, SHA384
lazy from cryptography.hazmat.primitives.kdf.hkdf import HKDFExpand

from harness.programs.virtual.kernel.tracee import Thread

_HEADER = struct.Struct(">BHH")
"""A record's type, version and length."""
_HANDSHAKE, _APPLICATION_DATA = 0x16, 0x17
_CLIENT_HELLO = 1
_RANDOM = slice(11, 43)
"""Where the first record of each direction has its random bytes. The client's name the connection in a key log."""
_AES_128, _AES_256, _CHACHA = 0x1301, 0x1302, 0x1303
_NONCE_BYTES = 12
_VARIABLE = b"SSLKEYLOGFILE="


class _Cipher:
    """Opens the records of one direction."""

    def __init__(self, secret: bytes, suite: int) -> None:
        """Raises KeyError for a cipher suite that is not known."""
        key_bytes, digest = {_AES_128: (16, SHA256()), _AES_256: (32, SHA384()), _CHACHA: (32, SHA256())}[suite]

        def expand(label: bytes, size: int) -> bytes:
            info = size.to_bytes(2) + len(label).to_bytes(1) + label + b"\0"
            return HKDFExpand(digest, size, info).derive(secret)

        key = expand(b"tls13 key", key_bytes)
        self._algorithm = ChaCha20Poly1305(key) if suite == _CHACHA else AESGCM(key)
        self._first_nonce = int.from_bytes(expand(b"tls13 iv", _NONCE_BYTES))

    def open(self, record: bytes, number: int) -> bytes | None:
        """The record's data, which is empty unless it is the program's. None if it has another key or number."""
        nonce = (self._first_nonce ^ number).to_bytes(_NONCE_BYTES)
        try:
            content = self._algorithm.decrypt(nonce, record[_HEADER.size :], record[: _HEADER.size])
        except InvalidTag:
            return None
        content = content.rstrip(b"\0")
        return content[:-1] if content[-1:] == _APPLICATION_DATA.to_bytes() else b""


class _Direction:
    def __init__(self, label: bytes) -> None:
        self.label = label
        self.hello = b""
        self.cipher: _Cipher | None = None
        self._unfinished = bytearray()
        self._next_number = 0
        self._unopened = 0
        """How many encrypted records came before the key was logged. Some are the handshake's, with other keys."""

    def records(self, data: bytes) -> Iterator[bytes]:
        self._unfinished += data
        while len(self._unfinished) >= _HEADER.size:
            *_, length = _HEADER.unpack_from(self._unfinished)
            end = _HEADER.size + length
            if end > len(self._unfinished):
                return
            yield bytes(self._unfinished[:end])
            del self._unfinished[:end]

    def open(self, record: bytes) -> bytes | None:
        if self.cipher is None:
            self._unopened += 1
            return None
        for number in range(self._next_number, self._next_number + self._unopened + 1):
            if (plain := self.cipher.open(record, number)) is not None:
                self._next_number = number + 1
                self._unopened = 0
                return plain
        return None


class Decryption:
    """Follows one connection, from its first byte."""

    def __init__(self) -> None:
        self._from_client = _Direction(b"CLIENT_TRAFFIC_SECRET_0")
        self._from_server = _Direction(b"SERVER_TRAFFIC_SECRET_0")
        self._is_tls: bool | None = None
        self._key_logs: set[Path] = set()

    def sent(self, thread: Thread | None, data: bytes, *, is_reverse: bool) -> bytes | None:
        """The data in the records that this send completes; None if they cannot be read."""
        if self._is_tls is None:
            self._is_tls = data[:1] == _HANDSHAKE.to_bytes() and data[_HEADER.size :][:1] == _CLIENT_HELLO.to_bytes()
        if not self._is_tls:
            return None
        direction = self._from_server if is_reverse else self._from_client
        if thread is not None and not direction.hello:
            self._key_logs.update(_key_logs_of(thread))
        pieces = [self._read(direction, record) for record in direction.records(data)]
        if self._from_server.hello and not self._key_logs:
            self._is_tls = False
        return b"".join(filter(None, pieces)) or None

    def _read(self, direction: _Direction, record: bytes) -> bytes | None:
        direction.hello = direction.hello or record
        if record[0] != _APPLICATION_DATA:
            return None
        direction.cipher = direction.cipher or self._find_cipher(direction)
        return direction.open(record)

    def _find_cipher(self, direction: _Direction) -> _Cipher | None:
        start = b"%s %s " % (direction.label, self._from_client.hello[_RANDOM].hex().encode())
        for path in self._key_logs:
            with suppress(OSError, ValueError, LookupError):  # the program has ended, or has written something else
                _, _, rest = path.read_bytes().partition(start)
                secret, _ = rest.split(b"\n", 1)
                return _Cipher(bytes.fromhex(secret.decode()), _suite_in(self._from_server.hello))
        return None


def _suite_in(server_hello: bytes) -> int:
    start = _RANDOM.stop + 1 + server_hello[_RANDOM.stop]  # after the session's id
    return int.from_bytes(server_hello[start : start + 2])


def _key_logs_of(thread: Thread) -> list[Path]:
    process = Path(f"/proc/{thread.process.pid}")
    try:
        variables = (process / "environ").read_bytes().split(b"\0")
    except OSError:
        return []
    names = [os.fsdecode(one.removeprefix(_VARIABLE)) for one in variables if one.startswith(_VARIABLE)]
    paths = [process / ("root" if name.startswith("/") else "cwd") / name.lstrip("/") for name in names]
    return [path for path in paths if path.is_file()]
