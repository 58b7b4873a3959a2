"""Finds the branches that a change may be meant for."""

from collections.abc import Collection, Sequence
from typing import NamedTuple

from harness.regression.repository import Commit, Repository

MAIN_NAMES = ("main", "master", "trunk")
DEVELOPMENT_NAMES = ("develop", "development", "dev")
"""One of these is a main branch only if it is a remote's default, or there is no other."""
PREFERRED_REMOTES = ("upstream", "origin")
"""If there are both, `origin` is a fork, whose main branch may hold the change itself."""


class Branch(NamedTuple):
    remote: str
    """Empty for a local branch."""
    name: str
    tip: str
    is_default: bool

    def __str__(self) -> str:
        return f"{self.remote}/{self.name}" if self.remote else self.name


def all_branches(repository: Repository) -> list[Branch]:
    listing = repository.git(
        "for-each-ref", "--format=%(refname) %(objectname) %(symref)", "refs/heads", "refs/remotes"
    )
    rows = [line.split(" ") for line in listing.split("\n") if line]
    defaults = {target for reference, _, target in rows if reference.endswith("/HEAD")}
    branches = []
    for reference, tip, target in rows:
        _, kind, name = reference.split("/", 2)
        remote = ""
        if kind == "remotes":
            remote, _, name = name.partition("/")
        if not target:
            branches.append(Branch(remote, name, tip, reference in defaults))
    return branches


def branches_named(repository: Repository, names: Collection[str]) -> list[Branch]:
    return [branch for branch in all_branches(repository) if branch.name in names]


def main_branches(repository: Repository, head: Commit) -> list[Branch]:
    """Every copy of the main branch, under each name that it has. Empty if nothing says which branch that is."""
    branches = all_branches(repository)
    by_name = [branch for branch in branches if branch.name in MAIN_NAMES]
    defaults = [branch for branch in branches if branch.is_default and branch not in by_name]
    trusted = by_name + [branch for branch in defaults if not _may_be_the_change(repository, branch, head)]
    if trusted:
        return trusted
    development = [branch for branch in branches if branch.name in DEVELOPMENT_NAMES]
    if without_head := [branch for branch in development if not _contains(repository, branch, head)]:
        return without_head
    if _may_lack_branches(repository):
        return []
    is_only_branch = len(branches) == 1 and not repository.git("remote")
    return branches if is_only_branch else defaults


def authoritative(branches: Sequence[Branch]) -> list[Branch]:
    """The copies that count. A local one may be out of date, or have commits that were never judged."""
    for remote in PREFERRED_REMOTES:
        if on_remote := [branch for branch in branches if branch.remote == remote]:
            return on_remote
    return [branch for branch in branches if branch.remote] or list(branches)


def _may_be_the_change(repository: Repository, default: Branch, head: Commit) -> bool:
    """In a clone of somebody's working copy, the default is whichever branch they had checked out."""
    if default.name in DEVELOPMENT_NAMES:
        return False
    return default.name == repository.branch() or _contains(repository, default, head)


def _contains(repository: Repository, branch: Branch, commit: Commit) -> bool:
    return repository.merge_base(branch.tip, commit.hash) == commit


def _may_lack_branches(repository: Repository) -> bool:
    refspecs = [refspec for _, refspec in repository.settings(r"^remote\..*\.fetch$")]
    if refspecs:
        return not any("*" in refspec for refspec in refspecs)
    return bool(repository.shallow_boundary())
