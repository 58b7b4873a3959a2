"""The wire format of a ``SeqQueue``: frames of msgpack messages, with a header that names the sender and recipients.

Frame: ``source u32 | incarnation u32 | message count u16 | target count u16 | one u32 per target``, little endian, then
one msgpack array of messages. The network reads the header and nothing else.
"""

import struct
from collections.abc import Sequence
from functools import cache
from typing import Any

import msgspec

from paxos_impl.ipc.seq_queue import MAX_FRAME_BYTES

HEAD = struct.Struct("<IIHHI")
"""Source, incarnation, number of messages, number of targets, the first target."""
CONTROL_ADDRESS = 0xFFFF_FFFF
"""The harness's address. Its commands and reports are plain msgpack, not protocol messages."""
_encode = msgspec.msgpack.Encoder().encode
_decode_any = msgspec.msgpack.Decoder().decode
COUNTS = struct.Struct("<IIHH")
"""The header without its targets."""
TARGETS_AT = COUNTS.size


@cache
def _addresses(count: int) -> struct.Struct:
    return struct.Struct(f"<{count}I")


def encode_frames(source: int, incarnation: int, targets: Sequence[int], messages: Sequence[Any]) -> list[bytes]:
    """Encode the messages, in order, into as few frames as possible. A single message may exceed MAX_FRAME_BYTES."""
    body = _encode(messages)
    if len(body) > MAX_FRAME_BYTES and len(messages) > 1:
        half = len(messages) // 2
        first = encode_frames(source, incarnation, targets, messages[:half])
        return first + encode_frames(source, incarnation, targets, messages[half:])
    if len(targets) == 1:
        return [HEAD.pack(source, incarnation, len(messages), 1, targets[0]) + body]
    counts = COUNTS.pack(source, incarnation, len(messages), len(targets))
    return [counts + _addresses(len(targets)).pack(*targets) + body]


def targets_of(frame: bytes) -> tuple[int, ...]:
    *_, count = COUNTS.unpack_from(frame)
    return _addresses(count).unpack_from(frame, TARGETS_AT)


def decode_control(frame: bytes) -> list[Any]:
    *_, targets = COUNTS.unpack_from(frame)
    content: list[Any] = _decode_any(frame[TARGETS_AT + 4 * targets :])
    return content
