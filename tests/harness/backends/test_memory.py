"""Directories in memory leave nothing behind."""

import subprocess
import sys
from pathlib import Path

import pytest

from harness.backends import memory
from harness.backends.memory import PREFIX, memory_directory


@pytest.fixture
def base(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(memory, "MEMORY", tmp_path)
    return tmp_path


def test_memory_directory_is_removed_even_after_an_error(base: Path) -> None:
    with pytest.raises(RuntimeError, match="broken"), memory_directory() as made:
        assert made.parent == base
        (made / "log").write_text("")
        raise RuntimeError("broken")
    assert list(base.iterdir()) == []


USES_ONE = """
import sys
from pathlib import Path
from harness.backends import memory

memory.MEMORY = Path(sys.argv[1])
with memory.memory_directory() as made:
    (made / "log").write_text("")
    print(made, flush=True)
    sys.stdin.read()
"""


@pytest.mark.slow
def test_only_directories_of_killed_runs_are_removed(base: Path) -> None:
    """What others use stays, whoever they are: their process may belong to another container and be invisible here."""
    runs = [
        subprocess.Popen(
            [sys.executable, "-c", USES_ONE, str(base)], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )
        for _ in range(2)
    ]
    used, left = (Path(run.stdout.readline().strip()) for run in runs if run.stdout)
    runs[1].kill()
    runs[1].communicate()
    kept = [used, base / f"{PREFIX}99999999-abc", base / f"{PREFIX}unknown", base / "other"]
    for path in kept[1:]:
        path.mkdir()
    assert left.exists()
    with memory_directory() as made:
        assert sorted(base.iterdir()) == sorted([*kept, made])
    runs[0].communicate("")
    assert sorted(base.iterdir()) == sorted(kept[1:])


def test_memory_directory_falls_back_to_disk(base: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(memory, "MEMORY", base / "nothing")
    monkeypatch.setattr("tempfile.tempdir", str(base))
    with memory_directory() as made:
        assert made.parent == base
