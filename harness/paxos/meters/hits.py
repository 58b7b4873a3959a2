"""Where probes mark the lines that have run. Nodes import this module, so it imports nothing of the harness."""

import mmap
import os
from pathlib import Path

HITS_VARIABLE = "TORTURE_GATE_HITS"
"""Names the file of the marks. It is mapped, so it outlives a killed process."""
ANNOUNCEMENT = "gate probe "


class _Announcer:
    """A node in virtual time can write none of the host's files, so it prints each mark once."""

    def __init__(self) -> None:
        self._announced: set[int] = set()

    def __setitem__(self, index: int, _mark: int) -> None:
        if index not in self._announced:
            self._announced.add(index)
            os.write(2, f"{ANNOUNCEMENT}{index}\n".encode())


def mapped() -> mmap.mmap:
    with Path(os.environ[HITS_VARIABLE]).open("r+b") as file:
        return mmap.mmap(file.fileno(), 0)


def marked(marks: bytes) -> frozenset[int]:
    return frozenset(index for index, mark in enumerate(marks) if mark)


HITS = mapped() if HITS_VARIABLE in os.environ else _Announcer()
