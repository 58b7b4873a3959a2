"""The output of the nodes, as a run stores it in ``logs/<name>.<incarnation>.log``.

Each line starts with the time in seconds on the run's clock, which is 0 when the load begins:
``   12.345 became leader``. Lines printed during start-up have negative times and are followed by ``LOAD_BEGINS``. If a
process ends in the middle of a line, the file ends without a newline. If several of its streams do, ``NO_NEWLINE`` ends
the others.
"""

import os
import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cached_property
from operator import attrgetter
from pathlib import Path
from typing import Generic, NamedTuple, TypeVar

import msgspec

from harness.record.line_authors import UNKNOWN, read_authors
from harness.record.line_matches import allowing_padding, count_matches, matches_from
from harness.record.pattern_search import first_match
from harness.record.printed_text import decoded, searchable, shown, without_unfinished_end
from harness.record.step_fields import StepFields, StepReader
from harness.record.unmasked_logs import unmasked
from harness.stored.logs import migrated_start_up
from harness.text.ansi import without_ansi

LOAD_BEGINS = "-- here the load begins --"
LEFT_OUT = "... lines left out here: the program printed more than can be kept ..."
"""Any line may be missing there."""
THINNED = "... from the middle of this log up to here, only the lines that the checks read were kept ..."
STAMP = re.compile(r"^ *(-?\d+\.\d{3,9}) ", re.MULTILINE)
LONGEST_WHOLE_LINE = 5 << 20
"""In bytes. It has room for the largest value that a workload writes."""
LONGEST_LINE = 1 << 16
"""How much is kept of each end of a longer line. ``ABRIDGED`` replaces its middle."""
ABRIDGED = " ... text left out here: the line is longer than can be kept ... "
NO_NEWLINE = " ... the line ends here without a newline ..."
_INVISIBLE = "\r\0\ufeff"
"""At the ends of a line, these are no part of its text."""
_LINE = re.compile(STAMP.pattern + r"(.*\n?)", re.MULTILINE)
_FILE_NAME = re.compile(r"(?P<source>.+)\.(?P<incarnation>\d+)\.log")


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


_Row = tuple[str, str, int]
"""(stamp, decoded text with its newline, pid). A line that was cut off has no newline."""
_Hit = tuple[LogLine, re.Match[str]]
_Item = TypeVar("_Item")
_Result = TypeVar("_Result")


class Printed(NamedTuple):
    """One match of a pattern."""

    line: LogLine
    match: re.Match[str]
    fields: StepFields
    open_group: str = ""
    """In a cut line: the name of the group that may be incomplete."""


class _Results(NamedTuple, Generic[_Result]):
    """What has been derived from the first items of a list that only grows."""

    items: int
    results: list[_Result]


def _up_to_date(
    known: dict[re.Pattern[str], _Results[_Result]],
    pattern: re.Pattern[str],
    items: list[_Item],
    derive: Callable[[re.Pattern[str], list[_Item]], Iterable[_Result]],
) -> list[_Result]:
    done, results = known.get(pattern, (0, []))
    if done < len(items):
        results = [*results, *derive(pattern, items[done:])]
        known[pattern] = _Results(len(items), results)
    return results


class LogFile:
    """The output of one incarnation of one process. It is parsed only when somebody needs its lines."""

    def __init__(self, path: Path, source: str, incarnation: int, offset_ns: int) -> None:
        self.source = source
        self.node, _, self.process = source.partition(".")
        self.incarnation = incarnation
        self._path = path
        self._offset_ns = offset_ns
        self._known_length = 0
        self._known_rows: list[_Row] = []
        """Those in the first ``_known_length`` characters."""
        self._hits: dict[re.Pattern[str], _Results[_Hit]] = {}
        self._steps: dict[re.Pattern[str], _Results[Printed]] = {}
        self._near_misses: dict[re.Pattern[str], LogLine | None] = {}
        text = decoded(path.read_bytes()).replace("\r\n", "\n")
        self._decoded = without_ansi(text)
        self.text = shown(self._decoded)

    def continuing(self, earlier: "LogFile") -> "LogFile":
        """The file, with all that ``earlier`` has found in it, if it has at most grown by more lines since."""
        if self._offset_ns != earlier._offset_ns or not self._decoded.startswith(earlier._decoded):
            return self
        added = self._decoded[len(earlier._decoded) :]
        if not added:
            return earlier
        if earlier._decoded.endswith("\n") and LOAD_BEGINS not in added and LEFT_OUT not in self._decoded:
            self._known_length = len(earlier._decoded)
            self._known_rows = earlier._printed_rows
            self._hits = dict(earlier._hits)
            self._steps = dict(earlier._steps)
        return self

    @cached_property
    def _printed_rows(self) -> list[_Row]:
        unread = self._decoded[self._known_length :]
        stamped: list[tuple[str, str]] = []
        for part in unread.split(f"\n{LEFT_OUT}\n"):
            stamped += _LINE.findall(part)
        if any(mark in unread for mark in (*_INVISIBLE, NO_NEWLINE)):
            stamped = [(stamp, _trimmed(text)) for stamp, text in stamped]
        known = len(self._known_rows)
        pids = read_authors(self._path, known + len(stamped))[known:]
        return self._known_rows + [(stamp, text, pid) for (stamp, text), pid in zip(stamped, pids, strict=True)]

    @cached_property
    def _rows(self) -> list[_Row]:
        """Without ``LOAD_BEGINS``."""
        rows = self._printed_rows
        marker = f"{LOAD_BEGINS}\n"
        if marker not in self.text:
            return rows
        load_begins = next((position for position, (_, text, _) in enumerate(rows) if text == marker), 0)
        under_load = [row for row in rows[load_begins:] if row[1] != marker]
        return migrated_start_up(rows[:load_begins]) + under_load

    def _line(self, stamp: str, text: str, pid: int) -> LogLine:
        time_ns = round(float(stamp) * 1e9) + self._offset_ns
        return LogLine(time_ns, self.node, shown(text.removesuffix("\n")), self.incarnation, self.process, pid)

    @cached_property
    def lines(self) -> list[LogLine]:
        return [self._line(*row) for row in self._rows]

    @property
    def is_truncated(self) -> bool:
        """Whether lines that a check needs may be missing from its middle."""
        return f"\n{LEFT_OUT}\n" in self.text

    @property
    def is_thinned(self) -> bool:
        """Whether its middle has only reports of bugs, assertions, and the matches of the system's patterns."""
        return f"\n{THINNED}\n" in self.text

    def overlong_lines(self, pattern: re.Pattern[str]) -> int:
        """How many lines have lost their middle, and match the pattern without it. ``search`` skips them."""
        if ABRIDGED not in self.text:
            return 0
        ends = (text.replace(ABRIDGED, "") for _, text, _ in self._rows if ABRIDGED in text)
        return sum(1 for text in ends if first_match(pattern, text))

    def search(self, pattern: re.Pattern[str]) -> Iterator[tuple[LogLine, re.Match[str]]]:
        """The complete lines in which the pattern occurs. The pattern may match the line's trailing newline."""
        return iter(_up_to_date(self._hits, pattern, self._rows, self._search))

    def steps(self, pattern: re.Pattern[str]) -> list[Printed]:
        """Like ``search``, but a line appears once for each of its matches."""
        return _up_to_date(self._steps, pattern, list(self.search(pattern)), steps_in)

    def _search(self, pattern: re.Pattern[str], rows: list[_Row]) -> Iterator[_Hit]:
        has_stray_bytes = self.text is not self._decoded
        for stamp, text, pid in rows:
            match = first_match(pattern, searchable(text) if has_stray_bytes else text)
            if match and text[-1:] == "\n" and ABRIDGED not in text:
                yield self._line(stamp, text, pid), match

    @cached_property
    def _cut_rows(self) -> list[_Row]:
        return [(stamp, text, pid) for stamp, text, pid in self._rows if text[-1:] != "\n" and ABRIDGED not in text]

    def search_cut(self, pattern: re.Pattern[str]) -> Iterator[tuple[LogLine, re.Match[str]]]:
        """Like ``search``, for the lines without a newline. They are searched as if they had one."""
        for stamp, text, pid in self._cut_rows:
            if match := first_match(pattern, searchable(without_unfinished_end(text) + "\n")):
                yield self._line(stamp, text, pid), match

    def near_miss(self, pattern: re.Pattern[str]) -> LogLine | None:
        """The first line in which spaces or NUL bytes keep the pattern from a match."""
        if pattern not in self._near_misses:
            self._near_misses[pattern] = next(self._find_near_misses(pattern), None)
        return self._near_misses[pattern]

    def _find_near_misses(self, pattern: re.Pattern[str]) -> Iterator[LogLine]:
        tolerant = allowing_padding(pattern)
        matched = {match.string for _, match in self.search(pattern)}
        for stamp, text, pid in self._rows:
            line = searchable(text)
            would_match = count_matches(tolerant, line.replace("\0", "")) if text[-1:] == "\n" else 0
            surely_matches = 1 if line in matched else 0
            if would_match > surely_matches and would_match > count_matches(pattern, line):
                yield self._line(stamp, text, pid)


def steps_in(pattern: re.Pattern[str], hits: Iterable[_Hit]) -> list[Printed]:
    reader = StepReader(pattern)
    return [Printed(line, match, reader.fields(match)) for line, first in hits for match in matches_from(first)]


def searchable_lines(printed: bytes) -> list[str]:
    """Complete lines that a program has just printed, in the form in which ``LogFile.search`` will see them."""
    text = without_ansi(decoded(printed)).removesuffix("\n")
    return [searchable(_trimmed(f"{line}\n")) for line in text.split("\n")]


def _trimmed(text: str) -> str:
    is_whole = text.endswith("\n") and not text.endswith(f"{NO_NEWLINE}\n")
    line = text.removesuffix("\n").removesuffix(NO_NEWLINE).strip(_INVISIBLE)
    return f"{line}\n" if is_whole else line


_READ_FILES: ContextVar[dict[Path, LogFile] | None] = ContextVar("read_files", default=None)


@contextmanager
def reading_logs_once() -> Iterator[None]:
    """Within this block, ``Logs`` parses and searches only the lines that an earlier ``Logs`` has not."""
    token = _READ_FILES.set({})
    try:
        yield
    finally:
        _READ_FILES.reset(token)


def _read(path: Path, source: str, incarnation: int, offset_ns: int) -> LogFile:
    file = LogFile(path, source, incarnation, offset_ns)
    known = _READ_FILES.get()
    if known is None:
        return file
    if path in known:
        file = file.continuing(known[path])
    known[path] = file
    return file


class Logs:
    """The output of all nodes of a run. ``offset_ns`` is added to every stamp."""

    def __init__(self, directory: Path, offset_ns: int = 0) -> None:
        named = ((path, _FILE_NAME.fullmatch(path.name)) for path in (directory / "logs").glob("*.log"))
        files = sorted((name["source"], int(name["incarnation"]), unmasked(path)) for path, name in named if name)
        self.files = [_read(path, source, incarnation, offset_ns) for source, incarnation, path in files]

    @cached_property
    def lines(self) -> list[LogLine]:
        return sorted((line for file in self.files for line in file.lines), key=attrgetter("time_ns"))

    def search(self, pattern: str | re.Pattern[str]) -> list[tuple[LogLine, re.Match[str]]]:
        """The complete lines in which the pattern occurs, with the matches, merged by time."""
        compiled = re.compile(pattern)
        hits = [hit for file in self.files for hit in file.search(compiled)]
        return sorted(hits, key=lambda hit: hit[0].time_ns)

    def steps(self, pattern: re.Pattern[str]) -> list[Printed]:
        """Like ``search``, but a line appears once for each of its matches."""
        return sorted((step for file in self.files for step in file.steps(pattern)), key=attrgetter("line.time_ns"))

    def cut_steps(self, pattern: re.Pattern[str]) -> list[Printed]:
        """Like ``steps``, for the lines without a newline, which may have been cut short."""
        return steps_in(pattern, (hit for file in self.files for hit in file.search_cut(pattern)))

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
