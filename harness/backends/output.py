"""Capture a tested program's output line by line, with timestamps, in a file of bounded size.

``harness/record/log_lines.py`` defines the format. If a log or a line grows too large, a marker replaces its middle.

Standard output is a terminal, because C, Python, Perl and Ruby otherwise buffer it in blocks, and a kill loses the last
block. Standard error is a pipe: programs do not buffer it, and logging libraries that write there change their format
for a terminal.
"""

import errno
import os
import re
import select
import time
import tty
from collections.abc import Callable, Hashable, Mapping
from pathlib import Path

from harness.record.line_authors import UNKNOWN, note_author
from harness.record.log_lines import ABRIDGED, COLOUR, LOAD_BEGINS, LONGEST_LINE, LONGEST_WHOLE_LINE, STAMP
from harness.record.log_lines import LEFT_OUT as LEFT_OUT_TEXT
from harness.redaction.masking import Mask

FIRST_BYTES = 8 << 20
"""How much of the beginning of a log is kept."""
LAST_BYTES = 8 << 20
"""How much of the end of a log is kept, at most."""
CHUNK_BYTES = 1 << 20
LEFT_OUT = f"{LEFT_OUT_TEXT}\n".encode()
_COLOUR = re.compile(COLOUR.pattern.encode())


def open_streams(terminal: bool) -> tuple[list[int], list[int]]:
    """Return the descriptors from which the harness reads a program's output, and the program's three standard streams.

    The program's standard input is an empty pipe that stays open.
    """
    read_end, write_end = os.pipe()
    silent = os.open(f"/proc/self/fd/{read_end}", os.O_RDWR)  # it is its own writer, so it never reads end of file
    os.close(read_end)
    os.close(write_end)
    errors, error_end = os.pipe()
    if not terminal:
        return [errors], [silent, os.dup(error_end), error_end]
    output, output_end = os.openpty()
    tty.setraw(output_end)
    return [output, errors], [silent, output_end, error_end]


class OutputLog:
    """The log of one process. ``log_events``: name -> regular expression.

    ``started_ns``: time 0 on the clock ``now_ns``.
    """

    def __init__(
        self, path: Path, log_events: Mapping[str, str], started_ns: int, now_ns: Callable[[], int], decimals: int = 3
    ) -> None:
        self._events = {name: re.compile(pattern.encode(), re.MULTILINE) for name, pattern in log_events.items()}
        self._started_ns = started_ns
        self._now_ns = now_ns
        self._decimals = decimals
        self._path = path
        self.on_lines: Callable[[bytes], None] = lambda _: None
        """Called with all complete lines, without colour codes."""
        self.mask = Mask({})
        """Applied before anything else sees a line, so that no secret gets into a site, and from there into a plan."""
        self._unfinished: dict[Hashable, bytearray] = {}
        """The last line of each stream, if it has not ended."""
        self._file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o644)
        self._size = os.fstat(self._file).st_size
        self._lines = self._count_lines()
        self._last_pid = UNKNOWN

    @property
    def started_ns(self) -> int:
        return self._started_ns

    @started_ns.setter
    def started_ns(self, value: int) -> None:
        """Move time 0, and rewrite the timestamps of the existing lines."""
        shift_s = (value - self._started_ns) / 1e9
        self._started_ns = value
        text = STAMP.sub(
            lambda stamp: self._stamp(float(stamp[1]) - shift_s), self._path.read_bytes().decode("latin-1")
        )
        os.ftruncate(self._file, 0)
        self._size = os.write(self._file, text.encode("latin-1"))
        self._append(LOAD_BEGINS.encode() + b"\n", at_ns=value)

    def take(self, data: bytes, stream: Hashable = 0, pid: int = UNKNOWN) -> list[str]:
        """Append output of the program. Returns the events that its complete lines match, in order.

        The parts of a line are joined only if they have the same ``stream``.
        """
        whole, newline, rest = data.rpartition(b"\n")
        if newline:
            whole = bytes(self._unfinished.pop(stream, b"")) + whole
        if rest:
            unfinished = self._unfinished.setdefault(stream, bytearray())
            unfinished += rest
            if len(unfinished) > LONGEST_WHOLE_LINE:
                unfinished[:] = self._abridged(bytes(unfinished))
        return self._take_lines(whole, pid) if newline else []

    def _abridged(self, line: bytes) -> bytes:
        if len(line) <= LONGEST_WHOLE_LINE:
            return line
        masked = self.mask.whole_secrets(line)  # a cut may go through a secret
        end_bytes = max(LONGEST_LINE, self.mask.longest_bytes)
        return masked[:LONGEST_LINE] + ABRIDGED.encode() + masked[-end_bytes:]

    def _take_lines(self, without_last_newline: bytes, pid: int) -> list[str]:
        if len(without_last_newline) > LONGEST_WHOLE_LINE:
            without_last_newline = b"\n".join(map(self._abridged, without_last_newline.split(b"\n")))
        lines = self.mask.data(without_last_newline) + b"\n"
        self._append(lines, pid=pid)
        lines = _COLOUR.sub(b"", lines) if b"\x1b" in lines else lines
        self.on_lines(lines)
        return self._matching_events(lines)

    def end(self) -> None:
        """Append the unfinished lines as one line without a newline, which marks it as cut off."""
        if self._unfinished:
            self._append(self.mask.data(b" ".join(self._unfinished.values())))
            self._unfinished.clear()

    def note(self, line: str) -> None:
        self._append(line.encode() + b"\n")

    def close(self) -> None:
        os.close(self._file)

    def _stamp(self, seconds: float) -> str:
        width = len("99999.") + self._decimals
        return f"{seconds:z{width}.{self._decimals}f} "

    def _append(self, lines: bytes, at_ns: int | None = None, pid: int = UNKNOWN) -> None:
        if at_ns is None:
            at_ns = self._now_ns()
        stamp = self._stamp(max(0, at_ns - self._started_ns) / 1e9).encode()
        # Each newline begins another line, unless it is the last byte.
        stamped = stamp + lines[:-1].replace(b"\n", b"\n" + stamp) + lines[-1:]
        truncates = self._size > FIRST_BYTES + LAST_BYTES
        if truncates:
            os.ftruncate(self._file, FIRST_BYTES)
            self._size = FIRST_BYTES
            self._lines = self._count_lines()
            stamped = b"\n" + LEFT_OUT + stamped
        if pid != self._last_pid or (truncates and pid != UNKNOWN):
            note_author(self._path, self._lines, pid)
            self._last_pid = pid
        self._lines += lines.count(b"\n")
        self._size += os.write(self._file, stamped)

    def _count_lines(self) -> int:
        return len(STAMP.findall(self._path.read_bytes().decode("latin-1"))) if self._size else 0

    def _matching_events(self, lines: bytes) -> list[str]:
        if not any(pattern.search(lines) for pattern in self._events.values()):
            return []
        return [name for line in lines.splitlines() for name, pattern in self._events.items() if pattern.search(line)]


class NodeOutput(OutputLog):
    """A log that is fed in real time from the pipe or the streams that a program prints into."""

    def __init__(
        self, read_fd: int | list[int], path: Path, log_events: Mapping[str, str], started_ns: int, decimals: int = 3
    ) -> None:
        super().__init__(path, log_events, started_ns, lambda: time.monotonic_ns(), decimals)
        self._fds = [read_fd] if isinstance(read_fd, int) else list(read_fd)
        self._readable = select.epoll()
        for fd in self._fds:
            os.set_blocking(fd, False)
            self._readable.register(fd, select.EPOLLIN)

    def fileno(self) -> int:
        return self._readable.fileno()

    def read(self) -> list[str] | None:
        """Append the available output, and return its events. Returns None once all streams are closed."""
        events: list[str] = []
        for fd in list(self._fds):
            try:
                data = os.read(fd, CHUNK_BYTES)
            except BlockingIOError:
                continue
            except OSError as error:
                if error.errno != errno.EIO:  # a terminal's end of file
                    raise
                data = b""
            if data:
                events += self.take(data, fd)
            else:
                self._readable.unregister(fd)
                self._fds.remove(fd)
                os.close(fd)
        if self._fds:
            return events
        self.end()
        return None

    def close(self) -> None:
        for fd in self._fds:
            os.close(fd)
        self._readable.close()
        super().close()
