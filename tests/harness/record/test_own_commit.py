"""The commit of the running code is that of its own checkout, never that of another repository."""

import subprocess
from pathlib import Path

import pytest

from harness.record import own_commit as asked
from harness.record.own_commit import own_commit


def git(where: Path, *words: str) -> str:
    command = ["git", "-C", str(where), "-c", "user.name=t", "-c", "user.email=t@example.org", *words]
    return subprocess.run(command, check=True, capture_output=True, text=True, env=asked.git_environment()).stdout


@pytest.fixture
def repository(tmp_path: Path) -> Path:
    git(tmp_path, "init", "--quiet")
    git(tmp_path, "commit", "--quiet", "--allow-empty", "-m", "one")
    return tmp_path


def test_harness_commit_is_found_even_inside_a_git_hook_of_another_repository(
    repository: Path, monkeypatch: pytest.MonkeyPatch, tmp_path_factory: pytest.TempPathFactory
) -> None:
    monkeypatch.setattr(asked, "PACKAGE_ROOT", repository)
    monkeypatch.setenv("GIT_DIR", str(tmp_path_factory.mktemp("other")))
    assert len(own_commit()) >= 7
    assert git(repository, "rev-parse", "HEAD").startswith(own_commit())


def test_commit_of_an_enclosing_repository_is_not_mistaken_for_the_harness_commit(
    repository: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    installed = repository / "venv" / "site-packages"
    installed.mkdir(parents=True)
    monkeypatch.setattr(asked, "PACKAGE_ROOT", installed)
    assert own_commit() == ""
