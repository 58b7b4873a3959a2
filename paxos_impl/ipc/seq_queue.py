"""A queue between two processes that keeps working correctly if either of them dies.

``multiprocessing.Queue`` will not do, because a process that is killed or paused while it holds the queue's lock blocks
every other user of that queue.

Rules
* SOCK_SEQPACKET: a packet is sent in one call and arrives whole or not at all;
  the other end sees EOF when its peer dies.
* A kernel refuses packets above the socket's buffer, which may be small. A frame that is too long for one packet is
  sent in pieces, and the receiver drops an incomplete frame whose sender died or gave up before the last piece.
* If the peer died with unread input, recv fails once with ECONNRESET *before* returning the peer's last packets,
  so we retry.
"""

import math
import queue
import select
import socket
import struct
import time
from itertools import pairwise
from multiprocessing import context, reduction
from typing import Any, Self

SOCKET_BUFFER_BYTES = 4 << 20
"""The requested size. The kernel limits it to ``net.core.wmem_max``, which commonly gives 425,984."""
KERNEL_BYTES = 32
"""The kernel's overhead per packet. A packet must be at least this much smaller than the socket buffer."""
MAX_FRAME_BYTES = 131_072
"""The limit for frames with more than one message."""
MAX_PACKET_BYTES = MAX_FRAME_BYTES + 4096
"""Longer items are split even if the socket would take them.

Every receiver keeps a buffer of twice this size.
"""
LONGEST_BYTES = 128 << 20
"""The maximum frame size. It is enough for a message that carries a maximum-length list of maximum-size values."""
PIECE = struct.Struct("<IHH")
"""The header of a piece: item number, piece index, number of pieces."""


class SeqQueue:
    """A two-way queue of bytes with the interface of ``queue.Queue``. It can be passed to any kind of child process."""

    def __init__(self, sock: socket.socket) -> None:
        sock.setblocking(False)
        self._socket = sock
        space = sock.getsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF) - KERNEL_BYTES - PIECE.size
        self.packet_bytes = min(MAX_PACKET_BYTES, space // 2)
        """Packets up to this size are whole items; longer ones are pieces of a split item.

        Both ends compute the same value.
        """
        self.send_packet = sock.send
        """Sends an item of at most ``packet_bytes``, without waiting; raises the errors of the socket."""
        self._buffer = memoryview(bytearray(PIECE.size + 2 * self.packet_bytes))
        self._split_number = 0
        """The number of the last item that this end split."""
        self._joining_number = 0
        """The number of the item being reassembled in ``_pieces``."""
        self._pieces: list[bytes] = []

    @classmethod
    def pair(cls) -> tuple[Self, Self]:
        ends = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        for end in ends:
            end.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, SOCKET_BUFFER_BYTES)
        return cls(ends[0]), cls(ends[1])

    @classmethod
    def from_fd(cls, fd: int) -> Self:
        """Takes over the descriptor of one end."""
        return cls(socket.socket(fileno=fd))

    def __getstate__(self) -> Any:
        context.assert_spawning(self)
        return reduction.DupFd(self._socket.fileno())

    def __setstate__(self, duplicate: Any) -> None:
        self.__init__(socket.socket(fileno=duplicate.detach()))  # type: ignore[misc]

    def put(self, item: bytes, block: bool = True, timeout: float | None = None) -> None:
        """Send an item.

        Raises queue.Full on timeout, EOFError if the peer is gone, and ValueError if the item is too long.

        An item that exceeds the socket's buffer can be sent only while the peer reads. If ``put`` times out, the peer
        drops the part that it has received.
        """
        if not item:
            raise ValueError("an empty frame would look like the end of the queue")
        until = _deadline(block, timeout)
        for packet in self.packets(item):
            while True:
                try:
                    self.send_packet(packet)
                    break
                except BlockingIOError:
                    if not self._wait(select.POLLOUT, until):
                        raise queue.Full from None
                except BrokenPipeError, ConnectionResetError:
                    raise EOFError("the other end of the mailbox is gone") from None

    def packets(self, item: bytes) -> list[bytes]:
        """Split an item into packets. Raises ValueError if it is too long.

        Whole items have no header, so the receiver recognizes a piece only by its size, which exceeds ``packet_bytes``.
        Cutting the item evenly into the fewest pieces of at most twice that size ensures this.
        """
        length = len(item)
        whole = self.packet_bytes
        if length <= whole:
            return [item]
        if length > LONGEST_BYTES:
            raise ValueError(f"a frame of {length} bytes is too long; at most {LONGEST_BYTES}")
        count = math.ceil(length / (2 * whole))
        self._split_number = (self._split_number + 1) & 0xFFFF_FFFF
        cuts = [index * length // count for index in range(count + 1)]
        return [
            PIECE.pack(self._split_number, index, count) + item[start:end]
            for index, (start, end) in enumerate(pairwise(cuts))
        ]

    def get(self, block: bool = True, timeout: float | None = None) -> bytes:
        """Receive. Raises queue.Empty if nothing came in time, EOFError when all was read and the peer is gone."""
        until = _deadline(block, timeout)
        while True:
            try:
                return self.receive()
            except BlockingIOError:
                if not self._wait(select.POLLIN, until):
                    raise queue.Empty from None

    def receive(self) -> bytes:
        """A fast ``get``: raises BlockingIOError if no complete item is available, and EOFError at the end."""
        # Copy through a buffer, because sock.recv(2 * MAX_PACKET_BYTES) would take several times as long.
        while True:
            try:
                size = self._socket.recv_into(self._buffer)
            except ConnectionResetError:
                continue
            if not size:
                raise EOFError("the other end of the mailbox is gone")
            if size <= self.packet_bytes:
                return bytes(self._buffer[:size])
            item = self._join(size)
            if item is not None:
                return item

    def _join(self, size: int) -> bytes | None:
        """Store the piece just received, and return the item if it is now complete.

        An item with a missing piece is dropped.
        """
        number, index, count = PIECE.unpack_from(self._buffer)
        if index == 0:
            self._joining_number = number
            self._pieces = []
        if number != self._joining_number or index != len(self._pieces):
            return None
        self._pieces.append(bytes(self._buffer[PIECE.size : size]))
        if index + 1 < count:
            return None
        pieces = self._pieces
        self._pieces = []
        return b"".join(pieces)

    def put_nowait(self, item: bytes) -> None:
        self.put(item, block=False)

    def get_nowait(self) -> bytes:
        return self.get(block=False)

    def empty(self) -> bool:
        return not self._wait(select.POLLIN, _deadline(False, None))

    def fileno(self) -> int:
        return self._socket.fileno()

    def close(self) -> None:
        self._socket.close()

    def _wait(self, event: int, until: float | None) -> bool:
        """Return whether the poll ``event`` occurs before ``until``.

        That is a ``time.monotonic()`` deadline (None: wait forever).
        """
        poll = select.poll()
        poll.register(self._socket, event)
        return bool(poll.poll(None if until is None else max(0.0, (until - time.monotonic()) * 1000)))


def _deadline(block: bool, timeout: float | None) -> float | None:
    if not block:
        return 0.0
    return None if timeout is None else time.monotonic() + timeout
