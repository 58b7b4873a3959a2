"""Damage to synced data, which changes a disk while no process uses it.

Each function takes the ``SyncedBytes`` that it may damage, and returns the evidence of the fault.
"""

import os
from typing import NamedTuple

from msgspec.structs import astuple

from harness.backends.disk_model.backing import BackingFiles
from harness.backends.disk_model.data_log import DataLog
from harness.backends.disk_model.inodes import Inode
from harness.backends.disk_model.ranges import PAGE, written_ranges
from harness.backends.disk_model.unsynced import SECTOR_BYTES
from nemesis.backend_interface import Evidence
from nemesis.draws import Draw, below, choice

MISDIRECTION_TRIES = 16
"""How many pairs of blocks are drawn in search of two that differ."""


class SyncedBytes(NamedTuple):
    inode: Inode
    ranges: list[tuple[int, int]]


def newest_synced_bytes(data: DataLog) -> list[SyncedBytes]:
    """What is left of the write that was synced last."""
    if data.last_synced_write is None:
        return []
    inode, start, end = astuple(data.last_synced_write)
    end = min(end, inode.size)
    return [SyncedBytes(inode, [(start, end)])] if inode.links and start < end else []


def all_synced_bytes(files: list[Inode], backing: BackingFiles) -> list[SyncedBytes]:
    """The bytes of each file below its unsynced changes. Holes are left out, because many logs are preallocated."""
    candidates = []
    for inode in files:
        until = min([inode.size, *(change.offset for change in inode.unsynced)])
        ranges = written_ranges(backing.open(inode), until)
        if ranges:
            candidates.append(SyncedBytes(inode, ranges))
    return candidates


def flip_bit(candidates: list[SyncedBytes], backing: BackingFiles, draw: Draw) -> Evidence:
    inode, offset = _random_place(candidates, draw)
    fd = backing.open(inode)
    (byte,) = os.pread(fd, 1, offset)
    bit = 1 << below(draw, 8)
    os.pwrite(fd, bytes([byte ^ bit]), offset)
    return {"file": _name(inode), "byte": offset}


def truncate(candidates: list[SyncedBytes], backing: BackingFiles, data: DataLog, draw: Draw) -> Evidence:
    """Cut a file short, so that it loses at least one synced byte. No power cut brings the rest back."""
    inode, size = _random_place(candidates, draw)
    evidence = {"file": _name(inode), "truncated_from": inode.size, "truncated_to": size}
    fd = backing.open(inode)
    inode.failed_pages.evict(fd)
    data.forget(inode)  # undoing them would restore the old size
    os.ftruncate(fd, size)
    inode.size = size
    inode.drop_reservations_beyond(size)
    return evidence


def misdirect_block(
    candidates: list[SyncedBytes], sources: list[SyncedBytes], backing: BackingFiles, draw: Draw
) -> Evidence:
    """Overwrite a block with another one of the disk, as if that had been written to the wrong address.

    A block is a page, or a sector in a file that has only one page. The file keeps its size.
    """
    for _ in range(MISDIRECTION_TRIES):
        target, offset = _random_place(candidates, draw)
        source, source_offset = _random_place(sources, draw)
        block_bytes = PAGE if target.size > PAGE else SECTOR_BYTES
        offset -= offset % block_bytes
        source_offset -= source_offset % block_bytes
        old = os.pread(backing.open(target), block_bytes, offset)
        new = os.pread(backing.open(source), len(old), source_offset).ljust(len(old), b"\0")
        if new != old:
            os.pwrite(backing.open(target), new, offset)
            place = {"file": _name(target), "byte": offset, "bytes": len(new)}
            return place | {"from_file": _name(source), "from_byte": source_offset}
    return {"nothing_to_damage": True}


def _name(inode: Inode) -> str:
    return inode.name.decode(errors="backslashreplace")


def _random_place(candidates: list[SyncedBytes], draw: Draw) -> tuple[Inode, int]:
    inode, ranges = choice(draw, candidates)
    return inode, _random_offset(draw, ranges)


def _random_offset(draw: Draw, ranges: list[tuple[int, int]]) -> int:
    """Choose one of the bytes in these ranges, each with the same probability."""
    to_skip = below(draw, sum(end - start for start, end in ranges))
    for start, end in ranges:
        if to_skip < end - start:
            break
        to_skip -= end - start
    return start + to_skip
