"""Divides a log into parts of whole lines, so that only a bounded amount of it is in memory.

A part never changes. So a log that has grown keeps its earlier parts, with all that has been found in them.
"""

import os
import re
import weakref
import zlib
from collections import OrderedDict
from collections.abc import Iterator, Sequence
from io import BufferedReader
from itertools import chain, repeat
from math import inf
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.record.line_authors import Authors
from harness.record.log_format import (
    ABRIDGED,
    LEFT_OUT,
    LOAD_BEGINS,
    NO_NEWLINE,
    STAMP,
    THINNED,
    needs_trimming,
    trimmed,
)
from harness.record.printed_text import decoded, shown
from harness.stored.logs import Row, migrated_start_up
from harness.text.ansi import without_ansi

PART_BYTES = 256 << 10
"""A part goes on to the end of the line. So much of each log also stays in memory, and most logs need no more."""
PARSED_BYTES = 16 << 20
"""Of all logs together, at most this much is kept as rows."""
_LINE = re.compile(STAMP.pattern + r"(.*\n?)", re.MULTILINE)
_STAMP_AFTER_NEWLINE = re.compile(STAMP.pattern.replace("^", "\n"))
"""Unlike ``STAMP``, it begins with a literal, which is found much faster."""
_LOAD_BEGINS_LINE = re.compile(_STAMP_AFTER_NEWLINE.pattern + re.escape(LOAD_BEGINS) + r"(?![^\n])")
_LEFT_OUT_LINE = f"{LEFT_OUT}\n".encode()


class ParsedRows:
    """The rows of the parts that were used last."""

    def __init__(self) -> None:
        self._rows: OrderedDict[_Place, list[Row]] = OrderedDict()
        self._bytes = 0

    def get(self, place: _Place) -> list[Row] | None:
        rows = self._rows.get(place)
        if rows is not None:
            self._rows.move_to_end(place)
        return rows

    def add(self, place: _Place, rows: list[Row]) -> None:
        self._rows[place] = rows
        self._bytes += place.size
        while self._bytes > PARSED_BYTES and len(self._rows) > 1:
            oldest, _ = self._rows.popitem(last=False)
            self._bytes -= oldest.size


class _OpenLog:
    """It stays readable when its file is replaced or removed."""

    def __init__(self, file: BufferedReader) -> None:
        self.fd = os.dup(file.fileno())
        weakref.finalize(self, os.close, self.fd)

    @classmethod
    def of(cls, file: BufferedReader, parts: Sequence[LogPart]) -> _OpenLog:
        """The parts of a growing log share one descriptor."""
        last = parts[-1].place.log if parts else None
        return last if last and os.path.sameopenfile(last.fd, file.fileno()) else cls(file)


class _Place:
    """Where the bytes of a part are: in memory, or in an open log."""

    def __init__(self, data: bytes, offset: int, log: _OpenLog | None) -> None:
        self.offset = offset
        self.size = len(data)
        self._checksum = zlib.crc32(data)
        self.log = log
        self._kept = b"" if log else data

    def has(self, data: bytes) -> bool:
        return len(data) == self.size and zlib.crc32(data) == self._checksum

    def read(self) -> bytes:
        """Empty if a running node's log has been thinned meanwhile. The next reading of that log has its lines."""
        if self.log is None:
            return self._kept
        data = os.pread(self.log.fd, self.size, self.offset)
        return data if self.has(data) else b""


class Outline(msgspec.Struct, frozen=True, gc=False):
    """What is known of a part without parsing it."""

    stamps: int
    markers: int
    """How many of the stamped lines are ``LOAD_BEGINS``."""
    earliest_s: float
    latest_s: float
    is_truncated: bool
    is_thinned: bool
    has_abridged_lines: bool
    may_have_cut_lines: bool
    ends_with_newline: bool


def _text_of(data: bytes) -> str:
    text = decoded(data)
    return without_ansi(text.replace("\r\n", "\n") if "\r" in text else text)


def _outline_of(text: str) -> Outline:
    lines = f"\n{text}"
    times_s = list(map(float, _STAMP_AFTER_NEWLINE.findall(lines)))
    is_truncated = f"\n{LEFT_OUT}\n" in lines
    return Outline(
        stamps=len(times_s),
        markers=len(_LOAD_BEGINS_LINE.findall(lines)) if LOAD_BEGINS in text else 0,
        earliest_s=min(times_s, default=inf),
        latest_s=max(times_s, default=-inf),
        is_truncated=is_truncated,
        is_thinned=f"\n{THINNED}\n" in lines,
        has_abridged_lines=ABRIDGED in text,
        may_have_cut_lines=is_truncated or NO_NEWLINE in text or not text.endswith("\n"),
        ends_with_newline=text.endswith("\n"),
    )


class LogPart:
    """Consecutive lines of a log. Its rows leave out ``LOAD_BEGINS``."""

    def __init__(self, place: _Place, data: bytes, before: _Before, authors: Authors, parsed: ParsedRows) -> None:
        self.place = place
        self._first_stamp = before.stamps
        self.authors = authors
        self._parsed = parsed
        self._contained: dict[frozenset[str], frozenset[str]] = {}
        self.outline = _outline_of(_text_of(data))
        self.ends_start_up = self.outline.markers > 0 and not before.markers
        if self.ends_start_up:  # its times may be migrated
            self.outline = replace(self.outline, earliest_s=-inf)
        self.line_count = self.outline.stamps - self.outline.markers
        self.before_next = before.with_part(self)

    def text(self) -> str:
        """Decoded, with the stamps and without colours."""
        return _text_of(self.place.read())

    def containing(self, substrings: frozenset[str]) -> frozenset[str]:
        """Those that occur in its text, as that is shown."""
        if substrings not in self._contained:
            text = shown(self.text())
            self._contained[substrings] = frozenset(filter(text.__contains__, substrings))
        return self._contained[substrings]

    def rows(self) -> list[Row]:
        rows = self._parsed.get(self.place)
        if rows is None:
            rows = self._parse()
            self._parsed.add(self.place, rows)
        return rows

    def _parse(self) -> list[Row]:
        text = self.text()
        if not text:  # it has been thinned away, but positions in the log must stay valid
            return list(repeat((str(self.outline.latest_s), "\n", 0), self.line_count))
        stamped = list(chain.from_iterable(map(_LINE.findall, text.split(f"\n{LEFT_OUT}\n"))))
        pids = self.authors.of_lines(self._first_stamp, len(stamped))
        rows = [(stamp, line, pid) for (stamp, line), pid in zip(stamped, pids, strict=True)]
        if self.outline.markers:
            rows = self._without_markers(rows)
        return [(stamp, trimmed(line), pid) for stamp, line, pid in rows] if needs_trimming(text) else rows

    def _without_markers(self, rows: list[Row]) -> list[Row]:
        is_marker = [line.removesuffix("\n") == LOAD_BEGINS for _, line, _ in rows]
        load_begins = is_marker.index(True) if self.ends_start_up else 0
        under_load = [row for row, skips in zip(rows, is_marker, strict=True) if not skips][load_begins:]
        return migrated_start_up(rows[:load_begins]) + under_load


class _Before(msgspec.Struct, frozen=True, gc=False):
    """The sums over the earlier parts of a log."""

    size: int = 0
    stamps: int = 0
    markers: int = 0
    latest_s: float = -inf

    def with_part(self, part: LogPart) -> _Before:
        outline = part.outline
        latest_s = max(self.latest_s, outline.latest_s)
        return _Before(
            self.size + part.place.size, self.stamps + outline.stamps, self.markers + outline.markers, latest_s
        )


def read_parts(path: Path, earlier: Sequence[LogPart], parsed: ParsedRows) -> list[LogPart]:
    """The parts of the log. They begin with those of an ``earlier`` reading, as far as these are unchanged."""
    with path.open("rb") as file:
        parts = list(earlier if _begins_with(file, earlier) else _unchanged(file, earlier))
        before = parts[-1].before_next if parts else _Before()
        file.seek(before.size)
        if not file.peek(1):
            return parts
        authors = Authors(path, parts[-1].authors if parts else None)
        log = None
        while data := _read_lines(file, PART_BYTES):
            if log is None and before.size + len(data) > PART_BYTES:
                log = _OpenLog.of(file, parts)
            part = LogPart(_Place(data, before.size, log), data, before, authors, parsed)
            if part.ends_start_up and before.latest_s >= 0:  # a migration needs all of the start-up in one part
                data = os.pread(file.fileno(), before.size, 0) + data
                parts, before = [], _Before()
                part = LogPart(_Place(data, 0, log), data, before, authors, parsed)
            parts.append(part)
            before = part.before_next
    return parts


def _begins_with(file: BufferedReader, parts: Sequence[LogPart]) -> bool:
    """Compares the many small parts of a short log at once."""
    if not parts or parts[-1].place.log is not None:
        return False
    kept = b"".join([part.place.read() for part in parts])
    return _read_lines(file, len(kept)) == kept


def _unchanged(file: BufferedReader, parts: Sequence[LogPart]) -> Iterator[LogPart]:
    file.seek(0)
    for part in parts:
        if not part.place.has(_read_lines(file, part.place.size)):
            return
        yield part


def _read_lines(file: BufferedReader, size: int) -> bytes:
    """At least so many bytes, up to the end of a line. ``LEFT_OUT`` stays with the line that it may have cut."""
    data = file.read(size)
    if not data.endswith(b"\n"):
        data += file.readline()
    while os.pread(file.fileno(), len(_LEFT_OUT_LINE), file.tell()) == _LEFT_OUT_LINE:
        data += file.readline()
    return data
