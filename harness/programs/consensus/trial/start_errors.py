"""Finds the Python exception that has kept a program from deciding anything.

A forked process that dies before its first step may be a mere helper, so the check ``crashes`` does not report it.
"""

import re
from itertools import takewhile

from harness.programs.consensus.checkers.printed_record import quoted
from harness.record.log_lines import Logs

_TRACEBACK = r"^Traceback \(most recent call last\):"
_STARTS_WHILE_IMPORTING = "in _check_not_importing_main"
_FRAME = re.compile(r'File "(?P<file>.+)", line (?P<line>\d+)')
_LIBRARY = re.compile(r"^<|/lib/python3\.\d+t?/")


def start_error(logs: Logs) -> str:
    """The first exception, where it was raised, and for a missing ``__main__`` guard the remedy. Empty without one."""
    first = min((line for line, _ in logs.search(_TRACEBACK)), key=lambda line: line.time_ns, default=None)
    if first is None:
        return ""
    own_lines = [line for line in logs.unsorted() if (line.source, line.pid) == (first.source, first.pid)]
    later = [line.text for line in own_lines[own_lines.index(first) :] if line.text != first.text]
    frames = list(takewhile(lambda text: text.startswith(" "), later))
    message = [text.strip() for text in later[len(frames) :]]
    if not message:
        return ""
    exception = " ".join(takewhile(bool, message)) if message[0].endswith(":") else message[0]
    crash = f"a process of {first.source} crashed{_place(frames)} with {quoted(exception)}"
    if not any(_STARTS_WHILE_IMPORTING in frame for frame in frames):
        return crash
    return (  # the frames do not show which method it is: in one process, spawn stands in for forkserver
        f"{crash}\n  With the start methods forkserver and spawn, each Process imports your script again, and so starts "
        'all the others. Put the code that starts them under `if __name__ == "__main__":`.'
    )


def _place(frames: list[str]) -> str:
    """The innermost frame outside the libraries."""
    matches = filter(None, map(_FRAME.search, reversed(frames)))
    own = next((match for match in matches if not _LIBRARY.search(match["file"])), None)
    return f" at {own['file']}:{own['line']}" if own else ""
