"""The wire format: frames of MessagePack, each after its length as a 32-bit little-endian number.

The side that connects sends a ``Hello``, and the other answers with a ``Hello`` or a ``Refusal``. Every later frame is a
list of messages. Nothing is unpickled: frames are decoded only into the types named here.
"""

import struct
from collections.abc import Sequence

import msgspec

from paxos_impl.messages import AnyMessage, Reply, Request

VERSION = 1
LENGTH = struct.Struct("<I")
HELLO_BYTES_MAX = 4096
REQUEST_BYTES_MAX = 1 << 18
"""The limit for a frame from a client."""
FRAME_BYTES_MAX = 1 << 21
"""The limit for a frame from a node."""
_BATCH_BYTES = 1 << 17
"""A longer frame holds only one message."""


class Hello(msgspec.Struct, frozen=True, tag="paxos-hello"):
    version: int
    cluster: str
    sender: int
    """A node's number, or a client's address."""
    members: str = ""
    """A digest of the addresses of all nodes. Only nodes send this field and the following ones."""
    incarnation: int = 0
    disk: str = ""
    rejoined: bool = False
    addresses: tuple[str, ...] = ()


class Refusal(msgspec.Struct, frozen=True, tag="paxos-refusal"):
    reason: str


_encode = msgspec.msgpack.Encoder().encode
decode_hello = msgspec.msgpack.Decoder(Hello | Refusal).decode
decode_messages = msgspec.msgpack.Decoder(list[AnyMessage]).decode
decode_requests = msgspec.msgpack.Decoder(list[Request]).decode
decode_replies = msgspec.msgpack.Decoder(list[Reply]).decode


def frame(content: Hello | Refusal | Sequence[AnyMessage]) -> bytes:
    """Encode a greeting as one frame, or messages as few frames as possible."""
    body = _encode(content)
    if len(body) > _BATCH_BYTES and isinstance(content, Sequence) and len(content) > 1:
        half = len(content) // 2
        return frame(content[:half]) + frame(content[half:])
    return LENGTH.pack(len(body)) + body


def by_target(outbox: Sequence[tuple[int, AnyMessage]]) -> dict[int, list[AnyMessage]]:
    grouped: dict[int, list[AnyMessage]] = {}
    for target, message in outbox:
        if target in grouped:
            grouped[target].append(message)
        else:
            grouped[target] = [message]
    return grouped
