"""Decides which change the gate judges: its base, its head, and the files that differ."""

import re
from collections.abc import Callable

import msgspec

from harness.regression.base import NO_HISTORY, Base, BaseFinder, named_base
from harness.regression.changed_lines import same_code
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
_ACCEPT_LINE = re.compile(r"^Gate-Accept:[ \t]*(\S.*?)[ \t]*$", re.IGNORECASE | re.MULTILINE)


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
    edits = repository.changed_files(head) if in_working_tree else []
    edited = bool(untracked or edits)

    def code_differs(older: Commit, newer: Commit | None) -> bool:
        paths = edits if newer is None else repository.changed_files(older, newer)
        return any(_is_code_change(repository, path, older, newer) for path in filter(matters, paths))

    if base_name is not None:
        base = named_base(repository, head, base_name)
    else:
        # An untracked file may be a note or a build product, so it is no reason to leave a commit out.
        base = BaseFinder(repository, head, code_differs(head, None), code_differs).find()
    is_first_commit = base.why == NO_HISTORY and not repository.shallow_boundary()
    if is_first_commit and edited:
        base = Base(head, "the last commit")

    change = Change(head, in_working_tree, edited, base.commit, base.why)
    if base.commit is None:
        return change
    files = {*filter(matters, repository.changed_files(base.commit, change.newer)), *untracked}
    accepted = _ACCEPT_LINE.findall(repository.messages(head, without=[base.commit.hash, *base.merged]))
    return msgspec.structs.replace(change, files=tuple(sorted(files)), accepted=tuple(accepted))


def may_be_code(path: str) -> bool:
    return not _PROBABLY_NOT_CODE.fullmatch(path)


def _is_code_change(repository: Repository, path: str, older: Commit, newer: Commit | None) -> bool:
    if not may_be_code(path):
        return False
    return not path.endswith(".py") or not same_code(repository.text(older, path), repository.text(newer, path))
