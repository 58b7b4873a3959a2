"""The files and folders of a disk, and the entries of its journal."""

import stat
from collections.abc import Iterator
from dataclasses import InitVar, dataclass, field
from typing import NamedTuple

import msgspec

from harness.backends.disk_model.failed_pages import FailedPages
from harness.backends.disk_model.unsynced import Change

EXPIRE_NS = 30_000_000_000
"""How long data stays unsynced before the kernel writes it back; Linux's default (dirty_expire_centisecs)."""
DEPTH_MAX = 64
"""Reported paths are truncated to this many components."""


@dataclass(slots=True, eq=False, repr=False)
class Inode:
    """A file, folder, symbolic link, pipe or socket."""

    number: int
    mode: int
    uid: int
    gid: int
    now_ns: InitVar[int] = 0
    atime_ns: int = 0
    mtime_ns: int = 0
    ctime_ns: int = 0
    device: int = 0
    size: int = 0
    entries: dict[bytes, Inode] = field(default_factory=dict)
    target: bytes = b""
    name: bytes = b""
    folder: Inode | None = None
    """Its latest name and the folder of that name, for reports."""
    links: int = 0
    """The number of its current names."""
    undo_links: int = 0
    """The number of removed names that a power cut could restore."""
    node: int = 0
    lookups: int = 0
    """Its FUSE node id and lookup count."""
    fsync_seq: int = 0
    """The journal's sequence number when this inode was last modified. fsync commits the journal up to it."""
    fdatasync_seq: int = 0
    """Like ``fsync_seq``, but for changes of its names, size or blocks only: what ``fdatasync`` commits."""
    reserved: list[tuple[int, int]] = field(default_factory=list)
    """Ranges (start, end) for which ``fallocate`` has reserved space; sorted and disjoint."""
    lost_tail: Change | None = None
    """The change that extended the file, if a failed sync has lost the appended bytes."""
    unsynced: list[Change] = field(default_factory=list)
    fd: int = -1
    """The descriptor of its backing file, or -1 while that is closed."""
    failed_pages: FailedPages = field(default_factory=FailedPages)
    durable_mode: int = 0
    """The mode that it has after a power cut."""
    named_seq: int = 0
    named_ns: int = 0
    """The sequence number and the time of the change that gave it its latest name."""

    def __post_init__(self, now_ns: int) -> None:
        self.atime_ns = self.mtime_ns = self.ctime_ns = now_ns
        self.durable_mode = self.mode

    @property
    def is_folder(self) -> bool:
        return stat.S_ISDIR(self.mode)

    def drop_reservations_beyond(self, size: int) -> None:
        self.reserved = [(start, min(end, size)) for start, end in self.reserved if start < size]

    def walk(self) -> Iterator[Inode]:
        """This inode and everything below it."""
        waiting = [self]
        while waiting:
            inode = waiting.pop()
            yield inode
            waiting += inode.entries.values()

    def lineage(self) -> Iterator[Inode]:
        """This inode and the folders above it, without the root."""
        inode = self
        for _ in range(DEPTH_MAX):
            if inode.folder is None:
                return
            yield inode
            inode = inode.folder

    def relative_path(self, *below: bytes) -> str:
        """Return its latest path relative to the root, or the path of the entry ``below`` it."""
        names = [*below, *[inode.name for inode in self.lineage()]]
        return b"/".join(reversed(names)).decode(errors="replace") or "."


class Entry(NamedTuple):
    """A directory entry. ``inode`` is None if the name does not exist."""

    folder: Inode
    name: bytes
    inode: Inode | None


class ModeChange(msgspec.Struct):
    inode: Inode
    mode: int


class NameChange(msgspec.Struct):
    """One entry of the journal: a name change, with the previous directory entries that undo it, or a ``chmod``."""

    number: int
    before: list[Entry]
    removed_bytes: int
    """The size of the files that have lost their last name. They are kept while the change can be undone."""
    time_ns: int
    chmod: ModeChange | None = None
