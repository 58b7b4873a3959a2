"""Finds the errors that have ended a thread, a task or a process, in the output of Python, the JVM and Node.js.

The class of an error does not matter. What counts is a mark that only the runtime's handler of last resort prints, so a
traceback that the program has caught and logged is not found. Python's main thread has no such mark, so ``at_end`` and
``of_main_thread`` are evidence only if the process has then failed.
"""

import re
from collections.abc import Sequence
from itertools import takewhile
from typing import NamedTuple

from harness.failures.findings import error_classes, python_tracebacks
from harness.failures.findings.python_tracebacks import REPORT_LINES, Raised

_OF_CONNECTION = (
    "Unhandled exception in client_connected_cb",
    "Exception occurred during processing of request",  # socketserver
)
_ANNOUNCEMENTS = (
    *_OF_CONNECTION,
    "Exception ignored in thread started by",
    "exception was never retrieved",  # an asyncio task or future
    "Exception in callback ",
    "Fatal error: protocol.",
    "exception calling callback for <Future",
    "Exception in initializer:",  # a pool's worker
)
"""Python prints one of these before the traceback of a task, a callback or a handler."""
_ANNOUNCEMENT_LINES = 8
"""asyncio describes the task or transport on several lines before the traceback."""
_ENTRIES = {("process.py", "_bootstrap"), ("threading.py", "_bootstrap_inner")}
"""Only the traceback that ends a ``multiprocessing`` process or a thread begins with such a frame."""
_MAIN_ENTRIES = ("<module>", "_run_module_as_main")
"""A traceback begins where its error was caught. If that is such a frame, it has passed through the whole program."""
_THREAD = "Exception in thread "
_JVM_THREAD = re.compile(r'Exception in thread ".*?" \S')
_JVM_RUNTIME_FRAME = re.compile(r"\s+at (java|jdk|sun)\.")
_NODE_END = re.compile(r"Node\.js v\d+\.\d+\.\d+\S*$")
_NODE_CARET = re.compile(r"\s*\^+$")
"""Node.js underlines the statement, and then prints what it has thrown."""
_NODE_RUNTIME_FRAME = re.compile(r"\s+at .*\bnode:")

MARKS = (*_ANNOUNCEMENTS, _THREAD, "in _bootstrap", "Node.js v")
"""Each line at which ``marked_at`` finds an error contains one of these."""


class Link(NamedTuple):
    """One error of a chain."""

    text: str
    is_from_runtime: bool
    """Otherwise the program has raised it itself, which is no evidence of a cause."""


class Uncaught(NamedTuple):
    position: int
    """The index of the line with its class and message."""
    chain: tuple[Link, ...]
    """The error, and then those that it wraps. It is empty if the report is too garbled or too short to show them."""
    ends_process: bool = False
    ends_only_connection: bool = False
    """Whether a server's framework has started the thread or task for one connection."""

    @property
    def text(self) -> str:
        return self.chain[0].text if self.chain else ""

    @property
    def lost_connection(self) -> Link | None:
        """The innermost connection error of the chain."""
        return next((link for link in reversed(self.chain) if error_classes.is_lost_connection(link.text)), None)

    @property
    def may_follow_shutdown(self) -> bool:
        return any(error_classes.may_follow_shutdown(link.text) for link in self.chain)


def is_marked(line: str) -> bool:
    return any(mark in line for mark in MARKS)


def marked_at(lines: Sequence[str], position: int) -> Uncaught | None:
    """The uncaught error whose report has its mark on this line."""
    line = lines[position]
    error: Uncaught | None
    if _JVM_THREAD.search(line):
        error = _of_jvm(lines, position)
    elif _NODE_END.match(line):
        error = _of_node(lines, position)
    else:
        error = _of_python(lines, position)
    return None if error is None or error_classes.is_request_to_stop(error.text) else error


def at_end(lines: Sequence[str]) -> Uncaught | None:
    """The error with which the output of a process ends. If the process has then failed, it has died of that error."""
    printed = [position for position, line in enumerate(lines) if line.strip()]
    if not printed:
        return None
    if _NODE_END.match(lines[printed[-1]]):
        return _of_node(lines, printed[-1])
    raised = python_tracebacks.ending(lines[: printed[-1] + 1])
    return _from_raised(raised.culprit)._replace(ends_process=True) if raised else None


def of_main_thread(lines: Sequence[str]) -> Uncaught | None:
    """The last error that has ended a Python program, whose exit handlers and other threads may have printed more."""
    for position in reversed(range(len(lines))):
        frame = python_tracebacks.frame_in(lines[position])
        if frame is None or frame.function not in _MAIN_ENTRIES:
            continue
        header = _header_above(lines, position)
        if header is not None and (raised := python_tracebacks.last_of_chain(lines, header)):
            with_causes = python_tracebacks.raised_at(lines, raised.position) or raised
            return _from_raised(with_causes.culprit)._replace(ends_process=True)
    return None


def last_marked(lines: Sequence[str]) -> Uncaught | None:
    errors = (marked_at(lines, position) for position in reversed(range(len(lines))) if is_marked(lines[position]))
    return next(filter(None, errors), None)


def _of_python(lines: Sequence[str], position: int) -> Uncaught | None:
    header = _header_for(lines, position)
    if header is None:
        return None
    raised = python_tracebacks.last_of_chain(lines, header)
    if raised is None:
        return Uncaught(position, ())
    ends_only_connection = any(announcement in lines[position] for announcement in _OF_CONNECTION)
    return _from_raised(raised.culprit)._replace(ends_only_connection=ends_only_connection)


def _header_for(lines: Sequence[str], position: int) -> int | None:
    """The first line of the traceback that this line announces, or of which it is the first frame."""
    if any(announcement in lines[position] for announcement in _ANNOUNCEMENTS):
        below = range(position, len(lines))[:_ANNOUNCEMENT_LINES]
        return next((index for index in below if python_tracebacks.is_header(lines[index])), None)
    frame = python_tracebacks.frame_in(lines[position])
    if frame is None or (frame.file.rpartition("/")[2], frame.function) not in _ENTRIES:
        return None
    return _header_above(lines, position)


def _header_above(lines: Sequence[str], position: int) -> int | None:
    """The first line of the traceback, if this line is its first frame. Other threads may have printed in between."""
    for index in range(position - 1, -1, -1)[:REPORT_LINES]:
        if python_tracebacks.is_header(lines[index]):
            return index
        if python_tracebacks.frame_in(lines[index]):
            break
    return None


def _from_raised(raised: Raised) -> Uncaught:
    chain = []
    link: Raised | None = raised
    while link is not None:
        chain.append(Link(link.text, not link.is_raised_by_program))
        link = link.cause
    return Uncaught(raised.position, tuple(chain))


def _of_jvm(lines: Sequence[str], position: int) -> Uncaught:
    below = lines[position + 1 : position + REPORT_LINES]
    trace = [lines[position], *takewhile(lambda line: line.startswith((" ", "\t", "Caused by: ")), below), ""]
    trace[0] = trace[0][trace[0].index(_THREAD) :]
    messages = (index for index, line in enumerate(trace) if line.startswith((_THREAD, "Caused by: ")))
    chain = (Link(trace[index], bool(_JVM_RUNTIME_FRAME.match(trace[index + 1]))) for index in messages)
    return Uncaught(position, tuple(chain))


def _of_node(lines: Sequence[str], end: int) -> Uncaught:
    earlier = takewhile(lambda index: not _NODE_END.match(lines[index]), range(end - 1, -1, -1)[:REPORT_LINES])
    caret = next((index for index in earlier if _NODE_CARET.match(lines[index])), None)
    if caret is None:
        return Uncaught(end, (Link(lines[end], is_from_runtime=False),), ends_process=True)
    position = next(index for index in range(caret + 1, end + 1) if lines[index].strip())
    causes = [index for index in range(position + 1, end) if lines[index].lstrip().startswith("[cause]: ")]
    chain = []
    for index in (position, *causes):
        is_from_runtime = index < end and _NODE_RUNTIME_FRAME.match(lines[index + 1]) is not None
        chain.append(Link(lines[index].strip().removeprefix("[cause]: "), is_from_runtime))
    return Uncaught(position, tuple(chain), ends_process=True)
