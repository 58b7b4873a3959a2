"""Checks a revision out into a private directory.

It uses an index of its own and registers no worktree, so the user's repository stays as it is, even after a crash.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from harness.regression.repository import Commit, Repository
from harness.temporary import TemporaryDirectory


def check_out(repository: Repository, commit: Commit, directory: Path, only: Sequence[str] = ()) -> None:
    """Make the tracked files in ``directory`` those of ``commit``. Raises UserError.

    ``only`` limits it to these top-level files and folders. The index is kept beside the directory, so a second call
    rewrites only the files that differ, and leaves build products in place.
    """
    directory = directory.absolute()
    directory.mkdir(parents=True, exist_ok=True)
    variables = {
        "GIT_DIR": repository.git("rev-parse", "--absolute-git-dir"),
        "GIT_WORK_TREE": str(directory),
        "GIT_INDEX_FILE": f"{directory}.index",
    }
    private = Repository(directory)
    if not only:
        private.git("read-tree", "--reset", "-u", "--no-sparse-checkout", commit.hash, variables=variables)
        return
    present = repository.git("ls-tree", "--name-only", commit.hash, "--", *only).splitlines()
    if present:
        restore = ("restore", "--staged", "--worktree", "--ignore-skip-worktree-bits", f"--source={commit.hash}")
        private.git(*restore, "--", *present, variables=variables)


@contextmanager
def checked_out(repository: Repository, commit: Commit) -> Iterator[Path]:
    """A temporary directory with the files of ``commit``."""
    with TemporaryDirectory() as scratch:
        check_out(repository, commit, scratch / "tree")
        yield scratch / "tree"
