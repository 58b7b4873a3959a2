"""The wire format: frames of MessagePack, each after its length as a 32-bit little-endian number.

It is all encrypted, and first both sides authenticate (``tls.py``). Then the side that connects sends a ``Hello``, and the
other answers with a ``Hello`` or a ``Refusal``. Every later frame is a list of messages. Nothing is unpickled: frames are
decoded only into the types named here.
"""

import struct
from collections.abc import Callable, Sequence
from typing import Any

import msgspec

from paxos_impl.messages import AnyMessage, ChangeMembers, Message, Reply, Request

VERSION = 1
LENGTH = struct.Struct("<I")
HELLO_BYTES_MAX = 4096
REQUEST_BYTES_MAX = 1 << 18
"""The limit for a frame from a client."""
FRAME_BYTES_MAX = 1 << 21
"""The limit for a frame from a node."""
_BATCH_BYTES = 1 << 17
"""A longer frame holds only one message."""


class BadInput(OSError):
    """The other side does not follow the protocol."""


class LogPosition(Message, frozen=True, order=True, tag=100):
    """How far the sender's log is durable. It only grows, unless the directory is replaced by an old copy.

    A node pings its peers with it.
    """

    since: int
    """As in ``Marker``: it rises when the node notices itself that it has lost data."""
    offset: int


NO_POSITION = LogPosition(-1, -1)


class Sighting(msgspec.Struct, frozen=True):
    """How a node has last seen a peer."""

    disk: str
    incarnation: int
    start: str
    position: LogPosition


class Hello(msgspec.Struct, frozen=True, omit_defaults=True, tag="paxos-hello"):
    version: int
    cluster: str
    sender: int
    """A node's number, or a client's address."""
    members: str = ""
    """A digest of the addresses of the founders. Only nodes send this field and the following ones."""
    incarnation: int = 0
    disk: str = ""
    rejoined: bool = False
    addresses: tuple[str, ...] = ()
    """The roster. ``Identity`` explains most of the following fields."""
    origin: str | None = ""
    founding_disks: dict[str, str] = {}
    starts: dict[int, str] = {}
    position: LogPosition = NO_POSITION
    """Where the log ended when the node started."""
    has_moved: bool = False
    """The directory was last used with other addresses, and no peer has accepted it since."""
    class_names: tuple[str, ...] = ()
    """The state machine's name, and its former ones."""
    sighting: Sighting | None = None
    """The sender's sighting of the receiver."""
    adaptive: bool = False
    """Always true, because nodes of 0.12.0 read it."""
    founders: int = 0
    """With how many nodes the cluster was created."""
    code: str = ""
    """The digest of the state machine's code."""

    def identifies_cluster(self) -> bool:
        """Whether it names the directories of most founders, as that of every node which has ever led does."""
        return len(self.founding_disks) > self.founders / 2


class Refusal(msgspec.Struct, frozen=True, tag="paxos-refusal"):
    reason: str
    hello: Hello | None = None
    """Lets a refused peer check the reason."""


_encode = msgspec.msgpack.Encoder().encode
decode_hello = msgspec.msgpack.Decoder(Hello | Refusal).decode
decode_messages: Callable[[bytes], list[Any]] = msgspec.msgpack.Decoder(list[AnyMessage | LogPosition]).decode
decode_requests = msgspec.msgpack.Decoder(list[Request | ChangeMembers]).decode
decode_replies = msgspec.msgpack.Decoder(list[Reply]).decode


def frame(content: Hello | Refusal | Sequence[AnyMessage | LogPosition]) -> bytes:
    """Encode a greeting as one frame, or messages as few frames as possible."""
    body = _encode(content)
    if len(body) > _BATCH_BYTES and isinstance(content, Sequence) and len(content) > 1:
        half = len(content) // 2
        return frame(content[:half]) + frame(content[half:])
    return LENGTH.pack(len(body)) + body
