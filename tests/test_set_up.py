"""What `make` does before anything else: an environment that is as constraints.txt says, whatever became of the one before.

A stand-in for Python writes down what it is asked to do, so nothing is fetched or installed here.
"""

import shutil
import subprocess
from pathlib import Path

import pytest

SCRIPT = Path(__file__).parent.parent / ".ci" / "set-up"
STAND_IN = """#!/bin/sh
case "$1 $2" in
  "-c "*) [ -n "{version}" ] && echo "{version} /opt/python" ;;
  "-m venv") echo "venv {version}" >>"{log}"; mkdir -p "$3/bin"; cp "$0" "$3/bin/python" ;;
  "-m pip") echo "pip" >>"{log}"; [ ! -e "{log}.broken" ] ;;
esac
"""


class Checkout:
    """A folder with what the script reads, and stand-ins for Python in its PATH."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder / "checkout"
        self.tools = folder / "tools"
        self.log = folder / "log"
        self.tools.mkdir()
        (self.folder / ".ci").mkdir(parents=True)
        shutil.copy(SCRIPT, self.folder / ".ci")
        for name in ("pyproject.toml", "constraints.txt"):
            (self.folder / name).write_text(name)
        self.offer("python3", "3.15")

    def offer(self, name: str, version: str) -> None:
        """``version`` empty: it is too old."""
        (self.tools / name).write_text(STAND_IN.format(version=version, log=self.log))
        (self.tools / name).chmod(0o755)

    def set_up(self, code: int = 0, **environment: str) -> list[str]:
        """What it did; "pip" once for any number of calls."""
        self.log.unlink(missing_ok=True)
        run = subprocess.run(
            [self.folder / ".ci" / "set-up"],
            env={"PATH": f"{self.tools}:/usr/bin:/bin", **environment},
            capture_output=True,
            text=True,
        )
        self.said = run.stdout + run.stderr
        assert run.returncode == code, self.said
        return list(dict.fromkeys(self.log.read_text().splitlines())) if self.log.exists() else []


@pytest.fixture
def checkout(tmp_path: Path) -> Checkout:
    return Checkout(tmp_path)


def test_second_set_up_does_nothing(checkout: Checkout) -> None:
    assert checkout.set_up() == ["venv 3.15", "pip"]
    assert checkout.set_up() == []
    assert checkout.said == ""


def test_changed_constraints_update_the_existing_environment(checkout: Checkout) -> None:
    checkout.set_up()
    (checkout.folder / "constraints.txt").write_text("click==9")
    assert checkout.set_up() == ["pip"]
    assert checkout.set_up() == []


def test_interrupted_set_up_starts_from_scratch(checkout: Checkout) -> None:
    broken = Path(f"{checkout.log}.broken")
    broken.touch()
    assert checkout.set_up(code=1) == ["venv 3.15", "pip"]
    broken.unlink()
    assert checkout.set_up() == ["venv 3.15", "pip"]
    (checkout.folder / "constraints.txt").write_text("click==9")
    broken.touch()
    assert checkout.set_up(code=1) == ["pip"]
    broken.unlink()
    assert checkout.set_up() == ["venv 3.15", "pip"]


def test_a_moved_folder_gets_a_new_environment(checkout: Checkout) -> None:
    checkout.set_up()
    checkout.folder = checkout.folder.rename(checkout.folder.with_name("a folder with blanks"))
    assert checkout.set_up() == ["venv 3.15", "pip"]


def test_choosing_another_python_recreates_the_environment_once(checkout: Checkout) -> None:
    checkout.set_up()
    checkout.offer("python3.16", "3.16")
    assert checkout.set_up() == [], "the present one is good enough"
    assert checkout.set_up(PYTHON="python3.16") == ["venv 3.16", "pip"]
    assert checkout.set_up() == [], "the one that was asked for stays"
    (checkout.folder / ".venv" / "bin" / "python").unlink()
    assert checkout.set_up() == ["venv 3.15", "pip"], "the system took its Python away"


def test_tested_python_is_preferred_and_too_old_python_is_refused(checkout: Checkout) -> None:
    checkout.offer("python3", "3.19")
    checkout.offer("python3.15", "3.15")
    assert checkout.set_up() == ["venv 3.15", "pip"]
    checkout.offer("python3", "")
    assert checkout.set_up(code=1, PYTHON="python3") == []
    assert "Python 3.15 or newer" in checkout.said


def test_failed_set_up_says_if_python_is_newer_than_the_pinned_constraints(checkout: Checkout) -> None:
    for name in ("python3", "python3.15"):
        checkout.offer(name, "3.19" if name == "python3" else "")
    Path(f"{checkout.log}.broken").touch()
    checkout.set_up(code=1)
    assert "newer than constraints.txt" in checkout.said


def test_error_explains_how_to_choose_a_python_if_none_fits(checkout: Checkout) -> None:
    for name in ("python3", "python3.15"):
        checkout.offer(name, "")
    assert checkout.set_up(code=1) == []
    assert "make PYTHON=" in checkout.said


def test_constraints_file_has_no_local_paths_or_registry_urls() -> None:
    text = (SCRIPT.parent.parent / "constraints.txt").read_text()
    assert "/" not in text
    lines = [line for line in text.splitlines() if not line.startswith("#")]
    assert len(lines) > 40 and all("==" in line for line in lines)
