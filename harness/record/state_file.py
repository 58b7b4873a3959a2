"""A file of finished work items, one JSON line each, so that an interrupted command can resume."""

import os
from pathlib import Path
from typing import Any

import msgspec

from harness.errors import UserError, writing_to


def create(state: Path) -> None:
    """Create the file if it is missing. Raises UserError if it is not writable, before any work is wasted."""
    with writing_to(state, "--state"):
        state.parent.mkdir(parents=True, exist_ok=True)
        state.open("ab").close()


def append(state: Path, row: Any) -> None:
    """Add a row. An incomplete last line, left by a crash, is removed first so that it does not corrupt the new one."""
    with state.open("a+b") as file:
        if size := file.tell():
            file.seek(-1, os.SEEK_END)
            if file.read() != b"\n":
                complete_bytes = state.read_bytes().rfind(b"\n", 0, size) + 1
                file.truncate(complete_bytes)
        file.write(msgspec.json.encode(row) + b"\n")


def read(state: Path, row_type: Any, what: str) -> list[Any]:
    """Return the rows, ignoring an incomplete last line. A missing file has none.

    Raises UserError if another line is not a ``row_type``; ``what`` names that type in the message, such as "a trial".
    """
    rows = []
    lines = state.read_bytes().split(b"\n") if state.exists() else []
    for number, line in enumerate(lines, 1):
        try:
            if line:
                rows.append(msgspec.json.decode(line, type=row_type))
        except msgspec.DecodeError as error:
            incomplete = number == len(lines) and line[:1] == b"{" and not isinstance(error, msgspec.ValidationError)
            if not incomplete:
                raise UserError(
                    f"{state}, line {number} is not {what} ({error}); remove the line, or the file"
                ) from error
    return rows
