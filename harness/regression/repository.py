"""Reads a git repository. Nothing here changes its working tree, index or references."""

import subprocess
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Self

import msgspec

from harness.errors import UserError
from harness.runs.record.own_commit import git_environment


class Commit(msgspec.Struct, frozen=True):
    hash: str
    subject: str
    time_s: int
    """When it was committed, in seconds since 1970."""

    @property
    def short(self) -> str:
        return self.hash[:8]


@dataclass(frozen=True)
class Repository:
    top: Path

    @classmethod
    def around(cls, directory: Path) -> Self | None:
        """The repository that contains ``directory``. None if there is none, it has no commit, or git is missing."""
        try:
            repository = cls(Path(cls(directory).git("rev-parse", "--show-toplevel")).resolve())
        except UserError:
            return None
        return repository if repository.find("HEAD") else None

    def git(self, *arguments: str, variables: Mapping[str, str] | None = None) -> str:
        """Run git and return what it printed. Raises UserError if it fails."""
        command = ["git", "-C", str(self.top), "--no-optional-locks", *arguments]
        environment = git_environment() | dict(variables or {})
        try:
            done = subprocess.run(command, env=environment, capture_output=True, check=False)
        except FileNotFoundError:
            raise UserError("git is not installed; install it to compare revisions") from None
        if done.returncode:
            raise UserError(f"git {arguments[0]} failed in {self.top}: {done.stderr.decode(errors='replace').strip()}")
        return done.stdout.decode(errors="surrogateescape").removesuffix("\n")

    def find(self, name: str) -> Commit | None:
        """The commit that a branch, tag or hash names; None if the repository lacks it."""
        try:
            full = self.git("rev-parse", "--verify", "--quiet", "--end-of-options", f"{name}^{{commit}}")
        except UserError:
            return None
        time_s, _, subject = self.git("log", "-1", "--no-show-signature", "--format=%ct %s", full).partition(" ")
        return Commit(full, subject.encode(errors="replace").decode(), int(time_s))

    def commit(self, name: str) -> Commit:
        """Like ``find``, but raises UserError."""
        found = self.find(name)
        if found is None:
            raise UserError(
                f"{self.top} has no commit {name!r}; name a commit, a tag or a branch. In a shallow clone, fetch it first"
            )
        return found

    def merge_base(self, one: str, other: str) -> Commit | None:
        try:
            return self.find(self.git("merge-base", "--end-of-options", one, other))
        except UserError:
            return None

    def branch(self) -> str:
        """The checked-out branch; empty if HEAD is detached."""
        return self.git("branch", "--show-current")

    def changed_files(self, base: Commit, head: Commit | None = None) -> list[str]:
        """The tracked files that differ between ``base`` and ``head``, which is by default the working tree."""
        commits = [base.hash] if head is None else [base.hash, head.hash]
        return _names(self.git("diff", "--name-only", "--no-renames", "-z", *commits, "--"))

    def untracked_files(self) -> list[str]:
        """The files that git neither tracks nor ignores."""
        return _names(self.git("ls-files", "--others", "--exclude-standard", "-z"))

    def text(self, commit: Commit | None, path: str) -> str:
        """A file as of ``commit``, or of the working tree. Empty if it does not exist there."""
        try:
            if commit is None:
                return (self.top / path).read_text(encoding="utf-8", errors="surrogateescape")
            return self.git("cat-file", "blob", f"{commit.hash}:{path}")
        except (OSError, UserError):
            return ""

    def messages(self, base: Commit, head: Commit) -> str:
        """The messages of the commits that ``head`` has and ``base`` lacks."""
        return self.git("log", "--no-show-signature", "--format=%B", f"{base.hash}..{head.hash}")


def _names(listing: str) -> list[str]:
    return [name for name in listing.split("\0") if name]
