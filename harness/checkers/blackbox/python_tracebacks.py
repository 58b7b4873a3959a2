"""Find the programming errors that end a Python thread or task while its process keeps running.

Python prints them like this::

    Exception in thread Thread-1:                   the announcement
    Traceback (most recent call last):
      File "node.py", line 9, in serve              indented frames
    ConnectionResetError: reset by peer             an exception that led to another one

    During handling of the above exception, another exception occurred:

    Traceback (most recent call last):
      File "node.py", line 11, in serve
    KeyError: 'n2'                                  the uncaught exception
"""

import re
from collections.abc import Sequence

ANNOUNCEMENTS = (
    "Exception in thread ",
    "Exception ignored in thread started by",
    "exception was never retrieved",  # an asyncio task or future
    "Exception in callback ",
    "Unhandled exception in client_connected_cb",
    "Fatal error: protocol.",
    "Exception occurred during processing of request",  # socketserver
    "Process Process-",  # multiprocessing
)
_PROGRAMMING_ERROR = re.compile(r"(Attribute|Type|Key|Index|Name|UnboundLocal|ZeroDivision|Recursion)Error\b")
"""Other exceptions, such as connection errors, are normal under faults."""
_EXCEPTION = re.compile(r"[A-Za-z_][\w.]*(: |$)")
_CHAIN_NOTICES = ("During handling of the above", "The above exception was the direct cause")
_MAX_ANNOUNCEMENT_LINES = 6
"""asyncio describes the task or transport on several lines before the traceback."""
_MAX_REPORT_LINES = 200


def programming_error(lines: Sequence[str], announcement: int) -> int | None:
    """The line of the uncaught exception, if it is a programming error. Both numbers are indexes into ``lines``."""
    report = range(announcement, len(lines))[:_MAX_REPORT_LINES]
    header = next((index for index in report[:_MAX_ANNOUNCEMENT_LINES] if lines[index].startswith("Traceback")), None)
    if header is None:
        return None
    for index in range(header, report.stop):
        follows_frame = lines[index - 1].startswith(" ")
        if follows_frame and _EXCEPTION.match(lines[index]) and not _led_to_another(lines, index):
            return index if _PROGRAMMING_ERROR.match(lines[index]) else None
    return None


def _led_to_another(lines: Sequence[str], exception: int) -> bool:
    """Whether a chain notice follows the exception, directly or after the empty line."""
    next_two = lines[exception + 1 : exception + 3]
    return any(line.startswith(_CHAIN_NOTICES) for line in next_two)
