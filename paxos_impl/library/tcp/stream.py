"""Stream: sends and receives frames on one encrypted connection, without ever blocking. Its methods raise OSError.

No frame passes in either direction until the other side has proved itself, with a certificate or with the secret.
"""

import errno
import os
import socket
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Self

from paxos_impl.library.tcp.addresses import Resolved
from paxos_impl.library.tcp.credentials import Credentials
from paxos_impl.library.tcp.tls import OLD_RELEASE, Tls
from paxos_impl.library.tcp.wire import HELLO_BYTES_MAX, LENGTH, BadInput

READ_BYTES = 1 << 16
_CLOSED = "the other side closed the connection"


class Stream:
    """``server_name`` is the name that the other side's certificate must have; None on the accepting side."""

    def __init__(self, sock: socket.socket, credentials: Credentials, server_name: str | None = None) -> None:
        sock.setblocking(False)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.fd = sock.fileno()
        self.frame_bytes_max = HELLO_BYTES_MAX
        self.unsent = bytearray()
        """If it is not empty, call ``flush`` when the socket is writable."""
        self._socket = sock
        self._is_connecting = server_name is not None
        self._unread = bytearray()
        self._is_caller = server_name is not None
        self.tls = Tls(credentials, server_name)

    @classmethod
    def dial(cls, address: Resolved, credentials: Credentials, server_name: str) -> Self:
        """Begin to connect. A failure shows in a later call."""
        family, target = address
        sock = socket.socket(family, socket.SOCK_STREAM)
        try:
            stream = cls(sock, credentials, server_name)
            code = sock.connect_ex(target)
            if code not in (0, errno.EINPROGRESS):
                raise OSError(code, os.strerror(code))
        except OSError:
            sock.close()
            raise
        return stream

    def send(self, data: bytes) -> None:
        data = self.tls.encrypt(data)
        if self.unsent or self._is_connecting:
            self.unsent += data
            return
        try:
            sent = self._socket.send(data)
        except BlockingIOError:
            sent = 0
        if sent < len(data):
            self.unsent += data[sent:]

    def flush(self) -> None:
        self._is_connecting = False
        try:
            del self.unsent[: self._socket.send(self.unsent)]
        except BlockingIOError:
            return

    def receive(self) -> Iterable[bytes]:
        """Read once, and return the frames that are complete."""
        try:
            data = self._socket.recv(READ_BYTES)
        except BlockingIOError:
            return []
        if not self.tls.is_established:
            data = self._shake_hands(data)
        elif data:
            data = self.tls.decrypt(data)
        else:
            raise ConnectionError(_CLOSED)
        if not self._unread and len(data) >= LENGTH.size:
            (length,) = LENGTH.unpack_from(data)
            if length == len(data) - LENGTH.size <= self.frame_bytes_max:  # the usual case: exactly one frame
                return [data[LENGTH.size :]]
        self._unread += data
        return self._take_frames()

    def close(self) -> None:
        self._socket.close()

    def _shake_hands(self, data: bytes) -> bytes:
        """Answer a step of the handshake. Returns the data that came with its end."""
        if not data and self._is_caller:
            raise BadInput(f"it closed the connection during the TLS handshake; {OLD_RELEASE}")
        if not data:
            raise ConnectionError(_CLOSED)
        try:
            plain = self.tls.decrypt(data)
        except OSError:
            with suppress(OSError):
                self._socket.send(self.tls.own_records())
            raise
        self.unsent += self.tls.own_records()
        self.flush()
        return plain

    def _take_frames(self) -> Iterator[bytes]:
        """One at a time, because a ``Hello`` raises the limit for the next frame."""
        unread = self._unread
        while len(unread) >= LENGTH.size:
            (length,) = LENGTH.unpack_from(unread)
            if length > self.frame_bytes_max:
                raise BadInput(f"a frame of {length:,} bytes exceeds the limit of {self.frame_bytes_max:,}")
            end = LENGTH.size + length
            if end > len(unread):
                return
            frame = bytes(unread[LENGTH.size : end])
            del unread[:end]
            yield frame
