"""Decides which of a node's files are logs. A backend copies what is written to them into the node's output."""

from collections.abc import Iterable, Sequence
from fnmatch import fnmatchcase
from pathlib import PurePosixPath


def is_log_file(path: str, patterns: Iterable[str], folder: str) -> bool:
    """Relative paths and patterns begin in the node's ``folder``. Only ``**`` matches across directories."""
    names = PurePosixPath(folder, path).parts
    return any(_matches(names, PurePosixPath(folder, pattern).parts) for pattern in patterns)


def _matches(names: Sequence[str], patterns: Sequence[str]) -> bool:
    if not names or not patterns:
        return not names and not patterns
    if patterns[0] == "**":
        return any(_matches(names[skipped:], patterns[1:]) for skipped in range(len(names) + 1))
    return fnmatchcase(names[0], patterns[0]) and _matches(names[1:], patterns[1:])
