"""Escape control characters in terminal output, so that text from a history or a node cannot inject escape codes."""

import contextlib
import io
import re
import sys
from collections.abc import Callable, Iterator

_CONTROL = r"[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]"
_ANY = re.compile(rf"{_CONTROL}|\n")
_NOT_STYLE = re.compile(rf"(?!\x1b\[(?:[012]|3[1-6])m){_CONTROL}")
"""Matches control characters, except the bold, dim and colour codes that the commands themselves print."""


def one_line(text: str) -> str:
    """The text with every control character escaped, line breaks and colours included."""
    return _ANY.sub(_escape, text)


def _escape(found: re.Match[str]) -> str:
    code = ord(found[0])
    return {10: "\\n", 13: "\\r"}.get(code) or f"\\u{code:04x}"  # valid in JSON strings too


@contextlib.contextmanager
def escaped_output() -> Iterator[None]:
    """Escape control characters in everything that is written to standard output and standard error."""
    streams = [
        candidate
        for candidate in {sys.stdout, sys.stderr}
        if isinstance(candidate, io.TextIOWrapper) and "write" not in vars(candidate)
    ]
    for stream in streams:
        vars(stream)["write"] = _escaping(stream.write)
    try:
        yield
    finally:
        for stream in streams:
            del vars(stream)["write"]


def _escaping(write: Callable[[str], int]) -> Callable[[str], int]:
    return lambda text: write(_NOT_STYLE.sub(_escape, text))
