"""Flow control for simulated TCP: the sender's window and the receiver's buffer.

The program holds one end of a Unix socket pair, and the tracer the other (``emulated.py``). A Unix socket with too much
unread output is not writable, so the tracer *plugs* the program's end with junk to make sends block.
Acknowledgements are not sent: the receiver updates the sender's window directly.
"""

import errno
import fcntl
import os
import select
import socket
import termios
from _socket import socket as RawSocket
from collections import deque
from typing import Protocol

from harness.programs.virtual.kernel.descriptors import DONT_WAIT
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.tracee import Thread
from harness.programs.virtual.network.tcp_segments import (
    FIN,
    OPEN,
    OUT_OF_BAND,
    Segment,
    Urgent,
)

WINDOW_BYTES = 1 << 20
"""The most bytes in flight: sent by the program, but not yet in the peer's receive buffer."""
RECEIVE_BUFFER_BYTES = 100_000
PLUG_BYTES = 4096
"""SO_SNDBUF of the program's end. Linux doubles it, and calls the socket writable until a quarter of that is used."""
_JUNK = bytes(PLUG_BYTES // 2)
_QUIETLY = DONT_WAIT | int(socket.MSG_NOSIGNAL)


def has_unread_data(end: RawSocket) -> bool:
    """Whether the program has yet to read something that the tracer has put into this end of its socket pair."""
    return any(fcntl.ioctl(end, termios.TIOCOUTQ, bytes(4)))


class _Socket(Protocol):
    """The part of ``tcp.TcpSocket`` that the buffers use."""

    machine: Machine
    state: int
    end: RawSocket | None
    window: SendWindow

    @property
    def peer(self) -> _Socket | None: ...


class SendWindow:
    __slots__ = ("_socket", "delivered_bytes", "in_flight_bytes", "plugged", "size_bytes")

    def __init__(self, sock: _Socket) -> None:
        self._socket = sock
        self.size_bytes = WINDOW_BYTES
        self.in_flight_bytes = 0
        self.delivered_bytes = 0
        self.plugged = False

    def plug(self, thread: Thread, fd: int) -> None:
        """Make the program's end unwritable, by writing junk that the tracer does not read.

        One byte is always unread, so that closing the tracer's end resets the connection. ``unplug`` has to read that
        byte to get at the junk, so a new one follows the junk.
        """
        with thread.process.borrowed(fd) as own_fd:
            os.write(own_fd, _JUNK)
            os.write(own_fd, b"!")
        self.plugged = True

    def unplug(self) -> None:
        if self.plugged and self._socket.end is not None:
            self._socket.end.recv(1 + len(_JUNK), DONT_WAIT)
        self.plugged = False


class ReceiveBuffer:
    __slots__ = ("_congested", "_socket", "capacity_bytes", "has_fin", "low_water_bytes", "unread")

    def __init__(self, sock: _Socket) -> None:
        self._socket = sock
        self.unread: deque[Segment] = deque()
        """Data and FIN that have arrived, and wait for room in the socket pair or for accept."""
        self.capacity_bytes = RECEIVE_BUFFER_BYTES
        self.low_water_bytes = 0
        self.has_fin = False
        """Whether the peer's FIN has been passed on to the program."""
        self._congested = False
        """The socket pair is full, so the tracer waits until it becomes writable."""

    def deliver(self) -> None:
        """Move arrived segments into the socket pair, where the program can read them, until it is full."""
        end = self._socket.end
        unread = self.unread
        congested = False
        if end is None or (self.low_water_bytes > 1 and self._below_low_water(end)):
            return
        while unread:
            segment = unread[0]
            if not isinstance(segment, bytes):  # FIN
                unread.popleft()
                end.shutdown(socket.SHUT_WR)
                self.has_fin = True
                continue
            flags = (_QUIETLY | OUT_OF_BAND) if type(segment) is Urgent else _QUIETLY
            try:
                sent_bytes = end.send(segment, flags)
                self.consume(segment, sent_bytes)
            except OSError as error:  # the pair is full, or the program has shut down reading
                if error.errno == errno.EOPNOTSUPP:  # this kernel's Unix sockets have no urgent data
                    unread[0] = segment[:]  # a slice of ``Urgent`` is plain bytes
                    continue
                congested = error.errno == errno.EAGAIN
                break
        if self._congested != congested:
            self._congested = congested
            self._socket.machine.scheduler.ready.modify(end.fileno(), select.EPOLLOUT if congested else 0)

    def _below_low_water(self, end: RawSocket) -> bool:
        """SO_RCVLOWAT: bytes enter an empty socket pair only when there are enough of them."""
        peer = self._socket.peer
        if self._congested or peer is None or peer.window.plugged or FIN in self.unread:
            return False  # no more bytes can come, so waiting for them would deadlock
        if has_unread_data(end):
            return False
        waiting_bytes = sum(len(segment) for segment in self.unread if isinstance(segment, bytes))
        return waiting_bytes < self.low_water_bytes

    def consume(self, segment: bytes, count: int) -> None:
        """Remove the first ``count`` bytes from ``unread``, which gives the sender room."""
        if count < len(segment):
            self.unread[0] = segment[count:]
        else:
            self.unread.popleft()
        peer = self._socket.peer
        if peer is not None:
            window = peer.window
            window.in_flight_bytes -= count
            window.delivered_bytes += count
            # As on Linux, a socket becomes writable again when a third of its buffer is free.
            if window.plugged and peer.state == OPEN and window.in_flight_bytes < window.size_bytes * 2 // 3:
                window.unplug()
