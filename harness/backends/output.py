"""What a tested program prints: kept line by line with the time of the run, in a file that cannot fill the disk.

``harness/record/log_lines.py`` says what the lines look like. A program that prints without end keeps its first lines and its
newest ones. Where some are left out, a line says so.
"""

from __future__ import annotations

import os
import re
import time
from collections.abc import Mapping
from pathlib import Path

from harness.record.log_lines import LEFT_OUT as LEFT_OUT_TEXT
from harness.record.log_lines import LOAD_BEGINS, LONGEST_LINE, STAMP, last_lines

__all__ = ["FIRST_BYTES", "NodeOutput", "last_lines"]

FIRST_BYTES = 8 << 20
"""Kept from the beginning."""
LAST_BYTES = 8 << 20
"""Kept at the end, at most."""
CHUNK_BYTES = 1 << 20
LEFT_OUT = f"{LEFT_OUT_TEXT}\n".encode()


class NodeOutput:
    """The reading end of the pipe that a program prints into."""

    def __init__(self, read_fd: int, path: Path, log_events: Mapping[str, str], started_ns: int) -> None:
        """``log_events``: name -> regular expression. ``started_ns``: when the run began, by the monotonic clock."""
        os.set_blocking(read_fd, False)
        self._fd = read_fd
        self._events = {name: re.compile(pattern.encode(), re.MULTILINE) for name, pattern in log_events.items()}
        self._started_ns = started_ns
        self._path = path
        self._rest = b""
        """Of a line that has not ended."""
        self._file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o644)
        self._size = os.fstat(self._file).st_size

    @property
    def started_ns(self) -> int:
        """From when on the times of the lines count."""
        return self._started_ns

    @started_ns.setter
    def started_ns(self, value: int) -> None:
        """Move time 0, also for the lines so far."""
        shift_s = (value - self._started_ns) / 1e9
        self._started_ns = value
        text = STAMP.sub(lambda stamp: f"{float(stamp[1]) - shift_s:9.3f} ", self._path.read_bytes().decode("latin-1"))
        os.ftruncate(self._file, 0)
        self._size = os.write(self._file, text.encode("latin-1"))
        self._keep(LOAD_BEGINS.encode() + b"\n")

    def fileno(self) -> int:
        return self._fd

    def read(self) -> list[str] | None:
        """Keep what is at hand; returns the events of its lines, in their order. None: nothing will come any more."""
        try:
            data = os.read(self._fd, CHUNK_BYTES)
        except BlockingIOError:
            return []
        if not data:
            if self._rest:
                self._keep(self._rest)
                self._rest = b""
            return None
        whole, newline, rest = (self._rest + data).rpartition(b"\n")
        if not newline and len(rest) < LONGEST_LINE:
            self._rest = rest
            return []
        self._rest = rest if newline else b""
        lines = whole + b"\n" if newline else rest + b"\n"
        self._keep(lines)
        return self._found(lines)

    def note(self, line: str) -> None:
        """Keep a line of ours between those of the program."""
        self._keep(line.encode() + b"\n")

    def close(self) -> None:
        os.close(self._fd)
        os.close(self._file)

    def _keep(self, lines: bytes) -> None:
        stamp = f"{max(0, time.monotonic_ns() - self.started_ns) / 1e9:9.3f} ".encode()
        told = stamp + lines[:-1].replace(b"\n", b"\n" + stamp) + lines[-1:]
        if self._size > FIRST_BYTES + LAST_BYTES:
            os.ftruncate(self._file, FIRST_BYTES)
            self._size = FIRST_BYTES
            told = b"\n" + LEFT_OUT + told
        self._size += os.write(self._file, told)

    def _found(self, lines: bytes) -> list[str]:
        if not any(pattern.search(lines) for pattern in self._events.values()):
            return []
        return [name for line in lines.splitlines() for name, pattern in self._events.items() if pattern.search(line)]
