"""The programs of the guide to a user's fault and check do what it says."""

from pathlib import Path

import pytest

import harness
from tests.harness.documents.examples import BLOCK, run_python
from tools.documents.pages import DOCS

pytestmark = pytest.mark.slow


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("TORTURE_PICTURES", "0")
    for block in BLOCK.finditer((DOCS / "guides/extend.md").read_text(encoding="utf-8")):
        (tmp_path / block["file"]).write_text(block["text"])
    return tmp_path


@pytest.mark.parametrize("command", ["few_files.py", "-m harness run --plan plan.json"])
def test_fault_takes_effect_and_check_runs(project: Path, command: str) -> None:
    run_python(command.split(), project, DOCS.parent)
    run = harness.load(project / "store/latest")
    assert run.faults.took_effect.tolist() == [True]
    [check] = [check for check in run.results.checks if check.name == "p99-is-below-500-ms"]
    assert check.verdict == ("PASS" if run.metrics["due_latency_ns"]["p99"] < 500e6 else "FAIL")


def test_sizes_are_plotted(project: Path) -> None:
    run_python(["sizes.py"], project, DOCS.parent)
    assert (project / "sizes.png").stat().st_size > 5000
