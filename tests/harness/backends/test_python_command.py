"""Agents run the code that was started."""

import subprocess
import sys
from pathlib import Path

import pytest

from harness.backends.python_command import ROOT, python
from tests.screen import without_progress


@pytest.mark.slow
def test_subprocess_ignores_a_harness_directory_in_the_working_directory(tmp_path: Path) -> None:
    for package in ("harness", "paxos_impl", "nemesis"):
        (tmp_path / package).mkdir()
        (tmp_path / package / "__init__.py").write_text("raise SystemExit('other code')")
    plain = subprocess.run([sys.executable, "-m", "harness"], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert "other code" in plain.stderr
    command = [*python("harness"), "list", "checks"]
    ours = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert (ours.returncode, without_progress(ours.stderr)) == (0, "")
    assert "agreement" in ours.stdout
    assert Path(ROOT, "harness", "backends", "python_command.py").exists()
