"""Mailbox: how an agent in a process of its own talks to the network. A queue of frames that no death can wedge.

Rules
* One socket pair for each agent and incarnation, made anew at every restart; nobody shares an end, so no lock exists that a
  killed process could keep.
* SOCK_SEQPACKET: a packet is sent in one call and arrives whole or not at all; the other end sees EOF when its peer dies.
* A kernel refuses packets above the socket's buffer, which may be small. A frame that is too long for one packet goes in
  pieces, and the receiver drops what it has of a frame whose sender died or gave up before the last piece.
* A dead peer that had unread input shows as ECONNRESET once, *before* what it had sent; reading goes on behind it.
* The frame is what the network loses, delays and copies, on the way to each of its targets by itself. Messages of one step to
  one target share a frame; targets that get the same messages share it too (a leader's Accepts are written once).

Frame: ``source u32 | incarnation u32 | messages u16 | targets u16 | target u32, once for each``, little endian, then one
msgpack array of messages. The network reads the head and nothing else.
"""

from __future__ import annotations

import queue
import select
import socket
import struct
import time
from collections import deque
from collections.abc import Sequence
from functools import cache
from itertools import pairwise
from multiprocessing import context, reduction
from typing import Any, NamedTuple

import msgspec

from paxos_impl.messages import FIRST_CLIENT_ADDRESS, AnyMessage, Request

SOCKET_BUFFER_BYTES = 4 << 20
"""Asked for; the kernel gives what its settings allow (``net.core.wmem_max``), 425,984 with common ones."""
KERNEL_BYTES = 32
"""Of the buffer, for itself: a packet must be so much shorter."""
MAX_FRAME_BYTES = 131_072
"""Frames with more than one message stay below."""
MAX_PACKET_BYTES = MAX_FRAME_BYTES + 4096
"""What is longer goes in pieces, also where the socket would take more: every receiver keeps a buffer for two of them."""
LONGEST_BYTES = 128 << 20
"""No longer frame can be sent. A full list of the longest values fits."""
WAITING_BYTES_MAX = 64 << 20
"""Of frames that wait in a process until the network has room."""
PIECE = struct.Struct("<IHH")
"""Before each piece: number of the frame, place of the piece, number of pieces."""
HEAD = struct.Struct("<IIHHI")
"""Source, incarnation, number of messages, number of targets, the first target."""
CONTROL_ADDRESS = 0xFFFF_FFFF
"""The host's overseer: gets reports, gives orders. Their content is plain msgpack, not messages."""


class SeqQueue:
    """A queue of bytes to and from one peer, with the interface of ``queue.Queue``.

    It may be handed to a child process started by fork, spawn or forkserver.
    """

    def __init__(self, sock: socket.socket) -> None:
        sock.setblocking(False)
        self._socket = sock
        room = sock.getsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF) - KERNEL_BYTES - PIECE.size
        self.packet_bytes = min(MAX_PACKET_BYTES, room // 2)
        """The longest packet that is a whole item; every longer one is a piece. Both ends have buffers of one size."""
        self.send_packet = sock.send
        """Sends an item of at most ``packet_bytes``, without waiting; raises the errors of the socket."""
        self._buffer = memoryview(bytearray(PIECE.size + 2 * self.packet_bytes))
        self._cut = 0
        """Number of the last item that was cut into pieces here."""
        self._begun = 0
        """Number of the item of which the other end has sent ``_pieces`` so far."""
        self._pieces: list[bytes] = []

    @classmethod
    def pair(cls) -> tuple[SeqQueue, SeqQueue]:
        """Two connected ends."""
        ends = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        for end in ends:
            end.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, SOCKET_BUFFER_BYTES)
        return cls(ends[0]), cls(ends[1])

    @classmethod
    def from_fd(cls, fd: int) -> SeqQueue:
        """Takes over the descriptor of one end."""
        return cls(socket.socket(fileno=fd))

    def __getstate__(self) -> Any:
        context.assert_spawning(self)
        return reduction.DupFd(self._socket.fileno())

    def __setstate__(self, duplicate: Any) -> None:
        self.__init__(socket.socket(fileno=duplicate.detach()))  # type: ignore[misc]

    def put(self, item: bytes, block: bool = True, timeout: float | None = None) -> None:
        """Send. Raises queue.Full if there is no room in time, EOFError if the peer is gone, ValueError if it is too long.

        An item that is longer than the socket's buffer has room only while the peer reads; what was sent of it is dropped there
        if ``put`` gives up."""
        if not item:
            raise ValueError("an empty frame would look like the end of the queue")
        try:
            self._send_packets(item, _deadline(block, timeout))
        except BlockingIOError:
            raise queue.Full from None
        except (BrokenPipeError, ConnectionResetError):
            raise EOFError("the other end of the mailbox is gone") from None

    def _send_packets(self, item: bytes, until: float | None) -> None:
        for packet in self.packets(item):
            while True:
                try:
                    self.send_packet(packet)
                    break
                except BlockingIOError:
                    if not self._wait(select.POLLOUT, until):
                        raise

    def packets(self, item: bytes) -> list[bytes]:
        """What is sent for an item, in order: the item itself if it fits, else pieces, each of them longer than any whole item.
        Raises ValueError if it is too long."""
        length, whole = len(item), self.packet_bytes
        if length <= whole:
            return [item]
        if length > LONGEST_BYTES:
            raise ValueError(f"a frame of {length} bytes is too long; at most {LONGEST_BYTES}")
        count = -(-length // (2 * whole))
        self._cut = (self._cut + 1) & 0xFFFF_FFFF
        cuts = [place * length // count for place in range(count + 1)]
        return [
            PIECE.pack(self._cut, place, count) + item[start:end] for place, (start, end) in enumerate(pairwise(cuts))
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
        """The fast way of ``get``: raises BlockingIOError if nothing whole is at hand, EOFError at the end."""
        # Into a buffer and out again: sock.recv(2 * MAX_PACKET_BYTES) would take several times as long.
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
        """Take the piece in the buffer; returns the item if that was its last. What an item lacks never comes later."""
        number, place, count = PIECE.unpack_from(self._buffer)
        if place == 0:
            self._begun, self._pieces = number, []
        if number != self._begun or place != len(self._pieces):
            return None
        self._pieces.append(bytes(self._buffer[PIECE.size : size]))
        if place + 1 < count:
            return None
        pieces, self._pieces = self._pieces, []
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
        """``until``: by time.monotonic(); None: without end."""
        poll = select.poll()
        poll.register(self._socket, event)
        return bool(poll.poll(None if until is None else max(0.0, (until - time.monotonic()) * 1000)))


def _deadline(block: bool, timeout: float | None) -> float | None:
    """By time.monotonic(); None: none."""
    if not block:
        return 0.0
    return None if timeout is None else time.monotonic() + timeout


_FROM_CONTROL = CONTROL_ADDRESS.to_bytes(4, "little")
_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(list[AnyMessage]).decode
_decode_any = msgspec.msgpack.Decoder().decode
_decode_parts = msgspec.msgpack.Decoder(list[msgspec.Raw]).decode
_decode_one = msgspec.msgpack.Decoder(AnyMessage).decode
_decode_name = msgspec.msgpack.Decoder(tuple[int, int]).decode

UNREADABLE = (msgspec.MsgspecError, RecursionError, ValueError, TypeError, OverflowError)
"""What is raised for a message that is damaged, of a wrong type or nested too deep. Older versions of msgspec raise the last
three, for example for text that is no UTF-8."""


class Unreadable(NamedTuple):
    """A message that is none."""

    problem: str
    asked_for: tuple[int, int] | None
    """(client, seq) if it is a request, so that it can be refused."""


_COUNTS = struct.Struct("<IIHH")
"""The head without its targets."""
_TARGETS_AT = _COUNTS.size


@cache
def _addresses(count: int) -> struct.Struct:
    """So many targets."""
    return struct.Struct(f"<{count}I")


def encode_frames(source: int, incarnation: int, targets: Sequence[int], messages: Sequence[Any]) -> list[bytes]:
    """As few frames as hold the messages, in order. One message alone may exceed MAX_FRAME_BYTES."""
    body = _encode(messages)
    if len(body) > MAX_FRAME_BYTES and len(messages) > 1:
        half = len(messages) // 2
        return encode_frames(source, incarnation, targets, messages[:half]) + encode_frames(
            source, incarnation, targets, messages[half:]
        )
    if len(targets) == 1:
        return [HEAD.pack(source, incarnation, len(messages), 1, targets[0]) + body]
    counts = _COUNTS.pack(source, incarnation, len(messages), len(targets))
    return [counts + _addresses(len(targets)).pack(*targets) + body]


def targets_of(frame: bytes) -> tuple[int, ...]:
    """Where the frame goes."""
    *_, count = _COUNTS.unpack_from(frame)
    return _addresses(count).unpack_from(frame, _TARGETS_AT)


def decode_frame(frame: bytes) -> tuple[int, int, list[AnyMessage]]:
    """(source, incarnation, messages)"""
    source, incarnation, _, targets = _COUNTS.unpack_from(frame)
    return source, incarnation, _decode(frame[_TARGETS_AT + 4 * targets :])


def decode_readable(frame: bytes) -> tuple[int, int, list[AnyMessage], list[Unreadable]]:
    """(source, incarnation, messages, what cannot be read), for a frame that ``decode_frame`` does not take.
    One message that is wrong spoils no other."""
    source, incarnation, _, targets = _COUNTS.unpack_from(frame)
    try:
        parts = _decode_parts(frame[_TARGETS_AT + 4 * targets :])
    except UNREADABLE as error:
        return source, incarnation, [], [Unreadable(str(error), None)]
    messages: list[AnyMessage] = []
    unreadable: list[Unreadable] = []
    for part in parts:
        try:
            messages.append(_decode_one(part))
        except UNREADABLE as error:
            unreadable.append(Unreadable(str(error), _asked_for(part)))
    return source, incarnation, messages, unreadable


def _asked_for(part: msgspec.Raw) -> tuple[int, int] | None:
    """(client, seq) of a request, whatever else is wrong with it."""
    try:
        tag, command = _decode_parts(part)
        is_request = _decode_any(tag) == Request.__struct_config__.tag
        return _decode_name(_encode(_decode_parts(command)[:2])) if is_request else None
    except UNREADABLE:
        return None


def is_order(frame: bytes) -> bool:
    """Whether the frame comes from the overseer."""
    return frame.startswith(_FROM_CONTROL)


def is_from_client(frame: bytes) -> bool:
    """Whether a client sent the frame."""
    return FIRST_CLIENT_ADDRESS <= int.from_bytes(frame[:4], "little") < CONTROL_ADDRESS


def decode_control(frame: bytes) -> list[Any]:
    """What a frame from or to the overseer says."""
    *_, targets = _COUNTS.unpack_from(frame)
    content: list[Any] = _decode_any(frame[_TARGETS_AT + 4 * targets :])
    return content


class Mailbox:
    """One endpoint of the network: an address and an incarnation on a queue."""

    def __init__(self, queue_: SeqQueue, address: int, incarnation: int) -> None:
        self.queue = queue_
        self.address = address
        self.incarnation = incarnation
        self.dropped = 0
        """Frames for which the network had no room, nor this process."""
        self._waiting: deque[bytes] = deque()
        """Packets for which the network has no room yet."""
        self._waiting_bytes = 0
        readable, writable, either = select.poll(), select.poll(), select.poll()
        readable.register(queue_, select.POLLIN)
        writable.register(queue_, select.POLLOUT)
        either.register(queue_, select.POLLIN | select.POLLOUT)
        self._poll, self._await_room, self._await_any = readable.poll, writable.poll, either.poll

    def send_all(self, outbox: Sequence[tuple[int, AnyMessage]]) -> None:
        """Send (target, message) pairs in as few frames as will do. What the network does not take at once waits here and
        leaves in its turn, while more is received; what has no room here either is lost, as on any network."""
        if len(outbox) == 1:
            target, message = outbox[0]
            self._send((target,), (message,))
            return
        by_target: dict[int, list[AnyMessage]] = {}
        for target, message in outbox:
            if target in by_target:
                by_target[target].append(message)
            else:
                by_target[target] = [message]
        groups: list[tuple[list[int], list[AnyMessage]]] = []
        for target, messages in by_target.items():
            if groups and groups[-1][1] == messages:
                groups[-1][0].append(target)
            else:
                groups.append(([target], messages))
        for targets, messages in groups:
            self._send(targets, messages)

    def _send(self, targets: Sequence[int], messages: Sequence[AnyMessage]) -> None:
        for frame in encode_frames(self.address, self.incarnation, targets, messages):
            if not self._waiting and len(frame) <= self.queue.packet_bytes:
                try:
                    self.queue.send_packet(frame)
                    continue
                except BlockingIOError:
                    pass
                except (BrokenPipeError, ConnectionResetError):
                    raise EOFError("the network is gone") from None
            if len(frame) > LONGEST_BYTES or (self._waiting and self._waiting_bytes + len(frame) > WAITING_BYTES_MAX):
                self.dropped += 1
                continue
            packets = self.queue.packets(frame)
            self._waiting.extend(packets)
            self._waiting_bytes += sum(map(len, packets))
            self._send_waiting()

    def _send_waiting(self) -> None:
        """As much as the network takes now. A frame that was begun is always ended."""
        waiting, send_packet = self._waiting, self.queue.send_packet
        try:
            while waiting:
                send_packet(waiting[0])
                self._waiting_bytes -= len(waiting.popleft())
        except BlockingIOError:
            pass
        except (BrokenPipeError, ConnectionResetError):
            raise EOFError("the network is gone") from None

    def _send_until_readable(self, until: float | None) -> None:
        """While packets wait: send them as there is room, until there is something to read. ``until``: by time.monotonic()."""
        while self._waiting:
            ready = self._await_any(None if until is None else max(0.0, (until - time.monotonic()) * 1000))
            if not ready:
                return
            if ready[0][1] & select.POLLOUT:
                self._send_waiting()
            if ready[0][1] & ~select.POLLOUT:
                return

    def report(self, *content: Any) -> None:
        """Tell the overseer; waits for room."""
        while self._waiting:
            self._await_room()
            self._send_waiting()
        for frame in encode_frames(self.address, self.incarnation, (CONTROL_ADDRESS,), content):
            self.queue.put(frame)

    def receive_all(self, limit: int, timeout_ms: float | None = 0) -> list[bytes]:
        """Up to ``limit`` frames that are at hand; waits ``timeout_ms`` for the first (None: without end). Raises EOFError when
        the network is gone."""
        # Asking whether there is another frame takes a fifth of the time that an exception takes to say there is none. After a
        # wait there is hardly ever more than one.
        poll = self._poll
        if self._waiting:
            until = None if timeout_ms is None else time.monotonic() + timeout_ms / 1000
            self._send_until_readable(until)
            timeout_ms = None if until is None else max(0.0, (until - time.monotonic()) * 1000)
        waited = not poll(0)
        frames: list[bytes] = []
        if waited and (timeout_ms == 0 or not poll(timeout_ms)):
            return frames
        receive = self.queue.receive
        try:
            frames.append(receive())
            while not waited and len(frames) < limit and poll(0):
                frames.append(receive())
        except BlockingIOError:
            pass
        except EOFError:
            if not frames:
                raise
        return frames
