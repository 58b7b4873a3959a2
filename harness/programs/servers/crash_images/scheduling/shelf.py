"""The files of the images and records that wait for their tests. They go with the campaign's scratch directory."""

from collections.abc import Collection
from contextlib import suppress
from itertools import count
from pathlib import Path

MAX_BYTES = 1 << 30
NOTHING = 0
"""The number of a file that was not stored."""


class Shelf:
    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._sizes: dict[int, int] = {}
        self._numbers = count(1)

    @property
    def free_bytes(self) -> int:
        return MAX_BYTES - sum(self._sizes.values())

    def put(self, data: bytes) -> int:
        if not 0 < len(data) <= self.free_bytes:
            return NOTHING
        number = next(self._numbers)
        self._sizes[number] = len(data)
        try:
            self._directory.mkdir(exist_ok=True)
            self._path(number).write_bytes(data)
        except OSError:  # on a full disk, the runs need the space more
            self.keep_only(())
            return NOTHING
        return number

    def get(self, number: int) -> bytes:
        """Empty if the file is gone."""
        with suppress(OSError):
            return self._path(number).read_bytes()
        return b""

    def keep_only(self, numbers: Collection[int]) -> None:
        for number in self._sizes.keys() - numbers:
            del self._sizes[number]
            with suppress(OSError):
                self._path(number).unlink()

    def _path(self, number: int) -> Path:
        return self._directory / str(number)
