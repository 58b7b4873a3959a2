"""Decides which change the gate judges: its base, its head, and the files that differ."""

import os
import re
from collections.abc import Callable, Iterator

import msgspec

from harness.regression.repository import Commit, Repository

MAIN_BRANCHES = ("origin/HEAD", "origin/main", "origin/master", "main", "master")
TARGET_VARIABLES = ("GITHUB_BASE_REF", "CI_MERGE_REQUEST_TARGET_BRANCH_NAME", "CHANGE_TARGET")
"""Where GitHub, GitLab and Jenkins name the target branch of a pull request."""
_ACCEPT_LINE = re.compile(r"^Gate-Accept:[ \t]*(\S.*?)[ \t]*$", re.IGNORECASE | re.MULTILINE)


class Change(msgspec.Struct, frozen=True):
    head: Commit
    in_working_tree: bool
    """Whether the newer code is the working tree, as opposed to a checkout of ``head``."""
    edited: bool
    """Whether the working tree differs from ``head``."""
    base: Commit | None
    """None if the repository has nothing to compare with, such as a clone of depth 1."""
    why: str
    """How the base was chosen, such as "the merge base with main"."""
    files: tuple[str, ...] = ()
    """The changed files that can affect the system."""
    accepted: tuple[str, ...] = ()
    """The metrics that its commit messages accept a regression of."""

    @property
    def newer(self) -> Commit | None:
        """The newer code, as ``Repository`` names it: None is the working tree."""
        return None if self.in_working_tree else self.head


def find_change(
    repository: Repository, matters: Callable[[str], bool], base_name: str | None = None, head_name: str | None = None
) -> Change:
    """``matters`` says whether a file can affect the system. Raises UserError if a named commit does not exist."""
    head = repository.commit(head_name or "HEAD")
    in_working_tree = head_name is None
    untracked = list(filter(matters, repository.untracked_files())) if in_working_tree else []
    edited = in_working_tree and bool(untracked or repository.changed_files(head))
    if base_name is not None:
        named = repository.commit(base_name)
        base: Commit | None = repository.merge_base(named.hash, head.hash) or named
        why = "as requested" if base == named else f"the merge base with {base_name}"
    else:
        base, why = _default_base(repository, head, edited)
    change = Change(head, in_working_tree, edited, base, why)
    if base is None:
        return change
    files = {*filter(matters, repository.changed_files(base, change.newer)), *untracked}
    accepted = _ACCEPT_LINE.findall(repository.messages(base, head))
    return msgspec.structs.replace(change, files=tuple(sorted(files)), accepted=tuple(accepted))


def _default_base(repository: Repository, head: Commit, edited: bool) -> tuple[Commit | None, str]:
    """The merge base. If the main branch already contains ``head``, the change is the edits or the last commit."""
    base, branch = _nearest_merge_base(repository, head)
    if base is not None and base != head:
        return base, f"the merge base with {branch}"
    if edited:
        return head, "the last commit"
    parent = repository.find(f"{head.hash}^")
    if parent is None:
        return None, "this clone has no earlier commit"
    return parent, "the previous commit"


def _nearest_merge_base(repository: Repository, head: Commit) -> tuple[Commit | None, str]:
    for branch in _target_branches():
        if base := repository.merge_base(branch, head.hash):
            return base, branch
    nearest: Commit | None = None
    nearest_branch = ""
    own_branch = repository.branch()
    for branch in MAIN_BRANCHES:
        base = None if branch == own_branch else repository.merge_base(branch, head.hash)
        if base is None or base == nearest:
            continue
        if nearest is None or repository.merge_base(nearest.hash, base.hash) == nearest:
            nearest = base
            nearest_branch = branch
    return nearest, nearest_branch


def _target_branches() -> Iterator[str]:
    for variable in TARGET_VARIABLES:
        if branch := os.environ.get(variable):
            yield f"origin/{branch}"
            yield branch
