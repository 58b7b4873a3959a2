"""Which process printed each line of a log. Only virtual time knows that.

For ``logs/n1.1.log``, the file ``trace/n1.1.pids`` has a row ``POSITION PID`` wherever the process changes. It holds
from that line on, counted from 0. In an older run, a later row may go back, and replaces the earlier ones.
"""

import re
from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from pathlib import Path
from typing import BinaryIO

UNKNOWN = 0
_ROW = re.compile(rb"^(\d{1,12}) (\d{1,12})\n", re.MULTILINE)


def _file_for(log: Path) -> Path:
    return log.parent.parent / "trace" / f"{log.stem}.pids"


class AuthorWriter:
    """Appends to the record of one log. The file stays open, because agents may take turns with each line."""

    def __init__(self, log: Path) -> None:
        self._path = _file_for(log)
        self._file: BinaryIO | None = None
        self._unwritten: list[bytes] = []

    def note(self, position: int, pid: int) -> None:
        self._unwritten.append(b"%d %d\n" % (position, pid))

    def flush(self) -> None:
        if not self._unwritten:
            return
        if self._file is None:
            self._path.parent.mkdir(exist_ok=True)
            self._file = self._path.open("ab", buffering=0)
        self._file.write(b"".join(self._unwritten))
        self._unwritten.clear()

    def close(self) -> None:
        self.flush()
        if self._file is not None:
            self._file.close()


def write_authors(log: Path, pids: Sequence[int]) -> None:
    """Replace the record with the process id of each line."""
    changes = (position for position, pid in enumerate(pids) if position == 0 or pid != pids[position - 1])
    _file_for(log).write_bytes(b"".join(b"%d %d\n" % (position, pids[position]) for position in changes))


def copy_authors(log: Path, copy: Path) -> None:
    if _file_for(log).is_file():
        _file_for(copy).parent.mkdir(exist_ok=True)
        _file_for(copy).write_bytes(_file_for(log).read_bytes())


def read_authors(log: Path, lines: int) -> list[int]:
    """The process id of each of the log's first ``lines`` lines."""
    return Authors(log).of_lines(0, lines)


class Authors:
    """The record of one log, as it is now. It parses only the rows that an ``earlier`` reading has not."""

    def __init__(self, log: Path, earlier: Authors | None = None) -> None:
        self._path: Path = earlier._path if earlier else _file_for(log)
        self._data: bytes = self._path.read_bytes() if self._path.is_file() else b""
        self._positions: array[int] = array("q", [0])
        self._pids: array[int] = array("q", [UNKNOWN])
        start = 0
        if earlier and self._data.startswith(earlier._data):
            self._positions, self._pids = earlier._positions[:], earlier._pids[:]
            start = earlier._data.rfind(b"\n") + 1
        for row in _ROW.finditer(self._data, start):
            position = int(row[1])
            while self._positions and self._positions[-1] >= position:
                self._positions.pop()
                self._pids.pop()
            self._positions.append(position)
            self._pids.append(int(row[2]))

    def of_lines(self, first: int, count: int) -> list[int]:
        """The process id of each of these lines."""
        end = first + count
        rows = slice(bisect_right(self._positions, first) - 1, bisect_left(self._positions, end))
        ends = [*self._positions[rows][1:], end]
        pids: list[int] = []
        for pid, until in zip(self._pids[rows], ends, strict=False):
            pids += [pid] * (until - first - len(pids))
        return pids
