"""The gate's seed depends on the change to the code, and on nothing else."""

import pytest

from harness.regression.change import find_change
from harness.regression.seeds import seed_of
from tests.harness.regression.repositories import commit, git, new_repository


def seed(repository, base, head=None):
    change = find_change(repository, lambda _: True, base.hash, head)
    return seed_of(repository, change, change.files)


@pytest.mark.slow
def test_seed_is_the_same_before_and_after_committing(tmp_path):
    repository = new_repository(tmp_path)
    base = commit(repository, {"a.c": "1\n", "gone.c": "2\n", ".gitattributes": "*.c text\n"})
    (tmp_path / "a.c").write_bytes(b"one\r\n")
    (tmp_path / "größe 2.c").write_text("3\n")
    (tmp_path / "link.c").symlink_to("a.c")
    (tmp_path / "gone.c").unlink()
    uncommitted = seed(repository, base)
    commit(repository, {"README.md": "Words.\n"})
    assert seed(repository, base) == seed(repository, base, "HEAD") == uncommitted
    git(repository, "commit", "--amend", "--message", "Other words", "--date", "2001-01-01T00:00:00")
    (tmp_path / "a.out").write_bytes(b"\0built")
    assert seed(repository, base) == uncommitted


def test_each_change_has_another_seed(tmp_path):
    repository = new_repository(tmp_path)
    base = commit(repository, {"a.c": "1\n"})
    seeds = set()
    for text in ("2\n", "3\n", "1\n"):
        head = commit(repository, {"a.c": text})
        seeds.add(seed(repository, base))
        base = head
    assert len(seeds) == 3
