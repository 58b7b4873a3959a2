"""Reads the stack traces of Go, Rust, the JVM, Node.js, Python, the sanitizers and glibc.

The *place* of a crash is the innermost function that belongs neither to the runtime nor to an error helper, such as
``must`` or ``die``. Many bugs pass through those, so they cannot tell bugs apart.
"""

import itertools
import re
from collections.abc import Iterator, Sequence

from harness.findings import python_tracebacks

HEADER_LINES = 12
"""A trace begins within this many lines of its message."""
TRACE_LINES = 200
LONGEST_FRAME = 1000
"""The rest of a line is ignored, because some patterns take quadratic time."""

_GO = re.compile(r"(?:  )?(?P<function>[^\s(]+\.\S+?|panic)\([^()]*\)$")
_GO_RUNTIME = re.compile(
    r"(runtime|internal|sync|syscall|os|io|net|log|fmt|time|context|errors|reflect|sort|slices|maps|container|bufio"
    r"|bytes|strings|strconv|regexp|unicode|encoding|compress|hash|crypto|math)(/|\.(?![a-z]+/))"
)
AT_FRAME = re.compile(r"\s+at (?:\S*/)?(?P<function>[\w.$<>]+)")
"""The start of a frame of Java, .NET or Node.js: ``    at java.base/java.lang.Thread.run(Thread.java:829)``."""
_JVM = re.compile(AT_FRAME.pattern + r" ?\((?P<file>.*)")
_JVM_RUNTIME = re.compile(r"(javax?|jdk|sun|kotlin|scala)\.")
_RUST = re.compile(r"\s+\d+: +(?:0x[\da-f]+ - )?(?P<function>[\w<].*?)(?:::h[\da-f]{16})?$")
_RUST_RUNTIME = re.compile(r"<*(&(mut )?)?(std|core|alloc|hashbrown|backtrace)(::|\[)|<[^:]* as |rust_|__|<unknown>")
_SANITIZER = re.compile(r"\s+#\d+ (?:0x\w+ in )?(?P<function>[A-Za-z_][\w:~]*)(?P<file>.*)")
_GLIBC = re.compile(r"(?P<file>\S+)\((?P<function>\w*)\+0x[\da-f]+\) ?\[0x[\da-f]+\]$")
_C_RUNTIME = re.compile(r"^__|^std::|^_start\b|libsanitizer|compiler-rt|sysdeps/|\blib(c|\w+san|pthread|stdc\+\+)[.-]")
_PYTHON_RUNTIME = re.compile(r"^<frozen |/lib/python3[\d.]*/(?!(site|dist)-packages/)")
_PYTHON_ANONYMOUS = re.compile(r"<(lambda|genexpr|\w+comp)>")
_TRACE_TEXT = re.compile(r"\s|$|goroutine \d+ |created by |\[signal |stack backtrace:")

_DECORATION = re.compile(r"\[(\.\.\.|[\da-f]+)\]|::\{+closure(#\d+)?\}+|(\.func\d+)+(\.\d+)*$|lambda\$|\$\d+")
"""Type parameters, the hashes of crates and the numbers of closures, which change with any edit."""
_WORD = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+")
_ALWAYS_HELPER = re.compile(r"must|assert|d?panic(f|ln|w)?|fatal(f|ln|w)?|die|unwrap|bail")
_HELPER = re.compile(
    r"check|expect|require|ensure|verify|invariant|abort|fail(ed|ure|f)?|crash|throw|rethrow|raise|unreachable|bug|oops"
    r"|exit|halt|err|error|errorf|assertion|backtrace|stacktrace|sig(segv|abrt)?|segv|signal"
)
_FILLER = re.compile(
    r"or|on|if|and|with|no|not|non|nil|null|none|true|false|that|equals?|eq|ne|ok|state|argument|condition|handler?"
    r"|log|print|report|message|msg|internal|impl|sneaky|f"
)
_HELPER_OWNER = re.compile(r"(?i)\b(\w*logger|zap|zapcore|logrus|[gks]log|zerolog|preconditions|assert(s|ions)?)\b")


def is_trace_line(line: str) -> bool:
    """Whether the line is part of a stack trace, or empty."""
    patterns = (_TRACE_TEXT, _GO, _GLIBC)
    return python_tracebacks.is_header(line) or any(pattern.match(line[:LONGEST_FRAME]) for pattern in patterns)


def place_below(lines: Sequence[str]) -> str:
    """The place in the trace that follows a message, or "". ``lines`` begin after the message."""
    start = next((index for index, line in enumerate(lines[:HEADER_LINES]) if _function(line) is not None), None)
    if start is None:
        return ""
    trace = itertools.takewhile(_continues_trace, lines[start : start + TRACE_LINES])
    functions = [function for function in map(_function, trace) if function]
    while "panic" in functions:  # in Go, the frames above it are deferred calls that have panicked again
        functions = functions[functions.index("panic") + 1 :]
    return _innermost(iter(functions))


def place_of(raised: python_tracebacks.Raised) -> str:
    """The place in the traceback of a Python exception, or ""."""
    return _innermost(filter(None, map(_python_function, reversed(raised.frames))))


def _python_function(frame: python_tracebacks.Frame) -> str:
    is_runtime = _PYTHON_RUNTIME.search(frame.file) or _PYTHON_ANONYMOUS.match(frame.function)
    return "" if is_runtime else frame.function


def _continues_trace(line: str) -> bool:
    """An empty line ends the trace. Those of other threads may follow it."""
    return bool(line.strip()) and is_trace_line(line)


def _innermost(functions: Iterator[str]) -> str:
    names = (_DECORATION.sub("", function) for function in functions)
    return next((name for name in names if not _is_helper(name)), "")


def _function(line: str) -> str | None:
    """The function of a frame; "" if it belongs to the runtime, and None if the line is no frame."""
    line = line[:LONGEST_FRAME]
    if python_frame := python_tracebacks.frame_in(line):  # faulthandler prints these below its message
        return _python_function(python_frame)
    if frame := _JVM.match(line):
        is_runtime = _JVM_RUNTIME.match(frame["function"]) or re.match("node:", frame["file"])
    elif frame := _RUST.match(line):
        is_runtime = _RUST_RUNTIME.match(frame["function"])
    elif frame := _SANITIZER.match(line) or _GLIBC.match(line):
        is_runtime = _C_RUNTIME.search(f"{frame['function']} {frame['file']}")
    elif frame := _GO.match(line):
        is_runtime = _GO_RUNTIME.match(frame["function"])
    else:
        return None
    return "" if is_runtime else frame["function"].rpartition("/")[2]


def _is_helper(function: str) -> bool:
    """``mustSync`` and ``check_not_null`` are helpers. ``checkQuorum`` is not: its name says what it is about."""
    *owners, name = re.split(r"\.|::", function)
    words = [word.lower() for word in _WORD.findall(name)]
    if _HELPER_OWNER.search(" ".join(owners)) or any(map(_ALWAYS_HELPER.fullmatch, words)):
        return True
    telling = [word for word in words if not _FILLER.fullmatch(word)]
    return bool(telling) and all(map(_HELPER.fullmatch, telling))
