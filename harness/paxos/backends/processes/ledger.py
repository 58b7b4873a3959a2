"""The sync ledger: what a power cut would leave of one agent's directory.

``observed_disk.py`` writes it inside the agent's process, and ``power.py`` reads it after that process has died. It is
a folder beside the agent's directory, and is consistent at every moment, because SIGKILL may come at any.

    listings          name -> inode at the last sync of the directory, and before each later change of a name
    INODE.synced      the file's size at its last sync, and where the zeros at its end then began
    INODE.before      the file's synced content, saved before any of it was overwritten or truncated
    INODE.removed     the file itself, from its removal until the directory is synced

Only what the ledger lists is durable, so a file without an entry is empty after a power cut. As in POSIX, syncing a
file does not sync its name. Names are lost in order, as on a file system with a journal.
"""

import mmap
import os
import struct
from pathlib import Path
from typing import NamedTuple

import msgspec

from paxos_impl.process.files import unlink_without_waiting

Listing = dict[str, int]
LISTINGS_MAX = 64
"""The oldest listing is always kept. Of the later ones, only the newest are."""
DATA_END = 0
SIZE = 1
"""The indexes of the two words in ``INODE.synced``."""
_WORDS = struct.Struct("=qq")
_decode_listings = msgspec.msgpack.Decoder(list[Listing]).decode


class Synced(NamedTuple):
    """A file as of its last sync: data up to ``data_end``, then zeros up to ``size``."""

    data_end: int
    size: int


def data_end_of(content: bytes) -> int:
    return len(content.rstrip(b"\0"))


class SyncLedger:
    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.folder = directory.parent / ".synced" / directory.name
        self._listings = self.folder / "listings"

    def open(self) -> None:
        """Start the ledger if there is none. The files that exist then count as durable."""
        if not self._listings.exists():
            self.directory.mkdir(parents=True, exist_ok=True)
            self.folder.mkdir(parents=True, exist_ok=True)
            self.note_everything_durable()

    # -- names --------------------------------------------------------------------------------------------------------

    def current_listing(self) -> Listing:
        with os.scandir(self.directory) as entries:
            return {entry.name: entry.stat().st_ino for entry in entries if entry.is_file()}

    def listings(self) -> list[Listing]:
        """Each set of names that a power cut may leave, from the durable one to the current one."""
        listings = _decode_listings(self._listings.read_bytes())
        current = self.current_listing()
        if current != listings[-1]:
            listings.append(current)
        return listings

    def before_name_change(self) -> None:
        durable, *later = self.listings()
        self._write_listings([durable, *later[-LISTINGS_MAX:]])

    def note_directory_synced(self) -> None:
        listing = self.current_listing()
        self._write_listings([listing])
        named = {str(inode) for inode in listing.values()}
        # A removed file goes last, because its inode number may be used again after that.
        for path in sorted(self.folder.glob("*.*"), key=lambda path: path.suffix == ".removed"):
            if path.stem not in named:
                unlink_without_waiting(path)

    def _write_listings(self, listings: list[Listing]) -> None:
        temporary = self._listings.with_name("new-listings")
        temporary.write_bytes(msgspec.msgpack.encode(listings))
        temporary.replace(self._listings)

    def removed_path(self, inode: int) -> Path:
        return self.folder / f"{inode}.removed"

    def paths(self) -> dict[int, Path]:
        """Where each file is now, including the removed ones."""
        removed = {int(path.stem): path for path in self.folder.glob("*.removed")}
        return removed | {inode: self.directory / name for name, inode in self.current_listing().items()}

    # -- contents -----------------------------------------------------------------------------------------------------

    def before_path(self, inode: int) -> Path:
        return self.folder / f"{inode}.before"

    def synced(self, inode: int) -> Synced:
        path = self._synced_path(inode)
        words = path.read_bytes() if path.exists() else b""
        return Synced(*_WORDS.unpack(words.ljust(_WORDS.size, b"\0")))

    def map_synced(self, inode: int) -> memoryview:
        """The words of ``synced`` in shared memory, so that noting a sync costs no system call."""
        path = self._synced_path(inode)
        if not path.exists() or path.stat().st_size < _WORDS.size:
            path.write_bytes(_WORDS.pack(0, 0))
        with path.open("r+b") as file:
            return memoryview(mmap.mmap(file.fileno(), _WORDS.size)).cast("q")

    def synced_content(self, inode: int, path: Path) -> bytes:
        """The content that the file at ``path`` had at its last sync."""
        before = self.before_path(inode)
        if before.exists():
            return before.read_bytes()
        data_end, size = self.synced(inode)
        with path.open("rb") as file:
            return file.read(data_end).ljust(size, b"\0")

    def save_synced_content(self, inode: int, path: Path) -> None:
        temporary = self.folder / "new-content"
        temporary.write_bytes(self.synced_content(inode, path))
        temporary.replace(self.before_path(inode))

    def note_file_durable(self, inode: int, path: Path) -> None:
        content = path.read_bytes()
        words = self.map_synced(inode)
        words[SIZE] = len(content)
        words[DATA_END] = data_end_of(content)
        self.before_path(inode).unlink(missing_ok=True)

    def note_everything_durable(self) -> None:
        for name, inode in self.current_listing().items():
            self.note_file_durable(inode, self.directory / name)
        self.note_directory_synced()

    def _synced_path(self, inode: int) -> Path:
        return self.folder / f"{inode}.synced"
