"""Replace symbols that the terminal's encoding lacks (such as ✔ in Latin-1) with ASCII, so that printing never fails."""

from __future__ import annotations

import codecs
import io
import sys

PLAIN = {
    "✔": "+",
    "✓": "+",
    "✘": "x",
    "✕": "x",
    "×": "x",
    "÷": "/",
    "…": "...",
    "→": "->",
    "–": "-",
    "—": "-",
    "─": "-",
    "│": "|",
    "├": "|",
    "└": "`",
    "•": "*",
    "≥": ">=",
    "≤": "<=",
    "≠": "!=",
    "µ": "u",  # the micro sign
    "μ": "u",  # the Greek letter
    "“": '"',
    "”": '"',
    "‘": "'",
    "’": "'",
}
NAME = "torture.plain-signs"


def plain(error: UnicodeError) -> tuple[str | bytes, int]:
    """An error handler of ``codecs``: the plain sign, or for any other character its number, so that nothing is lost."""
    if not isinstance(error, UnicodeEncodeError):
        raise error
    signs = [
        PLAIN.get(sign) or sign.encode("ascii", "backslashreplace").decode()
        for sign in error.object[error.start : error.end]
    ]
    return "".join(signs), error.end


def write_plain_signs() -> None:
    """From now on, on standard output and standard error; whoever has chosen an error handler keeps it."""
    codecs.register_error(NAME, plain)
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper) and stream.errors in ("strict", "backslashreplace", "surrogateescape"):
            stream.reconfigure(errors=NAME)
