"""A file is replaced as a whole, or not at all."""

from pathlib import Path

import pytest

from harness.host.files import write_atomically


def test_atomic_write_replaces_the_file(tmp_path: Path) -> None:
    path = tmp_path / "report.html"
    path.write_text("old")
    write_atomically(path, "new \u2713\n".encode())
    assert path.read_text(encoding="utf-8") == "new \u2713\n"
    assert list(tmp_path.iterdir()) == [path]


def test_failed_write_keeps_the_old_file_and_no_temporary_one(tmp_path: Path) -> None:
    path = tmp_path / "report.html"
    path.mkdir()
    with pytest.raises(OSError, match="report"):
        write_atomically(path, b"new")
    assert list(tmp_path.iterdir()) == [path]
