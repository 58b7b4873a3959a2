"""Copies a disk with its undo logs, so that a power cut does to the copy what it would have done to the original."""

import hashlib
import io
import os
import pickle
import stat
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

from harness.backends.disk_model.inodes import Inode
from harness.backends.disk_model.ranges import PAGE, merge, whole_pages, written_ranges
from harness.backends.disk_model.volume import Volume
from nemesis.draws import stream

_ZEROS = bytes(16 * PAGE)
Blocks = dict[int, bytes]
"""The data at each offset. The rest of the file is zeros."""


class MappedWrite(NamedTuple):
    """A change through a mapping, which the model has not seen yet."""

    inode: Inode
    offset: int
    length: int
    old: bytes


class VolumeCopy(NamedTuple):
    model: bytes
    """A pickle. It never outlives the campaign that has made it."""
    contents: dict[int, Blocks]
    """By inode number. This includes the removed files that a power cut may bring back."""
    unsynced_bytes: int

    @property
    def size(self) -> int:
        return len(self.model) + sum(len(block) for blocks in self.contents.values() for block in blocks.values())


class _Saver(pickle.Pickler):
    """Leaves out what ties a volume to its machine."""

    def __init__(self, file: io.BytesIO, volume: Volume) -> None:
        super().__init__(file)
        self._names = {id(part): name for name, part in volume.attachments().items() if part is not None}

    def persistent_id(self, value: object) -> str | None:
        return self._names.get(id(value))


class _Loader(pickle.Unpickler):
    def __init__(self, model: bytes, volume: Volume) -> None:
        super().__init__(io.BytesIO(model))
        self._attachments = volume.attachments()

    def persistent_load(self, name: Any) -> object:
        return self._attachments[name]


def stored_bytes(volume: Volume) -> int:
    """An upper bound for the contents of a copy."""
    with os.scandir(volume.store) as files:
        return sum(file.stat().st_blocks for file in files) * 512


def copy_of(volume: Volume, mapped_writes: Iterable[MappedWrite] = ()) -> VolumeCopy:
    """It changes nothing, so a run is the same with and without copies."""
    model = io.BytesIO()
    _Saver(model, volume).dump((vars(volume), list(mapped_writes)))
    contents = {int(path.name): dict(_blocks(path)) for path in volume.store.iterdir()}
    unsynced_bytes = sum(change.length for inode in volume.dirty_files for change in inode.unsynced)
    return VolumeCopy(model.getvalue(), contents, unsynced_bytes)


def _blocks(path: Path) -> Iterator[tuple[int, bytes]]:
    with path.open("rb", buffering=0) as file:
        for start, end in written_ranges(file.fileno(), path.stat().st_size):
            for offset in range(start, end, len(_ZEROS)):
                block = os.pread(file.fileno(), min(len(_ZEROS), end - offset), offset)
                if block != _ZEROS:
                    yield offset, block


def restore(copy: VolumeCopy, volume: Volume) -> None:
    """Turn an unused volume into the copy, without any active fault."""
    for inode in _restore_model(copy, volume):
        _write(volume, inode, copy.contents.get(inode.number, {}))


def _restore_model(copy: VolumeCopy, volume: Volume) -> list[Inode]:
    """Returns the regular files."""
    state, mapped_writes = _Loader(copy.model, volume).load()
    vars(volume).update(state)
    volume.full = False
    volume.fail_operations(0)
    files = [inode for inode in volume.recoverable() if stat.S_ISREG(inode.mode)]
    for inode in files:
        inode.fd = -1
    for write in mapped_writes:
        volume.note_write(write.inode, write.offset, write.length, write.old, write.inode.size)
    return files


def _write(volume: Volume, inode: Inode, blocks: Blocks) -> None:
    with volume.path(inode).open("wb") as file:
        for offset, block in blocks.items():
            file.seek(offset)
            file.write(block)
        file.truncate(inode.size)


def digest_after_cut(copy: VolumeCopy, how: str, seed: str, now_ns: int, scratch: Path) -> bytes:
    """Two cuts of one copy have the same digest if they leave the same names and bytes. ``how`` is "" for a kill.

    Only the pages that a cut can change are written to ``scratch``.
    """
    volume = Volume(scratch, uid=0, gid=0, now_ns=lambda: now_ns)
    at_risk = {inode: _ranges_at_risk(inode) for inode in _restore_model(copy, volume)}
    for inode, ranges in at_risk.items():
        if inode.unsynced or ranges:
            _write(volume, inode, _overlapping(copy.contents.get(inode.number, {}), ranges))
    if how:
        volume.cut_power(how, stream(seed))
    digest = hashlib.sha256()
    for inode in sorted(volume.top.walk(), key=lambda one: one.number):
        names = sorted((name, entry.number) for name, entry in inode.entries.items())
        digest.update(repr((inode.number, inode.mode, inode.size, names)).encode())
        for start, end in at_risk.get(inode, ()):
            digest.update(volume.read(inode, start, end - start))
    volume.close()
    return digest.digest()


def _ranges_at_risk(inode: Inode) -> list[tuple[int, int]]:
    changed = [(change.offset, change.offset + max(change.length, len(change.old))) for change in inode.unsynced]
    failed = [(page, page + PAGE) for page in inode.failed_pages]
    return merge(whole_pages([*changed, *failed]))


def _overlapping(blocks: Blocks, ranges: list[tuple[int, int]]) -> Blocks:
    def overlaps(offset: int) -> bool:
        return any(start < offset + len(blocks[offset]) and offset < end for start, end in ranges)

    return {offset: blocks[offset] for offset in filter(overlaps, blocks)}
