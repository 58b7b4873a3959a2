"""How common runtimes report a bug in their output: panics, failed assertions and sanitizer reports."""

from __future__ import annotations

import re
from collections.abc import Iterator

from harness.record.log_lines import LogFile, LogLine

PANIC, ASSERTION, SANITIZER = "panic", "assertion", "sanitizer"
_JAVA_BUGS = "(NullPointer|IndexOutOfBounds|ConcurrentModification|ClassCast)Exception|StackOverflowError"
SIGNATURES: tuple[tuple[str, str, str], ...] = (
    (SANITIZER, "Sanitizer", r"(ERROR|WARNING): \w+Sanitizer: (?!ABRT)"),
    (SANITIZER, "runtime error: ", r"^\S+:\d+:\d+: runtime error: "),  # UBSan
    (SANITIZER, "DATA RACE", r"^WARNING: DATA RACE"),  # Go
    (
        ASSERTION,
        "ssertion",
        r"\bAssertion [`'‘].*['’] failed|^Assertion failed: |\bAssertion failure in ",
    ),  # libc, InnoDB
    (ASSERTION, "ssertion", r"^AssertionError\b|\bjava\.lang\.AssertionError\b"),  # Python, Node.js, JVM
    (ASSERTION, "ASSERTION FAILED", r"=== ASSERTION FAILED"),  # Redis
    (ASSERTION, "Check failed: ", r"\] Check failed: "),  # glog, Abseil
    (ASSERTION, "TRAP: ", r"^TRAP: "),  # PostgreSQL
    (ASSERTION, "Invariant failure", r'"msg":"Invariant failure"'),  # MongoDB
    (PANIC, "panic", r"^panic: |\bhttp2?: panic serving |^thread (?:'.*'|\d+) .*panic(ked at|:) "),  # Go, Rust, Zig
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
"""(kind, text that a file must contain for the pattern to be tried, pattern of a line)"""
_PYTHON_THREAD = re.compile(r"^Exception in thread .*:$")
_PYTHON_BUG = re.compile(r"^(Attribute|Type|Key|Index|Name|UnboundLocal|ZeroDivision|Recursion)Error\b")
_TRACEBACK_LINES = 200


def reports(file: LogFile) -> Iterator[tuple[str, int]]:
    """(kind, position in ``file.lines``) of each line that reports a bug, in order."""
    patterns = [(kind, re.compile(pattern)) for kind, hint, pattern in SIGNATURES if hint in file.text]
    threads = "Exception in thread" in file.text
    if not patterns and not threads:
        return
    for place, line in enumerate(file.lines):
        if kind := next((kind for kind, pattern in patterns if pattern.search(line.text)), ""):
            yield kind, place
        elif threads and _PYTHON_THREAD.match(line.text):
            yield from _python_bug(file.lines, place)


def _python_bug(lines: list[LogLine], start: int) -> Iterator[tuple[str, int]]:
    """A thread that dies of a broken connection is ordinary under faults; one that dies of a programming error is not."""
    for place in range(start + 1, min(len(lines), start + _TRACEBACK_LINES)):
        text = lines[place].text
        if not text.startswith((" ", "Traceback")):
            if _PYTHON_BUG.match(text):
                yield PANIC, place
            return
