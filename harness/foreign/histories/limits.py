"""Limits on the size of a history, far above real use. One fast pass checks them before anything is parsed."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import BinaryIO

from harness.foreign.histories.events import FormatError
from nemesis.plan.json_depth import MAX_DEPTH, Nesting

MB = 1 << 20
MAX_LINE_BYTES = 128 * MB
MAX_VALUE_BYTES = 16 * MB
MAX_UNPACKED_BYTES = 1024 * MB
MAX_RATIO = 200
"""The largest accepted compression ratio. Real histories compress about 20 to 1."""
RATIO_APPLIES_ABOVE_BYTES = 64 * MB
VALUE_TOO_LARGE = f"a value is larger than the limit of {MAX_VALUE_BYTES // MB} MB; record a hash of it instead"
TOO_DEEP = f"values are nested more deeply than the limit of {MAX_DEPTH} levels"
_SPLIT = "split it by key and check each part"
_NOT_BLANK = re.compile(rb"\S")


def expect_file_size(name: Path | str, size: int) -> None:
    """Raise FormatError if a file is too large, before any of it is read."""
    if size > MAX_UNPACKED_BYTES:
        what = f"it has {size // MB:,} MB, and the limit is {MAX_UNPACKED_BYTES // MB:,} MB; {_SPLIT}"
        raise FormatError(name, 1, what)


def expect_unpacked_size(name: Path | str, unpacked: int, stored: int) -> None:
    """Raise FormatError if a file of ``stored`` bytes unpacks to too much.

    Converting an encoding may triple the size.
    """
    allowed = max(3 * stored, min(MAX_UNPACKED_BYTES, max(RATIO_APPLIES_ABOVE_BYTES, MAX_RATIO * stored)))
    if stored and unpacked > allowed:
        limit = f"{MAX_UNPACKED_BYTES // MB} MB, and {MAX_RATIO} times the packed size"
        advice = _SPLIT if unpacked > MAX_UNPACKED_BYTES else "unpack the history yourself and check that"
        what = f"it unpacks to more than {allowed // MB} MB (the limit is {limit}); {advice}"
        raise FormatError(name, 1, what)


def expect_within_limits(text: BinaryIO, name: str, stored: int, *, bracketed: bool) -> None:
    """Raise FormatError at the first limit that the text exceeds.

    In ``bracketed`` text (JSON or EDN) every record opens with a brace, so the distance between braces measures a
    value's size.
    """
    nesting = Nesting()
    line = 1
    size = 0
    line_bytes = 0
    value_bytes = 0
    while piece := text.read(MB):
        size += len(piece)
        expect_unpacked_size(name, size, stored)
        line_bytes = _since(b"\n", piece, line_bytes)
        if line_bytes > MAX_LINE_BYTES:
            what = f"the line is longer than the limit of {MAX_LINE_BYTES // MB} MB; write one record per line"
            raise FormatError(name, line, what)
        if bracketed:
            value_bytes = _since(b"{", piece, value_bytes) if _NOT_BLANK.search(piece) else value_bytes
            if value_bytes > MAX_VALUE_BYTES:
                raise FormatError(name, line, VALUE_TOO_LARGE)
            at = nesting.too_deep_at(piece)
            if at is not None:
                raise FormatError(name, line + piece.count(b"\n", 0, at), TOO_DEEP)
        line += piece.count(b"\n")


def _since(mark: bytes, piece: bytes, before: int) -> int:
    """The number of bytes since the last ``mark``, at the end of ``piece``. ``before`` is that number at its start."""
    at = piece.rfind(mark)
    return before + len(piece) if at < 0 else len(piece) - at - 1


@contextmanager
def report_exhaustion(path: Path | str) -> Iterator[None]:
    """Raise ValueError for what the first pass cannot detect: deep nesting in a cell or log line, or lack of memory."""
    try:
        yield
    except RecursionError:
        raise ValueError(f"{path}: {TOO_DEEP}") from None
    except MemoryError:
        raise ValueError(f"{path}: the history does not fit in memory; {_SPLIT}") from None
