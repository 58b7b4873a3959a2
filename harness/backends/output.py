"""Capture a tested program's output line by line, with timestamps, in a file of bounded size.

``harness/record/log_lines.py`` defines the format. If a program prints too much, its first and newest lines are kept, and a
marker shows the gap.
"""

from __future__ import annotations

import os
import re
import time
from collections.abc import Callable, Mapping
from pathlib import Path

from harness.record.log_lines import LEFT_OUT as LEFT_OUT_TEXT
from harness.record.log_lines import LOAD_BEGINS, LONGEST_LINE, STAMP, last_lines

__all__ = ["FIRST_BYTES", "NodeOutput", "OutputLog", "last_lines"]

FIRST_BYTES = 8 << 20
"""Kept from the beginning."""
LAST_BYTES = 8 << 20
"""Kept at the end, at most."""
CHUNK_BYTES = 1 << 20
LEFT_OUT = f"{LEFT_OUT_TEXT}\n".encode()


class OutputLog:
    """The log of one process. ``log_events``: name -> regular expression. ``started_ns``: time 0 on the clock ``now_ns``."""

    def __init__(
        self, path: Path, log_events: Mapping[str, str], started_ns: int, now_ns: Callable[[], int], decimals: int = 3
    ) -> None:
        self._events = {name: re.compile(pattern.encode(), re.MULTILINE) for name, pattern in log_events.items()}
        self._started_ns = started_ns
        self._now_ns = now_ns
        self._format = f"{{:{decimals + 6}.{decimals}f}} ".format
        self._path = path
        self._rest = b""
        """Of a line that has not ended."""
        self._file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o644)
        self._size = os.fstat(self._file).st_size

    @property
    def started_ns(self) -> int:
        return self._started_ns

    @started_ns.setter
    def started_ns(self, value: int) -> None:
        """Move time 0, also for the lines so far."""
        shift_s = (value - self._started_ns) / 1e9
        self._started_ns = value
        text = STAMP.sub(
            lambda stamp: self._format(float(stamp[1]) - shift_s), self._path.read_bytes().decode("latin-1")
        )
        os.ftruncate(self._file, 0)
        self._size = os.write(self._file, text.encode("latin-1"))
        self._keep(LOAD_BEGINS.encode() + b"\n")

    def take(self, data: bytes) -> list[str]:
        """Keep what the program has printed; returns the events of its complete lines, in their order."""
        whole, newline, rest = (self._rest + data).rpartition(b"\n")
        if not newline and len(rest) < LONGEST_LINE:
            self._rest = rest
            return []
        self._rest = rest if newline else b""
        lines = whole + b"\n" if newline else rest + b"\n"
        self._keep(lines)
        return self._found(lines)

    def end(self) -> None:
        """Nothing more will come: keep the unfinished line."""
        if self._rest:
            self._keep(self._rest)
            self._rest = b""

    def note(self, line: str) -> None:
        """Keep a line of ours between those of the program."""
        self._keep(line.encode() + b"\n")

    def close(self) -> None:
        os.close(self._file)

    def _keep(self, lines: bytes) -> None:
        stamp = self._format(max(0, self._now_ns() - self._started_ns) / 1e9).encode()
        stamped = stamp + lines[:-1].replace(b"\n", b"\n" + stamp) + lines[-1:]
        if self._size > FIRST_BYTES + LAST_BYTES:
            os.ftruncate(self._file, FIRST_BYTES)
            self._size = FIRST_BYTES
            stamped = b"\n" + LEFT_OUT + stamped
        self._size += os.write(self._file, stamped)

    def _found(self, lines: bytes) -> list[str]:
        if not any(pattern.search(lines) for pattern in self._events.values()):
            return []
        return [name for line in lines.splitlines() for name, pattern in self._events.items() if pattern.search(line)]


class NodeOutput(OutputLog):
    """A log that is fed from the reading end of the pipe that a program prints into, in real time."""

    def __init__(self, read_fd: int, path: Path, log_events: Mapping[str, str], started_ns: int) -> None:
        super().__init__(path, log_events, started_ns, lambda: time.monotonic_ns())
        os.set_blocking(read_fd, False)
        self._fd = read_fd

    def fileno(self) -> int:
        return self._fd

    def read(self) -> list[str] | None:
        """``take`` what is at hand. None: nothing will come any more."""
        try:
            data = os.read(self._fd, CHUNK_BYTES)
        except BlockingIOError:
            return []
        if data:
            return self.take(data)
        self.end()
        return None

    def close(self) -> None:
        os.close(self._fd)
        super().close()
