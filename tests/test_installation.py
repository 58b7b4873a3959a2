"""The project works outside its checkout: installed from a wheel, a source archive or a git repository."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path
from typing import Any

import pytest

ROOT = Path(__file__).parent.parent
NOT_COPIED = shutil.ignore_patterns(
    ".git", ".venv*", ".*_cache", "__pycache__", "build", "store", "*.egg-info", "tests"
)
VERSIONS = ("3.11", "3.12", "3.13")
"""All supported Python versions."""


def call(*words: str | Path, cwd: Path, **environment: str) -> str:
    """Run a command that must succeed, with no path to the checkout in its environment, and return its output."""
    inherited = {name: value for name, value in os.environ.items() if name not in ("PYTHONPATH", "VIRTUAL_ENV")}
    run = subprocess.run(words, cwd=cwd, env=inherited | environment, capture_output=True, text=True)
    assert run.returncode == 0, f"{' '.join(map(str, words))}\n{run.stdout}\n{run.stderr}"
    return run.stdout


def built(kind: str, folder: Path) -> Path:
    """A wheel or an sdist, built from a copy of the checkout so that stray files do not get into it."""
    source = folder / "source"
    shutil.copytree(ROOT, source, ignore=NOT_COPIED)
    code = f"import setuptools.build_meta as builder; builder.build_{kind}({str(folder)!r})"
    call(sys.executable, "-c", code, cwd=source)
    shutil.rmtree(source)
    return next(folder.glob("*.whl" if kind == "wheel" else "*.tar.gz"))


def passes(folder: Path, seconds: int, runs: int, *torture: str | Path, **environment: str) -> None:
    """Check that `torture run` and `torture simulate` pass."""

    def result(*words: str) -> dict[str, Any]:
        found: dict[str, Any] = json.loads(call(*torture, *words, "--json", cwd=folder, **environment))
        return found

    run = result("run", "--duration", f"{seconds}s", "--seed", "1")
    assert run["verdict"] == "PASS"
    assert Path(folder, run["report"]).stat().st_size > 100_000
    campaign = result("simulate", "--runs", str(runs))
    assert (campaign["verdict"], campaign["runs"]) == ("PASS", runs)


@pytest.mark.slow
def test_wheel_works_outside_the_checkout(tmp_path: Path) -> None:
    """With the libraries of this environment."""
    with zipfile.ZipFile(built("wheel", tmp_path)) as wheel:
        wheel.extractall(tmp_path / "installed")
    away = tmp_path / "away"
    away.mkdir()
    where = {"PYTHONPATH": str(tmp_path / "installed")}
    found = call(sys.executable, "-P", "-c", "import harness; print(harness.__file__)", cwd=away, **where)
    assert found.startswith(str(tmp_path))
    passes(away, 2, 2, sys.executable, "-P", "-m", "harness", **where)
    shutil.copytree(ROOT / "docs", away / "docs")
    (away / "docs" / "reference" / "real-bugs.md").unlink()
    assert "reference/real-bugs.md" in call(sys.executable, "-P", "-m", "harness.documents", cwd=away, **where)


def python(version: str) -> str:
    """The Python of that version: one that is started by its name, or pyenv's."""
    pyenv = Path(os.environ.get("PYENV_ROOT") or Path.home() / ".pyenv")
    for one in (f"python{version}", *map(str, sorted(pyenv.glob(f"versions/{version}*/bin/python")))):
        try:
            if subprocess.run([one, "-c", ""], capture_output=True).returncode == 0:
                return one
        except OSError:
            continue
    pytest.skip(f"there is no Python {version} here")


@pytest.mark.nightly
@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize("source", ["wheel", "sdist", "git"])
def test_run_and_simulate_pass_in_a_fresh_installation(source: str, version: str, tmp_path: Path) -> None:
    """With the newest libraries that there are."""
    what = f"git+file://{ROOT}" if source == "git" else str(built(source, tmp_path))
    call(python(version), "-m", "venv", "fresh", cwd=tmp_path)
    call("fresh/bin/python", "-m", "pip", "install", "--quiet", "--no-compile", what, cwd=tmp_path)
    passes(tmp_path, 10, 50, tmp_path / "fresh" / "bin" / "torture")
