"""Mailbox: the queue of frames that connects an agent's process to the network.

Rules
* Each incarnation gets a new socket pair. No end is shared, so there is no lock that a killed process could leave held.
* The network loses, delays and duplicates whole frames, independently for each target. One step's messages to a target
  share a frame, and so do targets that get the same messages (a leader's Accepts are written once).
"""

import select
import time
from collections import deque
from collections.abc import Sequence
from itertools import groupby
from typing import Any, NamedTuple

import msgspec

from paxos_impl.ipc.frames import CONTROL_ADDRESS, COUNTS, TARGETS_AT, encode_frames
from paxos_impl.ipc.seq_queue import LONGEST_BYTES, SeqQueue
from paxos_impl.messages import FIRST_CLIENT_ADDRESS, AnyMessage, Request

WAITING_BYTES_MAX = 64 << 20
"""The limit for the frames that a process buffers while the network is full."""


_ADDRESS_BYTES = 4
"""A frame begins with the address of its source; ``paxos_impl/ipc/frames.py`` has the layout."""
_FROM_CONTROL = CONTROL_ADDRESS.to_bytes(_ADDRESS_BYTES, "little")
_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(list[AnyMessage]).decode
_decode_any = msgspec.msgpack.Decoder().decode
_decode_parts = msgspec.msgpack.Decoder(list[msgspec.Raw]).decode
_decode_one = msgspec.msgpack.Decoder(AnyMessage).decode
_decode_request_id = msgspec.msgpack.Decoder(tuple[int, int]).decode

UNREADABLE = (msgspec.MsgspecError, RecursionError, ValueError, TypeError, OverflowError)
"""Raised for a damaged, mistyped or too deeply nested message. Older versions of msgspec raise the last three."""


class Unreadable(NamedTuple):
    """A message that could not be decoded."""

    problem: str
    asked_for: tuple[int, int] | None
    """(client, seq) if it is a request, so that it can be refused."""


def decode_frame(frame: bytes) -> tuple[int, int, list[AnyMessage]]:
    """Returns (source, incarnation, messages)."""
    source, incarnation, _, targets = COUNTS.unpack_from(frame)
    return source, incarnation, _decode(frame[TARGETS_AT + _ADDRESS_BYTES * targets :])


def decode_readable(frame: bytes) -> tuple[int, int, list[AnyMessage], list[Unreadable]]:
    """(source, incarnation, messages, undecodable messages) of a frame that ``decode_frame`` rejects."""
    source, incarnation, _, targets = COUNTS.unpack_from(frame)
    try:
        parts = _decode_parts(frame[TARGETS_AT + _ADDRESS_BYTES * targets :])
    except UNREADABLE as error:
        return source, incarnation, [], [Unreadable(str(error), None)]
    messages: list[AnyMessage] = []
    unreadable: list[Unreadable] = []
    for part in parts:
        try:
            messages.append(_decode_one(part))
        except UNREADABLE as error:
            unreadable.append(Unreadable(str(error), _request_id(part)))
    return source, incarnation, messages, unreadable


def _request_id(part: msgspec.Raw) -> tuple[int, int] | None:
    """(client, seq) of an otherwise undecodable request."""
    try:
        tag, command = _decode_parts(part)
        is_request = _decode_any(tag) == Request.__struct_config__.tag
        if not is_request:
            return None
        client, seq, *_ = _decode_parts(command)
        return _decode_request_id(_encode([client, seq]))
    except UNREADABLE:
        return None


def is_control(frame: bytes) -> bool:
    return frame.startswith(_FROM_CONTROL)


def is_from_client(frame: bytes) -> bool:
    return FIRST_CLIENT_ADDRESS <= int.from_bytes(frame[:_ADDRESS_BYTES], "little") < CONTROL_ADDRESS


def by_target(outbox: Sequence[tuple[int, AnyMessage]]) -> dict[int, list[AnyMessage]]:
    grouped: dict[int, list[AnyMessage]] = {}
    for target, message in outbox:
        if target in grouped:
            grouped[target].append(message)
        else:
            grouped[target] = [message]
    return grouped


def _remaining_ms(until: float | None) -> float | None:
    """The timeout of a poll that ends at this ``time.monotonic()``. None means never."""
    if until is None:
        return None
    return max(0.0, (until - time.monotonic()) * 1000)


class Mailbox:
    """One endpoint of the network: an address and an incarnation on a queue."""

    def __init__(self, queue_: SeqQueue, address: int, incarnation: int) -> None:
        self.queue = queue_
        self.address = address
        self.incarnation = incarnation
        self.dropped = 0
        """Frames dropped because both the network and this buffer were full."""
        self._waiting: deque[bytes] = deque()
        """Packets that wait for space in the network."""
        self._waiting_bytes = 0
        readable = select.poll()
        writable = select.poll()
        either = select.poll()
        readable.register(queue_, select.POLLIN)
        writable.register(queue_, select.POLLOUT)
        either.register(queue_, select.POLLIN | select.POLLOUT)
        self._poll = readable.poll
        self._await_room = writable.poll
        self._await_any = either.poll

    def send_all(self, outbox: Sequence[tuple[int, AnyMessage]]) -> None:
        """Send (target, message) pairs in as few frames as possible.

        What the network cannot take now is buffered, or dropped if the buffer is full.
        """
        if len(outbox) == 1:
            target, message = outbox[0]
            self._send((target,), (message,))
            return
        grouped = by_target(outbox)
        for messages, targets in groupby(grouped, key=grouped.__getitem__):  # neighbours with equal messages
            self._send(list(targets), messages)

    def _send(self, targets: Sequence[int], messages: Sequence[AnyMessage]) -> None:
        for frame in encode_frames(self.address, self.incarnation, targets, messages):
            if not self._waiting and len(frame) <= self.queue.packet_bytes:
                try:
                    self.queue.send_packet(frame)
                    continue
                except BlockingIOError:
                    pass
                except BrokenPipeError, ConnectionResetError:
                    raise EOFError("the network is gone") from None
            if len(frame) > LONGEST_BYTES or (self._waiting and self._waiting_bytes + len(frame) > WAITING_BYTES_MAX):
                self.dropped += 1
                continue
            packets = self.queue.packets(frame)
            self._waiting.extend(packets)
            self._waiting_bytes += sum(map(len, packets))
            self._send_waiting()

    def _send_waiting(self) -> None:
        """Send as many buffered packets as the network takes now. A partly sent frame is never dropped."""
        waiting, send_packet = self._waiting, self.queue.send_packet
        try:
            while waiting:
                send_packet(waiting[0])
                self._waiting_bytes -= len(waiting.popleft())
        except BlockingIOError:
            pass
        except BrokenPipeError, ConnectionResetError:
            raise EOFError("the network is gone") from None

    def _send_until_readable(self, until: float | None) -> None:
        """Send buffered packets until there is something to read, or until the ``time.monotonic()`` deadline."""
        while self._waiting:
            ready = self._await_any(_remaining_ms(until))
            if not ready:
                return
            _, events = ready[0]
            if events & select.POLLOUT:
                self._send_waiting()
            if events & ~select.POLLOUT:
                return

    def has_unsent(self) -> bool:
        return bool(self._waiting)

    def report(self, *content: Any) -> None:
        """Send a message to the supervisor, blocking if necessary."""
        while self._waiting:
            self._await_room()
            self._send_waiting()
        for frame in encode_frames(self.address, self.incarnation, (CONTROL_ADDRESS,), content):
            self.queue.put(frame)

    def receive_all(self, limit: int, timeout_ms: float | None = 0) -> list[bytes]:
        """Up to ``limit`` frames, waiting ``timeout_ms`` (None: forever). Raises EOFError if the network is gone."""
        # Polling is five times as fast as catching BlockingIOError. After a wait there is rarely more than one frame.
        poll = self._poll
        if self._waiting:
            until = None if timeout_ms is None else time.monotonic() + timeout_ms / 1000
            self._send_until_readable(until)
            timeout_ms = _remaining_ms(until)
        must_wait = not poll(0)
        frames: list[bytes] = []
        if must_wait and (timeout_ms == 0 or not poll(timeout_ms)):
            return frames
        receive = self.queue.receive
        try:
            frames.append(receive())
            while not must_wait and len(frames) < limit and poll(0):
                frames.append(receive())
        except BlockingIOError:
            pass
        except EOFError:
            if not frames:
                raise
        return frames
