"""Stream: sends and receives frames on one TCP connection, without ever blocking. Its methods raise OSError.

No frame passes in either direction until the other side has proved itself, with a certificate or with the secret.
"""

import errno
import inspect
import os
import socket
import ssl
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Self

from paxos_impl.process.tcp import handshake
from paxos_impl.process.tcp.addresses import Resolved
from paxos_impl.process.tcp.credentials import Credentials, Secret
from paxos_impl.process.tcp.wire import HELLO_BYTES_MAX, LENGTH, BadInput

READ_BYTES = 1 << 16


class _Tls:
    """Encrypts and decrypts in memory, so that a stream treats its socket the same with and without TLS."""

    def __init__(self, context: ssl.SSLContext, server_name: str | None) -> None:
        self._incoming = ssl.MemoryBIO()
        self._outgoing = ssl.MemoryBIO()
        self._session = context.wrap_bio(self._incoming, self._outgoing, server_name is None, server_name)
        self._is_established = False
        self._waiting = b""

    def encrypt(self, data: bytes) -> bytes:
        """Return what must be sent now: the handshake's next step, and the data once the handshake is over."""
        self._waiting += data
        if self._shake_hands() and self._waiting:
            self._session.write(self._waiting)
            self._waiting = b""
        return self._outgoing.read()

    def decrypt(self, data: bytes) -> bytes:
        self._incoming.write(data)
        pieces = []
        try:
            while self._shake_hands() and (piece := self._session.read(READ_BYTES)):
                pieces.append(piece)
        except ssl.SSLWantReadError:
            pass
        return b"".join(pieces)

    def alert(self) -> bytes:
        """After an error, the message that tells the other side about it."""
        return self._outgoing.read()

    def _shake_hands(self) -> bool:
        if not self._is_established:
            try:
                self._session.do_handshake()
            except ssl.SSLWantReadError:
                return False
            self._is_established = True
        return True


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
        self.proof_steps = 0
        """How many frames of the secret's handshake have arrived. Each may have taken a round trip."""
        self._held = b""
        """What is sent once that handshake is over."""
        self._tls: _Tls | None = None
        self._handshake: handshake.Steps | None = None
        if isinstance(credentials, Secret):
            self._handshake = handshake.call(credentials) if self._is_connecting else handshake.listen(credentials)
            self.unsent += next(self._handshake)
        else:
            self._tls = _Tls(credentials, server_name)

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
        if self._handshake:
            self._held += data
            return
        if self._tls:
            data = self._tls.encrypt(data)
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
        if not data and self._handshake:
            raise ConnectionError("it closed the connection unauthenticated; it may use TLS, or an earlier release")
        if not data:
            raise ConnectionError("the other side closed the connection")
        if self._handshake:
            self._unread += data
            return self._authenticate(self._handshake)
        if self._tls:
            data = self._decrypt(self._tls, data)
        if not self._unread and len(data) >= LENGTH.size:
            (length,) = LENGTH.unpack_from(data)
            if length == len(data) - LENGTH.size <= self.frame_bytes_max:  # the usual case: exactly one frame
                return [data[LENGTH.size :]]
        self._unread += data
        return self._take_frames()

    def close(self) -> None:
        self._socket.close()
        if self._handshake:
            self._handshake.close()

    def _authenticate(self, steps: handshake.Steps) -> Iterable[bytes]:
        for frame in self._take_frames():
            if inspect.getgeneratorstate(steps) == inspect.GEN_CLOSED:  # such as by a KeyboardInterrupt
                raise BadInput("the handshake has failed")
            self.proof_steps += 1
            try:
                self.unsent += steps.send(frame)
            except handshake.NotProved as error:
                with suppress(OSError):
                    self._socket.send(error.last_words)
                raise
            except StopIteration as end:
                self._handshake = None
                self.send(end.value + self._held)
                return self._take_frames()
        if self.unsent:
            self.flush()
        return []

    def _decrypt(self, tls: _Tls, data: bytes) -> bytes:
        try:
            plain = tls.decrypt(data)
        except ssl.SSLError:
            self._socket.send(tls.alert())
            raise
        if answer := tls.encrypt(b""):
            self.unsent += answer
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
