"""Decides which of a file's unsynced data survives a power cut.

Before a sync, the kernel may or may not have written any given page to the disk.
These modes model the possible outcomes:

    lost       the file as it was synced
    torn       the file as it was at some point after the last sync, with the write at that point incomplete
    garbled    the same, with garbage in that last write
    scattered  each sector as it was at some moment, independently; a file that grew ends with the last sector that was
               written, and those missing before it read as zeros
    kept       everything

Sector writes are atomic: an overwritten sector is entirely old or entirely new. A file that grew may end at any byte.
"""

import os

from nemesis.draws import Draw, below

SECTOR_BYTES = 512
END_OF_FILE = 1 << 63
GARBAGE_BYTES_MAX = 64
PIECES_MAX = 1 << 14
"""If a file has more unsynced sectors than this, the mode ``scattered`` uses units larger than a sector."""


class Change:
    """One change of a file since its last sync: a write, several consecutive appends, or a new size."""

    __slots__ = ("last", "last_name", "length", "number", "offset", "old", "size", "time_ns")

    def __init__(self, offset: int, length: int, old: bytes, size: int, time_ns: int) -> None:
        self.number = 0
        """Its sequence number among all changes of the disk."""
        self.last_name = 0
        """The last directory change that precedes this change in the journal.
        This change survives only if that one does."""
        self.offset = offset
        self.length = length
        """The number of bytes written; 0 for a change of size."""
        self.old = old
        """The previous bytes from ``offset`` on.
        The rest of the changed range was zeros or beyond the end of the file."""
        self.size = size
        """The file's size before the change."""
        self.last = offset
        """The offset of the last write, if several appends were merged into this change."""
        self.time_ns = time_ns

    @property
    def is_append(self) -> bool:
        return self.length > 0 and self.offset >= self.size

    @property
    def end(self) -> int:
        return self.offset + self.length

    def part(self, start: int, end: int) -> "Change":
        """The part of this write between two offsets."""
        part = Change(start, end - start, self.old[start - self.offset : end - self.offset], self.size, self.time_ns)
        part.number = self.number
        part.last_name = self.last_name
        return part


class Loss:
    def __init__(self, size: int, lost: int = 0, garbled: int = 0) -> None:
        self.size = size
        self.lost = lost
        self.garbled = garbled


def cut(fd: int, size: int, changes: list[Change], unsynced: str, draw: Draw) -> Loss:
    """Apply a power cut in the mode ``unsynced`` to a file whose current size is ``size``."""
    written = sum(change.length for change in changes)
    if unsynced == "kept" or not changes:
        return Loss(size)
    if unsynced == "lost":
        undo(fd, changes)
        return Loss(changes[0].size, written)
    if unsynced == "scattered":
        return _scatter(fd, size, changes, draw)
    left = below(draw, sum(max(1, change.length) for change in changes) + 1)
    for number, change in enumerate(changes):
        if left < max(1, change.length):
            undo(fd, changes[number + 1 :])
            kept = _whole_sectors(change, left)
            _undo_after(fd, change, kept)
            garbled = _garble(fd, change, kept, draw) if unsynced == "garbled" else 0
            lost = change.length - kept + sum(later.length for later in changes[number + 1 :])
            return Loss(os.fstat(fd).st_size, lost, garbled)
        left -= max(1, change.length)
    return Loss(size)


def undo(fd: int, changes: list[Change]) -> None:
    for change in reversed(changes):
        _undo_after(fd, change, 0)


def outside(changes: list[Change], start: int, end: int) -> list[Change]:
    """Return the changes that stay unsynced after a sync of bytes ``start`` to ``end``. Such a sync also commits
    truncations, and any growth of the file that is needed to hold those bytes."""
    first = max((index + 1 for index, change in enumerate(changes) if not change.length), default=0)
    size = changes[first - 1].offset if first else 0
    for change in changes[first:]:
        if change.offset < end and start < change.end:
            size = max(size, min(end, change.end))
    left = []
    limit = END_OF_FILE
    for index, change in reversed(list(enumerate(changes))):
        if not change.length:
            limit = min(limit, change.offset)
        stop = min(change.end, limit)
        for low, high in ((max(change.offset, end), stop), (change.offset, min(stop, start))):
            if low < high:
                part = change.part(low, high)
                part.size = size if index < first else max(size, change.size)
                left.append(part)
    return left[::-1]


def _undo_after(fd: int, change: Change, kept: int) -> None:
    """Undo a change except for its first ``kept`` bytes."""
    os.ftruncate(fd, max(change.size, change.offset + kept) if kept else change.size)
    stop = min(change.size, change.offset + (change.length or len(change.old)))
    if stop > change.offset + kept:
        restore(fd, change, change.offset + kept, stop)


def _whole_sectors(change: Change, kept: int) -> int:
    """Round ``kept`` down to a sector boundary, unless the kept bytes reach the previous end of the file."""
    end = change.offset + kept
    if not kept or end >= change.size:
        return kept
    return max(0, end - end % SECTOR_BYTES - change.offset)


def _garble(fd: int, change: Change, kept: int, draw: Draw) -> int:
    if not change.length:
        return 0
    start = below(draw, min(kept + 1, change.length))
    noise = bytes(below(draw, 256) for _ in range(min(GARBAGE_BYTES_MAX, change.length - start)))
    os.pwrite(fd, noise, change.offset + start)
    return len(noise)


def _scatter(fd: int, size: int, changes: list[Change], draw: Draw) -> Loss:
    """Keep a random version of each sector. Truncated blocks cannot reappear, so first pick a random point in the
    changes, and scatter only the writes between the two size changes that surround that point."""
    moment = below(draw, len(changes) + 1)
    resized = [number for number, change in enumerate(changes) if not change.length]
    first = max((number + 1 for number in resized if number < moment), default=0)
    end = min((number for number in resized if number >= moment), default=len(changes))
    undo(fd, changes[end:])
    lost = sum(change.length for change in changes[end:])
    writes = changes[first:end]
    if not writes:
        return Loss(changes[end].size if end < len(changes) else size, lost)
    piece = _piece_bytes(writes)
    bias = 4 ** (2 * draw() - 1)
    # The bias varies how many of the sectors are old or new.
    moments: dict[int, int] = {}
    size = writes[0].size
    for number in range(len(writes) - 1, -1, -1):
        change = writes[number]
        start = change.offset
        change_end = change.end
        while start < change_end:
            stop = min(change_end, start - start % piece + piece)
            if start // piece not in moments:
                moments[start // piece] = int(draw() ** bias * (len(writes) + 1))
            if moments[start // piece] > number:
                size = max(size, stop)
            else:
                restore(fd, change, start, stop)
                lost += stop - start
            start = stop
    os.ftruncate(fd, size)
    return Loss(size, lost)


def _piece_bytes(changes: list[Change]) -> int:
    piece = SECTOR_BYTES
    while sum(change.length for change in changes) > piece * PIECES_MAX:
        piece *= 2
    return piece


def restore(fd: int, change: Change, start: int, stop: int) -> None:
    """Write the old bytes back, and zeros where the file had none."""
    old = change.old[start - change.offset : stop - change.offset]
    os.pwrite(fd, old + bytes(stop - start - len(old)), start)
