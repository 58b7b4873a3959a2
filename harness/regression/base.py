"""Chooses the commit that a change is compared with. In doubt, it chooses an earlier one, or none."""

import shlex
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from harness.regression.branches import Branch, authoritative, branches_named, main_branches
from harness.regression.build_server import commit_before_push, is_build_server, target_branch
from harness.regression.release import Release
from harness.regression.repository import Commit, Repository

MAX_COMMITS_BACK = 1000
NO_HISTORY = "this clone has no earlier commit"
_DEEPEN = "run `git fetch --unshallow`"


class Base(NamedTuple):
    commit: Commit | None
    why: str
    """How it was chosen, or why there is none."""
    merged: tuple[str, ...] = ()
    """Later commits that may be in the main branch already. What their history accepts is no excuse for the change."""
    is_release: bool = False
    """Whether it is the last release, because nothing shows which commits are new."""


def named_base(repository: Repository, head: Commit, name: str) -> Base:
    """Raises UserError if there is no such commit."""
    named = repository.commit(name)
    fork = repository.merge_base(named.hash, head.hash)
    if fork is None:  # then only the last commit is known to belong to the change
        parents = repository.git("rev-parse", f"{head.hash}^@").split()
        return Base(named, "as requested", merged=tuple(parents))
    return Base(fork, "as requested" if fork == named else f"the merge base with {name}")


@dataclass(frozen=True)
class BaseFinder:
    repository: Repository
    head: Commit
    has_code_edits: bool
    """Whether the change includes uncommitted edits to the system's code."""
    code_differs: Callable[[Commit, Commit], bool]
    release: Release

    def find(self) -> Base:
        if target := target_branch():
            return self._for_pull_request(target)
        branches = main_branches(self.repository, self.head)
        fork = self._fork_from(branches)
        if fork.commit == self.head:
            return self._on_main_branch(is_shared=any(branch.remote for branch in branches))
        if fork.commit is not None:
            return fork
        if self._parent(self.head) is None:
            return Base(None, NO_HISTORY)
        if not branches and self.release.commit is not None:
            return self._before_all_new_commits()
        return fork

    def before_last_change(self) -> Base:
        if self.has_code_edits:
            return Base(self.head, "the last commit")
        return self._before_last_code_change()

    def _before_all_new_commits(self) -> Base:
        """Any commit since the last release may be new."""
        last = self.before_last_change()
        release = self.release.commit
        if release is None or (last.commit is not None and self.repository.contains(release, last.commit)):
            return last
        return Base(release, self.release.why, is_release=True)

    def _for_pull_request(self, target: str) -> Base:
        branches = branches_named(self.repository, [target])
        if not branches:
            refspec = shlex.quote(f"{target}:refs/remotes/origin/{target}")
            return Base(None, f"this clone lacks the target branch {target}; run `git fetch origin {refspec}`")
        fork = self._fork_from(branches)
        if fork.commit == self.head and not self.has_code_edits:
            return Base(None, f"the target branch {target} already contains this commit; check out the pull request")
        return fork

    def _fork_from(self, branches: Sequence[Branch]) -> Base:
        """Where the head leaves these copies of one branch."""
        if not branches:
            return Base(None, "this clone has no main branch; fetch it")
        candidates = authoritative(branches)
        forks = {branch: fork for branch in candidates if (fork := self._merge_base(branch))}
        if not forks:
            advice = _DEEPEN if self.repository.shallow_boundary() else "fetch the branch that the change is for"
            return Base(None, f"this clone has no merge base with {candidates[0]}; {advice}")

        distances = {branch: self._commits_since(fork) for branch, fork in forks.items()}
        if len({branch.remote for branch in forks}) == 1:
            chosen = min(forks, key=distances.__getitem__)  # the others are left over from a renaming
        else:
            chosen = max(forks, key=distances.__getitem__)  # any of the remotes may be the one that counts
        merged = tuple(branch.tip for branch in branches if self._merge_base(branch) != self.head)
        return Base(forks[chosen], f"the merge base with {chosen}", merged)

    def _on_main_branch(self, *, is_shared: bool) -> Base:
        if before := commit_before_push(self.head.hash):
            fork = self.repository.merge_base(before, self.head.hash)
            if fork is not None:
                return Base(fork, "the commit before the push")
            if self._parent(self.head) is None:
                return Base(None, NO_HISTORY)
            return Base(None, f"this clone lacks {before[:8]}, the commit before the push; fetch it")
        if is_build_server() or (is_shared and not self.has_code_edits):
            return self._before_all_new_commits()
        return self.before_last_change()

    def _before_last_code_change(self) -> Base:
        """The parent of the last commit that changed the code, so that a commit to the documents does not hide that one."""
        commit = self.head
        for _ in range(MAX_COMMITS_BACK):
            parent = self._parent(commit)
            if parent is None:
                return self._at_end_of_history(commit)
            if self.code_differs(parent, commit):
                why = "the previous commit" if commit == self.head else "the commit before the last change to the code"
                return Base(parent, why)
            commit = parent
        return Base(commit, f"{MAX_COMMITS_BACK:,} commits back")

    def _at_end_of_history(self, oldest: Commit) -> Base:
        if oldest.hash not in self.repository.shallow_boundary() and oldest != self.head:
            return Base(oldest, "the first commit")
        if oldest == self.head:
            return Base(None, NO_HISTORY)
        return Base(None, f"this clone is too shallow to have the last change to the code; {_DEEPEN}")

    def _merge_base(self, branch: Branch) -> Commit | None:
        return self.repository.merge_base(branch.tip, self.head.hash)

    def _parent(self, commit: Commit) -> Commit | None:
        return self.repository.find(f"{commit.hash}^")

    def _commits_since(self, commit: Commit) -> int:
        return int(self.repository.git("rev-list", "--count", f"{commit.hash}..{self.head.hash}", "--"))
