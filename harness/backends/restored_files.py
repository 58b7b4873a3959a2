"""The files of a pinned build, which a run's processes see in place of those that the host has now.

If you rebuild your program during a campaign, its runs still get the old build. ``reproducing/pinning`` keeps copies,
and describes the changes in a ``Restoration``. ``restoring_mounts.py`` applies that inside a run. The functions here
tell code outside the run which file a path names there.
"""

import os
import shutil
from collections.abc import Mapping
from contextvars import ContextVar
from pathlib import Path

import msgspec

MAX_LINKS = 40


class Original(msgspec.Struct, frozen=True):
    """What a path was. If both fields are empty, it did not exist."""

    copy: str = ""
    """If it was a file: the path of its copy."""
    link: str = ""
    """If it was a symbolic link: its target."""


class Restoration(msgspec.Struct, frozen=True):
    files: dict[str, Original]
    directories: tuple[str, ...]
    """The directories that get an overlay. They exist on the host, contain all files, and are not nested."""
    ticket: str
    """An empty directory beside the copies. The run removes it to report that the originals are mounted."""


RESTORATION: ContextVar[Restoration | None] = ContextVar("restoration", default=None)
"""What the backend of the current run should restore."""


def as_restored(path: str) -> str:
    """The host's file with the content that the current run sees at an absolute path; "" if it sees none."""
    restoration = RESTORATION.get()
    if restoration is None:
        return path
    *_, target = links_and_target(path, restoration.files)
    return restoration.files[target].copy if target in restoration.files else target


def which(program: str, search_path: str) -> str | None:
    """Like ``shutil.which``, but it also finds a program that the host has deleted and the current run gets back."""
    candidates = (str(Path(folder, program).absolute()) for folder in search_path.split(os.pathsep))
    return next((path for path in candidates if shutil.which(as_restored(path))), None)


def links_and_target(path: str, originals: Mapping[str, Original]) -> list[str]:
    """The symbolic links that an absolute path passes through, and then its real path. ``originals`` override the host."""
    links: list[str] = []
    here = ""
    remaining = path.split("/")[::-1]  # a stack, with the next name on top
    while remaining:
        name = remaining.pop()
        if name in ("", "."):
            continue
        if name == "..":
            here, _, _ = here.rpartition("/")
            continue
        entry = f"{here}/{name}"
        target = originals[entry].link if entry in originals else link_target(entry)
        if not target or len(links) >= MAX_LINKS:
            here = entry
            continue
        links.append(entry)
        remaining += reversed(target.split("/"))
        if target.startswith("/"):
            here = ""
    return [*links, here or "/"]


def link_target(path: str) -> str:
    """Empty unless the path is a symbolic link."""
    try:
        return os.readlink(path)  # noqa: PTH115
    except OSError, ValueError:
        return ""
