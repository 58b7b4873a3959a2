"""A user's git repository with the printing program, for the features that work on commits."""

import subprocess
from pathlib import Path

from harness.record.own_commit import git_environment

PROGRAMS = Path(__file__).with_name("programs")
SYSTEM = "system.py"
_SYSTEM_TEXT = """\
import sys
from pathlib import Path

from harness import Consensus


class Project(Consensus):
    nodes = 1
    learned = r"(?P<agent>\\w+) learned (?P<instance>\\d+) (?P<value>.*)"

    def command(self, node, cluster):
        return [sys.executable, str(Path(__file__).with_name("main.py"))]
"""


def write_project(folder: Path, instances: int = 2, last_value: str = "same", remark: str = "") -> None:
    (folder / SYSTEM).write_text(_SYSTEM_TEXT)
    (folder / "printer.py").write_bytes((PROGRAMS / "printer.py").read_bytes())
    call = f"printer.main(0, {instances}, 1, 8, 0, {last_value!r})"
    (folder / "main.py").write_text(f"import printer\n\n{call}  # {remark}\n")


def commit_history(folder: Path, commits: int, instances: int = 2) -> str:
    """Returns the first commit. The learners disagree in the later half of the others."""
    _git(folder, "init")
    for number in range(commits):
        write_project(folder, instances, "other" if 2 * number >= commits else "same", remark=f"version {number}")
        _git(folder, "add", SYSTEM, "printer.py", "main.py")
        _git(folder, "commit", f"--message=Version {number}")
    return f"HEAD~{commits - 1}"


def _git(folder: Path, *arguments: str) -> None:
    settings = ["-c", "user.name=Growth", "-c", "user.email=growth@example.org", "-c", "commit.gpgSign=false"]
    subprocess.run(["git", *settings, *arguments], cwd=folder, env=git_environment(), capture_output=True, check=True)
