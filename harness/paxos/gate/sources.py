"""Which files make up the built-in Paxos, and what a change does to them."""

from pathlib import Path

from harness.regression.change import Change
from harness.regression.changed_lines import Line, affected_lines, same_code
from harness.regression.repository import Repository
from harness.runs.record.own_commit import PACKAGE_ROOT

PACKAGES = ("harness", "nemesis", "paxos_impl", "reports")
SYSTEM = "paxos_impl/"
"""The code that agents and clients run. The search aims at its changed lines."""
SURROUNDINGS = ("harness/paxos/", "harness/backends/ipc/", "nemesis/", "harness/plugins/paxos.toml", "constraints.txt")
"""What configures, hosts and checks the system."""
UNUSED = ("paxos_impl/mutants/", "harness/paxos/mutation/")
REAL_PROCESSES = (
    "paxos_impl/process/",
    "paxos_impl/ipc/",
    "harness/backends/ipc/",
    "harness/paxos/backends/processes/",
)
LIBRARY = ("paxos_impl/process/", "paxos_impl/library/", "paxos_impl/comparing.py", "paxos_impl/settings.py")
"""What the library's TCP server has besides the protocol."""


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
    return path.startswith((SYSTEM, *SURROUNDINGS)) and not path.startswith(UNUSED) and not is_text


def changed_code(repository: Repository, change: Change) -> dict[str, str]:
    """The earlier text of each changed file, except those in which only comments, docstrings or layout have changed."""
    changed = {}
    for path in change.files:
        old = repository.text(change.base, path)
        new = repository.text(change.newer, path)
        may_be_missing = not old or not new  # even an empty module can be imported
        if may_be_missing or not path.endswith(".py") or not same_code(old, new):
            changed[path] = old
    return changed


def lines_to_aim_at(old: dict[str, str], tree: Path) -> list[Line]:
    """``old`` is the result of ``changed_code``, and ``tree`` holds the newer code."""
    paths = [str(file.relative_to(tree)) for file in (tree / SYSTEM).rglob("*.py")]
    new = {path: (tree / path).read_text(encoding="utf-8", errors="replace") for path in paths if matters(path)}
    return affected_lines({path: text for path, text in old.items() if path in new}, new)
