"""Decides which of a file's unsynced data survives a power cut.

Before a sync, the kernel may or may not have written any given page to the disk.
These modes model the possible outcomes:

    lost       the file as it was synced
    torn       the file as it was at some point after the last sync, with the write at that point incomplete
    garbled    the same, with garbage in that last write
    reordered  all writes but one, which the later ones have overtaken; a file that grew has no gaps, so it ends before
               a lost append
    scattered  each sector as it was at some moment, independently; a file that grew ends with the last sector that was
               written, and those missing before it read as zeros
    kept       everything

Sector writes are atomic: an overwritten sector is entirely old or entirely new. A file that grew may end at any byte.
"""

import os
from collections.abc import Callable, Iterator
from functools import cache
from typing import NamedTuple

from nemesis.draws import Draw, below

SECTOR_BYTES = 512
END_OF_FILE = 1 << 63
GARBAGE_BYTES_MAX = 64
PIECES_MAX = 1 << 14
"""If a file has more unsynced sectors than this, the mode ``scattered`` uses units larger than a sector."""


class Change:
    """One change of a file since its last sync: a write, several consecutive appends, or a resize to ``offset`` bytes.

    The file already has the change. This record holds what is needed to undo it.
    """

    __slots__ = ("last_name", "last_write_offset", "length", "number", "offset", "old", "size", "time_ns")

    def __init__(self, offset: int, length: int, old: bytes, size: int, time_ns: int) -> None:
        self.number = 0
        """Its sequence number among all changes of the disk."""
        self.last_name = 0
        """The last directory change that precedes this change in the journal.

        This change survives only if that one does.
        """
        self.offset = offset
        self.length = length
        """The number of bytes written; 0 for a change of size."""
        self.old = old
        """The previous bytes from ``offset`` on.

        The rest of the changed range was zeros or beyond the end of the file.
        """
        self.size = size
        """The file's size before the change."""
        self.last_write_offset = offset
        """The offset of the last write, if several appends were merged into this change."""
        self.time_ns = time_ns

    @classmethod
    def resize(cls, old_size: int, new_size: int, old: bytes, time_ns: int) -> Change:
        return cls(offset=new_size, length=0, old=old, size=old_size, time_ns=time_ns)

    @property
    def is_resize(self) -> bool:
        return self.length == 0

    @property
    def is_append(self) -> bool:
        return self.length > 0 and self.offset >= self.size

    @property
    def end(self) -> int:
        return self.offset + self.length

    def part(self, start: int, end: int) -> Change:
        """The part of this write between two offsets."""
        part = Change(start, end - start, self.old[start - self.offset : end - self.offset], self.size, self.time_ns)
        part.number = self.number
        part.last_name = self.last_name
        return part


class Loss:
    """The outcome of a power cut for one file: its new size, and how many bytes were lost and garbled."""

    def __init__(self, size: int, lost: int = 0, garbled: int = 0) -> None:
        self.size = size
        self.lost = lost
        self.garbled = garbled
        self.is_out_of_order = False
        """Whether some bytes have survived although bytes that were written before them have not."""


def cut(fd: int, size: int, changes: list[Change], unsynced: str, draw: Draw) -> Loss:
    """Apply a power cut in the mode ``unsynced`` to a file whose current size is ``size``."""
    if unsynced == "kept" or not changes:
        return Loss(size)
    if unsynced == "lost":
        undo(fd, changes)
        return Loss(changes[0].size, lost=written_bytes(changes))
    if unsynced == "scattered":
        return _scatter(fd, size, changes, draw)
    if unsynced == "reordered":
        return _reorder(fd, size, changes[after_last_resize(changes) :], draw)
    return _tear(fd, size, changes, draw, garble=unsynced == "garbled")


def _tear(fd: int, size: int, changes: list[Change], draw: Draw, garble: bool) -> Loss:
    """Keep the changes up to a random point. Each written byte is one step, and so is each resize."""
    steps = [1 if change.is_resize else change.length for change in changes]
    steps_to_keep = below(draw, sum(steps) + 1)
    for index, change in enumerate(changes):
        if steps_to_keep >= steps[index]:
            steps_to_keep -= steps[index]
            continue
        later = changes[index + 1 :]
        undo(fd, later)
        kept = _whole_sectors(change, steps_to_keep)
        _undo_after(fd, change, kept)
        garbled = _garble(fd, change, kept, draw) if garble else 0
        return Loss(os.fstat(fd).st_size, change.length - kept + written_bytes(later), garbled)
    return Loss(size)


def written_bytes(changes: list[Change]) -> int:
    return sum(change.length for change in changes)


def after_last_resize(changes: list[Change]) -> int:
    """The index from which all changes are writes."""
    return max((index + 1 for index, change in enumerate(changes) if change.is_resize), default=0)


def undo(fd: int, changes: list[Change]) -> None:
    for change in reversed(changes):
        _undo_after(fd, change, kept=0)


def outside(changes: list[Change], start: int, end: int) -> list[Change]:
    """Return the changes that stay unsynced after a sync of bytes ``start`` to ``end``.

    Such a sync also commits truncations, and any growth of the file that is needed to hold those bytes.
    """
    first_write = after_last_resize(changes)
    durable_size = changes[first_write - 1].offset if first_write else 0
    for write in changes[first_write:]:
        if write.offset < end and start < write.end:
            durable_size = max(durable_size, min(end, write.end))
    # Go from the newest change to the oldest, because a truncation cuts off the writes before it.
    remaining = []
    truncated_at = END_OF_FILE
    for index, change in reversed(list(enumerate(changes))):
        if change.is_resize:
            truncated_at = min(truncated_at, change.offset)
            continue
        write_end = min(change.end, truncated_at)
        above_synced = (max(change.offset, end), write_end)
        below_synced = (change.offset, min(write_end, start))
        for low, high in (above_synced, below_synced):
            if low < high:
                part = change.part(low, high)
                # Undoing the part restores this size, which must not take back what the sync has committed.
                part.size = durable_size if index < first_write else max(durable_size, change.size)
                remaining.append(part)
    remaining.reverse()
    return remaining


def _undo_after(fd: int, change: Change, kept: int) -> None:
    """Undo a change except for its first ``kept`` bytes."""
    os.ftruncate(fd, max(change.size, change.offset + kept) if kept else change.size)
    affected_bytes = len(change.old) if change.is_resize else change.length
    stop = min(change.size, change.offset + affected_bytes)
    if stop > change.offset + kept:
        restore(fd, change, change.offset + kept, stop)


def _whole_sectors(change: Change, kept: int) -> int:
    """Round ``kept`` down to a sector boundary, unless the kept bytes reach the previous end of the file."""
    end = change.offset + kept
    if not kept or end >= change.size:
        return kept
    return max(0, end - end % SECTOR_BYTES - change.offset)


def _garble(fd: int, change: Change, kept: int, draw: Draw) -> int:
    """Overwrite some bytes of a torn write with noise, starting within its kept part. Returns their number."""
    if change.is_resize:
        return 0
    start = below(draw, min(kept + 1, change.length))
    noise = bytes(below(draw, 256) for _ in range(min(GARBAGE_BYTES_MAX, change.length - start)))
    os.pwrite(fd, noise, change.offset + start)
    return len(noise)


def _scatter(fd: int, size: int, changes: list[Change], draw: Draw) -> Loss:
    """Keep a random version of each sector.

    Truncated blocks cannot reappear, so first pick a random point in the changes, and scatter only the writes between
    the two size changes that surround that point.
    """
    moment = below(draw, len(changes) + 1)
    first = after_last_resize(changes[:moment])
    end = next((index for index in range(moment, len(changes)) if changes[index].is_resize), len(changes))
    writes = changes[first:end]
    later = changes[end:]
    undo(fd, later)
    if not writes:
        return Loss(later[0].size if later else size, written_bytes(later))
    loss = _scatter_writes(fd, writes, draw)
    loss.lost += written_bytes(later)
    return loss


def _scatter_writes(fd: int, writes: list[Change], draw: Draw) -> Loss:
    """Each piece (usually a sector) reached the disk after a random number of the writes."""
    bias = 4 ** (2 * draw() - 1)  # from 1/4 (most pieces are new) to 4 (most are old)

    @cache
    def writes_kept(piece: int) -> int:
        return int(draw() ** bias * (len(writes) + 1))

    return _keep_pieces(fd, writes, _piece_bytes(writes), writes_kept, allow_gaps=True)


def _reorder(fd: int, size: int, writes: list[Change], draw: Draw) -> Loss:
    """Lose one write. Its sectors stay as they were before it, so later writes to the same sectors are lost too."""
    lost_index = below(draw, max(2, len(writes)))  # a single write may survive, and overtake those to other files
    if lost_index >= len(writes):
        return Loss(size)
    lost = writes[lost_index]
    piece_bytes = _piece_bytes(writes)
    lost_pieces = range(lost.offset // piece_bytes, (lost.end - 1) // piece_bytes + 1)

    def writes_kept(piece: int) -> int:
        return lost_index if piece in lost_pieces else len(writes)

    return _keep_pieces(fd, writes, piece_bytes, writes_kept, allow_gaps=False)


class _Part(NamedTuple):
    """The bytes of one write that lie in one piece. Parts compare in the order in which they were written."""

    write_index: int
    start: int
    stop: int


def _parts(writes: list[Change], piece_bytes: int) -> Iterator[_Part]:
    """The newest write comes first, because that is the order in which writes are undone."""
    for index, write in reversed(list(enumerate(writes))):
        start = write.offset
        while start < write.end:
            stop = min(write.end, start - start % piece_bytes + piece_bytes)
            yield _Part(index, start, stop)
            start = stop


def _keep_pieces(
    fd: int, writes: list[Change], piece_bytes: int, writes_kept: Callable[[int], int], *, allow_gaps: bool
) -> Loss:
    """Leave each piece as it was after ``writes_kept(piece)`` of the writes.

    Without ``allow_gaps``, the file ends where the first write began that was to extend it and is lost.
    """
    kept = []
    lost = []
    size_limit = END_OF_FILE
    for part in _parts(writes, piece_bytes):
        if part.write_index < writes_kept(part.start // piece_bytes):
            kept.append(part)
            continue
        write = writes[part.write_index]
        restore(fd, write, part.start, part.stop)
        lost.append(part)
        if part.stop > write.size and not allow_gaps:
            size_limit = min(size_limit, write.size)
    size = min(size_limit, max([writes[0].size, *(part.stop for part in kept)]))
    os.ftruncate(fd, size)
    kept = [part._replace(stop=min(part.stop, size)) for part in kept if part.start < size]
    loss = Loss(size, lost=written_bytes(writes) - sum(part.stop - part.start for part in kept))
    loss.is_out_of_order = bool(kept and lost) and min(lost) < max(kept)
    return loss


def _piece_bytes(changes: list[Change]) -> int:
    piece = SECTOR_BYTES
    while written_bytes(changes) > piece * PIECES_MAX:
        piece *= 2
    return piece


def restore(fd: int, change: Change, start: int, stop: int) -> None:
    """Write the old bytes back, and zeros where the file had none."""
    old = change.old[start - change.offset : stop - change.offset]
    os.pwrite(fd, old + bytes(stop - start - len(old)), start)
