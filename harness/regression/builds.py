"""Builds the commits of a user's project in a private tree, and runs code against such a build."""

import os
import shlex
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple, TypeVar

from harness.campaigns.workers.pool import LocalExecutor, Pool
from harness.errors import UserError
from harness.own_files import file_of
from harness.regression.checkout import check_out
from harness.regression.repository import Commit, Repository
from harness.runs.record.own_commit import git_environment
from harness.runs.variables import is_own_code
from harness.temporary import TemporaryDirectory
from nemesis.plan import SystemUsed

BUILD_LIMIT_S = 2 * 3600
SEARCH_PATHS = ("PATH", "PYTHONPATH", "LD_LIBRARY_PATH", "CLASSPATH", "NODE_PATH")
Item = TypeVar("Item")
Result = TypeVar("Result")


class BuildFailed(Exception):
    """The message says how the build command ended."""


class OtherBuildRan(UserError):
    """A run has used the working tree's build, so every commit would give the same result."""


class Place(NamedTuple):
    """A tree that stands in for the user's working tree, which may be that tree itself."""

    original: Path
    tree: Path
    directory: Path
    """What stands in for the working directory."""

    @classmethod
    def here(cls) -> "Place":
        return cls(Path.cwd(), Path.cwd(), Path.cwd())

    def relocated(self, text: str) -> str:
        """The text with each path into the working tree pointing into this tree."""
        if text == str(self.original):
            return str(self.tree)
        return text.replace(f"{self.original}/", f"{self.tree}/")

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

    def must_have_run_own_build(self, opened: Mapping[str, str]) -> None:
        """``opened`` has the files that a run has used. Raises OtherBuildRan."""
        for path in filter(is_own_code, opened):
            counterpart = self.relocated(path)
            if counterpart != path and not Path(path).is_relative_to(self.tree) and Path(counterpart).is_file():
                raise OtherBuildRan(
                    f"the run used {path} from your working tree, and not that of the commit under test; let the "
                    "system file find it relative to `__file__`, or on PATH"
                )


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

    def build(self, commit: Commit, log: Path) -> None:
        """Check the commit out, and run the build command. Raises BuildFailed."""
        try:
            check_out(self._repository, commit, self.place.tree)
        except UserError as error:
            raise BuildFailed(f"it cannot be checked out: {error}") from error
        self.place.directory.mkdir(parents=True, exist_ok=True)
        self._add_system_file(commit)
        if self._build is not None:
            run_build(self._build, self.place, log)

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


def run_build(command: str, place: Place, log: Path) -> None:
    """Run a shell command, with its output in ``log``. Raises BuildFailed."""
    log.parent.mkdir(parents=True, exist_ok=True)
    with log.open("wb") as output:
        process = subprocess.Popen(
            ["/bin/sh", "-c", place.relocated(command)],
            cwd=place.directory,
            env=place.environment(),
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
        )
    try:
        code = process.wait(BUILD_LIMIT_S)
    except subprocess.TimeoutExpired:
        raise BuildFailed(f"the build did not end within {BUILD_LIMIT_S // 3600} hours; see {log}") from None
    finally:
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
    if code:
        raise BuildFailed(f"the build ended with code {code}; see {log}")


class BuildWorkers(Pool[int]):
    """Workers that live in one build.

    Only they may load its system file: modules that it imports would otherwise outlive the build.
    """

    def __init__(self, place: Place, jobs: int) -> None:
        super().__init__(partial(LocalExecutor, jobs, initializer=_move_to, initargs=(place,)))
        self.jobs = jobs

    def map(self, function: Callable[[Item], Result], items: Sequence[Item]) -> list[Result]:
        """The results in order. Raises the first error, once all calls have ended."""
        calls = ((index, function, item) for index, item in enumerate(items))
        results: dict[int, Callable[[], Any]] = dict(self.run(calls, self.jobs))
        return [results[index]() for index in range(len(items))]


def _move_to(place: Place) -> None:
    variables = place.environment()
    os.environ.clear()
    os.environ.update(variables)
    os.chdir(place.directory)
    search_path = variables.get("PYTHONPATH", "").split(os.pathsep)
    sys.path[:0] = [entry for entry in search_path if entry.startswith(str(place.tree)) and entry not in sys.path]
