"""Finds the lines that one process printed just before it stopped. Times count from the start of the load.

A node can restart and fail again within a millisecond, so the time alone does not say which process printed a line.
"""

from bisect import bisect_left, bisect_right
from operator import attrgetter

from harness.checkers.case import Case
from harness.record.log_lines import COLOUR, LogLine

_RECENT_NS = 1_000_000_000
ROUNDING_NS = 1_000_000
"""Log stamps may be rounded to milliseconds, so a line can seem this much later than the exit."""


def last_words(case: Case, process: str, time_ns: int, output: str) -> list[str]:
    """The lines of the process's last second. ``output``, the few that were recorded with the stop, identifies it."""
    recorded = COLOUR.sub("", output).strip().splitlines()
    recent = _lines_between(case, process, time_ns - _RECENT_NS, time_ns + ROUNDING_NS)
    own = [line for line in recent if recorded and line.text.strip() == recorded[-1].strip()]
    if not own:
        return recorded
    return [line.text for line in recent if line.incarnation == own[-1].incarnation]


def _lines_between(case: Case, process: str, since_ns: int, until_ns: int) -> list[LogLine]:
    lines = case.logs.lines
    first = bisect_left(lines, since_ns, key=attrgetter("time_ns"))
    end = bisect_right(lines, until_ns, key=attrgetter("time_ns"))
    return [line for line in lines[first:end] if line.source == process]
