"""Derives the gate's seed from the change, so that it repeats for one commit and differs for the next."""

import hashlib
from collections.abc import Collection, Sequence
from pathlib import Path

from harness.regression.change import Change, may_be_code
from harness.regression.git_command import records
from harness.regression.repository import Commit, Repository

SEEDS = 10**9
_PATHS_AT_ONCE = 200
_SNIFFED_BYTES = 8000
"""Git calls a file binary if it has a zero among so many bytes."""


def seed_of(repository: Repository, change: Change, paths: Collection[str]) -> int:
    """A hash of what these files hold before and after the change. Committing, amending or a document does not alter it.

    Without a base, it is a hash of the head's files.
    """
    if change.base is None:
        return _number(repository.git("rev-parse", f"{change.head.hash}^{{tree}}"))
    products = _build_products(repository, paths) if change.in_working_tree else set()
    written = sorted(set(paths) - products)
    code = list(filter(may_be_code, written)) or written
    before = _committed_ids(repository, change.base)
    after = _working_ids(repository, code) if change.in_working_tree else _committed_ids(repository, change.head)
    return _number(ascii([(path, before.get(path), after.get(path)) for path in code]))


def _number(text: str) -> int:
    return int.from_bytes(hashlib.sha256(text.encode()).digest()) % SEEDS


def _build_products(repository: Repository, paths: Collection[str]) -> set[str]:
    """The untracked binary files. The gate's own build may leave them, and they must not alter the next gate's seed."""
    return {path for path in set(repository.untracked_files()).intersection(paths) if _is_binary(repository.top / path)}


def _is_binary(file: Path) -> bool:
    try:
        with file.open("rb") as opened:
            return b"\0" in opened.read(_SNIFFED_BYTES)
    except OSError:
        return False


def _committed_ids(repository: Repository, commit: Commit) -> dict[str, str]:
    entries = (entry.partition("\t") for entry in records(repository.git("ls-tree", "-r", "-z", commit.hash)))
    return {path: details.split()[2] for details, _, path in entries}


def _working_ids(repository: Repository, paths: Sequence[str]) -> dict[str, str]:
    """The ids that git would give these paths if they were committed."""
    ids = {}
    files = []
    for path in paths:
        file = repository.top / path
        if file.is_symlink():
            ids[path] = repository.git("hash-object", "--stdin", stdin=str(file.readlink()))
        elif file.is_file():
            files.append(path)
        elif (file / ".git").exists() and (head := Repository(file).find("HEAD")):
            ids[path] = head.hash
    for start in range(0, len(files), _PATHS_AT_ONCE):
        some = files[start : start + _PATHS_AT_ONCE]
        ids.update(zip(some, repository.git("hash-object", "--", *some).split(), strict=True))
    return ids
