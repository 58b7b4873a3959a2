"""How common runtimes report a bug in their output: panics, failed assertions and sanitizer reports."""

import re
from collections.abc import Iterator, Sequence

from harness.record.log_lines import LogFile, LogLine

PANIC = "panic"
ASSERTION = "assertion"
SANITIZER = "sanitizer"

_JAVA_BUGS = "(NullPointer|IndexOutOfBounds|ConcurrentModification|ClassCast)Exception|StackOverflowError"
SIGNATURES: tuple[tuple[str, str, str], ...] = (
    (SANITIZER, "Sanitizer", r"(ERROR|WARNING): \w+Sanitizer: (?!ABRT)"),
    (SANITIZER, "runtime error: ", r"^\S+:\d+:\d+: runtime error: "),  # UBSan
    (SANITIZER, "DATA RACE", r"^WARNING: DATA RACE"),  # Go
    (ASSERTION, "ssertion", r"\bAssertion [`'‘].*['’] failed|^Assertion failed: "),  # libc
    (ASSERTION, "ssertion", r"\bAssertion failure in "),  # InnoDB
    (ASSERTION, "ssertion", r"^AssertionError\b|\bjava\.lang\.AssertionError\b"),  # Python, Node.js, JVM
    (ASSERTION, "ASSERTION FAILED", r"=== ASSERTION FAILED"),  # Redis
    (ASSERTION, "Check failed: ", r"\] Check failed: "),  # glog, Abseil
    (ASSERTION, "TRAP: ", r"^TRAP: "),  # PostgreSQL
    (ASSERTION, "Invariant failure", r'"msg":"Invariant failure"'),  # MongoDB
    (PANIC, "panic", r"^panic: |\bhttp2?: panic serving |^thread (?:'.*'|\d+) .*panic(ked at|:) "),  # Go, Rust, Zig
    (PANIC, "panicked at ", r"^panicked at .*:\d+:\d+"),  # Rust, from a program's own panic hook
    (PANIC, "Segmentation fault", r"(^|: line \d+: +\d+ )Segmentation fault( |$)"),  # a shell whose child crashed
    (PANIC, "fatal error", r"^fatal error: |^# A fatal error has been detected by the Java Runtime"),  # Go, JVM
    (PANIC, "Exception in thread", rf'^Exception in thread ".*" \S*({_JAVA_BUGS})'),
    (PANIC, "Fatal Python error", r"^Fatal Python error: "),
    (PANIC, "terminate called", r"^terminate called "),  # C++
    (PANIC, "Unhandled exception.", r"^Unhandled exception\. "),  # .NET
    (PANIC, "*** ", r"^\*\*\* (stack smashing|buffer overflow) detected"),  # glibc
    (PANIC, "free", r"^(double free or corruption|free\(\): (invalid|double free))"),
    (PANIC, "corrupted", r"^(malloc\(\): .*corrupted|corrupted (size|double-linked))"),
    (PANIC, "by signal", r"crashed by signal: \d+|was terminated by signal (6|11): "),  # Redis, PostgreSQL
)
"""(kind, substring, regex for a log line). For speed, the regex is tried only on files that contain the substring."""
_PYTHON_HANDLERS = (
    "Exception in thread ",
    "Exception ignored in thread started by",
    "exception was never retrieved",  # an asyncio task or future
    "Exception in callback ",
    "Unhandled exception in client_connected_cb",
    "Fatal error: protocol.",
    "Exception occurred during processing of request",  # socketserver
    "Process Process-",  # multiprocessing
)
"""Python's text before the traceback of an exception that ends a thread, a task, a handler or a worker."""
_PYTHON_BUG = re.compile(r"^(Attribute|Type|Key|Index|Name|UnboundLocal|ZeroDivision|Recursion)Error\b")
_PYTHON_EXCEPTION = re.compile(r"^[A-Za-z_][\w.]*(: |$)")
_PYTHON_CHAIN = ("During handling of the above", "The above exception was the direct cause")
_TRACEBACK_LINES = 200
_HEADER_LINES = 6
_REASONS = tuple(
    re.compile(pattern)
    for pattern in (
        "|".join(pattern for _, _, pattern in SIGNATURES),
        r"\w(Exception|Error): ",
        r"""\b(FATAL|PANIC|CRITICAL|ERROR)\b|(?i:\b(fatal|panic|error)[:\]]|level"?[=:]"?(fatal|panic|error))""",
        r"(?i)\b(fatal|panic|error)\b",
        r"\S",
    )
)
"""Patterns of a line that says why a program stopped, from the most to the least reliable."""


def reports(file: LogFile) -> Iterator[tuple[str, int]]:
    """(kind, position in ``file.lines``) of each line that reports a bug, in order."""
    patterns = [(kind, re.compile(pattern)) for kind, hint, pattern in SIGNATURES if hint in file.text]
    handlers = [text for text in _PYTHON_HANDLERS if text in file.text]
    if not patterns and not handlers:
        return
    for position, line in enumerate(file.lines):
        kind = next((kind for kind, pattern in patterns if pattern.search(line.text)), "")
        if kind:
            yield kind, position
        elif any(text in line.text for text in handlers):
            yield from _python_bug(file.lines, position)


def _python_bug(lines: list[LogLine], start: int) -> Iterator[tuple[str, int]]:
    """Report the traceback after ``start`` only if it shows a programming error.
    Connection errors are normal under faults."""
    texts = [line.text for line in lines[start : start + _TRACEBACK_LINES]]
    first = next(
        (position for position, text in enumerate(texts[:_HEADER_LINES]) if text.startswith("Traceback")), len(texts)
    )
    for position in range(first, len(texts)):
        chained = any(text.startswith(_PYTHON_CHAIN) for text in texts[position + 1 : position + 3])
        if texts[position - 1].startswith(" ") and _PYTHON_EXCEPTION.match(texts[position]) and not chained:
            if _PYTHON_BUG.match(texts[position]):
                yield PANIC, start + position
            return


def reason(lines: Sequence[str]) -> str:
    """The line that most likely says why a program stopped, with the next one if it ends in a colon."""
    for pattern in _REASONS:
        for position in reversed(range(len(lines))):
            if pattern.search(lines[position]):
                return " ".join(line.strip() for line in lines[position : position + 1 + lines[position].endswith(":")])
    return ""
