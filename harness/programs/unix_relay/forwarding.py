"""Passes on what arrives at a stand-in."""

import select
import socket
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from harness.programs.unix_relay.lanes import OVERHEAD_BYTES, Host, Lane

STREAM_BYTES = 256 << 10
SO_TIMESTAMP = 29
_TIMESTAMP_BYTES = socket.CMSG_SPACE(16)


def fit_send_buffer(sock: socket.socket, message_bytes: int) -> None:
    """The send buffer limits the size of a message, and the program may have enlarged its own."""
    if message_bytes + OVERHEAD_BYTES > sock.getsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF):
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, message_bytes)  # the kernel doubles it


def _next_message_bytes(sock: socket.socket) -> int:
    """At least 1, because Python skips a read of nothing. Raises BlockingIOError."""
    return max(1, sock.recv_into(bytearray(1), 1, socket.MSG_PEEK | socket.MSG_TRUNC))


class Inlet:
    """A socket of the relay whose messages go into a lane. It is not read while that is full, so its sender waits."""

    def __init__(self, host: Host, sock: socket.socket, lane: Lane) -> None:
        self.sock = sock
        self.lane = lane
        self._host = host
        self._is_reading = False

    def start(self) -> None:
        self._is_reading = True
        self.lane.on_room = self._resume
        self._resume()

    def _resume(self) -> None:
        if self._is_reading:
            self._host.unwatch(self.sock.fileno())
            self._host.watch(self.sock.fileno(), self.read_available)

    def read_available(self) -> None:
        with suppress(BlockingIOError):
            while self._is_reading and not self.lane.is_full:
                self._read_one()
            self._unwatch()

    def _read_one(self) -> None:
        """Raises BlockingIOError."""
        raise NotImplementedError

    def _unwatch(self) -> None:
        if self.sock.fileno() >= 0:
            self._host.unwatch(self.sock.fileno())

    def stop(self) -> None:
        self._is_reading = False
        self._unwatch()

    def close(self) -> None:
        self.stop()
        self.sock.close()


class DatagramInlet(Inlet):
    """``deliver`` gets each datagram and its sender's name, and returns whether it is done with it."""

    def __init__(self, host: Host, sock: socket.socket, lane: Lane, deliver: Callable[[bytes, bytes], bool]) -> None:
        super().__init__(host, sock, lane)
        self._deliver = deliver

    def _read_one(self) -> None:
        data, sender = self.sock.recvfrom(_next_message_bytes(self.sock))
        name = sender.encode(errors="surrogateescape") if isinstance(sender, str) else sender or b""
        self.lane.send(data, partial(self._deliver, data, name))


class ListeningInlet(Inlet):
    """``connect`` returns a connection to the real listener, or None if it refuses. It may raise BlockingIOError."""

    def __init__(
        self, host: Host, sock: socket.socket, link: tuple[int, int], connect: Callable[[], socket.socket | None]
    ) -> None:
        super().__init__(host, sock, Lane(host, *link))
        self._link = link
        self._connect = connect

    def _read_one(self) -> None:
        near, _ = self.sock.accept()
        near.setblocking(False)
        self.lane.send(b"", partial(self._open, near))

    def _open(self, near: socket.socket) -> bool:
        try:
            far = self._connect()
        except BlockingIOError:
            return False
        if far is None:
            near.close()
            return True
        source, target = self._link
        inlet = _PacketInlet if near.type == socket.SOCK_SEQPACKET else _StreamInlet
        outward = inlet(self._host, near, Lane(self._host, source, target))
        inward = inlet(self._host, far, Lane(self._host, target, source))
        outward.opposite = inward
        inward.opposite = outward
        outward.start()
        inward.start()
        return True


class _StreamInlet(Inlet):
    """One end of a connection. What it reads is written to the socket of ``opposite``."""

    opposite: _StreamInlet
    has_delivered_end = False

    def _read_one(self) -> None:
        try:
            data = self._receive()
        except ConnectionResetError:
            data = None
        if data is not None:
            self.lane.send(data, partial(self._write, bytearray(data)))
        else:
            self.stop()
            self.lane.send(b"", self._deliver_end)

    def _receive(self) -> bytes | None:
        """None at the end of the connection."""
        return self.sock.recv(STREAM_BYTES) or None

    def _write(self, unwritten: bytearray) -> bool:
        try:
            del unwritten[: self.opposite.sock.send(unwritten, socket.MSG_NOSIGNAL)]
        except BlockingIOError:
            return False
        except OSError:  # the receiver has gone, which the sender's next write must show
            with suppress(OSError):
                self.sock.shutdown(socket.SHUT_RD)
            return True
        return not unwritten

    def _deliver_end(self) -> bool:
        self.has_delivered_end = True
        if self.opposite.has_delivered_end:
            self.close()
            self.opposite.close()
        else:
            with suppress(OSError):
                self.opposite.sock.shutdown(socket.SHUT_RDWR if _has_hung_up(self.sock) else socket.SHUT_WR)
        return True


class _PacketInlet(_StreamInlet):
    """For SOCK_SEQPACKET. An empty message reads like the end of the connection, but only a message has a timestamp."""

    def start(self) -> None:
        self.sock.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMP, 1)
        super().start()

    def _receive(self) -> bytes | None:
        data, timestamps, _, _ = self.sock.recvmsg(_next_message_bytes(self.sock), _TIMESTAMP_BYTES)
        return data if data or timestamps else None

    def _write(self, unwritten: bytearray) -> bool:
        fit_send_buffer(self.opposite.sock, len(unwritten))
        return super()._write(unwritten)


def _has_hung_up(sock: socket.socket) -> bool:
    """Whether the program has closed its end, and not only finished writing."""
    poll = select.poll()
    poll.register(sock, 0)
    return bool(poll.poll(0))
