"""Which files make up the built-in Paxos, and what a change does to them."""

from pathlib import Path

from harness.regression.change import Change
from harness.regression.changed_lines import Line, affected_lines, same_code
from harness.regression.repository import Repository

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
LIBRARY = ("paxos_impl/process/", "paxos_impl/calls.py", "paxos_impl/comparing.py", "paxos_impl/settings.py")
"""What the library's TCP server has besides the protocol."""


def matters(path: str) -> bool:
    """Whether a change to this file can change a result of the gate."""
    is_text = path.endswith((".md", ".rst", ".typed"))
    return path.startswith((SYSTEM, *SURROUNDINGS)) and not path.startswith(UNUSED) and not is_text


def changed_code(repository: Repository, change: Change) -> dict[str, str]:
    """The earlier text of each changed file, except those in which only comments, docstrings or layout have changed."""
    changed = {}
    for path in change.files:
        old = repository.text(change.base, path)
        if not path.endswith(".py") or not same_code(old, repository.text(change.newer, path)):
            changed[path] = old
    return changed


def lines_to_aim_at(old: dict[str, str], tree: Path) -> list[Line]:
    """``old`` is the result of ``changed_code``, and ``tree`` holds the newer code."""
    paths = [str(file.relative_to(tree)) for file in (tree / SYSTEM).rglob("*.py")]
    new = {path: (tree / path).read_text(encoding="utf-8", errors="replace") for path in paths if matters(path)}
    return affected_lines({path: text for path, text in old.items() if path in new}, new)
