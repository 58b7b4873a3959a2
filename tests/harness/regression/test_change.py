"""Which commit the gate compares with."""

import pytest

from harness.errors import UserError
from harness.regression.change import TARGET_VARIABLES, find_change
from tests.harness.regression.repositories import clone_of, commit, new_repository


def matters(path):
    return path.startswith("src/")


@pytest.fixture
def repository(tmp_path, monkeypatch):
    for variable in TARGET_VARIABLES:
        monkeypatch.delenv(variable, raising=False)
    repository = new_repository(tmp_path / "my project")
    commit(repository, {"src/a.py": "1", "README": "1"})
    commit(repository, {"src/a.py": "2"})
    return repository


def test_branch_is_compared_with_its_merge_base_although_main_has_moved(repository):
    fork = repository.commit("HEAD")
    commit(repository, {"src/other.py": "1"})
    repository.git("switch", "--quiet", "--create", "topic", fork.hash)
    commit(repository, {"src/b.py": "1"}, "First\n\ngate-accept:  syncs per command ")
    commit(repository, {"README": "2"})
    change = find_change(repository, matters)
    assert (change.base, change.files, change.accepted) == (fork, ("src/b.py",), ("syncs per command",))


def test_clean_main_is_compared_with_the_previous_commit(repository):
    for where in (repository, clone_of(repository)):
        change = find_change(where, matters)
        assert (change.base, change.files) == (repository.commit("HEAD^"), ("src/a.py",))


def test_unpushed_commits_on_main_are_judged_together(repository):
    clone = clone_of(repository)
    commit(clone, {"src/b.py": "1"})
    commit(clone, {"src/c.py": "1"})
    assert find_change(clone, matters).files == ("src/b.py", "src/c.py")


def test_new_file_is_an_edit_only_if_it_matters(repository):
    (repository.top / "notes.txt").write_text("")
    assert not find_change(repository, matters).edited
    (repository.top / "src/new.py").write_text("")
    change = find_change(repository, matters)
    assert (change.base, change.files) == (change.head, ("src/new.py",))


def test_pull_request_is_compared_with_its_target(repository, monkeypatch):
    repository.git("switch", "--quiet", "--create", "release")
    target = commit(repository, {"src/b.py": "1"})
    repository.git("switch", "--quiet", "--detach")
    commit(repository, {"src/c.py": "1"})
    monkeypatch.setenv("GITHUB_BASE_REF", "release")
    assert find_change(repository, matters).base == target


def test_shallow_clone_has_no_base(repository):
    assert find_change(clone_of(repository, "--depth", "1"), matters).base is None


@pytest.mark.parametrize("name", ["nowhere", "--output=x"])
def test_unknown_base_is_refused(repository, name):
    with pytest.raises(UserError, match="has no commit"):
        find_change(repository, matters, name)
