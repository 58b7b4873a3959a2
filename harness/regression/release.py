"""Finds the last release, since which the gate adds up small increases."""

import re
from typing import NamedTuple

from harness.errors import UserError
from harness.regression.repository import Commit, Repository

FILE = ".last-release"
"""At the top of a repository, it names the release by a hash or a tag. Without it, the nearest version tag does."""


class Release(NamedTuple):
    commit: Commit | None
    why: str
    """A description of the commit, or the reason why there is none."""


def last_release(repository: Repository, head: Commit, *, in_working_tree: bool, has_edits: bool) -> Release:
    """The release is in the history of ``head``. A tag on the judged code itself does not count."""
    text = repository.text(None if in_working_tree else head, FILE).removeprefix("\ufeff")
    entries = (line.partition("#")[0].strip() for line in text.splitlines())
    if name := next(filter(None, entries), ""):
        return _declared(repository, head, name)
    start = repository.find(head.hash if has_edits else f"{head.hash}^")
    tagged = _version_tags(repository, start) if start else {}
    if not tagged:
        return Release(None, f"no version tag or file {FILE} names a release")

    def size_of_history(commit: str) -> int:
        return int(repository.git("rev-list", "--count", commit, "--"))

    latest = repository.git("merge-base", "--independent", *tagged).split()
    nearest = max(sorted(latest), key=size_of_history)
    return Release(repository.find(nearest), f"the last release ({tagged[nearest]})")


def _version_tags(repository: Repository, start: Commit) -> dict[str, str]:
    """The hash of each commit in the history of ``start`` that has a tag with a digit -> the name of that tag."""
    try:
        listing = repository.git("show-ref", "--tags", "--dereference")
    except UserError:  # there is no tag
        return {}
    history = set(repository.git("rev-list", start.hash, "--").split())
    tagged: dict[str, str] = {}
    for line in listing.split("\n"):
        target, _, reference = line.partition(" ")
        name = reference.removeprefix("refs/tags/").removesuffix("^{}")
        if target in history and re.search("[0-9]", name):
            tagged.setdefault(target, name)
    return tagged


def _declared(repository: Repository, head: Commit, name: str) -> Release:
    if not name.isprintable():
        raise UserError(f"{repository.top / FILE} must hold the hash or the tag of a commit, in UTF-8")
    if commit := repository.merge_base(name, head.hash):
        return Release(commit, "the last release")
    oldest = repository.git("rev-list", "--first-parent", "--max-parents=0", head.hash, "--")
    if oldest != head.hash and oldest in repository.shallow_boundary():
        return Release(repository.find(oldest), "the oldest commit of this shallow clone")
    return Release(None, f"this history lacks {name}, which {FILE} names")
