"""Which files make up the built-in Paxos, and what a change does to them."""

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import NamedTuple

from harness.paxos.gate.functions import changed_functions
from harness.paxos.gate.moves import with_moves_applied
from harness.record.own_commit import PACKAGE_ROOT
from harness.regression.change import Change
from harness.regression.changed_lines import Line, affected_lines, is_confined_to_functions, same_code
from harness.regression.repository import Repository

PACKAGES = ("harness", "nemesis", "paxos_impl", "reports")
SYSTEM = "paxos_impl/"
"""The code that agents and clients run. The search aims at its changed lines."""
PINNED_VERSIONS = "constraints.txt"
UNUSED = ("paxos_impl/mutants/",)
ABOVE_RUNS = (
    "reports/",
    *(f"harness/{layer}/" for layer in ("campaigns/profiling", "commands", "devtools", "regression")),
)
"""What neither configures, hosts nor checks the system. A change there gets only its tests."""
OWN_PAXOS_ONLY = (
    "harness/programs/consensus/",
    "nemesis/scheduling/episodes/",
)
"""What only tests a user's Paxos. No run of the built-in one enters it."""
OWN_PAXOS = (
    *OWN_PAXOS_ONLY,
    "harness/checkers/agreement.py",
    "harness/checkers/printed_steps.py",
    "harness/record/step_fields.py",
    "nemesis/scheduling/chained_scheduler.py",
    "nemesis/triggers/printed_",
)
"""A change there gets the planted mistakes of such programs."""
_EXPLANATIONS = "harness/programs/consensus/explaining/"
LIBRARY = (
    "paxos_impl/process/",
    "paxos_impl/library/",
    "paxos_impl/__main__.py",
    "paxos_impl/settings.py",
    "paxos_impl/state_machine.py",
)
"""What the library's TCP server has besides the protocol."""
LARGE_CHANGE_FILES = 30
"""Beyond so many, parsing the files of the harness takes longer than the tests that it might save."""


class Scope(NamedTuple):
    """Where a change can have an effect."""

    files: Sequence[str]
    """The changed files that a run of the system may use."""
    lines: Sequence[Line]
    """The statements that get probes."""
    is_confined: bool
    """Whether a run that passes no probe does the same in both revisions."""
    entries: Sequence[int] = ()
    """For each new or edited function, the index of its first statement in ``lines``."""
    harness: Sequence[str] = ()
    """The changed files of the packages other than the system."""

    def can_affect(self, can_run: Callable[[str], bool]) -> bool:
        has_no_base = not self.files and not self.harness
        return has_no_base or any(map(can_run, self.files))

    @property
    def is_in_system(self) -> bool:
        return any(path.startswith(SYSTEM) for path in self.files)

    @property
    def own_paxos(self) -> list[str]:
        """The changed files that search or check a user's Paxos."""
        return [path for path in self.harness if reaches_own_paxos(path)]

    @property
    def is_in_library(self) -> bool:
        return any(path.startswith(LIBRARY) for path in self.files)


def reaches_own_paxos(path: str) -> bool:
    return path.startswith(OWN_PAXOS) and not path.startswith(_EXPLANATIONS)


def project_root() -> Path:
    """The copy of this project that the user is in, such as a linked worktree, or else the one that is running."""
    here = Path.cwd()
    repository = Repository.around(here)
    # A sparse checkout may lack the folders, so ask git first.
    if repository is not None and set(PACKAGES) <= set(repository.git("ls-tree", "--name-only", "HEAD").split("\n")):
        return repository.top
    for directory in (here, *here.parents):
        if all((directory / package).is_dir() for package in PACKAGES):
            return directory
    return PACKAGE_ROOT


def matters(path: str) -> bool:
    """Whether a change to this file can change a result of the gate."""
    is_text = path.endswith((".md", ".rst", ".typed"))
    is_product = path.partition("/")[0] in (*PACKAGES, PINNED_VERSIONS)
    return is_product and not path.startswith(UNUSED) and not is_text


def changed_code(repository: Repository, change: Change) -> dict[str, str]:
    """The earlier text of each changed file, except those in which only comments, docstrings or layout have changed."""
    changed: dict[str, str] = {}
    for path in change.files:
        old = repository.text(change.base, path)
        if len(changed) >= LARGE_CHANGE_FILES and not path.startswith(SYSTEM):
            changed[path] = old
            continue
        new = repository.text(change.newer, path)
        may_be_missing = not old or not new  # even an empty module can be imported
        if may_be_missing or not path.endswith(".py") or not same_code(old, new):
            changed[path] = old
    return changed


def scope_of(old: dict[str, str], tree: Path) -> Scope:
    """``old`` is the result of ``changed_code``, and ``tree`` holds the newer code."""
    paths = [str(file.relative_to(tree)) for file in (tree / SYSTEM).rglob("*.py")]
    new = {path: (tree / path).read_text(encoding="utf-8", errors="replace") for path in paths if matters(path)}
    modules = {path: text for path, text in old.items() if path.startswith(SYSTEM) and path.endswith(".py")}
    earlier = with_moves_applied(modules, new)
    lines = affected_lines(earlier, new)
    files = [path for path in old if not path.startswith((*ABOVE_RUNS, *OWN_PAXOS_ONLY))]
    harness = [path for path in old if not path.startswith((SYSTEM, PINNED_VERSIONS))]
    # A move is never confined, because the same code may find other globals in its new module.
    is_confined = bool(old) and all(path in new and is_confined_to_functions(old[path], new[path]) for path in files)
    entries = [line for path, text in earlier.items() for line in changed_functions(path, text, new[path])]
    by_place = {(line.path, line.number): line for line in (*entries, *lines)}
    lines = sorted(by_place.values())
    indexes = [lines.index(by_place[line.path, line.number]) for line in entries]
    return Scope(files, lines, is_confined, indexes, harness)
