"""Decides which change the gate judges: its base, its head, and the files that differ."""

import re
from collections.abc import Callable, Sequence

import msgspec
from msgspec.structs import replace

from harness.regression.acceptance import lines_in
from harness.regression.base import NO_HISTORY, Base, BaseFinder, named_base
from harness.regression.changed_lines import same_code
from harness.regression.release import last_release
from harness.regression.repository import Commit, Repository

_PROBABLY_NOT_CODE = re.compile(
    r"""
      (docs?|tests?|\.github|\.idea|\.vscode)/.*
    | (.*/)?(\.git[^/]*|\.editorconfig|AUTHORS|CHANGELOG|CHANGES|CODEOWNERS|COPYING|LICENSE|NEWS|NOTES|README|TODO)
    | (?!.*(CMakeLists|constraints|requirements)).*\.(adoc|gif|html|jpg|log|md|org|pdf|png|rst|svg|txt)
    """,
    re.VERBOSE,
)
"""A change to these files is judged, but on the main branch together with the last change to other files."""


class Reference(msgspec.Struct, frozen=True):
    """A second commit to compare the metrics with.

    It is the last release, so that small increases add up. If that is the base, it is the commit before the last change,
    so that what earlier commits have saved or accepted does not excuse that change.
    """

    commit: Commit
    why: str
    files: tuple[str, ...]
    """The files that have changed since, and can affect the system."""
    accepted: tuple[str, ...]
    """The `Gate-Accept` lines since."""


class Change(msgspec.Struct, frozen=True):
    head: Commit
    in_working_tree: bool
    """Whether the newer code is the working tree, as opposed to a checkout of ``head``."""
    edited: bool
    """Whether the working tree differs from ``head``."""
    base: Commit | None
    """None if the repository lacks it, or does not show where the change begins."""
    why: str
    """How the base was chosen, such as "the merge base with main", or why there is none."""
    files: tuple[str, ...] = ()
    """The changed files that can affect the system."""
    accepted: tuple[str, ...] = ()
    """The `Gate-Accept` lines of its commit messages, oldest first."""
    reference: Reference | None = None
    """None if there is no release, or the comparison with the base says it all."""
    why_no_release: str = ""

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
    edits = repository.changed_files(head) if in_working_tree else []
    edited = bool(untracked or edits)

    def code_differs(older: Commit, newer: Commit | None) -> bool:
        paths = edits if newer is None else repository.changed_files(older, newer)
        return any(_is_code_change(repository, path, older, newer) for path in filter(matters, paths))

    def since(commit: Commit, why: str, merged: Sequence[str] = ()) -> Reference:
        files = {*filter(matters, repository.changed_files(commit, None if in_working_tree else head)), *untracked}
        accepted = lines_in(repository.messages(head, without=[commit.hash, *merged]))
        return Reference(commit, why, tuple(sorted(files)), accepted)

    # An untracked file may be a note or a build product, so it is no reason to leave a commit out.
    has_code_edits = code_differs(head, None)
    release = last_release(repository, head, in_working_tree=in_working_tree, has_edits=has_code_edits)
    finder = BaseFinder(repository, head, has_code_edits, code_differs, release)
    base = finder.find() if base_name is None else named_base(repository, head, base_name)
    is_first_commit = base.why == NO_HISTORY and not repository.shallow_boundary()
    if is_first_commit and edited:
        base = Base(head, "the last commit")

    change = Change(head, in_working_tree, edited, base.commit, base.why)
    if base.commit is None:
        return change
    whole = since(base.commit, base.why, base.merged)
    change = replace(change, files=whole.files, accepted=whole.accepted)
    if release.commit is None:
        return replace(change, why_no_release=release.why)
    other = finder.before_last_change() if base.is_release else release
    if other.commit and repository.contains(base.commit, release.commit) and code_differs(other.commit, base.commit):
        return replace(change, reference=since(other.commit, other.why))
    return change


def may_be_code(path: str) -> bool:
    return not _PROBABLY_NOT_CODE.fullmatch(path)


def _is_code_change(repository: Repository, path: str, older: Commit, newer: Commit | None) -> bool:
    if not may_be_code(path):
        return False
    return not path.endswith(".py") or not same_code(repository.text(older, path), repository.text(newer, path))
