"""A run that was moved has the results that a new check would give."""

import shutil

import pytest
from msgspec.structs import replace

from harness.record.results import read_results, write_results
from harness.record.store import write_environment, write_plan
from harness.runs import checking
from tests.harness.programs.checks.recordings import Run


@pytest.fixture
def source(tmp_path):
    directory = tmp_path / "run-1234"
    write_plan(directory, Run(directory).case().plan)
    write_environment(directory, {"backend": "virtual"})
    (directory / "data").mkdir()
    checking.check_run(directory)
    shutil.rmtree(directory / "data")
    return directory


def test_moved_run_is_not_checked_again(source, tmp_path, monkeypatch):
    kept = tmp_path / "kept run"
    with monkeypatch.context() as patch:
        patch.delattr(checking, "check_run")
        checking.move_run(source, kept)
    moved = read_results(kept)
    checking.check_run(kept)
    assert moved == read_results(kept)


def test_results_that_mention_the_old_directory_are_made_anew(source, tmp_path):
    results = read_results(source)
    write_results(source, replace(results, sentence=f"see {source}/logs"))
    checking.move_run(source, tmp_path / "kept")
    assert read_results(tmp_path / "kept").sentence == results.sentence


def test_run_without_results_is_checked(source, tmp_path):
    verdict = read_results(source).verdict
    (source / "results.json").unlink()
    checking.move_run(source, tmp_path / "kept")
    assert read_results(tmp_path / "kept").verdict == verdict
