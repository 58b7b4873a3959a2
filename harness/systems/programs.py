"""Finding a system's programs: on ``PATH`` first, then where distributions put servers."""

import glob
import os
import re
import shutil

SERVER_FOLDERS = ("/usr/local/sbin", "/usr/sbin", "/sbin")
"""Debian keeps these off an ordinary user's PATH."""


def search_path() -> str:
    """The PATH of a node. Relative entries are made absolute, because a node runs in its own folder."""
    entries = os.environ.get("PATH", os.defpath).split(os.pathsep)
    folders = map(os.path.abspath, entries)  # without resolving symlinks
    return os.pathsep.join(dict.fromkeys([*folders, *SERVER_FOLDERS]))


def find_program(name: str, *folders: str) -> str:
    """The path of a program on ``PATH`` or else in one of ``folders``.

    These may have wildcards, and the highest version wins. Returns ``name`` if there is no such program, so that the
    run reports it as missing.
    """
    path = [search_path()]
    for pattern in folders:
        path += sorted(glob.glob(pattern), key=_version, reverse=True)  # noqa: PTH207
    return shutil.which(name, path=os.pathsep.join(path)) or name


def _version(path: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", path)]
