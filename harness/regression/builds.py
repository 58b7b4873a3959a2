"""Builds the commits of a user's project in a private tree, and runs code against such a build."""

import itertools
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, suppress
from functools import partial
from pathlib import Path
from typing import IO, Any, NamedTuple

from harness.errors import UserError
from harness.host.temporary import TemporaryDirectory
from harness.record.own_commit import git_environment
from harness.record.redaction.output import write_masked
from harness.record.redaction.secret_files import likely_secret_files
from harness.regression.checkout import check_out
from harness.regression.confined_build import INSTALL_ADVICE, TRUST_VARIABLE, confined, discarded_code
from harness.regression.repository import Commit, Repository
from harness.runs.workers.pool import LocalExecutor, Pool
from harness.systems.own_code.own_files import file_of
from nemesis.plan import SystemUsed

BUILD_LIMIT_S = 2 * 3600
SEARCH_PATHS = ("PATH", "PYTHONPATH", "LD_LIBRARY_PATH", "CLASSPATH", "NODE_PATH")
_END_OF_FOLDER = r"""(?=$|[/\s"'`;:,&|<>)}])"""


class BuildFailed(Exception):
    """The message says how the build command ended."""


class Built(NamedTuple):
    began_ns: int
    discarded: Mapping[str, str]
    """Path -> hash of the code that the command tried to write outside its tree."""


class Place(NamedTuple):
    """A tree that stands in for the user's working tree, which may be that tree itself."""

    original: Path
    tree: Path
    directory: Path
    """What stands in for the working directory."""

    @classmethod
    def here(cls) -> Place:
        return cls(Path.cwd(), Path.cwd(), Path.cwd())

    def relocated(self, text: str) -> str:
        """The text with each path into the working tree pointing into this tree."""
        whole_path = re.escape(str(self.original)) + _END_OF_FOLDER
        return re.sub(whole_path, lambda _: str(self.tree), text)

    def environment(self) -> dict[str, str]:
        """A search path keeps its entries after their counterparts, for untracked tools such as those in `.venv`."""
        if self.tree == self.original:
            return git_environment()
        variables = git_environment() | {"PWD": str(self.directory)}
        for name in variables.keys() & SEARCH_PATHS:
            entries = variables[name].split(os.pathsep)
            both = (path for entry in entries for path in (self.relocated(entry), entry))
            variables[name] = os.pathsep.join(dict.fromkeys(both))
        return variables

    def system(self, used: SystemUsed) -> str:
        """The ``--system`` that names the system in this tree. Call it in the user's working directory."""
        name = used.name
        if used.text is not None:
            _, _, class_name = name.rpartition(".py")  # with its colon, or empty
            name = self.relocated(str(file_of(name).resolve())) + class_name
        return shlex.join([name, *map(self.relocated, used.arguments)])


class PrivateTree(AbstractContextManager["PrivateTree"]):
    """A temporary checkout. Build products stay in it from commit to commit, so that builds are incremental."""

    def __init__(self, repository: Repository, build: str | None, system: SystemUsed | None = None) -> None:
        self._repository = repository
        self._build = build
        self._system = system
        self._temporary = TemporaryDirectory()
        self._temporary.path.chmod(0o755)  # nodes may run as another user
        self.scratch = self._temporary.path.resolve()
        tree = self.scratch / "tree"
        here = Path.cwd()
        below_top = here.relative_to(repository.top) if here.is_relative_to(repository.top) else Path()
        self.place = Place(repository.top, tree, tree / below_top)

    def __exit__(self, *_: object) -> None:
        self._temporary.remove()

    def build(self, commit: Commit, log: Path, edited: Sequence[str] = ()) -> Built:
        """Check the commit out, add the ``edited`` files of the working tree, and build. Raises BuildFailed."""
        try:
            check_out(self._repository, commit, self.place.tree)
        except UserError as error:
            raise BuildFailed(f"it cannot be checked out: {error}") from error
        self.place.directory.mkdir(parents=True, exist_ok=True)
        self._add_system_file(commit)
        for name in edited:
            self._copy_from_working_tree(name)
        if self._build is None:
            return Built(time.time_ns(), {})
        return run_build(self._build, self.place, log)

    def clear(self) -> None:
        """Make the next build start from nothing."""
        shutil.rmtree(self.place.tree, ignore_errors=True)

    def _copy_from_working_tree(self, name: str) -> None:
        source = self.place.original / name
        target = self.place.tree / name
        if not target.parent.resolve().is_relative_to(self.place.tree) or target.parent.is_file():
            return  # its folder has been replaced, and is copied under its own name
        if target.is_dir() and not target.is_symlink():
            shutil.rmtree(target)
        target.unlink(missing_ok=True)
        if source.is_dir() and not source.is_symlink():  # a submodule
            shutil.copytree(source, target, symlinks=True, ignore=shutil.ignore_patterns(".git"))
        elif os.path.lexists(source):
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(source, target, follow_symlinks=False)

    def _add_system_file(self, commit: Commit) -> None:
        """A commit from before the system file gets today's."""
        if self._system is None or self._system.text is None:
            return
        file = file_of(self._system.name).resolve()
        if not file.is_relative_to(self._repository.top):
            return
        name = file.relative_to(self._repository.top)
        if not self._repository.text(commit, str(name)):
            (self.place.tree / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(file, self.place.tree / name)


def run_build(command: str, place: Place, log: Path, also_writable: Sequence[Path] = ()) -> Built:
    """Run a shell command that may change only the tree, with its masked output in ``log``. Raises BuildFailed."""
    began_ns = time.time_ns()
    log.parent.mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory() as scratch, tempfile.TemporaryFile() as output:
        words = confined(place.relocated(command), [place.tree, *also_writable], scratch)
        try:
            code = _exit_code(words, place, output)
        except subprocess.TimeoutExpired:
            raise BuildFailed(f"the build did not end within {BUILD_LIMIT_S // 3600} hours; see {log}") from None
        finally:
            output.seek(0)
            files = [*likely_secret_files(place.original), *likely_secret_files(place.tree)]
            write_masked(log, output.read(), command=command, files=files)
        discarded = discarded_code(scratch)
    if code == 0:
        return Built(began_ns, discarded)
    failure = f"the build ended with code {code}; see {log}"
    if b"read-only file system" in log.read_bytes().lower():
        failure += f"; {INSTALL_ADVICE} ({TRUST_VARIABLE}=1 lets it write anywhere)"
    raise BuildFailed(failure)


def _exit_code(words: Sequence[str], place: Place, output: IO[bytes]) -> int:
    process = subprocess.Popen(
        words,
        cwd=place.directory,
        env=place.environment(),
        stdin=subprocess.DEVNULL,
        stdout=output,
        stderr=output,
        start_new_session=True,
    )
    try:
        return process.wait(BUILD_LIMIT_S)
    finally:
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


class BuildWorkers(Pool[int]):
    """Workers that live in one build.

    Only they may load its system file: modules that it imports would otherwise outlive the build.
    """

    def __init__(self, place: Place, jobs: int) -> None:
        super().__init__(partial(LocalExecutor, jobs, initializer=_move_to, initargs=(place,)))
        self.place = place
        self.jobs = jobs
        self._keys = itertools.count()

    def begin[Item, Result](
        self, function: Callable[[Item], Result], items: Sequence[Item]
    ) -> Callable[[], list[Result]]:
        """Like ``map``, but the calls run in the background until the returned function is called."""
        keys = [next(self._keys) for _ in items]  # after an error, the calls of an earlier batch may still be pending
        for key, item in zip(keys, items, strict=True):
            self.submit(key, function, item)

        def finish() -> list[Result]:
            results: dict[int, Callable[[], Any]] = {}
            while len(self):
                results.update(self.collect())
            return [results[key]() for key in keys]

        return finish

    def map[Item, Result](self, function: Callable[[Item], Result], items: Sequence[Item]) -> list[Result]:
        """The results in order. Raises the first error, once all calls have ended."""
        return self.begin(function, items)()


def _move_to(place: Place) -> None:
    variables = place.environment()
    os.environ.clear()
    os.environ.update(variables)
    os.chdir(place.directory)
    search_path = variables.get("PYTHONPATH", "").split(os.pathsep)
    sys.path[:0] = [entry for entry in search_path if entry.startswith(str(place.tree)) and entry not in sys.path]
