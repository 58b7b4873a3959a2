"""How common runtimes report a bug in their output: panics, uncaught errors, failed assertions and sanitizer reports."""

import re
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple
from weakref import WeakSet

from msgspec.structs import replace

from harness.failures.findings import error_classes, python_tracebacks, uncaught_errors
from harness.failures.findings.uncaught_errors import Uncaught
from harness.host.run_cache import cached_for_run
from harness.record.log_lines import LogFile, LogLine

PANIC = "panic"
ASSERTION = "assertion"
SANITIZER = "sanitizer"
REPORT_LINES = python_tracebacks.REPORT_LINES


class Signature(NamedTuple):
    kind: str
    substring: str
    """For speed, the pattern is tried only on the parts of a log that contain this."""
    pattern: str
    """A regular expression for one log line."""


class Report(NamedTuple):
    kind: str
    lines: list[LogLine]
    """The line that reports the bug, and its continuation if it has one."""
    error: Uncaught | None = None


SIGNATURES = (
    Signature(SANITIZER, "Sanitizer", r"(ERROR|WARNING): \w+Sanitizer: (?!ABRT)"),
    Signature(SANITIZER, "runtime error: ", r"^\S+:\d+:\d+: runtime error: "),  # UBSan
    Signature(SANITIZER, "DATA RACE", r"^WARNING: DATA RACE"),  # Go
    Signature(ASSERTION, "ssertion", r"\bAssertion [`'‘].*['’] failed|^Assertion failed: "),  # libc
    Signature(ASSERTION, "ssertion", r"\bAssertion failure in "),  # InnoDB
    Signature(ASSERTION, "ssertion", r"^AssertionError\b|\bjava\.lang\.AssertionError\b"),  # Python, Node.js, JVM
    Signature(ASSERTION, "ASSERTION FAILED", r"=== ASSERTION FAILED"),  # Redis
    Signature(ASSERTION, "Check failed: ", r"\] Check failed: "),  # glog, Abseil
    Signature(ASSERTION, "TRAP: ", r"^TRAP: "),  # PostgreSQL
    Signature(ASSERTION, "Invariant failure", r'"msg":"Invariant failure"'),  # MongoDB
    # Go, Rust, Zig
    Signature(PANIC, "panic", r"^panic: |\bhttp2?: panic serving |^thread (?:'.*'|\d+) .*panic(ked at|:) "),
    Signature(PANIC, "panicked at ", r"^panicked at .*:\d+:\d+"),  # Rust, from a program's own panic hook
    # a shell whose child crashed
    Signature(PANIC, "Segmentation fault", r"(^|: line \d+: +\d+ )Segmentation fault( |$)"),
    # Go, JVM
    Signature(PANIC, "fatal error", r"^fatal error: |^# A fatal error has been detected by the Java Runtime"),
    Signature(PANIC, "Fatal Python error", r"^Fatal Python error: "),
    Signature(PANIC, "terminate called", r"^terminate called "),  # C++
    Signature(PANIC, "Unhandled exception.", r"^Unhandled exception\. "),  # .NET
    Signature(PANIC, "*** ", r"^\*\*\* (stack smashing|buffer overflow) detected"),  # glibc
    Signature(PANIC, "free", r"^(double free or corruption|free\(\): (invalid|double free))"),
    Signature(PANIC, "corrupted", r"^(malloc\(\): .*corrupted|corrupted (size|double-linked))"),
    Signature(PANIC, "by signal", r"crashed by signal: \d+|was terminated by signal (6|11): "),  # Redis, PostgreSQL
)

_REASONS = tuple(
    re.compile(pattern)
    for pattern in (
        r"\w(Exception|Error): ",
        r"""\b(FATAL|PANIC|CRITICAL|ERROR)\b|(?i:\b(fatal|panic|error)[:\]]|level"?[=:]"?(fatal|panic|error))""",
        r"(?i)\b(fatal|panic|error)\b",
        r"\S",
    )
)
"""Further patterns of a line that says why a program stopped, from the most to the least reliable."""
_MEMORY_CORRUPTION = re.compile(
    r"\b(free|malloc|realloc|munmap_chunk|mremap_chunk|malloc_consolidate|tcache_thread_shutdown)\(\): "
    r"(invalid|double free|corrupted|unaligned|unsorted|mismatching|memory corruption|smallbin|largebin|too many)"
    r"|double free or corruption|corrupted (size vs|double-linked)|Fatal glibc error: |invalid fastbin entry"
    r"|\*\*\* (stack smashing|buffer overflow) detected|Attempt to free invalid pointer"
)
_ABORTING_EXCEPTION = re.compile(r"^terminate called after throwing|^Unhandled exception\. |panicked at ")
_LOW_LEVEL = re.compile(r"""\b(INFO|DEBUG|TRACE)\b|(?i:level"?[=:] ?"?(info|debug|trace)\b)""")
_PROGRAMMING_ERROR = re.compile(
    r"^panic: runtime error: |Segmentation fault|by signal:? 11\b"
    r"|^index out of bounds: |: index out of bounds: "  # Rust
    r"|\battempt to (\w+ with overflow|divide by zero)|has overflowed its stack"
    r"|^panic: (assignment to entry in nil map|close of \w+ channel|send on closed channel|interface conversion|sync: )"
    r"|^fatal error: (concurrent map|all goroutines are asleep|stack overflow|sync: )"  # Go
    r"|^terminate called .*std::out_of_range|^pure virtual method called"
    r"|^Unhandled exception\. System\.(NullReference|IndexOutOfRange|InvalidCast)"
    rf"|{_MEMORY_CORRUPTION.pattern}",
    re.MULTILINE,
)
_CAUGHT_ACCIDENT = re.compile(r"(\[signal |#  )?SIG(SEGV|FPE)(: | \(0x)")
"""How Go and the JVM name the signal of which they die. A long dump follows."""
_SUBSTRINGS = frozenset({*uncaught_errors.MARKS, *(signature.substring for signature in SIGNATURES)})
_OWN_LINES = 2 * REPORT_LINES
"""The lines of one report are looked for this far from its mark, since other processes print in between."""
_WITHOUT_REPORTS: WeakSet[LogFile] = WeakSet()
"""The checks between a run's episodes ask about the same files again and again."""


def is_programming_error(output: str) -> bool:
    """Whether the runtime ended the program for a mistake in its code, so that it did not choose to stop."""
    lines = map(python_tracebacks.without_margin, output.splitlines())
    return _PROGRAMMING_ERROR.search(output) is not None or any(map(error_classes.is_accident, lines))


def is_memory_corruption(output: str) -> bool:
    return _MEMORY_CORRUPTION.search(output) is not None


def is_failed_assertion(line: str) -> bool:
    return any(kind == ASSERTION and re.search(pattern, line) for kind, _, pattern in SIGNATURES)


def aborts_for_exception(lines: Sequence[str]) -> bool:
    """C++, .NET and some builds of Rust turn an uncaught error into SIGABRT."""
    return any(map(_ABORTING_EXCEPTION.search, lines))


def is_abort_of_child(line: str) -> bool:
    """Whether a parent reports that. The child has printed its reason before."""
    return "was terminated by signal 6: " in line


def has_low_level(line: str) -> bool:
    return _LOW_LEVEL.search(line) is not None and not any(pattern.search(line) for pattern in _REASONS[:2])


def names_fatal_signal(lines: Sequence[str]) -> bool:
    return any(map(_CAUGHT_ACCIDENT.match, lines))


def starts_report(line: str) -> bool:
    """Whether this line belongs to a crash report. ``reports`` reads up to ``REPORT_LINES`` lines around it."""
    return _has_signature(python_tracebacks.without_margin(line)) or uncaught_errors.is_marked(line)


def reports(file: LogFile) -> Iterator[Report]:
    """The reports of bugs in one log file, in order."""
    if file in _WITHOUT_REPORTS:
        return
    is_clean = True
    for report in _find_reports(file):
        is_clean = False
        yield report
    if is_clean:
        _WITHOUT_REPORTS.add(file)


def _find_reports(file: LogFile) -> Iterator[Report]:
    printed = file.texts
    for positions, contained in file.positions_near(_SUBSTRINGS):
        patterns = [(kind, re.compile(pattern)) for kind, substring, pattern in SIGNATURES if substring in contained]
        marks = contained.intersection(uncaught_errors.MARKS)
        for index in positions:
            text = python_tracebacks.without_margin(printed[index])
            kind = next((kind for kind, pattern in patterns if pattern.search(text)), None)
            if kind is not None:
                yield Report(kind, _message_in(file, index))
            elif any(mark in text for mark in marks) and (report := _uncaught_error_at(file, index)):
                yield report


def _uncaught_error_at(file: LogFile, index: int) -> Report | None:
    """A failed assertion is left to its signature."""
    pid = file.lines[index].pid
    before = [line for line in file.lines[max(0, index - _OWN_LINES) : index] if line.pid == pid]
    lines = before + [line for line in file.lines[index : index + _OWN_LINES] if line.pid == pid]
    error = uncaught_errors.marked_at([line.text for line in lines], len(before))
    if error is None or is_failed_assertion(error.text):
        return None
    return report_of(lines[error.position], error)


def report_of(line: LogLine, error: Uncaught) -> Report:
    """``line`` has the error's message."""
    return Report(PANIC, [replace(line, text=python_tracebacks.without_margin(line.text))], error)


def _message_in(file: LogFile, index: int) -> list[LogLine]:
    lines = [replace(line, text=python_tracebacks.without_margin(line.text)) for line in file.lines[index : index + 2]]
    return lines[_message_at([line.text for line in lines], 0)]


def reason(lines: Sequence[str]) -> str:
    """The message that most likely says why a program stopped: the last one that the most reliable pattern matches."""
    return cached_for_run((reason, *lines), lambda: _find_reason(lines))


def _find_reason(lines: Sequence[str]) -> str:
    texts = list(map(python_tracebacks.without_margin, lines))
    tests: list[Callable[[str], object]] = [_shows_bug, *(pattern.search for pattern in _REASONS)]
    for says_why in tests:
        for index in reversed(range(len(texts))):
            if says_why(texts[index]):
                message = texts[_message_at(texts, python_tracebacks.culprit_around(lines, index))]
                return " ".join(line.strip() for line in message)
    return ""


def _shows_bug(line: str) -> bool:
    return _has_signature(line) or (line.startswith("Exception in thread") and error_classes.is_accident(line))


def _has_signature(line: str) -> bool:
    return any(substring in line and re.search(pattern, line) for _, substring, pattern in SIGNATURES)


def _message_at(lines: Sequence[str], index: int) -> slice:
    """A message continues on the next line if it ends in a colon, as Rust's ``panicked at src/main.rs:4:5:`` does."""
    length = 2 if lines[index].endswith(":") else 1
    return slice(index, index + length)
