"""Proves that the harness wrote a file, before it is replaced in a directory that the user has chosen.

Such a directory has a list, ``.torture-written``, with the SHA-256 of each output. A file is the harness's only while
it has that hash, so an edit makes it the user's.
"""

import hashlib
import itertools
import os
from collections.abc import Iterable
from pathlib import Path

from harness.errors import UserError
from harness.files import write_atomically

LIST = ".torture-written"


def write_output(path: Path, data: bytes, *, sync: bool = False) -> None:
    """Write the file and list it. Call ``claim_outputs`` first, unless the harness has made the directory."""
    listed = _listed(path.parent)
    # Until the file is replaced, its old entry is still needed.
    kept = {entry for entry in listed if entry.partition(b"  ")[2] != os.fsencode(path.name)}
    if _is_output(path):
        kept.add(_entry(path, path.read_bytes()))
    lines = sorted({*kept, _entry(path, data)})
    write_atomically(path.with_name(LIST), b"\n".join(lines) + b"\n", sync=sync)
    write_atomically(path, data, sync=sync)


def list_outputs(directory: Path, names: Iterable[str]) -> None:
    """List the files that other code has written since ``claim_outputs``."""
    for path in (directory / name for name in names):
        if path.is_file():
            write_output(path, path.read_bytes())


def claim_outputs(directory: Path, names: Iterable[str], option: str, *, holds_results: bool = False) -> list[str]:
    """Make sure that writing these files loses nothing. Raises UserError, which recommends ``option``.

    ``holds_results``: the directory is known to hold results of the harness. If it has no list, as after a download
    without hidden files, the files get numbered backups. Returns a warning for each of those.
    """
    paths = [directory / name for name in names]
    foreign = [path for path in paths if os.path.lexists(path) and not _is_output(path)]
    if foreign and not (holds_results and not (directory / LIST).exists()):
        raise not_replaced(foreign[0], option)
    return [f"the earlier {path} is now {_back_up(path).name}" for path in foreign]


def not_replaced(path: Path, option: str) -> UserError:
    why = "torture did not write it, or it has been edited"
    return UserError(f"{path} was not replaced, because {why}; move it away, or choose another place with {option}")


def _back_up(path: Path) -> Path:
    candidates = (path.with_name(f"{path.name}.~{number}~") for number in itertools.count(1))
    return path.rename(next(candidate for candidate in candidates if not os.path.lexists(candidate)))


def _is_output(path: Path) -> bool:
    return path.is_file() and not path.is_symlink() and _entry(path, path.read_bytes()) in _listed(path.parent)


def _entry(path: Path, data: bytes) -> bytes:
    return hashlib.sha256(data).hexdigest().encode() + b"  " + os.fsencode(path.name)


def _listed(directory: Path) -> list[bytes]:
    file = directory / LIST
    return file.read_bytes().splitlines() if file.is_file() else []
