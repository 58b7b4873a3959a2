"""Capture a tested program's output line by line, with timestamps, in a file of bounded size.

``harness/record/log_format.py`` defines the format. If a line grows too large, a marker replaces its middle. If a log does,
its middle keeps only the lines that ``needed_lines.py`` chooses.

Standard output is a terminal, because C, Python, Perl and Ruby otherwise buffer it in blocks, and a kill loses the last
block. Standard error is a pipe: programs do not buffer it, and logging libraries that write there change their format
for a terminal.
"""

import errno
import io
import os
import re
import select
import time
import tty
from bisect import bisect_right
from collections.abc import Callable, Hashable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import accumulate
from pathlib import Path

from harness.backends.needed_lines import NeededLines
from harness.backends.output_limit import IN_REAL_TIME, OutputLimit
from harness.record.line_authors import UNKNOWN, AuthorWriter, read_authors, write_authors
from harness.record.log_format import (
    ABRIDGED,
    LEFT_OUT,
    LOAD_BEGINS,
    LONGEST_LINE,
    LONGEST_WHOLE_LINE,
    NO_NEWLINE,
    STAMP,
    THINNED,
)
from harness.record.pattern_search import first_match
from harness.record.redaction.masking import Mask
from harness.record.unmasked_logs import start_copy
from harness.text.ansi import CONTROL_SEQUENCE

FIRST_BYTES = 8 << 20
"""How much of the beginning of a log is kept."""
LAST_BYTES = 8 << 20
"""How much of the end of a log is kept, at least."""
MIDDLE_BYTES = 128 << 20
"""How much of the middle of a log is kept, at most. The checks hold its matching lines in memory."""
CHUNK_BYTES = 1 << 20
LATE_NEWLINE_NS = 10_000_000
"""If a line's newline comes this much later than its text, the line has the time of its text."""
_THINNED = f"{THINNED}\n".encode()
_LEFT_OUT = f"\n{LEFT_OUT}\n".encode()
_CONTROL_SEQUENCE = re.compile(CONTROL_SEQUENCE.pattern.encode())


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


class _StampedFile:
    """A file of lines with timestamps. It has a beginning, a thinned middle, and an end that is thinned when it is full."""

    def __init__(self, path: Path, decimals: int, patterns: Sequence[str], *, is_buffered: bool) -> None:
        self.path = path
        self.is_buffered = is_buffered
        self._unwritten: list[bytes] = []
        self._needed = NeededLines(patterns)
        self._middle_bytes = 0
        self._is_full = False
        """Whether needed lines have been lost."""
        self.decimals = decimals
        self._stamp_format = b"%%%d.%df " % (len("99999.") + decimals, decimals)
        self._file = os.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o644)
        self._size = os.fstat(self._file).st_size
        self._lines = self._count_lines()
        self._last_pid = UNKNOWN
        self._authors = AuthorWriter(path)

    def shift(self, shift_s: float) -> None:
        """Subtract this from every timestamp."""

        def shifted(stamp: re.Match[str]) -> str:
            seconds = round(float(stamp[1]) - shift_s, self.decimals) or 0.0  # no negative zero
            return (self._stamp_format % seconds).decode()

        self.flush()
        text = STAMP.sub(shifted, self.path.read_bytes().decode("latin-1"))
        os.ftruncate(self._file, 0)
        self._size = os.write(self._file, text.encode("latin-1"))

    def append(self, lines: bytes, seconds: float, pid: int) -> None:
        stamp = self._stamp_format % seconds
        count = lines.count(b"\n")
        is_whole = lines.endswith(b"\n")
        # Each newline begins another line, unless it is the last byte.
        stamped = stamp + lines.replace(b"\n", b"\n" + stamp, count - is_whole)
        if pid != self._last_pid:
            self._authors.note(self._lines, pid)
            self._last_pid = pid
        self._lines += count
        self._size += len(stamped)
        self._unwritten.append(stamped)
        if not self.is_buffered:
            self.flush()
        if self._size > FIRST_BYTES + self._middle_bytes + 2 * LAST_BYTES and is_whole:
            self.flush()
            self._thin()

    def flush(self) -> None:
        if not self._unwritten:
            return
        data = b"".join(self._unwritten)
        self._unwritten.clear()
        self._authors.flush()
        while data:  # after a short write, the next one says why
            data = data[os.write(self._file, data) :]

    def _thin(self) -> None:
        """Move the needed lines before the last ``LAST_BYTES`` to the middle, and drop the others."""
        offset = FIRST_BYTES + self._middle_bytes - 1
        straddling, *lines = io.BytesIO(os.pread(self._file, self._size - offset, offset))
        offset += len(straddling)
        lines = [line for line in lines if line != _THINNED]
        starts = list(accumulate(map(len, lines), initial=0))
        count = bisect_right(starts, starts[-1] - LAST_BYTES) - 1
        if count <= 0:
            return
        kept = [] if self._is_full else self._needed.among(lines, count)
        middle = b"".join(lines[position] for position in kept)
        if self._middle_bytes + len(middle) > MIDDLE_BYTES and not self._is_full:
            kept, middle = [], _LEFT_OUT
            self._is_full = True
        os.ftruncate(self._file, offset)
        self._size = offset + os.write(self._file, b"".join([middle, _THINNED, *lines[count:]]))
        self._middle_bytes = offset + len(middle) - FIRST_BYTES
        self._keep_authors(len(lines), [*kept, *range(count, len(lines))])

    def _keep_authors(self, last_lines: int, kept: list[int]) -> None:
        """``kept``: positions among the last lines."""
        earlier = self._lines - last_lines
        pids = read_authors(self.path, self._lines)
        if any(pids):
            write_authors(self.path, pids[:earlier] + [pids[earlier + position] for position in kept])
        self._lines = earlier + len(kept)

    def close(self) -> None:
        self.flush()
        os.close(self._file)
        self._authors.close()

    def _count_lines(self) -> int:
        return len(STAMP.findall(self.path.read_bytes().decode("latin-1"))) if self._size else 0


@dataclass
class _Stream:
    """Standard output, standard error or a log file."""

    unfinished: bytearray = field(default_factory=bytearray)
    """Its last line, if that has not ended."""
    written_ns: int = 0
    """When that line last grew."""
    pid: int = UNKNOWN

    def add(self, data: bytes) -> bytes:
        """Returns the lines that are now complete."""
        self.unfinished += data
        if b"\n" not in data:
            return b""
        end = self.unfinished.rfind(b"\n") + 1
        lines = bytes(self.unfinished[:end])
        del self.unfinished[:end]
        return lines


class OutputLog:
    """The log of one process. ``log_events``: name -> regular expression.

    ``started_ns``: time 0 on the clock ``now_ns``. ``patterns``: the lines that match these are never dropped.
    If it ``is_buffered``, the file is complete only after ``flush``.
    """

    def __init__(
        self,
        path: Path,
        log_events: Mapping[str, str],
        started_ns: int,
        now_ns: Callable[[], int],
        decimals: int = 3,
        patterns: Sequence[str] = (),
        *,
        is_buffered: bool = False,
    ) -> None:
        self._patterns = patterns
        self._events = {name: re.compile(pattern.encode(), re.MULTILINE) for name, pattern in log_events.items()}
        self._started_ns = started_ns
        self._now_ns = now_ns
        self.on_lines: Callable[[bytes], None] = lambda _: None
        """Called with all complete lines, masked and without colour codes."""
        self.mask = Mask({})
        """Applied to the stored log and for ``on_lines``, so that no secret gets into a site, and from there into a plan."""
        self._streams: dict[Hashable, _Stream] = {}
        self._stored = _StampedFile(path, decimals, patterns, is_buffered=is_buffered)
        self._unmasked: _StampedFile | None = None
        """The copy for the checks, once masking has changed a line."""

    @property
    def started_ns(self) -> int:
        return self._started_ns

    @started_ns.setter
    def started_ns(self, value: int) -> None:
        """Move time 0, and rewrite the timestamps of the existing lines."""
        for file in self._files():
            file.shift((value - self._started_ns) / 1e9)
        self._started_ns = value
        self._append(LOAD_BEGINS.encode() + b"\n", value)

    def take(self, data: bytes, stream: Hashable = 0, pid: int = UNKNOWN) -> list[str]:
        """Append output of the program. Returns the events that its complete lines match, in order.

        The parts of a line are joined only if they have the same ``stream``.
        """
        now_ns = self._now_ns()
        if stream not in self._streams and data.endswith(b"\n"):
            return self._take_lines(data, now_ns, pid)
        source = self._streams.get(stream) or _Stream()
        text_ns = source.written_ns
        may_end_late = source.unfinished and now_ns - text_ns > LATE_NEWLINE_NS and b"\n" in data[:4]
        old_text = source.unfinished.strip() if may_end_late else b""
        lines = source.add(data)
        if data:
            source.written_ns, source.pid = now_ns, pid
        if len(source.unfinished) > LONGEST_WHOLE_LINE:
            source.unfinished[:] = self._abridged(bytes(source.unfinished))
        if source.unfinished:
            self._streams[stream] = source
        else:
            self._streams.pop(stream, None)
        if old_text:
            first, newline, others = lines.partition(b"\n")
            if first.strip() == old_text:
                return self._take_lines(first + newline, text_ns, pid) + self._take_lines(others, now_ns, pid)
        return self._take_lines(lines, now_ns, pid)

    def _abridged(self, line: bytes) -> bytes:
        masked = self.mask.whole_secrets(line)  # a cut may go through a secret
        end_bytes = max(LONGEST_LINE, self.mask.longest_bytes)
        return masked[:LONGEST_LINE] + ABRIDGED.encode() + masked[-end_bytes:]

    def _take_lines(self, lines: bytes, at_ns: int, pid: int) -> list[str]:
        if not lines:
            return []
        if len(lines) > LONGEST_WHOLE_LINE:
            parts = lines.split(b"\n")
            lines = b"\n".join(self._abridged(line) if len(line) > LONGEST_WHOLE_LINE else line for line in parts)
        masked = self.mask.data(lines[:-1]) + b"\n" if self.mask else lines
        self._append(lines, at_ns, pid, masked)
        self.on_lines(_without_colours(masked))
        return self._matching_events(_without_colours(lines)) if self._events else []

    def end(self) -> None:
        """Append the unfinished lines. The last has no newline, which marks it as cut off; the others say so."""
        streams = [stream for stream in self._streams.values() if stream.unfinished]
        self._streams.clear()
        for stream in streams:
            now_ns = self._now_ns()
            line = bytes(stream.unfinished)
            ending = b"" if stream is streams[-1] else f"{NO_NEWLINE}\n".encode()
            at_ns = stream.written_ns if now_ns - stream.written_ns > LATE_NEWLINE_NS else now_ns
            self._append(line + ending, at_ns, stream.pid, self.mask.data(line) + ending)

    def note(self, line: str) -> None:
        self._append(line.encode() + b"\n", self._now_ns())

    def flush(self) -> None:
        self._stored.flush()
        if self._unmasked:
            self._unmasked.flush()

    def close(self) -> None:
        for file in self._files():
            file.close()

    def _files(self) -> list[_StampedFile]:
        return [self._stored, self._unmasked] if self._unmasked else [self._stored]

    def _append(self, lines: bytes, at_ns: int, pid: int = UNKNOWN, masked: bytes | None = None) -> None:
        if masked is None:
            masked = lines
        elif masked != lines and self._unmasked is None:
            self._start_unmasked_copy()
        seconds = max(0, at_ns - self._started_ns) / 1e9
        if self._unmasked:
            self._unmasked.append(lines, seconds, pid)
        self._stored.append(masked, seconds, pid)

    def _start_unmasked_copy(self) -> None:
        stored = self._stored
        stored.flush()
        if copy := start_copy(stored.path):
            self._unmasked = _StampedFile(copy, stored.decimals, self._patterns, is_buffered=stored.is_buffered)

    def _matching_events(self, lines: bytes) -> list[str]:
        if not any(first_match(pattern, lines) for pattern in self._events.values()):
            return []
        events = self._events.items()
        return [name for line in lines.splitlines() for name, pattern in events if first_match(pattern, line)]


def _without_colours(lines: bytes) -> bytes:
    return _CONTROL_SEQUENCE.sub(b"", lines) if b"\x1b" in lines else lines


class NodeOutput(OutputLog):
    """A log that is fed in real time from the pipe or the streams that a program prints into."""

    def __init__(
        self,
        read_fd: int | list[int],
        path: Path,
        log_events: Mapping[str, str],
        started_ns: int,
        decimals: int = 3,
        patterns: Sequence[str] = (),
    ) -> None:
        super().__init__(path, log_events, started_ns, lambda: time.monotonic_ns(), decimals, patterns)
        self.on_excess: Callable[[], None] | None = None
        """Called once, if the program prints more than ``IN_REAL_TIME`` allows."""
        self._limit = OutputLimit(IN_REAL_TIME)
        self._starved_s = 0.0
        """For how long a busy machine has held up ``take``. A full pipe then holds up the program, which hides its rate."""
        self._fds = [read_fd] if isinstance(read_fd, int) else list(read_fd)
        self._readable = select.epoll()
        for fd in self._fds:
            os.set_blocking(fd, False)
            self._readable.register(fd, select.EPOLLIN)

    def fileno(self) -> int:
        return self._readable.fileno()

    def take(self, data: bytes, stream: Hashable = 0, pid: int = UNKNOWN) -> list[str]:
        if self.on_excess is None:
            return super().take(data, stream, pid)
        began_s = time.monotonic()
        processor_s = time.thread_time()
        if self._limit.is_exceeded_by(data, began_s - self._starved_s):
            self.on_excess()
            self.on_excess = None
        events = super().take(data, stream, pid)
        self._starved_s += time.monotonic() - began_s - (time.thread_time() - processor_s)
        return events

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
