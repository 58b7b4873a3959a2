"""Keeps a node within its system's ``disk_mb``, although its files are on the host's disk."""

import os
import time
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from harness.backends.contract import LimitReached
from harness.backends.disk_model.space import Space
from harness.backends.disk_model.volume import Volume

MEASURE_EVERY_S = 0.25
MEASURING_SHARE = 0.02
"""Folders with many files are measured less often, so that this takes no larger share of the time."""


def too_small(node: str, size_bytes: int) -> LimitReached:
    return LimitReached(
        f"{node} has used up its {size_bytes >> 20:,} MB of disk. "
        "If the system needs more, raise `disk_mb` in its class, or `virtual.disk_mb` in a stored plan."
    )


def bytes_below(folder: Path) -> int:
    """The space that the files occupy. They may change meanwhile."""
    blocks = {}
    for parent, _, names in os.walk(folder):
        for name in names:
            with suppress(OSError):
                status = Path(parent, name).lstat()
                blocks[status.st_ino] = status.st_blocks
    return 512 * sum(blocks.values())


class HostSpace(Space):
    """The space of a simulated disk that shares a file system with others."""

    def __init__(self, volume: Volume, size_bytes: int) -> None:
        super().__init__(volume, size_bytes, volume.recoverable)

    def occupied(self) -> int:
        return bytes_below(self._volume.store)


class PlainFolders:
    """Without FUSE no write can be refused, so the run ends when a node's folder has grown too large."""

    def __init__(self, folders: Mapping[str, Path], size_bytes: int) -> None:
        self._folders = folders
        self._size_bytes = size_bytes
        self._due_s = 0.0

    def check(self) -> None:
        """Raises LimitReached, at most once."""
        began_s = time.monotonic()
        if began_s < self._due_s:
            return
        for node, folder in self._folders.items():
            if bytes_below(folder) > self._size_bytes:
                self._folders = {}
                raise too_small(node, self._size_bytes)
        self._due_s = began_s + max(MEASURE_EVERY_S, (time.monotonic() - began_s) / MEASURING_SHARE)
