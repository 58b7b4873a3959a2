"""The bugs of docs/reference/hunt.md stay reproducible, if `make nightly` can install their systems."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
TABLE = (ROOT / "docs/reference/hunt.md").read_text(encoding="utf-8")
NIGHTLY = re.findall(r"benchmarks/hunt/([\w-]+)/README\.md.*\| yes \|$", TABLE, re.MULTILINE)
EXAMPLE = re.compile(r"^\$ (?P<command>(?:torture|GO111MODULE).*)\n(?P<shown>[^$`].*)$", re.MULTILINE)
"""The command that shows the bug, and the first line of its output."""
ANOMALY = re.compile(r"[A-Z][a-z]+(?: [a-z`]+)*:")
UNSTABLE = ROOT / "build/debian-unstable/bin"
LIMIT_S = 1800


def page_of(name):
    return (ROOT / "benchmarks/hunt" / name / "README.md").read_text(encoding="utf-8")


def example_of(name):
    return EXAMPLE.search(page_of(name))


def search_path(name):
    folders = [str(Path(sys.executable).parent), os.environ["PATH"]]
    if "# Debian unstable" in page_of(name):
        folders.insert(0, str(UNSTABLE))
        assert UNSTABLE.is_dir(), "run .ci/install-programs --nightly"
    return os.pathsep.join(folders)


def test_each_bug_in_the_readme_is_rerun():
    claimed = re.findall(r"benchmarks/hunt/([\w-]+)/README", (ROOT / "README.md").read_text(encoding="utf-8"))
    assert claimed
    assert set(claimed) <= set(NIGHTLY)


def test_each_nightly_bug_has_a_command():
    assert len(NIGHTLY) == TABLE.count("| yes |") > 0
    assert all(map(example_of, NIGHTLY))


@pytest.mark.nightly
@pytest.mark.parametrize("name", NIGHTLY)
def test_bug_is_reproduced(name, tmp_path):
    example = example_of(name)
    (tmp_path / "benchmarks").symlink_to(ROOT / "benchmarks")
    environment = os.environ | {"PATH": search_path(name)}
    done = subprocess.run(
        example["command"], shell=True, cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=LIMIT_S
    )
    if example["shown"].startswith("✘ FAIL"):
        assert done.returncode == 1, done.stdout + done.stderr
        assert ANOMALY.search(example["shown"])[0] in done.stdout
    else:
        assert done.stdout.startswith(example["shown"]), done.stdout + done.stderr
        assert 'VerifyLeader returns <nil> on the old leader, which reads "old"' in done.stdout
