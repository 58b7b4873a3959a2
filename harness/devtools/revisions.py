"""Runs git revisions of this project side by side, each in its own directory and process. ``.`` is the working tree.

Nothing is imported from the other version: it is run through its command line, with its own tree as the import path.
The benchmarks and `torture compare` share this module. The gate instruments its copies (``paxos/gate/revision.py``).
"""

import json
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import msgspec

from harness.errors import HarnessFault, UserError
from harness.record.own_commit import git_environment
from harness.regression import checkout
from harness.regression.repository import Repository

WORKING_TREE = "."
PROBE = "import harness, pathlib; print(pathlib.Path(harness.__file__).resolve().parent.parent)"
PROBE_TIMEOUT_S = 60.0


class Revision(msgspec.Struct, frozen=True):
    """A version of this project, checked out at ``tree``."""

    name: str
    """The revision as the user wrote it."""
    commit: str
    """The short hash, followed by ``+`` for the working tree."""
    tree: Path


class Answer(msgspec.Struct, frozen=True):
    """The result of a ``torture`` command."""

    exit_code: int
    told: dict[str, Any]
    """The JSON object that it printed; empty if there was none."""
    errors: str


@contextmanager
def checked_out(name: str, repository: Path) -> Iterator[Revision]:
    """Check out ``name`` into a temporary directory, or use the working tree for ``.``.

    Raises UserError if it cannot be run.
    """
    try:
        clone = Repository(Path(Repository(repository).git("rev-parse", "--show-toplevel")))
        commit = clone.commit("HEAD" if name == WORKING_TREE else name)
    except UserError as error:
        raise UserError(f"{error}. You can also give two directories of recorded runs, or two baselines") from None
    if name == WORKING_TREE:
        yield Revision(name, f"{commit.short}+", clone.top)
        return
    with checkout.checked_out(clone, commit) as tree:
        revision = Revision(name, commit.short, tree)
        _check_import_path(revision)
        yield revision


def run_python(
    tree: Path, arguments: Sequence[object], variables: Mapping[str, str] | None = None, **options: Any
) -> subprocess.CompletedProcess[Any]:
    """Run Python with the code in ``tree`` and further environment ``variables``. ``options`` go to ``subprocess``."""
    return subprocess.run(_command(arguments), env=_environment(tree, variables), check=False, **options)


def start_python(
    tree: Path, arguments: Sequence[object], variables: Mapping[str, str] | None = None, **options: Any
) -> subprocess.Popen[Any]:
    """As ``run_python``, without waiting for it."""
    return subprocess.Popen(_command(arguments), env=_environment(tree, variables), **options)


def _command(arguments: Sequence[object]) -> list[str]:
    """With -P, a working directory that holds another revision does not hide this one."""
    return [sys.executable, "-P", *map(str, arguments)]


def _environment(tree: Path, variables: Mapping[str, str] | None) -> dict[str, str]:
    return {**git_environment(), "PYTHONPATH": str(tree), **(variables or {})}


def ask(revision: Revision, arguments: Sequence[str], timeout_s: float) -> Answer:
    """Run ``torture`` of that revision with ``--json``. Raises HarnessFault if it does not end in time."""
    try:
        done = _python(revision.tree, ["-m", "harness", *arguments, "--json"], timeout_s)
    except subprocess.TimeoutExpired:
        raise HarnessFault(f"{revision.name}: `torture {' '.join(arguments)}` did not end in {timeout_s:g} s") from None
    try:
        output = json.loads(done.stdout)
    except ValueError:
        output = {}
    return Answer(done.returncode, output if isinstance(output, dict) else {}, done.stderr[-2000:])


def _check_import_path(revision: Revision) -> None:
    """Check that Python imports the code of the checkout, and not an installed copy."""
    done = _python(revision.tree, ["-c", PROBE], PROBE_TIMEOUT_S)
    if done.returncode:
        raise UserError(f"{revision.name} ({revision.commit}) is not a runnable version of this project")
    imported_from = done.stdout.strip()
    if imported_from != str(revision.tree.resolve()):
        raise HarnessFault(f"{revision.name} would run the code in {imported_from}, not its own in {revision.tree}")


def _python(tree: Path, arguments: Sequence[str], timeout_s: float) -> subprocess.CompletedProcess[str]:
    return run_python(tree, arguments, cwd=tree, capture_output=True, text=True, timeout=timeout_s)
