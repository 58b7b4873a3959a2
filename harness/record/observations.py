"""What an observed replay records: messages, file operations, the copies of some values, and what nodes wait for.

Times are on the record's clock. ``number`` counts the observations, so it names the same one in every exact replay.
The file is temporary; only the explanation that is made from it is kept. Previews are masked. Contents are not, because
they could not be decoded then, so whoever shows one must mask it with the secrets that are recorded here.
"""

import struct
from collections.abc import Iterator
from enum import IntEnum
from pathlib import Path
from typing import Literal, NamedTuple

import msgspec

FILE = Path("trace", "observations.bin")
DISK_AT_START = Path("trace", "disk-at-start")
MAX_CONTENT_BYTES = 1 << 16
_LENGTH = struct.Struct("<I")


class Moment(NamedTuple):
    node: str
    time_ns: int


class Watch(NamedTuple):
    """What a replay is asked to observe, besides all messages and file operations."""

    values: tuple[str, ...] = ()
    """The values to follow."""
    moments: tuple[Moment, ...] = ()
    """When to record what a node waits for."""
    disk: Moment | None = None
    """Keep that node's disk as it was at its last start before that time."""
    stacks: tuple[int, ...] = ()
    """The numbers of the observations at which to take stacks. The replay ends after the last."""
    until_ns: int | None = None
    """When the replay may end, without a verdict."""
    receipts: bool = False
    """Also observe when each message is read, and by which process."""
    pipes: bool = False
    """With ``receipts``: also observe pipes and Unix sockets."""


class Observation(msgspec.Struct, kw_only=True, tag=True, omit_defaults=True):
    number: int = 0
    time_ns: int = 0
    node: str = ""
    has_stack: bool = False
    """Whether a thread was inside the call at that time, so that a replay can take its stack."""


class Lifecycle(Observation):
    event: Literal["start", "end"]
    code: int = 0
    """The exit code, or minus the signal's number."""


class Message(Observation):
    """The bytes of one send."""

    peer: str
    """Empty for a pipe or a Unix socket."""
    connection: int
    """Equal for both directions of a TCP connection; 0 for UDP."""
    size: int
    preview: bytes
    values: tuple[str, ...] = ()
    """The followed values that it contains."""
    content: bytes = b""
    """All of its bytes, unless there are too many."""
    arrived_ns: int | None = None
    """When its last byte reached a socket of the peer. The reader fills this in."""
    pid: int = 0
    """The sending process; 0 if it is unknown."""
    queued_for_ns: int = 0
    """How long before this write to a pipe its thread was woken, as a Queue's feeder is by ``put``."""
    thread: int = 0
    """The sending thread; 0 if it is unknown."""
    is_reverse: bool = False
    """Differs for the two directions of a connection, whose ends may be on one node."""


class ServiceRequest(Observation):
    """An application is about to send a request to another service."""

    serial: int
    name: str
    peer: str
    thread: int
    caller: tuple[int, int] | None
    """The process and the sequence number of its operation in the history. None for background work."""


class Print(Observation):
    """A write that ends one line of the node's log. That line has the same time."""


class Arrival(Observation):
    message: int


class Receipt(Observation):
    """A process reads a message."""

    message: int
    pid: int
    thread: int = 0


Operation = Literal["write", "sync", "truncate", "create", "remove", "rename", "read"]


class FileCall(Observation):
    operation: Operation
    path: str
    """Relative to the node's folder. Empty for a sync of the whole disk."""
    new_path: str = ""
    offset: int = 0
    size: int = 0
    """The bytes written or read; for a truncation, the new size."""
    asked: int = 0
    """The bytes that the program asked to write or read."""
    file_size: int = 0
    """The size of the file before the call."""
    preview: bytes = b""
    values: tuple[str, ...] = ()
    content: bytes = b""
    """All of its bytes, unless there are too many, or they are whole blocks or a part of a secret file."""
    is_mapped: bool = False
    """It was written through a mapping, at some time before this observation."""
    ended_ns: int | None = None
    """For a sync; None if it never ended. The reader fills in this and ``has_failed``."""
    has_failed: bool = False


class SyncEnd(Observation):
    sync: int
    has_failed: bool = False
    words: tuple[str, ...] = ()
    """If it has failed: the words in the unsynced data that look like a workload's values."""


class FailedCall(Observation):
    """A call other than a sync has failed for lack of space or with an I/O error."""

    call: str
    path: str
    error: str
    offset: int = 0
    size: int = 0
    """For a write: how many bytes it should have written at ``offset``."""
    words: tuple[str, ...] = ()
    """As for ``SyncEnd``."""


class FileUndone(Observation):
    """A fault has changed a file. A path is empty if the file had no name before, or has none now."""

    cause: Literal["power", "wipe"]
    path: str
    new_path: str
    size: int
    new_size: int
    undone: tuple[tuple[int, int], ...] = ()
    """The offset and length of each unsynced write whose bytes differ now."""
    kept: tuple[tuple[int, int], ...] = ()


class FileCorrupted(Observation):
    """A fault has changed synced bytes."""

    path: str
    damage: Literal["bit", "truncated", "misdirected"]
    offset: int
    size: int


class Secrets(Observation):
    """Secrets that the replay has found in files and messages: value -> name."""

    names: dict[bytes, bytes]


class Copy(IntEnum):
    """The state of the best copy of a value on a node's disk."""

    ABSENT = 0
    FAILED = 1
    """It lies in a page whose sync has failed. Later syncs skip that page."""
    UNSYNCED = 2
    UNNAMED = 3
    """It is synced, but a power cut could undo the file's name."""
    SYNCED = 4


class CopyChange(Observation):
    value: str
    state: Copy
    path: str
    """The file of that copy, or of the last one if it is absent now."""
    cause: int | Literal["power", "wipe", "corruption", "eviction"]
    """The number of a ``FileCall``, or what the harness did."""


class PendingCall(msgspec.Struct):
    thread: int
    call: str
    age_ns: int
    has_timeout: bool
    target: str = ""


class Connection(msgspec.Struct):
    peer: str
    port: int
    trouble: Literal["connecting", "retransmitting", "unread", "unaccepted", "half-open"]
    age_ns: int


class Waits(Observation):
    is_running: bool
    calls: tuple[PendingCall, ...] = ()
    connections: tuple[Connection, ...] = ()
    """Only those that are in trouble."""


Observed = (
    Lifecycle | Message | Arrival | FileCall | SyncEnd | FailedCall | FileUndone | FileCorrupted | CopyChange | Waits
    | Secrets | ServiceRequest | Receipt | Print
)  # fmt: skip


class ObservationWriter:
    def __init__(self, directory: Path) -> None:
        self._file = (directory / FILE).open("wb", buffering=0)  # a forked process must not flush a buffer again
        (directory / FILE).chmod(0o600)
        self._encoder = msgspec.msgpack.Encoder()

    def write(self, observation: Observation) -> None:
        data = self._encoder.encode(observation)
        self._file.write(_LENGTH.pack(len(data)) + data)


def read_observations(directory: Path) -> Iterator[Observed]:
    decoder = msgspec.msgpack.Decoder(Observed)
    with (directory / FILE).open("rb") as file:
        while header := file.read(_LENGTH.size):
            (length,) = _LENGTH.unpack(header)
            yield decoder.decode(file.read(length))
