"""Observes a node's disk: its file operations, and what faults undo."""

import os
from collections.abc import Callable
from functools import partial
from typing import Literal, NamedTuple
from zlib import crc32

from harness.backends.disk_model.inodes import Inode
from harness.backends.disk_model.unsynced import SECTOR_BYTES
from harness.backends.disk_model.volume import Volume
from harness.programs.virtual.kernel.tracee import Thread
from harness.programs.virtual.observing.copies import Copies, read_file
from harness.programs.virtual.observing.log import ObservationLog, values_of
from harness.programs.virtual.observing.values import Hit, value_words
from harness.record.observations import (
    MAX_CONTENT_BYTES,
    CopyChange,
    FileCall,
    FileCorrupted,
    FileUndone,
    Operation,
    SyncEnd,
)
from harness.record.redaction.masking import CONTEXT_BYTES
from harness.record.redaction.secret_files import SECRET_BYTES_MAX
from nemesis.backend_interface import Evidence

MAX_COMPARED_WRITES = 200
_NAME_CHANGES: dict[str, Operation] = {"create": "create", "remove": "remove", "rename": "rename"}


class _File(NamedTuple):
    path: str
    size: int
    unsynced: dict[tuple[int, int], int]
    """The offset and length of each unsynced write -> the checksum of those bytes."""


def _unsynced_writes(inode: Inode) -> list[tuple[int, int]]:
    """The offset and length of the last ones."""
    return [(change.offset, change.length) for change in inode.unsynced[-MAX_COMPARED_WRITES:] if change.length]


def _corruption(path: str, evidence: Evidence) -> FileCorrupted:
    if "truncated_to" in evidence:
        size = evidence["truncated_to"]
        return FileCorrupted(path, "truncated", size, evidence["truncated_from"] - size)
    if "bytes" in evidence:
        return FileCorrupted(path, "misdirected", evidence["byte"], evidence["bytes"])
    return FileCorrupted(path, "bit", evidence["byte"], 1)


class FileObserver:
    def __init__(self, node: str, volume: Volume, log: ObservationLog) -> None:
        self._node = node
        self._volume = volume
        self._log = log
        self._copies = Copies(volume, log.finder)
        self._syncing: dict[int, tuple[Inode, list[tuple[int, int]]]] = {}
        """For each sync in progress: its file, and the writes that it covers."""

    def wrote(self, thread: Thread | None, inode: Inode, offset: int, data: bytes, asked: int, file_size: int) -> None:
        """Without a thread, the bytes were written through a mapping."""
        hits = self._copies.find_in(inode, offset, offset + len(data))
        call = FileCall(
            "write",
            inode.relative_path(),
            offset=offset,
            size=len(data),
            asked=asked,
            file_size=file_size,
            values=values_of(hits),
            is_mapped=thread is None,
        )
        self._quote(call, inode, data, hits)
        self._add(call, thread)

    def reads(self, thread: Thread, inode: Inode, offset: int, asked: int) -> None:
        size = max(0, min(asked, inode.size - offset))
        data = read_file(self._volume, inode, offset, min(size, MAX_CONTENT_BYTES))
        call = FileCall("read", inode.relative_path(), offset=offset, size=size, asked=asked, file_size=inode.size)
        self._quote(call, inode, data, [])
        self._log.add(self._node, call, thread)

    def _quote(self, call: FileCall, inode: Inode, data: bytes, hits: list[Hit]) -> None:
        """Fill in the call's preview and content."""
        offset = call.offset
        content = partial(read_file, self._volume, inode, 0, SECRET_BYTES_MAX)
        stand_in = self._log.previews.stand_in_for(f"{self._node}/{inode.relative_path()}", content)
        if stand_in and data:
            call.preview = stand_in
            return
        before = after = b""
        if self._log.previews.mask:
            before = read_file(self._volume, inode, max(0, offset - CONTEXT_BYTES), min(offset, CONTEXT_BYTES))
            after = read_file(self._volume, inode, offset + len(data), CONTEXT_BYTES)
        call.preview = self._log.preview(data, hits, before, after)
        if call.size <= MAX_CONTENT_BYTES and call.size % SECTOR_BYTES:  # the pages of a database cannot be decoded
            call.content = data

    def resized(self, thread: Thread | None, inode: Inode, file_size: int) -> None:
        if inode.size != file_size:
            self._add(FileCall("truncate", inode.relative_path(), size=inode.size, file_size=file_size), thread)

    def changed_name(self, thread: Thread | None, operation: str, path: str, new_path: str = "") -> None:
        if operation in _NAME_CHANGES:
            self._add(FileCall(_NAME_CHANGES[operation], path, new_path), thread)

    def sync_begins(self, thread: Thread | None, inode: Inode | None) -> int:
        """Returns the number to pass to ``sync_ends``."""
        number = self._log.add(self._node, FileCall("sync", inode.relative_path() if inode else ""), thread)
        if inode is not None:
            self._syncing[number] = (inode, _unsynced_writes(inode))
        return number

    def sync_ends(self, number: int, *, has_failed: bool) -> None:
        inode, writes = self._syncing.pop(number, (None, []))
        data = b" ".join(read_file(self._volume, inode, *write) for write in writes) if inode and has_failed else b""
        self._log.add(self._node, SyncEnd(number, has_failed, value_words(data)))
        self._note_copies(number)

    def evicted(self) -> None:
        self._note_copies("eviction")

    def corrupted(self, evidence: Evidence) -> None:
        named = [inode for inode in self._volume.files() if os.fsdecode(inode.name) == evidence.get("file")]
        if len(named) == 1:  # the evidence does not name the folder
            self._log.add(self._node, _corruption(named[0].relative_path(), evidence))
        self._note_copies("corruption")

    def rebuilding(self, change: Callable[[Volume], Evidence], cause: Literal["power", "wipe"]) -> Evidence:
        """Apply a power cut or a wipe, and record how each file has changed."""
        before = {inode: self._describe(inode) for inode in self._volume.files()}
        evidence = change(self._volume)
        after = self._volume.files()
        for inode in dict.fromkeys([*before, *after]):
            self._compare(inode, before.get(inode, _File("", 0, {})), cause, exists=inode in after)
        self._copies.find_everywhere()
        self._note_copies(cause)
        return evidence

    def _describe(self, inode: Inode) -> _File:
        checksums = {write: self._checksum(inode, *write) for write in _unsynced_writes(inode)}
        return _File(inode.relative_path(), inode.size, checksums)

    def _checksum(self, inode: Inode, offset: int, length: int) -> int:
        return crc32(read_file(self._volume, inode, offset, length))

    def _compare(self, inode: Inode, old: _File, cause: Literal["power", "wipe"], *, exists: bool) -> None:
        path = inode.relative_path() if exists else ""
        size = inode.size if exists else 0
        kept = tuple(write for write, crc in old.unsynced.items() if exists and self._checksum(inode, *write) == crc)
        undone = tuple(write for write in old.unsynced if write not in kept)
        if undone or (path, size) != (old.path, old.size):
            self._log.add(self._node, FileUndone(cause, old.path, path, old.size, size, undone, kept))

    def _add(self, call: FileCall, thread: Thread | None) -> None:
        self._note_copies(self._log.add(self._node, call, thread))

    def _note_copies(self, cause: int | Literal["power", "wipe", "corruption", "eviction"]) -> None:
        for value, (state, path) in self._copies.changes():
            self._log.add(self._node, CopyChange(value, state, path, cause))
