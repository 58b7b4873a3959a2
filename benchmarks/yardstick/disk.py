"""The simulator's disk, with the methods of programs/files.py.

It keeps at least the guarantees of docs/reference/disk.md. Changes of the directory survive a power cut in order, and
any sync makes them durable. Unsynced data survives up to some byte, and only if all changes of the directory do.
"""

from collections.abc import Callable
from dataclasses import dataclass
from random import Random


@dataclass
class File:
    data: bytes = b""
    synced: int = 0


class Disk:
    def __init__(self, before_step: Callable[[], None]) -> None:
        """``before_step`` may raise, to crash the node before a change or a sync."""
        self._before_step = before_step
        self._files: dict[str, File] = {}
        self._earlier_directories: list[dict[str, File]] = []

    def read(self, name: str) -> bytes:
        return self._files[name].data if name in self._files else b""

    def append(self, name: str, data: bytes) -> None:
        self._before_step()
        self._open(name).data += data

    def sync(self, name: str) -> None:
        file = self._open(name)
        self.sync_directory()
        file.synced = len(file.data)

    def sync_directory(self) -> None:
        self._before_step()
        self._earlier_directories.clear()

    def remove(self, name: str) -> None:
        if name in self._files:
            self._change_directory()
            del self._files[name]

    def rename(self, old: str, new: str) -> None:
        self._change_directory()
        self._files[new] = self._files.pop(old)

    def lose_power(self, random: Random) -> None:
        is_torn = random.random() < 0.5
        if self._earlier_directories and random.random() < 0.5:
            self._files = random.choice(self._earlier_directories)
            is_torn = False
        self._earlier_directories.clear()
        for file in self._files.values():
            if is_torn:
                file.synced = random.randint(file.synced, len(file.data))
            file.data = file.data[: file.synced]

    def _open(self, name: str) -> File:
        if name not in self._files:
            self._change_directory()
            self._files[name] = File()
        return self._files[name]

    def _change_directory(self) -> None:
        self._before_step()
        self._earlier_directories.append(dict(self._files))
