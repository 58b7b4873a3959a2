"""The file interface: the only way for the protocol code to use a disk.

Between ``create`` and ``remove`` data is only appended to a file. A power cut may undo:

* bytes appended and not covered by a finished ``sync`` of that file.
  Any subset may be lost, so later bytes may survive while earlier ones do not;
* a truncation that no finished ``sync`` of that file covers, even if bytes appended after it are kept;
* names created, renamed or removed and not covered by a finished ``sync_directory``. These are lost in order: a later
  change never survives an earlier one that was lost.

``sync`` and ``sync_directory`` only *start* flushing what was appended before the call. The host calls
``Node.end_sync`` when all started flushes have finished. On real files both methods block, so the flush is finished
when they return. Every method may raise OSError. After a failed sync nothing may be assumed about the bytes it covered.
"""

from typing import Protocol


class Files(Protocol):
    """Files of one agent, by plain name."""

    def names(self) -> list[str]:
        """All names, sorted."""

    def read(self, name: str) -> bytes: ...

    def create(self, name: str) -> None:
        """Make an empty file. An old one of that name is emptied."""

    def append(self, name: str, data: bytes) -> None:
        """Hand bytes to the operating system. They survive the death of the process, but not a power cut."""

    def truncate(self, name: str, size: int) -> None: ...

    def rename(self, old: str, new: str) -> None:
        """Atomic; replaces ``new``."""

    def remove(self, name: str) -> None: ...

    def sync(self, name: str) -> None: ...

    def sync_directory(self) -> None: ...
