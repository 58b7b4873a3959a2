"""The one way to write outside a run's directory. It proves that the harness wrote a file before it replaces it.

There are two proofs:

* **The list.** The directory has a file ``.torture-written`` with the SHA-256 of each output. A file is the harness's
  only while it has that hash, so an edit makes it the user's. This is for what users edit, such as plans.
* **A mark.** The content shows that some release wrote the file. This is for what only programs write, such as a
  store's index or a baseline. It also works after the file has been committed or downloaded alone.
"""

import hashlib
import itertools
import os
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path

import msgspec

from harness.errors import UserError
from harness.host.files import sync_path, write_atomically

LIST = ".torture-written"

type Mark = Callable[[Path], bool]
"""Whether an existing file shows that the harness wrote it."""


class NotReplaced(UserError):
    """A file of the user's is in the way. ``option`` chooses another place, if any does."""

    def __init__(self, path: Path, option: str = "") -> None:
        super().__init__(path, option)

    def __str__(self) -> str:
        path, option = self.args
        advice = f"move it away, or choose another place with {option}" if option else "move it away"
        return f"{path} was not replaced, because torture did not write it, or it has been edited; {advice}"


# -- new files ----------------------------------------------------------------------------------------------------------


def create_files(texts: Mapping[Path, str]) -> None:
    """Write files that then belong to the user. Raises UserError, and writes none, if one exists."""
    for file in texts:
        if os.path.lexists(file):
            raise UserError(f"{file} already exists and was not changed; choose another name")
        if not file.parent.is_dir():
            raise UserError(f"{file.parent} is not a directory; create it first, or choose another path")
    for file, text in texts.items():
        with file.open("x", encoding="utf-8") as stream:
            stream.write(text)


# -- files with a mark --------------------------------------------------------------------------------------------------


def containing(*texts: bytes) -> Mark:
    def contains(path: Path) -> bool:
        content = path.read_bytes()
        return all(text in content for text in texts)

    return contains


def decoding_as(type_: type) -> Mark:
    """The mark of a JSON file."""

    def decodes(path: Path) -> bool:
        try:
            msgspec.json.decode(path.read_bytes(), type=type_)
        except msgspec.DecodeError, UnicodeDecodeError:
            return False
        return True

    return decodes


def has_mark(path: Path, mark: Mark) -> bool:
    """False for a missing or unreadable file."""
    try:
        return path.is_file() and mark(path)
    except OSError:
        return False


def claim_marked(path: Path, mark: Mark, option: str = "") -> None:
    """Raises NotReplaced unless the name is free or the file has the mark. Call it before long work."""
    if os.path.lexists(path) and not has_mark(path, mark):
        raise NotReplaced(path, option)


def write_marked(path: Path, data: bytes, mark: Mark, option: str = "") -> None:
    """Write the file, through a link if the user has made one. Raises NotReplaced or OSError."""
    claim_marked(path, mark, option)
    path.parent.mkdir(parents=True, exist_ok=True)
    write_atomically(path.resolve(), data)


def move_to_marked(draft: Path, path: Path, mark: Mark, option: str) -> None:
    """Like ``write_marked``, for a large file on the same file system."""
    claim_marked(path, mark, option)
    draft.replace(path)


def remove_marked(path: Path, mark: Mark) -> None:
    """A file without the mark stays."""
    if has_mark(path, mark):
        path.unlink(missing_ok=True)


def replace_link(link: Path, target: str, is_own_target: Callable[[Path], bool]) -> None:
    """Point the link at ``target``, unless the user has a file or a link of that name. Raises OSError."""
    if os.path.lexists(link) and not (link.is_symlink() and is_own_target(link.readlink())):
        return
    scratch = link.with_name(f".{link.name}.{os.getpid()}")
    try:
        scratch.unlink(missing_ok=True)
        scratch.symlink_to(target)
        scratch.replace(link)
    finally:
        scratch.unlink(missing_ok=True)


# -- listed files -------------------------------------------------------------------------------------------------------


def write_output(path: Path, data: bytes, *, sync: bool = False) -> None:
    """Write the file and list it. Call ``claim_outputs`` first, unless the harness has made the directory."""
    entry = _entry(path, data)
    if entry not in _listed(path.parent):
        _append_line(path.with_name(LIST), entry, sync=sync)
    write_atomically(path, data, sync=sync)


def write_output_with_backup(path: Path, data: bytes) -> list[str]:
    """Write and list the file. What it would lose gets a numbered backup; returns a warning then."""
    warnings = []
    is_unchanged = path.is_file() and not path.is_symlink() and path.read_bytes() == data
    if _is_foreign(path) and not is_unchanged:
        warnings.append(_back_up(path))
    write_output(path, data)
    return warnings


def write_generated(path: Path, data: bytes, looks_generated: Mark, option: str) -> list[str]:
    """Write a file that users may also write by hand, or edit. Raises NotReplaced or OSError.

    An unlisted file that looks generated may have lost its list or be edited, so it gets a backup.
    """
    if _is_foreign(path):
        claim_marked(path, looks_generated, option)
    path.parent.mkdir(parents=True, exist_ok=True)
    return write_output_with_backup(path, data)


def adopt_outputs(directory: Path, names: Iterable[str]) -> None:
    """List the files of a directory that holds the results of a release which kept no list."""
    if (directory / LIST).exists():
        return
    for path in (directory / name for name in names):
        if path.is_file() and not path.is_symlink():
            write_output(path, path.read_bytes())


def claim_outputs(directory: Path, names: Iterable[str], option: str, *, holds_results: bool = False) -> list[str]:
    """Make sure that writing these files loses nothing. Raises UserError, which recommends ``option``.

    ``holds_results``: the directory is known to hold results of the harness. If it has no list, as after a download
    without hidden files, the files get numbered backups. Returns a warning for each of those.
    """
    paths = [directory / name for name in names]
    foreign = [path for path in paths if _is_foreign(path)]
    if foreign and not (holds_results and not (directory / LIST).exists()):
        raise NotReplaced(foreign[0], option)
    return [_back_up(path) for path in foreign]


def _append_line(file: Path, line: bytes, *, sync: bool) -> None:
    """Appending loses no line of a concurrent writer. The first newline ends a line that a crash has cut off."""
    with open(file, "ab", opener=lambda name, flags: os.open(name, flags | os.O_NOFOLLOW, 0o666)) as stream:
        stream.write(b"\n" + line)
    if sync:
        sync_path(file)


def _back_up(path: Path) -> str:
    """Returns the warning."""
    candidates = (path.with_name(f"{path.name}.~{number}~") for number in itertools.count(1))
    backup = path.rename(next(candidate for candidate in candidates if not os.path.lexists(candidate)))
    return f"the earlier {path} is now {backup.name}"


def _is_foreign(path: Path) -> bool:
    return os.path.lexists(path) and not _is_output(path)


def _is_output(path: Path) -> bool:
    return path.is_file() and not path.is_symlink() and _entry(path, path.read_bytes()) in _listed(path.parent)


def _entry(path: Path, data: bytes) -> bytes:
    return hashlib.sha256(data).hexdigest().encode() + b"  " + os.fsencode(path.name)


def _listed(directory: Path) -> list[bytes]:
    file = directory / LIST
    return file.read_bytes().splitlines() if file.is_file() else []
