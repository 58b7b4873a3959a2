"""Checks a commit out into a private clone, with its submodules.

The clone borrows the user's objects, and shares nothing else: it has its own references, index and settings, and no
hooks. Git writes only there, so the user's repository stays as it is, even after a crash.
"""

import os
import shutil
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from harness.errors import UserError
from harness.host.temporary import TemporaryDirectory
from harness.regression.git_command import isolated_environment, records, run_git, submodule_commits
from harness.regression.repository import Commit, Repository

_SETTINGS_FOR_CONTENT = (
    r"^(credential|filter|http|lfs|protocol|safe|ssh|url)\."
    r"|^core\.(askpass|gitproxy|sshcommand)$"
    r"|^remote\..*\.(url|promisor|partialclonefilter|proxy|uploadpack)$"
)
"""The only settings of the user's that apply. Without them, a partial clone or Git LFS could not get a file."""


def check_out(repository: Repository, commit: Commit, directory: Path, only: Sequence[str] = ()) -> None:
    """Make the tracked files in ``directory`` those of ``commit``. Raises UserError.

    ``only`` limits it to these top-level files and folders. A second call rewrites only the files that differ, and
    leaves build products in place.
    """
    _Clone.of(repository, directory.absolute()).check_out(commit.hash, only)


@contextmanager
def checked_out(repository: Repository, commit: Commit) -> Iterator[Path]:
    """A temporary directory with the files of ``commit``."""
    with TemporaryDirectory() as scratch:
        check_out(repository, commit, scratch / "tree")
        yield scratch / "tree"


@dataclass(frozen=True)
class _Clone:
    source: Repository
    tree: Path
    environment: dict[str, str]

    @classmethod
    def of(cls, source: Repository, tree: Path) -> _Clone:
        """Open the clone in ``tree``, or create it."""
        environment = isolated_environment(source.settings(_SETTINGS_FOR_CONTENT))
        # If a build damages the clone, git must not go on to a repository around it.
        environment["GIT_DIR"] = str(tree / ".git")
        clone = cls(source, tree, environment)
        if not (tree / ".git").exists():
            clone._create()
        return clone

    def check_out(self, commit: str, only: Sequence[str] = ()) -> None:
        self._fetch_if_missing(commit)
        earlier = self._submodules()
        if only:
            self._write("info/sparse-checkout", [f"/{name}" for name in only])
        self._git("config", "core.sparseCheckout", str(bool(only)))
        self._git("read-tree", "--reset", "-u", commit)
        self._git("update-ref", "--no-deref", "HEAD", commit)

        current = self._submodules()
        if self._remove_outdated_submodules(earlier, current):
            self._git("read-tree", "--reset", "-u", commit)  # ordinary files may have taken their place
        for path, submodule in current.items():
            is_wanted = not only or Path(path).parts[0] in only
            if is_wanted and submodule.source is not None:
                _Clone.of(submodule.source, self.tree / path).check_out(submodule.commit)

    def _create(self) -> None:
        """`git clone --shared` would not do: it copies a shallow repository, and fails on a partial one."""
        self.tree.mkdir(parents=True, exist_ok=True)
        object_format = self.source.git("rev-parse", "--show-object-format")
        self._git("init", "--quiet", "--template=", f"--object-format={object_format}")
        self._write("objects/info/alternates", [str(self.source.common_directory / "objects")])
        if boundary := self.source.shallow_boundary():
            self._write("shallow", sorted(boundary))

        # The rest is for builds that call `git describe` or `git submodule`.
        references = self.source.git("for-each-ref", "--format=create %(refname) %(objectname)", "refs/tags")
        if references:
            self._git("update-ref", "--stdin", stdin=references + "\n")
        self._git("config", "core.hooksPath", os.devnull)
        (self.tree / ".git/config").chmod(0o600)  # a URL can hold a token
        urls = dict(self.source.settings(r"^remote\.origin\.url$"))
        self._git("config", "remote.origin.url", urls.get("remote.origin.url", str(self.source.top)))

    def _fetch_if_missing(self, commit: str) -> None:
        """A submodule that is shallow or out of date lacks commits that its parent names."""
        with suppress(UserError):
            self._git("cat-file", "-e", commit)
            return
        try:
            self._git("fetch", "--quiet", "--no-tags", "--no-recurse-submodules", "--depth=1", "origin", commit)
        except UserError as error:
            raise UserError(f"{self.source.top} lacks the commit {commit[:8]}; fetch it there ({error})") from error

    def _submodules(self) -> dict[str, _Submodule]:
        """The submodules in the index, by path."""
        commits = submodule_commits(self._git("ls-files", "--stage", "-z"))
        names = self._submodule_names() if commits else {}
        return {
            path: _Submodule(commit, self.source.submodule(path, names.get(path, path)))
            for path, commit in commits.items()
        }

    def _submodule_names(self) -> dict[str, str]:
        """The name of each submodule, by path. A submodule keeps its name when it moves."""
        names = {}
        with suppress(UserError):  # there is no such file
            listing = self._git("config", "--blob=:.gitmodules", "-z", "--get-regexp", r"^submodule\..*\.path$")
            for entry in records(listing):
                key, _, path = entry.partition("\n")
                names[path] = key.removeprefix("submodule.").removesuffix(".path")
        return names

    def _remove_outdated_submodules(self, earlier: dict[str, _Submodule], current: dict[str, _Submodule]) -> bool:
        """Remove those that are gone or cannot be updated, so that no build uses them. Returns whether there were any."""
        removed = False
        for path, old in earlier.items():
            new = current.get(path)
            can_update = new is not None and new.source is not None and new.source == old.source
            if new == old or can_update:
                continue
            folder = self.tree.resolve() / path
            if folder.is_dir() and folder.resolve() == folder:  # a symbolic link may lead out of the clone
                shutil.rmtree(folder)
                removed = True
        return removed

    def _git(self, *arguments: str, stdin: str = "") -> str:
        return run_git(self.tree, arguments, self.environment, stdin)

    def _write(self, name: str, lines: Sequence[str]) -> None:
        file = self.tree / ".git" / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(b"".join(os.fsencode(line) + b"\n" for line in lines))


@dataclass(frozen=True)
class _Submodule:
    commit: str
    source: Repository | None
    """None if the user has never fetched it. Its folder then stays empty, unless the build command fills it."""
