"""Each git revision runs from its own checkout, which is removed afterwards."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from harness.devtools.revisions import ask, checked_out
from harness.errors import HarnessFault, UserError

ROOT = Path(__file__).parents[3]
CLI = """import json, pathlib, sys
if "slow" in sys.argv:
    import time; time.sleep(60)
print("noise", file=sys.stderr)
print(json.dumps({"tree": str(pathlib.Path(__file__).parents[1]), "args": sys.argv[1:]}))
sys.exit(4)
"""


def git(where: Path, *arguments: str) -> str:
    identity = ["-c", "user.name=t", "-c", "user.email=t@example.org"]
    command = ["git", "-C", str(where), *identity, *arguments]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout.strip()


@pytest.fixture(scope="module")
def template(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A repository with a package ``harness`` of its own in two commits."""
    top = tmp_path_factory.mktemp("template")
    (top / "harness").mkdir(parents=True)
    (top / "harness" / "__init__.py").write_text("")
    (top / "harness" / "__main__.py").write_text(CLI)
    git(top, "init", "--quiet", "--template=")
    git(top, "add", "-A")
    git(top, "commit", "--quiet", "-m", "one")
    (top / "harness" / "new.py").write_text("")
    git(top, "add", "-A")
    git(top, "commit", "--quiet", "-m", "two")
    return top


@pytest.fixture
def repository(template: Path, tmp_path: Path) -> Path:
    return shutil.copytree(template, tmp_path / "repository")


@pytest.mark.slow
def test_a_revision_runs_its_own_tree_and_leaves_nothing_behind(repository: Path) -> None:
    with checked_out("HEAD~1", repository) as revision:
        assert not (revision.tree / "harness" / "new.py").exists()
        answer = ask(revision, ["gate", "--x"], 30)
        assert answer.exit_code == 4
        assert answer.told == {"tree": str(revision.tree), "args": ["gate", "--x", "--json"]}
        assert "noise" in answer.errors
    assert not revision.tree.exists()
    assert len(git(repository, "worktree", "list").splitlines()) == 1


def test_revision_named_dot_is_the_working_tree(repository: Path) -> None:
    (repository / "harness" / "uncommitted.py").write_text("")
    with checked_out(".", repository / "harness") as revision:
        assert revision.tree == repository
        assert revision.commit.endswith("+")
        assert (revision.tree / "harness" / "uncommitted.py").exists()
    assert repository.exists()


@pytest.mark.parametrize("name", ["no-such-branch", "--help", ""])
def test_an_unknown_revision_is_a_user_error(repository: Path, name: str) -> None:
    with pytest.raises(UserError, match="name a commit"), checked_out(name, repository):
        pass


def test_outside_a_repository_there_are_no_revisions(tmp_path: Path) -> None:
    with pytest.raises(UserError, match="not a git repository"), checked_out("HEAD", tmp_path):
        pass


@pytest.mark.slow
def test_a_revision_without_this_project_cannot_be_run(repository: Path) -> None:
    git(repository, "rm", "--quiet", "-r", "harness")
    git(repository, "commit", "--quiet", "-m", "gone")
    with pytest.raises((UserError, HarnessFault), match="HEAD"), checked_out("HEAD", repository):
        pass


def test_hanging_revision_is_a_harness_error(repository: Path) -> None:
    with checked_out(".", repository) as revision, pytest.raises(HarnessFault, match="did not end"):
        ask(revision, ["slow"], 0.5)


@pytest.mark.slow
def test_comparison_in_a_git_hook_leaves_the_commit_untouched(repository: Path) -> None:
    """Git tells a hook by GIT_INDEX_FILE and GIT_DIR what it is committing."""
    hook = repository / ".git" / "hooks" / "pre-commit"
    compare = (
        "from pathlib import Path\n"
        "from harness.devtools.revisions import ask, checked_out\n"
        "with checked_out('HEAD~1', Path()) as revision:\n"
        "    assert ask(revision, [], 30).exit_code == 4\n"
    )
    hook.parent.mkdir()
    hook.write_text(f'#!/bin/sh\nPYTHONPATH={ROOT} exec {sys.executable} -P -c "{compare}"\n')
    hook.chmod(0o755)
    (repository / "harness" / "third.py").write_text("")
    git(repository, "add", "-A")
    git(repository, "commit", "--quiet", "-m", "three")
    assert git(repository, "show", "--name-status", "--format=") == "A\tharness/third.py"
    assert git(repository, "status", "--porcelain") == ""
