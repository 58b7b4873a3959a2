"""Reads Python's tracebacks: their frames, their chains of exceptions, and exception groups.

Python prints a cause before its effect, and the members of a group after it, behind a margin::

      + Exception Group Traceback (most recent call last):
      |   File "node.py", line 9, in main                           the group's frames
      | ExceptionGroup: unhandled errors in a TaskGroup (1 sub-exception)
      +-+---------------- 1 ----------------
        | Traceback (most recent call last):
        |   File "node.py", line 3, in receive
        | ConnectionResetError: reset by peer                       it led to the next one
        |
        | During handling of the above exception, another exception occurred:
        |
        | Traceback (most recent call last):
        |   File "node.py", line 5, in receive
        | KeyError: 'n2'                                            the member
        +------------------------------------
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import takewhile
from typing import NamedTuple

from harness.failures.findings.error_classes import is_accident, is_lost_connection, is_request_to_stop

REPORT_LINES = 300
LONGEST_LINE = 1000
_FOREIGN_LINES = 2
"""Other threads may print this many lines into a traceback."""
_MESSAGE_LINES = 5

_HEADER = re.compile(r"(Exception Group )?Traceback \(most recent call last\)")
_FRAME = re.compile(r'\s+File "(?P<file>.*)", line (?P<line>\d+),? in (?P<function>\S+)')
_EXCEPTION = re.compile(r"[A-Za-z_][\w.<>]*(: |:?$)")
_USUAL_EXCEPTION = re.compile(r"([\w<>]+\.)*[A-Z]\w*[a-z]\w*(: |$)|(\w+\.)+\w+: ")
"""Unlike most lines of other threads, it begins with a class in the usual spelling, or with a module."""
STANDARD_LIBRARY = re.compile(r"^<frozen |/lib/python3[\d.]*t?/(?!(site|dist)-packages/)")
_MARGIN = re.compile(r"((?:  )+)(?:\|(?: |$)|\+ (?=Exception Group))")
_SEPARATOR = re.compile(r"((?:  )+)\+(-\+)?-{16}( \d+ )?")
_CAUSE = "The above exception was the direct cause"
_CONTEXT = "During handling of the above exception"


class Frame(NamedTuple):
    file: str
    function: str
    line: int


@dataclass
class Raised:
    """One printed exception."""

    position: int
    """The index of the line with its type and message."""
    text: str
    frames: list[Frame]
    """The innermost comes last."""
    statement: str
    """The source line that has raised it, or ""."""
    cause: Raised | None = None
    """The exception that it wraps. A handler that fails by mistake, and not by `raise`, has a bug of its own."""
    earlier: Raised | None = None
    """The exception that was being handled when it occurred."""
    members: list[Raised] = field(default_factory=list)
    last_position: int = 0
    """The index of its last line, which for a group comes after its members."""

    @property
    def culprit(self) -> Raised:
        """Itself, or for a group the first member that a fault is the least likely to explain."""
        return min((member.culprit for member in self.members), key=_harmlessness, default=self)

    @property
    def is_raised_by_program(self) -> bool:
        is_in_program = bool(self.frames) and not STANDARD_LIBRARY.search(self.frames[-1].file)
        return is_in_program and re.search(r"\braise\b", self.statement) is not None

    @property
    def root_cause(self) -> Raised:
        culprit = self.culprit
        return culprit.cause.root_cause if culprit.cause else culprit


def _harmlessness(raised: Raised) -> int:
    if is_accident(raised.text) or raised.text.startswith("AssertionError"):
        return 0
    return 2 if is_lost_connection(raised.root_cause.text) or is_request_to_stop(raised.text) else 1


def without_margin(line: str) -> str:
    """The line as it would be printed outside an exception group."""
    margin = _MARGIN.match(line)
    return line[margin.end() :] if margin else line


def frame_in(line: str) -> Frame | None:
    frame = _FRAME.match(without_margin(line[:LONGEST_LINE]))
    return Frame(frame["file"], frame["function"], int(frame["line"])) if frame else None


def is_header(line: str) -> bool:
    return bool(_HEADER.match(without_margin(line)))


def first_below(lines: Sequence[str], header: int) -> Raised | None:
    """The exception of the traceback that begins at this line."""
    reader = _Reader(lines, header, header + REPORT_LINES)
    if "Exception Group" in lines[header]:  # its members follow it
        return next(iter(reader.read_all()), None)
    return next(reader.read(), None)


def last_raised(lines: Sequence[str]) -> Raised | None:
    """The last exception in the output of a process, which has typically ended it."""
    found = _around(lines, len(lines))
    return found[-1] if found else None


def raised_at(lines: Sequence[str], position: int) -> Raised | None:
    """The exception whose message is this line."""
    return next((raised for raised in _around(lines, position) if raised.position == position), None)


def culprit_around(lines: Sequence[str], position: int) -> int:
    """If the line belongs to an exception group, the index of its culprit; otherwise ``position``."""
    if not lines[position].startswith("  "):
        return position
    groups = (raised for raised in _around(lines, position) if raised.members)
    outermost = next((group for group in groups if group.position <= position <= group.last_position), None)
    return outermost.culprit.position if outermost else position


def last_of_chain(lines: Sequence[str], header: int) -> Raised | None:
    """The last exception of the report that begins at this line, however much other threads have printed into it."""
    found = []
    for skips_foreign_lines in (True, False):
        reader = _Reader(lines, header, header + REPORT_LINES, skips_foreign_lines=skips_foreign_lines)
        reader.read_all()
        if reader.outermost:
            first, *later = reader.outermost
            found.append([first, *takewhile(lambda raised: raised.earlier, later)][-1])
    # A class with an unusual spelling is taken only if no usual one follows before the next report.
    positions = [raised.position for raised in found]
    between = lines[min(positions, default=0) : max(positions, default=0)]
    is_next_report = any(map(is_header, between)) and positions[0] > positions[-1]
    return found[-1] if is_next_report else next(iter(found), None)


def ending(lines: Sequence[str]) -> Raised | None:
    """The exception whose traceback comes last in these lines. Its message may go on for a few more."""
    reader = _Reader(lines, max(0, len(lines) - REPORT_LINES), len(lines))
    reader.read_all()
    if not reader.outermost:
        return None
    last = reader.outermost[-1]
    return last if len(lines) - max(last.position, last.last_position) <= _MESSAGE_LINES else None


def _around(lines: Sequence[str], position: int) -> list[Raised]:
    return _Reader(lines, max(0, position - REPORT_LINES), position + REPORT_LINES).read_all()


class _Reader:
    """Reads ``lines[start:end]`` in one pass. A line's *depth* is the number of steps by which its margin is indented."""

    def __init__(self, lines: Sequence[str], start: int, end: int, *, skips_foreign_lines: bool = False) -> None:
        self.outermost: list[Raised] = []
        """The exceptions that are in no group."""
        self._lines = lines
        self._skips_foreign_lines = skips_foreign_lines
        self._positions = range(start, min(end, len(lines)))
        self._frames: list[Frame] = []
        self._statement = ""
        self._foreign_lines = 0
        self._notice = ""
        self._begins_member = False
        self._latest: dict[int, Raised] = {}
        """By depth. The outermost group has a margin, but counts as depth 1 like an exception without one."""

    def read_all(self) -> list[Raised]:
        return list(self.read())

    def read(self) -> Iterator[Raised]:
        """A group gets its members after it has been yielded."""
        for position in self._positions:
            line = self._lines[position][:LONGEST_LINE]
            separator = _SEPARATOR.match(line)
            margin = separator or _MARGIN.match(line)
            depth = len(margin[1]) // 2 if margin else 1
            if margin and 1 in self._latest and (separator or depth > 1):
                self._latest[1].last_position = position
            if separator:
                self._begins_member = bool(separator[3])
            elif self._is_message(without_margin(line)):
                yield self._add(position, without_margin(line), depth)

    def _is_message(self, text: str) -> bool:
        """Whether the line names an exception. Any other line is noted for the next exception."""
        if frame := frame_in(text):
            self._frames.append(frame)
            self._statement = ""
            self._foreign_lines = 0
        elif text.startswith(" "):
            self._statement = self._statement or text.strip()
        elif text.startswith((_CAUSE, _CONTEXT)):
            self._notice = text
        elif _HEADER.match(text):
            self._frames = []
        elif self._skips_foreign_lines and not _USUAL_EXCEPTION.match(text):
            pass
        elif _EXCEPTION.match(text) and (self._frames or self._begins_member):
            return True
        elif text:
            self._foreign_lines += 1
            if self._foreign_lines > _FOREIGN_LINES:
                self._frames = []
        return False

    def _add(self, position: int, text: str, depth: int) -> Raised:
        raised = Raised(position, text, self._frames, self._statement if self._frames else "")
        earlier = self._latest.get(depth) if self._notice else None
        raised.earlier = earlier
        if self._notice.startswith(_CAUSE) or re.search(r"\braise\b", raised.statement):
            raised.cause = earlier
        group = self._latest.get(depth - 1)
        if group is None:
            self.outermost.append(raised)
        else:
            if earlier is not None and group.members:  # only the last exception of a chain is the member
                group.members.pop()
            group.members.append(raised)
        self._latest = {level: one for level, one in self._latest.items() if level < depth} | {depth: raised}
        self._frames = []
        self._notice = ""
        self._begins_member = False
        return raised
