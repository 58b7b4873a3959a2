"""Reads the output of the nodes, which ``log_format.py`` defines.

A log is streamed in parts (``log_parts.py``). Only the lines that a pattern matches are kept, and each part is searched
once for a pattern, however often the log is read while it grows.
"""

import os
import re
import time
from bisect import bisect_right
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cached_property, lru_cache, partial
from heapq import nlargest
from itertools import accumulate, chain, islice, starmap
from math import inf
from operator import attrgetter
from pathlib import Path
from typing import overload

import msgspec

from harness.host.files import names_in
from harness.record.line_authors import UNKNOWN
from harness.record.line_matches import is_near_miss, keywords_of, matches_from
from harness.record.log_format import ABRIDGED, LOAD_BEGINS, NO_NEWLINE, STAMP, needs_trimming, trimmed
from harness.record.log_parts import LogPart, ParsedRows, read_parts
from harness.record.pattern_search import first_match
from harness.record.printed_text import decoded, has_stray_bytes, searchable, shown, without_unfinished_end
from harness.record.step_fields import StepFields, reader_of
from harness.record.unmasked_logs import has_unmasked_logs, unmasked
from harness.stored.logs import Row
from harness.text.ansi import without_ansi

_FILE_NAME = re.compile(r"(?P<source>.+)\.(?P<incarnation>\d+)\.log")
_TIME = attrgetter("time_ns")
_TIME_OF_LINE = attrgetter("line.time_ns")
_CLOCK_TICKS_NS = 20_000_000
"""Two ticks of the coarse clock from which the kernel takes the times of files."""
_Version = tuple[int, int, int]


class LogLine(msgspec.Struct, frozen=True, gc=False):
    """One line that a node printed."""

    time_ns: int
    """When it was printed, counted from the start of the load; negative during start-up."""
    node: str
    """The node that printed it."""
    text: str
    r"""The line, without its timestamp and colours. A byte that is not UTF-8 appears as ``\x{fc}``."""
    incarnation: int = 1
    """Counts the starts of the process that printed the line."""
    process: str = ""
    """The name of that process, if the node runs several."""
    pid: int = UNKNOWN
    """The id of the process that printed the line, which may be a forked one. It is 0 in real time."""

    @property
    def source(self) -> str:
        """``n1``, or ``n1.sentinel`` for a named process."""
        return f"{self.node}.{self.process}" if self.process else self.node


_Hit = tuple[LogLine, re.Match[str]]


class Printed(msgspec.Struct, frozen=True, gc=False):
    """One match of a pattern."""

    line: LogLine
    match: re.Match[str]
    fields: StepFields
    open_group: str = ""
    """In a cut line: the name of the group that may be incomplete."""


class _Found(msgspec.Struct):
    """What one pattern finds in one part."""

    hits: list[_Hit] = []
    near_miss: LogLine | None = None
    steps: list[Printed] | None = None
    """Made from the hits when they are first needed."""


class _EachRow[Item](Sequence[Item]):
    """Something for each line of a log, which is made when it is needed."""

    def __init__(
        self, parts: Sequence[LogPart], make: Callable[[str, str, int], Item], count: int | None = None
    ) -> None:
        self._parts = parts
        self._make = make
        self._starts = list(accumulate((part.line_count for part in parts), initial=0))
        self._count = self._starts[-1] if count is None else count

    def __len__(self) -> int:
        return self._count

    def __iter__(self) -> Iterator[Item]:
        rows = chain.from_iterable(part.rows() for part in self._parts)
        return starmap(self._make, islice(rows, self._count))

    @overload
    def __getitem__(self, index: int) -> Item: ...
    @overload
    def __getitem__(self, index: slice) -> list[Item]: ...
    def __getitem__(self, index: int | slice) -> Item | list[Item]:
        positions = range(len(self))
        if isinstance(index, slice):
            return [self[position] for position in positions[index]]
        position = positions[index]
        number = bisect_right(self._starts, position) - 1
        return self._make(*self._parts[number].rows()[position - self._starts[number]])


def _text(stamp: str, text: str, pid: int) -> str:
    text = text.removesuffix("\n")
    return text if text.isascii() else shown(text)


def _line(node: str, process: str, incarnation: int, offset_ns: int, stamp: str, text: str, pid: int) -> LogLine:
    return LogLine(_time_ns(stamp, offset_ns), node, _text(stamp, text, pid), incarnation, process, pid)


def _time_ns(stamp: str, offset_ns: int) -> int:
    return round(float(stamp) * 1e9) + offset_ns


class LogFile:
    """The output of one incarnation of one process."""

    def __init__(self, parts: list[LogPart], source: str, incarnation: int, offset_ns: int) -> None:
        self.source = source
        self.node, _, self.process = source.partition(".")
        self.incarnation = incarnation
        self.parts = parts
        self._offset_ns = offset_ns
        self._line = partial(_line, self.node, self.process, incarnation, offset_ns)
        self._found: dict[LogPart, dict[re.Pattern[str], _Found]] = {part: {} for part in parts}
        self._steps: dict[re.Pattern[str], list[Printed]] = {}

    def continued(self, parts: list[LogPart], offset_ns: int) -> LogFile:
        """A later reading of the file. It keeps all that has been found in the parts that they share."""
        if offset_ns == self._offset_ns and parts == self.parts:
            return self
        later = LogFile(parts, self.source, self.incarnation, offset_ns)
        if offset_ns == self._offset_ns:
            later._found = {part: self._found.get(part, {}) for part in parts}
        return later

    @cached_property
    def lines(self) -> Sequence[LogLine]:
        return _EachRow(self.parts, self._line)

    @cached_property
    def texts(self) -> Sequence[str]:
        """Those of ``lines``."""
        return _EachRow(self.parts, _text)

    @property
    def whole_texts(self) -> Sequence[str]:
        """Without the last one, if a kill has cut that off."""
        is_cut = bool(self.texts) and not self.parts[-1].outline.ends_with_newline
        return _EachRow(self.parts, _text, len(self.texts) - 1) if is_cut else self.texts

    def writes(self) -> list[tuple[int, int]]:
        """The process id and the time of each of ``lines``."""
        return [(pid, _time_ns(stamp, self._offset_ns)) for part in self.parts for stamp, _, pid in part.rows()]

    def between(self, since_ns: float, until_ns: float) -> Iterator[LogLine]:
        """Both times are included."""
        offset_ns = self._offset_ns
        for part in self.parts:
            outline = part.outline
            # The margin covers the rounding of the stamps.
            if (
                since_ns - offset_ns <= outline.latest_s * 1e9 + 1
                and outline.earliest_s * 1e9 - 1 <= until_ns - offset_ns
            ):
                rows = [row for row in part.rows() if since_ns <= _time_ns(row[0], offset_ns) <= until_ns]
                yield from starmap(self._line, rows)

    def positions_near(self, substrings: Collection[str]) -> Iterator[tuple[range, frozenset[str]]]:
        """Ranges of ``lines`` that contain some of these substrings, each with those that it contains."""
        wanted = frozenset(substrings)
        start = 0
        for part in self.parts:
            if contained := part.containing(wanted):
                yield range(start, start + part.line_count), contained
            start += part.line_count

    def contains(self, substring: str) -> bool:
        return any(self.positions_near([substring]))

    @property
    def is_truncated(self) -> bool:
        """Whether lines that a check needs may be missing from its middle."""
        return any(part.outline.is_truncated for part in self.parts)

    @property
    def is_thinned(self) -> bool:
        """Whether its middle has only reports of bugs, assertions, and the matches of the system's patterns."""
        return any(part.outline.is_thinned for part in self.parts)

    def overlong_lines(self, pattern: re.Pattern[str]) -> int:
        """How many lines have lost their middle, and match the pattern without it. ``search`` skips them."""
        rows = (row for part in self.parts if part.outline.has_abridged_lines for row in part.rows())
        ends = (text.replace(ABRIDGED, "") for _, text, _ in rows if ABRIDGED in text)
        return sum(1 for text in ends if first_match(pattern, text))

    def search(self, pattern: re.Pattern[str]) -> Iterator[tuple[LogLine, re.Match[str]]]:
        """The complete lines in which the pattern occurs. The pattern may match the line's trailing newline."""
        return chain.from_iterable(found.hits for found in self._found_by(pattern))

    def steps(self, pattern: re.Pattern[str]) -> Sequence[Printed]:
        """Like ``search``, but a line appears once for each of its matches."""
        steps = self._steps.get(pattern)
        if steps is None:
            steps = []
            for found in self._found_by(pattern):
                if found.steps is None:
                    found.steps = steps_in(pattern, found.hits)
                steps += found.steps
            self._steps[pattern] = steps
        return steps

    def near_miss(self, pattern: re.Pattern[str]) -> LogLine | None:
        """The first line in which spaces or NUL bytes keep the pattern from a match."""
        return next((found.near_miss for found in self._found_by(pattern) if found.near_miss), None)

    def _found_by(self, pattern: re.Pattern[str]) -> Iterator[_Found]:
        for part, by_pattern in self._found.items():
            found = by_pattern.get(pattern)
            if found is None:
                found = by_pattern[pattern] = self._search(pattern, part)
            yield found

    def _search(self, pattern: re.Pattern[str], part: LogPart) -> _Found:
        """One pass finds the matches and the first near miss."""
        found = _Found()
        whole_text = part.text()
        exact, tolerant = ("", "") if needs_trimming(whole_text) else keywords_of(pattern)
        if exact not in whole_text and tolerant not in whole_text:
            return found
        is_plain = not has_stray_bytes(whole_text)
        for stamp, text, pid in part.rows():
            if (tolerant not in text and exact not in text) or text[-1:] != "\n":
                continue
            line = text if is_plain else searchable(text)
            match = first_match(pattern, line)
            if match and ABRIDGED not in text:
                found.hits.append((self._line(stamp, text, pid), match))
            may_have_more = not match or text.count(tolerant) > 1
            if may_have_more and found.near_miss is None and is_near_miss(pattern, line, is_matched=bool(match)):
                found.near_miss = self._line(stamp, text, pid)
        return found

    @cached_property
    def cut_rows(self) -> list[Row]:
        rows = (row for part in self.parts if part.outline.may_have_cut_lines for row in part.rows())
        return [(stamp, text, pid) for stamp, text, pid in rows if text[-1:] != "\n" and ABRIDGED not in text]

    def search_cut(self, pattern: re.Pattern[str]) -> Iterator[tuple[LogLine, re.Match[str]]]:
        """Like ``search``, for the lines without a newline. They are searched as if they had one."""
        for stamp, text, pid in self.cut_rows:
            if match := first_match(pattern, searchable(without_unfinished_end(text) + "\n")):
                yield self._line(stamp, text, pid), match


def steps_in(pattern: re.Pattern[str], hits: Iterable[_Hit]) -> list[Printed]:
    reader = reader_of(pattern)
    return [Printed(line, match, reader.fields(match)) for line, first in hits for match in matches_from(first)]


_PLAIN_LINE = re.compile(rb"[ -~]*+(?<!%s)\n" % re.escape(NO_NEWLINE.encode()))


def searchable_lines(printed: bytes) -> list[str]:
    """Complete lines that a program has just printed, in the form in which ``LogFile.search`` will see them."""
    if _PLAIN_LINE.fullmatch(printed):
        return [printed.decode()]
    text = without_ansi(decoded(printed)).removesuffix("\n")
    return [searchable(trimmed(f"{line}\n")) for line in text.split("\n")]


def _version_of(path: Path) -> _Version | None:
    """None if the file is so new that a further change could get the same time."""
    now_ns = time.time_ns()
    status = path.stat()
    has_exact_time = status.st_ctime_ns % 10**9 != 0  # some file systems keep only seconds
    if not has_exact_time or now_ns - status.st_ctime_ns < _CLOCK_TICKS_NS:
        return None
    return status.st_ino, status.st_size, status.st_ctime_ns


class _Reader:
    """Remembers the logs that it has read."""

    def __init__(self) -> None:
        self._parsed = ParsedRows()
        self._readings: dict[Path, tuple[_Version | None, LogFile]] = {}

    def read(self, path: Path, source: str, incarnation: int, offset_ns: int) -> LogFile:
        version = _version_of(path)
        if path in self._readings:
            earlier_version, earlier = self._readings[path]
            is_unchanged = version is not None and version == earlier_version
            parts = earlier.parts if is_unchanged else read_parts(path, earlier.parts, self._parsed)
            file = earlier.continued(parts, offset_ns)
        else:
            file = LogFile(read_parts(path, (), self._parsed), source, incarnation, offset_ns)
        self._readings[path] = version, file
        return file


@lru_cache(maxsize=1024)
def _log_named(folder: str, name: str) -> tuple[str, int, Path] | None:
    """Its source, its incarnation and its path, if the file is a node's log."""
    match = _FILE_NAME.fullmatch(name)
    return (match["source"], int(match["incarnation"]), Path(folder, name)) if match else None


_READER: ContextVar[_Reader | None] = ContextVar("log_reader", default=None)


@contextmanager
def reading_logs_once() -> Iterator[None]:
    """Within this block, ``Logs`` parses and searches only the lines that an earlier ``Logs`` has not. Blocks may nest."""
    token = _READER.set(_READER.get() or _Reader())
    try:
        yield
    finally:
        _READER.reset(token)


class Logs:
    """The output of all nodes of a run. ``offset_ns`` is added to every stamp."""

    def __init__(self, directory: Path, offset_ns: int = 0) -> None:
        folder = f"{directory}/logs"
        files = sorted([file for name in names_in(folder) if (file := _log_named(folder, name))])
        if has_unmasked_logs(directory):
            files = [(source, incarnation, unmasked(path)) for source, incarnation, path in files]
        reader = _READER.get() or _Reader()
        self.files = [reader.read(path, source, incarnation, offset_ns) for source, incarnation, path in files]
        self._last_between: tuple[object, list[LogLine]] | None = None
        """Each rule for an exit asks for the same last lines."""

    @cached_property
    def lines(self) -> list[LogLine]:
        """All of them, merged by time. Unlike the other members, this holds the whole logs in memory."""
        return sorted(self.unsorted(), key=_TIME)

    @property
    def line_count(self) -> int:
        return sum(len(file.lines) for file in self.files)

    def unsorted(self) -> Iterator[LogLine]:
        """File by file. Lines with the same time have the same order as in ``lines``."""
        return chain.from_iterable(file.lines for file in self.files)

    def lines_per_write(self) -> Counter[tuple[int, int]]:
        """How many lines have each process id and time."""
        counts: Counter[tuple[int, int]] = Counter()
        for file in self.files:
            counts.update(file.writes())
        return counts

    def between(self, since_ns: float, until_ns: float, source: str | None = None) -> list[LogLine]:
        """The lines of one source, or of all, merged by time. Both times are included."""
        query = (since_ns, until_ns, source)
        if self._last_between is None or self._last_between[0] != query:
            files = (file for file in self.files if source in (None, file.source))
            lines = [line for file in files for line in file.between(since_ns, until_ns)]
            self._last_between = query, sorted(lines, key=_TIME)
        return self._last_between[1].copy()

    def last(
        self, count: int, sources: Collection[str], since_ns: float = -inf, until_ns: float = inf
    ) -> list[LogLine]:
        """The end of what ``between`` gives, for these sources."""
        files = (file for file in self.files if file.source in sources)
        lines = (line for file in files for line in file.between(since_ns, until_ns))
        latest = nlargest(count, ((line.time_ns, position, line) for position, line in enumerate(lines)))
        return [line for _, _, line in reversed(latest)]

    def search(self, pattern: str | re.Pattern[str]) -> list[tuple[LogLine, re.Match[str]]]:
        """The complete lines in which the pattern occurs, with the matches, merged by time."""
        compiled = re.compile(pattern)
        hits = [hit for file in self.files for hit in file.search(compiled)]
        return sorted(hits, key=lambda hit: hit[0].time_ns)

    def steps(self, pattern: re.Pattern[str]) -> list[Printed]:
        """Like ``search``, but a line appears once for each of its matches."""
        return sorted(chain.from_iterable([file.steps(pattern) for file in self.files]), key=_TIME_OF_LINE)

    def cut_steps(self, pattern: re.Pattern[str]) -> list[Printed]:
        """Like ``steps``, for the lines without a newline, which may have been cut short."""
        return steps_in(pattern, (hit for file in self._with_cut_lines for hit in file.search_cut(pattern)))

    @property
    def has_cut_lines(self) -> bool:
        return bool(self._with_cut_lines)

    @cached_property
    def _with_cut_lines(self) -> list[LogFile]:
        return [file for file in self.files if file.cut_rows]

    def unreadable(self, pattern: str | re.Pattern[str]) -> int:
        """In how many places ``search`` may have missed a match: overlong lines, and the middles of truncated logs."""
        return self.overlong_lines(pattern) + sum(file.is_truncated for file in self.files)

    def overlong_lines(self, pattern: str | re.Pattern[str]) -> int:
        return sum(file.overlong_lines(re.compile(pattern)) for file in self.files)


def last_lines(path: Path, count: int) -> list[str]:
    """The last lines of a log file, without their times."""
    if not path.is_file():
        return []
    with path.open("rb") as file:
        size = file.seek(0, os.SEEK_END)
        file.seek(max(0, size - count * 1024))  # allow a kilobyte for each line
        text = shown(decoded(file.read())).replace(NO_NEWLINE, "")
    lines = [STAMP.sub("", line, count=1) for line in text.splitlines()]
    return [line for line in lines if line != LOAD_BEGINS][-count:]
