"""Writes a report atomically: a reader sees the old file or the new one, never a part."""

import contextlib
from pathlib import Path


def write_whole(path: Path, text: str) -> None:
    """Replace the file. If the disk is full, raises OSError and leaves no temporary file."""
    scratch = path.with_name(f"{path.name}.tmp")
    try:
        scratch.write_text(text, encoding="utf-8", newline="\n")
        scratch.replace(path)
    except OSError:
        with contextlib.suppress(OSError):
            scratch.unlink()
        raise
