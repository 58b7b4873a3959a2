"""What a disk reports during a replay for `torture explain`."""

from collections.abc import Callable
from typing import Literal, Protocol

from harness.backends.disk_model.inodes import Inode
from harness.backends.disk_model.volume import Volume
from harness.programs.virtual.kernel.tracee import Thread
from nemesis.backend_interface import Evidence


class FileObserverInterface(Protocol):
    """Implemented and documented in ``observing/files.py``."""

    def wrote(
        self, thread: Thread | None, inode: Inode, offset: int, data: bytes, asked: int, file_size: int
    ) -> None: ...

    def resized(self, thread: Thread | None, inode: Inode, file_size: int) -> None: ...

    def changed_name(self, thread: Thread | None, operation: str, path: str, new_path: str = "") -> None: ...

    def sync_begins(self, thread: Thread | None, inode: Inode | None) -> int: ...

    def sync_ends(self, number: int, *, has_failed: bool) -> None: ...

    def evicted(self) -> None: ...

    def corrupted(self, evidence: Evidence) -> None: ...

    def rebuilding(self, change: Callable[[Volume], Evidence], cause: Literal["power", "wipe"]) -> Evidence: ...
