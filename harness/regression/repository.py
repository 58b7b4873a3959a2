"""Reads a git repository. Nothing here changes its working tree, index, objects or references, or runs its hooks."""

import os
import shutil
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Self

import msgspec

from harness.errors import UserError
from harness.host.temporary import TemporaryDirectory
from harness.regression.git_command import reading_environment, records, run_git, submodule_commits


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
    is_bare: bool = False
    """Whether ``top`` is a git directory, such as that of a submodule which is no longer checked out."""

    @classmethod
    def around(cls, directory: Path) -> Self | None:
        """The repository that contains ``directory``. None if git cannot use one; ``why_none`` then says why."""
        try:
            return cls._containing(directory)
        except UserError:
            return None

    @classmethod
    def why_none(cls, directory: Path) -> str:
        """Why ``around`` finds no repository, in git's own words if it has refused. Empty if there is one."""
        try:
            cls._containing(directory)
        except UserError as error:
            return " ".join(str(error).split())
        return ""

    @classmethod
    def _containing(cls, directory: Path) -> Self:
        repository = cls(Path(cls(directory).git("rev-parse", "--show-toplevel")).resolve())
        if repository.find("HEAD") is None:
            raise UserError(f"{repository.top} has no commit yet")
        return repository

    def git(self, *arguments: str, variables: Mapping[str, str] | None = None, stdin: str = "") -> str:
        """Run git and return what it printed. Raises UserError if it fails."""
        environment = self._environment() | dict(variables or {})
        if not self._is_partial:
            return run_git(self.top, arguments, environment, stdin)
        # Merely reading a partial clone downloads objects, which must go elsewhere.
        with TemporaryDirectory() as objects:
            (objects / "info").mkdir()
            (objects / "info/alternates").write_bytes(bytes(self.common_directory / "objects"))
            return run_git(self.top, arguments, environment | {"GIT_OBJECT_DIRECTORY": str(objects)}, stdin)

    def _environment(self) -> dict[str, str]:
        environment = reading_environment()
        if self.is_bare:  # its settings may name a working tree that is gone
            environment |= {"GIT_DIR": str(self.top), "GIT_WORK_TREE": str(self.top)}
        return environment

    @cached_property
    def _is_partial(self) -> bool:
        return bool(self.settings(r"^remote\..*\.promisor$|^extensions\.partialclone$"))

    @cached_property
    def common_directory(self) -> Path:
        """The git directory that linked worktrees share."""
        return (self.top / run_git(self.top, ["rev-parse", "--git-common-dir"], self._environment())).resolve()

    @cached_property
    def _own_directory(self) -> Path:
        return Path(self.git("rev-parse", "--absolute-git-dir"))

    def settings(self, pattern: str) -> list[tuple[str, str]]:
        """The keys that match a regular expression, and their values. A later one overrides an earlier one."""
        try:
            listing = run_git(self.top, ["config", "-z", "--get-regexp", pattern], self._environment())
        except UserError:
            return []
        entries = (entry.partition("\n") for entry in records(listing))
        return [(key, value if has_value else "true") for key, has_value, value in entries]

    def shallow_boundary(self) -> set[str]:
        """The commits at which the history of a shallow clone ends."""
        file = self.common_directory / "shallow"
        return set(file.read_text(encoding="ascii").split()) if file.exists() else set()

    def submodule(self, path: str, name: str) -> Repository | None:
        """The repository that holds a submodule's commits. None if the user has never fetched it."""
        checked_out = Repository(self.top / path)
        has_checkout = (checked_out.top / ".git").exists()
        for parent in (self._own_directory, self.common_directory):
            directory = parent / "modules" / name
            if not (directory / "objects").is_dir():
                continue
            if has_checkout and checked_out.common_directory == directory.resolve():
                return checked_out
            return Repository(directory, is_bare=True)
        return checked_out if has_checkout else None

    def find(self, name: str) -> Commit | None:
        """The commit that a branch, tag or hash names; None if the repository lacks it."""
        try:
            full = self.git("rev-parse", "--verify", "--quiet", "--end-of-options", f"{name}^{{commit}}")
        except UserError:
            return None
        (entry,) = self.formatted_commits("%ct %s", "-1", full)
        time_s, _, subject = entry.partition(" ")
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

    def contains(self, later: Commit, earlier: Commit) -> bool:
        return self.merge_base(later.hash, earlier.hash) == earlier

    def branch(self) -> str:
        """The checked-out branch; empty if HEAD is detached."""
        try:
            return self.git("symbolic-ref", "--quiet", "HEAD").removeprefix("refs/heads/")
        except UserError:
            return ""

    def changed_files(self, base: Commit, head: Commit | None = None) -> list[str]:
        """The tracked files that differ between ``base`` and ``head``, which is by default the working tree."""
        diff = ("diff", "--name-only", "--no-renames", "-z")
        if head is not None:
            return records(self.git(*diff, "--ignore-submodules=none", base.hash, head.hash, "--"))
        with TemporaryDirectory() as scratch:
            index = {"GIT_INDEX_FILE": str(scratch / "index")}
            self._copy_index(scratch / "index")
            by_content = ("-c", "diff.autoRefreshIndex=true", *diff, "--ignore-submodules=dirty")
            changed = records(self.git(*by_content, base.hash, "--", variables=index))
        for path, submodule in self._checked_out_submodules().items():
            changed += [f"{path}/{name}" for name in submodule.changed_files(submodule.commit("HEAD"))]
        return changed

    def _checked_out_submodules(self) -> dict[str, Repository]:
        paths = submodule_commits(self.git("ls-files", "--stage", "-z"))
        return {path: Repository(self.top / path) for path in paths if (self.top / path / ".git").exists()}

    def _copy_index(self, copy: Path) -> None:
        """The copy lacks the flags that hide an edit: assume-unchanged and skip-worktree."""
        index = {"GIT_INDEX_FILE": str(copy)}
        with suppress(FileNotFoundError):
            shutil.copy2(self._own_directory / "index", copy)
        flagged = []
        for record in records(self.git("ls-files", "--stage", "-v", "-z", variables=index)):
            tag, _, entry = record.partition(" ")
            _, _, path = entry.partition("\t")
            is_skipped = tag.upper() == "S"
            if is_skipped and not os.path.lexists(self.top / path):
                continue  # a sparse checkout leaves it out, so it was not deleted
            if is_skipped or tag.islower():
                flagged.append(f"{entry}\0")
        if flagged:
            self.git("update-index", "-z", "--index-info", variables=index, stdin="".join(flagged))

    def tracked_files(self, folder: str, commit: Commit) -> list[str]:
        """The files of a folder that are in the index or in ``commit``."""
        return records(self.git("ls-files", f"--with-tree={commit.hash}", "-z", "--", f":(literal){folder}"))

    def untracked_files(self) -> list[str]:
        """The files that git neither tracks nor ignores, those in submodules included."""
        files = records(self.git("ls-files", "--others", "--exclude-standard", "-z"))
        for path, submodule in self._checked_out_submodules().items():
            files += [f"{path}/{name}" for name in submodule.untracked_files()]
        return files

    def text(self, commit: Commit | None, path: str) -> str:
        """A file as of ``commit``, or of the working tree. Empty if it does not exist there."""
        try:
            if commit is None:
                return (self.top / path).read_text(encoding="utf-8", errors="surrogateescape")
            return self.git("cat-file", "blob", f"{commit.hash}:{path}")
        except OSError, UserError:
            return ""

    def messages(self, head: Commit, without: Sequence[str]) -> str:
        """The messages in the history of ``head`` but not of the hashes ``without``, oldest first."""
        return "\n".join(self.formatted_commits("%B", "--reverse", "--topo-order", head.hash, "--not", *without))

    def formatted_commits(self, pretty: str, *selection: str) -> list[str]:
        """One text in the format ``pretty`` for each commit that `git rev-list` selects."""
        listing = self.git("rev-list", f"--format=%x00{pretty}%x00", *selection, "--")
        return listing.split("\0")[1::2]  # between them is the line "commit HASH"
