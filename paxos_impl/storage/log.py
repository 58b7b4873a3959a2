"""The write-ahead log: what an agent must still know after a crash.

Rules
-----
* **Write before sending**: whatever a message relies on is in the log before the message. The send barrier
  (``gate.py``) holds the message back until the log is durable that far.
* **Record** = magic, length, checksum, its own offset, and the offset that was known to be durable when it was
  appended. Offsets count over all segments and never restart, so an old record in the wrong place is not mistaken for a
  good one.
* **Torn tail or corruption**: a bad record *below* the largest offset known to be durable is corruption, and the agent
  stops. Above it the record was never synced: the log is truncated there, and the truncation is synced before anything
  is sent or written at that offset.
* **A failed sync is never retried**: its bytes count as lost, and the agent stops.
* **Bounded**: a checkpoint (everything the agent must know) replaces the segments before it. Its content is synced
  before it gets its name, and the name is synced before the old segments are removed. A large checkpoint is written in
  pieces, one per sync of the log, so that no piece delays the log for long.

Files: ``checkpoint-N`` and the segments ``log-N``, ``log-N+1``, …; ``checkpoint-N`` replaces every segment below ``N``.
A segment may end in zeros, which have no offsets (``process/files.py`` says why).

Source: Paxos Made Live, section 5.1 (disk corruption) and 5.5 (snapshots); The Part-Time Parliament, section 2.2
(ledger).
"""

import functools
import re
import struct
import zlib
from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import accumulate

import msgspec

from paxos_impl.messages import NO_BALLOT, Ballot, Value, wire_bytes
from paxos_impl.storage.files import Files
from paxos_impl.storage.msgpack_headers import array_header, bytes_header

MAGIC = b"PxL\x01"
_MAGIC_PATTERN = re.compile(re.escape(MAGIC))
_HEAD = struct.Struct("<4sIIQQ")
"""A record's head: ``_START``, then ``_OFFSETS``."""
_START = struct.Struct("<4sII")
"""Magic, length of the payload, and the checksum of offsets and payload."""
_OFFSETS = struct.Struct("<QQ")
"""The record's own offset, and the offset that was durable when it was appended."""
_NO_OFFSETS = _OFFSETS.pack(0, 0)
"""A checkpoint is alone in its file, and says nothing about what is durable."""
HEAD_BYTES = _HEAD.size
LARGE_BYTES = 1 << 18
"""Longer checkpoints are written in pieces."""
PIECE_BYTES = 1 << 18


class Record(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Base of all records."""


class RoundRecord(Record, frozen=True, tag=1):
    """The round of the next Prepare (lastTried): the only thing that a proposer must not forget."""

    round: int


class PromiseRecord(Record, frozen=True, tag=2):
    """The promised ballot (nextBal in The Part-Time Parliament)."""

    ballot: Ballot


class VoteRecord(Record, frozen=True, tag=3):
    """A vote (prevVote). Every slot <= ``commit`` is chosen, and the value this log holds for it is the chosen one."""

    ballot: Ballot
    slot: int
    value: Value
    commit: int


class ChosenRecord(Record, frozen=True, tag=4):
    """The chosen value of a slot in which this agent voted for something else, or not at all."""

    slot: int
    value: Value


class CommitRecord(Record, frozen=True, tag=6):
    """A commit index that cannot wait for the next VoteRecord. It follows a change of members, or a journal's batch."""

    commit: int


class Checkpoint(Record, frozen=True, tag=5):
    """Everything an agent must know. It replaces the segments before it."""

    slot: int
    """``state`` covers slots up to this; 0 and empty for agents without a state machine."""
    state: bytes
    promised: Ballot
    round: int
    floor: int
    """Values of slots up to this are not kept here."""
    votes: tuple[tuple[int, Ballot, Value], ...]
    chosen: tuple[tuple[int, Value], ...]
    """As in ChosenRecord, for slots that ``state`` does not cover."""
    commit: int
    offset: int
    """Where the first segment after this checkpoint begins, in bytes over all segments."""


CHECKPOINT_TAG = 5
EMPTY_CHECKPOINT = Checkpoint(
    slot=0, state=b"", promised=NO_BALLOT, round=0, floor=0, votes=(), chosen=(), commit=0, offset=0
)

AnyRecord = RoundRecord | PromiseRecord | VoteRecord | ChosenRecord | CommitRecord | Checkpoint
_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(AnyRecord).decode


class StorageFault(Exception):
    """The agent's disk failed, so it must stop. The message names the file and the remedy."""


class LogCorrupted(StorageFault):
    """A record that was durable is damaged. Continuing would lose acknowledged data."""


class Log:
    """Segments and checkpoints of one agent, stored through the ``Files`` interface.

    ``end``: offset after the last record appended. ``durable``: everything before it survives a power cut.
    """

    def __init__(self, files: Files) -> None:
        self.files = files
        self.end = 0
        self.durable = 0
        self.checkpoint = EMPTY_CHECKPOINT
        self.checkpoint_steps: list[str] = []
        """The steps that remain of the checkpoint being written; see ``checkpoint_order``."""
        self._segment = 0
        """The number of the segment to which records are appended."""
        self.pending: list[bytes] = []
        """Records that were not handed to the operating system yet."""
        self._unsynced: dict[str, None] = {}
        """The files that the next sync must cover, as an ordered set."""
        self._directory_unsynced = False
        self._cut_unsynced = False
        """A tail was truncated, in this recovery or an interrupted one, and is not synced yet.

        A power cut could undo that, and the old bytes would then follow the new ones.
        """
        self._covered: int | None = None
        """The offset that the running sync makes durable; None if no sync is running."""
        self._started_step: str | None = None
        """The checkpoint step that the running sync completes."""
        self._next_checkpoint = EMPTY_CHECKPOINT
        self._pieces: Iterator[bytes] | None = None
        """The unwritten remainder of a large checkpoint."""
        self.on_failed_checkpoint: Callable[[int, str], None] = lambda slot, problem: None
        """Called with the slot and the reason when a checkpoint fails."""

    # -- appending --------------------------------------------------------------------------------------------------

    def append(self, record: AnyRecord) -> None:
        """Add a record. It reaches the operating system with the next ``flush``."""
        durable = self.durable if self.durable > 0 else 0  # an empty log begins at -1: see ``durable_after_recovery``
        data = self.frame(record, self.end, durable)
        self.pending.append(data)
        self.end += len(data)

    def frame(self, record: AnyRecord, offset: int, durable: int) -> bytes:
        """The bytes of a record in the file. ``durable`` tells a later recovery what must not be missing."""
        payload = _encode(record)
        body = _OFFSETS.pack(offset, durable) + payload
        return _START.pack(MAGIC, len(payload), zlib.crc32(body)) + body

    def flush(self) -> bool:
        """Write the appended records.

        Returns False if there are none or a truncation is unsynced. Raises StorageFault.
        """
        if not self.pending or not self.cut_is_durable():
            return False
        name = segment_name(self._segment)
        try:
            self.files.append(name, b"".join(self.pending) if len(self.pending) > 1 else self.pending[0])
        except OSError as error:
            self.on_failed_append(name, error)
        self.pending.clear()
        self._unsynced[name] = None
        return True

    def cut_is_durable(self) -> bool:
        """Nothing is written after a truncation until it is synced.

        Otherwise a power cut could restore the old bytes after it.
        """
        return not self._cut_unsynced

    def on_failed_append(self, name: str, error: OSError) -> None:
        """Stop if a record cannot be written. No message that relies on it has been sent."""
        raise StorageFault(
            f"cannot append to {name}: {error}; free space or repair the disk, then restart the agent"
        ) from error

    # -- syncing ----------------------------------------------------------------------------------------------------

    @property
    def wants_sync(self) -> bool:
        if self._unsynced or self._directory_unsynced or self.checkpoint_steps:
            return self._covered is None
        return False

    def sync_names(self) -> None:
        """A file next to the log was created or renamed, so the next sync must cover the directory too."""
        self._directory_unsynced = True

    @property
    def syncing(self) -> bool:
        return self._covered is not None

    def begin_sync(self) -> None:
        """Begin to make everything appended so far durable. One sync covers all waiting records (group commit)."""
        self._covered = self.end_of_sync()
        try:
            for name in self._unsynced:
                self.files.sync(name)
            if self._directory_unsynced:
                self.files.sync_directory()
            if self.checkpoint_steps or self._started_step:
                self._begin_checkpoint_step()
        except OSError as error:
            self.on_failed_sync(error)
        self._unsynced.clear()
        self._directory_unsynced = False

    def end_of_sync(self) -> int:
        """A sync covers what was written before it began, not what was appended meanwhile."""
        return self.end - sum(map(len, self.pending)) if self.pending else self.end

    def end_sync(self) -> int | None:
        """The sync has finished. Returns the slot of a checkpoint that has just become durable, else None."""
        assert self._covered is not None
        if self._covered > self.durable:
            self.durable = self._covered
        self._covered = None
        self._cut_unsynced = False
        return None if self._started_step is None else self._end_checkpoint_step()

    def on_failed_sync(self, error: OSError) -> None:
        """What the sync covered is lost: the kernel may have dropped the pages, so a retry could falsely succeed."""
        self._covered = None
        raise StorageFault(
            f"sync failed: {error}; what it covered counts as lost; replace the disk, then restart the agent"
        ) from error

    # -- checkpoints ------------------------------------------------------------------------------------------------

    @property
    def checkpointing(self) -> bool:
        """No checkpoint may begin now: one is being written, or records wait until a truncation is synced."""
        return bool(self.checkpoint_steps) or not self.cut_is_durable()

    @property
    def _temporary(self) -> str:
        return checkpoint_name(self._segment) + ".tmp"

    def checkpoint_order(self) -> list[str]:
        """Sync the content, then the name, then remove the old files."""
        return ["sync_content", "rename", "sync_name", "cut"]

    def start_checkpoint(self, checkpoint: Checkpoint) -> None:
        """Begin a new segment and write the checkpoint that replaces the segments before it.

        If the checkpoint cannot be written, the old segments stay and the next snapshot tries again (Paxos Made Live,
        section 5.5: a failed snapshot is tolerated).
        """
        assert not self.checkpointing
        self.flush()
        name = segment_name(self._segment + 1)
        try:
            self.files.create(name)
        except OSError as error:
            self.on_failed_checkpoint(checkpoint.slot, str(error))
            return
        self._segment += 1
        self._unsynced[name] = None
        self._directory_unsynced = True
        self._next_checkpoint = msgspec.structs.replace(checkpoint, offset=self.end)
        try:
            self.files.create(self._temporary)
            if is_large(checkpoint):
                self._pieces = frame_in_pieces(self._next_checkpoint)
                self.checkpoint_steps = ["sync_pieces"]
            else:
                self.files.append(self._temporary, self.frame(self._next_checkpoint, 0, 0))
        except OSError as error:
            self._give_up_checkpoint(error)
            return
        self.checkpoint_steps += self.checkpoint_order()
        self._run_checkpoint_steps()

    def _give_up_checkpoint(self, error: OSError) -> None:
        self.checkpoint_steps, self._pieces = [], None
        with suppress(OSError):  # the next recovery removes it
            if self._temporary in self.files.names():
                self.files.remove(self._temporary)
        self.on_failed_checkpoint(self._next_checkpoint.slot, str(error))

    def _write_piece(self) -> bool:
        """Write one more piece of a large checkpoint and begin to sync it; returns whether there was one."""
        assert self._pieces is not None
        piece = next(self._pieces, None)
        if piece is None:
            self._pieces = None
            return False
        if piece:
            self.files.append(self._temporary, piece)
            self.files.sync(self._temporary)
        return True

    def _begin_checkpoint_step(self) -> None:
        """Let the sync that is beginning cover the next piece of the checkpoint, or else its next step."""
        if self._pieces is not None:
            self._started_step = None
            try:
                if self._write_piece():
                    return
            except OSError as error:
                self._give_up_checkpoint(error)
                return
            del self.checkpoint_steps[0]  # "sync_pieces" is done
        self._started_step = self.checkpoint_steps[0] if self.checkpoint_steps else None
        if self._started_step == "sync_content":
            self.files.sync(self._temporary)
        elif self._started_step == "sync_name":
            self.files.sync_directory()

    def _end_checkpoint_step(self) -> int | None:
        self._started_step = None
        del self.checkpoint_steps[0]
        return self._run_checkpoint_steps()

    def _run_checkpoint_steps(self) -> int | None:
        """Do the steps up to the next one that needs a sync. Returns the checkpoint's slot if none remains."""
        while self.checkpoint_steps and not self.checkpoint_steps[0].startswith("sync"):
            step = self.checkpoint_steps.pop(0)
            if step == "rename":
                self.files.rename(self._temporary, checkpoint_name(self._segment))
                self.checkpoint = self._next_checkpoint
            else:  # "cut"
                self.remove_before(self._segment)
        return None if self.checkpoint_steps else self._next_checkpoint.slot

    def remove_before(self, segment: int) -> None:
        """Remove what a durable checkpoint replaces: the segments and checkpoints with lower numbers, and no others."""
        for name in self.files.names():
            kind, _, number = name.partition("-")
            if number.isdigit() and int(number) < segment and kind in ("log", "checkpoint"):
                self.files.remove(name)
                self._unsynced.pop(name, None)

    # -- recovery ---------------------------------------------------------------------------------------------------

    def recover(self) -> tuple[Checkpoint, list[AnyRecord]]:
        """The newest checkpoint, and the records after it. Truncates a tail that was never synced; raises LogCorrupted.

        Nothing read here counts as durable before the next sync, since it may have been in the page cache only.
        """
        names = self.files.names()
        for name in names:
            if name.endswith(".tmp"):
                self.files.remove(name)
        checkpoints = [name for name in names if name.startswith("checkpoint-") and not name.endswith(".tmp")]
        first = 0
        if checkpoints:
            self.checkpoint = self.read_checkpoint(checkpoints[-1])
            first = _number_of(checkpoints[-1])
            self.remove_before(first)
        segments = sorted(name for name in self.files.names() if name.startswith("log-"))
        records, self._segment = self._recover_segments(segments, first)
        if not segments:
            self.files.create(segment_name(first))
        for name in self.files.names():
            self._unsynced[name] = None
        self._directory_unsynced = True
        self._cut_unsynced = bool(segments)
        return self.checkpoint, records

    def read_checkpoint(self, name: str) -> Checkpoint:
        """A checkpoint was synced before it got its name, so damage in it is never a torn tail."""
        found = self.read_record(self.files.read(name), 0, 0)
        if found is not None:
            record, _, _ = found
            if isinstance(record, Checkpoint):
                return record
        raise LogCorrupted(f"{name} is damaged; restore this agent's disk from another replica before restarting it")

    def _recover_segments(self, segments: list[str], first: int) -> tuple[list[AnyRecord], int]:
        """Read the segments, which are numbered from ``first``, up to a bad record. Sets ``end`` and ``durable``.

        Returns the records, and the number of the segment in which the log continues. A *position* counts within one
        file, and an *offset* over all segments.
        """
        records: list[AnyRecord] = []
        segment_offset = self.checkpoint.offset
        known_durable = segment_offset
        number = first
        for index, name in enumerate(segments):
            number = first + index
            if name != segment_name(number):
                raise LogCorrupted(
                    f"{segment_name(number)} is missing although {name} exists; restore this agent's disk"
                )
            data = self.files.read(name)
            position = 0
            while position < len(data):
                found = self.read_record(data, position, segment_offset + position)
                if found is None:
                    if self._is_padding(data[position:], segments[index + 1 :], segment_offset + position):
                        break
                    self._end_at_bad_record(segments[index:], segment_offset, position, known_durable)
                    return records, number
                record, durable, size = found
                if durable > known_durable:
                    known_durable = durable
                records.append(record)
                position += size
            segment_offset += position
        self.end = segment_offset
        self.durable = self.durable_after_recovery(known_durable, self.end)
        if known_durable > self.end:  # whole records are missing
            self.on_bad_record(segment_name(number), 0, self.end, known_durable)
        return records, number

    def _is_padding(self, rest: bytes, later_segments: list[str], offset: int) -> bool:
        """Whether the rest of a segment is only zeros, and the next record follows in a later segment.

        Zeros at the end of the whole log are truncated like a torn tail.
        """
        if rest.strip(b"\0"):
            return False
        for name in later_segments:
            if data := self.files.read(name):
                return self.read_record(data, 0, offset) is not None
        return False

    def _end_at_bad_record(self, names: list[str], segment_offset: int, position: int, known_durable: int) -> None:
        """Truncate the log at ``position`` of the first of these segments. Raises LogCorrupted if that was durable."""
        bad_offset = segment_offset + position
        known_durable = max(known_durable, self._known_durable(names, segment_offset, position))
        self.on_bad_record(names[0], position, bad_offset, known_durable)
        self.cut_tail(names, position)
        self.end = bad_offset
        self.durable = self.durable_after_recovery(known_durable, bad_offset)

    def durable_after_recovery(self, known: int, end: int) -> int:
        """Recovered data may have been only in the page cache, so until the next sync only ``known`` counts as durable.

        The result is always below ``end``, so that no message is sent before that sync: a checkpoint's rename may be
        unsynced too.
        """
        return min(known, end - 1)

    def read_record(self, data: bytes, position: int, offset: int) -> tuple[AnyRecord, int, int] | None:
        """(record, offset known to be durable, size in bytes) at ``position``, or None if there is no good record."""
        if position + HEAD_BYTES > len(data):
            return None
        magic, length, crc, own_offset, durable = _HEAD.unpack_from(data, position)
        payload = data[position + HEAD_BYTES : position + HEAD_BYTES + length]
        if magic != MAGIC or own_offset != offset or len(payload) < length:
            return None
        if not self.is_intact(payload, crc, own_offset, durable):
            return None
        try:
            return _decode(payload), durable, HEAD_BYTES + length
        except msgspec.DecodeError:
            return None

    def is_intact(self, payload: bytes, crc: int, offset: int, durable: int) -> bool:
        """The checksum covers payload and offsets (Paxos Made Live, section 5.1)."""
        return zlib.crc32(payload, zlib.crc32(_OFFSETS.pack(offset, durable))) == crc

    def on_bad_record(self, name: str, position: int, bad: int, known: int) -> None:
        """Below the offset known to be durable this is corruption. Above it the record was never synced."""
        if bad < known:
            raise LogCorrupted(
                f"{name} is damaged at byte {position}, below offset {known} that was known durable; "
                "restore this agent's disk from another replica before restarting it"
            )

    def _known_durable(self, names: list[str], segment_offset: int, position: int) -> int:
        """The largest durable offset stated by intact records after a bad one.

        These records are found by their magic number.
        """
        known = 0
        for name in names:
            data = self.files.read(name)
            for match in _MAGIC_PATTERN.finditer(data, position):
                record_start = match.start()
                if record_start + HEAD_BYTES <= len(data):
                    own_offset, _ = _OFFSETS.unpack_from(data, record_start + _START.size)
                    found = self.read_record(data, record_start, own_offset)
                    if found is not None and own_offset >= segment_offset:
                        _, durable, _ = found
                        known = max(known, durable)
            position = 0  # later segments are searched whole
        return known

    def cut_tail(self, names: list[str], position: int) -> None:
        """Nothing after a torn record is kept, not even a later segment: it was never synced."""
        self._cut_unsynced = True
        self.files.truncate(names[0], position)
        for name in names[1:]:
            self.files.remove(name)


def is_large(checkpoint: Checkpoint) -> bool:
    """Whether a checkpoint is large, because of its state or its values. A separate acceptor's holds only votes."""
    values = [value for _, _, value in checkpoint.votes] + [value for _, value in checkpoint.chosen]
    return any(size > LARGE_BYTES for size in accumulate(map(wire_bytes, values), initial=len(checkpoint.state)))


def frame_in_pieces(checkpoint: Checkpoint) -> Iterator[bytes]:
    """``Log.frame(checkpoint, 0, 0)`` in pieces. Yields empty pieces first, while it computes the checksum."""
    crc = zlib.crc32(_NO_OFFSETS)
    length = 0
    for piece in _joined(_encoded_parts(checkpoint), 4 * PIECE_BYTES):
        crc = zlib.crc32(piece, crc)
        length = length + len(piece)
        yield b""
    yield _START.pack(MAGIC, length, crc) + _NO_OFFSETS
    yield from _joined(_encoded_parts(checkpoint), PIECE_BYTES)


def _encoded_parts(checkpoint: Checkpoint) -> Iterator[bytes]:
    """Encode a checkpoint field by field: the state in slices, and each vote separately."""
    fields = (CHECKPOINT_TAG, *msgspec.structs.astuple(checkpoint))
    yield array_header(len(fields))
    for field in fields:
        if isinstance(field, bytes):
            yield bytes_header(len(field))
            yield from (field[start : start + PIECE_BYTES] for start in range(0, len(field), PIECE_BYTES))
        elif isinstance(field, tuple):
            yield array_header(len(field))
            yield from map(_encode, field)
        else:
            yield _encode(field)


def _joined(parts: Iterator[bytes], size: int) -> Iterator[bytes]:
    """Regroup the bytes into pieces of about ``size``."""
    piece = bytearray()
    for part in parts:
        piece += part
        if len(piece) >= size:
            yield bytes(piece)
            piece.clear()
    yield bytes(piece)


@functools.cache
def segment_name(number: int) -> str:
    return f"log-{number:08d}"


def checkpoint_name(number: int) -> str:
    return f"checkpoint-{number:08d}"


def _number_of(name: str) -> int:
    _, _, number = name.partition("-")
    return int(number)
