"""Reads the stack traces of Go, Rust, the JVM, Node.js, Python, the sanitizers and glibc.

The *place* of a crash is the innermost function that belongs neither to the runtime nor to an error helper, such as
``must`` or ``die``. Many bugs pass through those, so they cannot tell bugs apart.
"""

import itertools
import re
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from harness.failures.findings import python_tracebacks
from harness.failures.findings.error_helpers import is_error_helper

HEADER_LINES = 12
"""A trace begins within this many lines of its message."""
TRACE_LINES = 200
LONGEST_FRAME = 1000
"""The rest of a line is ignored, because some patterns take quadratic time."""

# Each language has a pattern for a frame, and one that recognises its runtime and standard library.

_GO = re.compile(r"(?:  )?(?P<function>[^\s(]+\.\S+?|panic)\([^()]*\)$")
"""``example.com/kv/store.(*Log).Append(0xc000010000, 0x3)``"""
_GO_RUNTIME = re.compile(
    r"(runtime|internal|sync|syscall|os|io|net|log|fmt|time|context|errors|reflect|sort|slices|maps|container|bufio"
    r"|bytes|strings|strconv|regexp|unicode|encoding|compress|hash|crypto|math)(/|\.(?![a-z]+/))"
)

AT_FRAME = re.compile(r"\s+at (?:\S*/)?(?P<function>[\w.$<>]+)")
"""The start of a frame of Java, .NET or Node.js: ``    at java.base/java.lang.Thread.run(Thread.java:829)``."""
_JVM_OR_NODE = re.compile(AT_FRAME.pattern + r" ?\((?P<file>.*)")
_JVM_RUNTIME = re.compile(r"(javax?|jdk|sun|kotlin|scala)\.")

_RUST = re.compile(r"\s+\d+: +(?:0x[\da-f]+ - )?(?P<function>[\w<].*?)(?:::h[\da-f]{16})?$")
"""``   4: 0x55d0c1 - store::log::append::h0123456789abcdef``"""
_RUST_RUNTIME = re.compile(r"<*(&(mut )?)?(std|core|alloc|hashbrown|backtrace)(::|\[)|<[^:]* as |rust_|__|<unknown>")

_SANITIZER = re.compile(r"\s+#\d+ (?:0x\w+ in )?(?P<function>[A-Za-z_][\w:~]*)(?P<file>.*)")
"""``    #1 0x4f5a in log_append src/log.c:42``"""
_GLIBC = re.compile(r"(?P<file>\S+)\((?P<function>\w*)\+0x[\da-f]+\) ?\[0x[\da-f]+\]$")
"""``./server(log_append+0x1d) [0x4008f2]``"""
_C_RUNTIME = re.compile(r"^__|^std::|^_start\b|libsanitizer|compiler-rt|sysdeps/|\blib(c|\w+san|pthread|stdc\+\+)[.-]")

_PYTHON_ANONYMOUS = re.compile(r"<(lambda|genexpr|\w+comp)>")

_TRACE_TEXT = re.compile(r"\s|$|goroutine \d+ |created by |\[signal |stack backtrace:")
"""Indented and empty lines, and the headings of Go and Rust."""
_DECORATION = re.compile(r"\[(\.\.\.|[\da-f]+)\]|::\{+closure(#\d+)?\}+|(\.func\d+)+(\.\d+)*$|lambda\$|\$\d+")
"""Type parameters, the hashes of crates and the numbers of closures, which change with any edit."""


class _Frame(NamedTuple):
    function: str
    """Empty if it has no name."""
    is_runtime: bool


def is_trace_line(line: str) -> bool:
    """Whether the line is part of a stack trace, or empty."""
    patterns = (_TRACE_TEXT, _GO, _GLIBC)
    return python_tracebacks.is_header(line) or any(pattern.match(line[:LONGEST_FRAME]) for pattern in patterns)


def place_below(lines: Sequence[str]) -> str:
    """The place in the trace that follows a message, or "". ``lines`` begin after the message."""
    start = next((index for index, line in enumerate(lines[:HEADER_LINES]) if _frame_in(line)), None)
    if start is None:
        return ""
    trace = itertools.takewhile(_continues_trace, lines[start : start + TRACE_LINES])
    functions = _program_functions(filter(None, map(_frame_in, trace)))
    while "panic" in functions:  # in Go, the frames above it are deferred calls that have panicked again
        functions = functions[functions.index("panic") + 1 :]
    return _innermost(functions)


def place_of(raised: python_tracebacks.Raised) -> str:
    """The place in the traceback of a Python exception, or ""."""
    frames = map(_python_frame, reversed(raised.frames))
    return _innermost(_program_functions(frames))


def _continues_trace(line: str) -> bool:
    """An empty line ends the trace. Those of other threads may follow it."""
    return bool(line.strip()) and is_trace_line(line)


def _program_functions(frames: Iterable[_Frame]) -> list[str]:
    return [frame.function for frame in frames if frame.function and not frame.is_runtime]


def _innermost(functions: list[str]) -> str:
    """The first function that is no error helper, or ""."""
    names = (_DECORATION.sub("", function) for function in functions)
    return next((name for name in names if not is_error_helper(name)), "")


def _frame_in(line: str) -> _Frame | None:
    line = line[:LONGEST_FRAME]
    if python_frame := python_tracebacks.frame_in(line):  # faulthandler prints these below its message
        return _python_frame(python_frame)
    if found := _JVM_OR_NODE.match(line):
        is_runtime = _JVM_RUNTIME.match(found["function"]) or found["file"].startswith("node:")
    elif found := _RUST.match(line):
        is_runtime = _RUST_RUNTIME.match(found["function"])
    elif found := _SANITIZER.match(line) or _GLIBC.match(line):
        is_runtime = _C_RUNTIME.search(f"{found['function']} {found['file']}")
    elif found := _GO.match(line):
        is_runtime = _GO_RUNTIME.match(found["function"])
    else:
        return None
    _import_path, _, function = found["function"].rpartition("/")
    return _Frame(function, bool(is_runtime))


def _python_frame(frame: python_tracebacks.Frame) -> _Frame:
    function = "" if _PYTHON_ANONYMOUS.match(frame.function) else frame.function
    return _Frame(function, bool(python_tracebacks.STANDARD_LIBRARY.search(frame.file)))
