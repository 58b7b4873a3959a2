"""A program that follows the user's pages of the last release keeps working, except as the changelog says.

``python -m tools.documented COMMIT`` writes the list. Renew it only at a release.
"""

import json
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from harness.backends.probe.abilities import why_no_boxes, why_no_virtual_time
from tests.harness.documents.examples import edit
from tools.documented.offered import ROOT, load_definitions, offered

DOCUMENTED = json.loads(Path(__file__).with_name("documented.json").read_text(encoding="utf-8"))
WHY_NO_NODES = why_no_boxes() or why_no_virtual_time()

needs_nodes = pytest.mark.skipif(bool(WHY_NO_NODES), reason=WHY_NO_NODES or "")


def announced(changelog: str, version: str) -> set[str]:
    """The words in backticks in the upgrade steps of the sections that are newer than this version."""
    newer, heading, _ = changelog.partition(f"\n## {version}\n")
    assert heading
    steps = re.findall(r"^### Upgrade steps\n(.*?)(?=^#{2,3} |\Z)", newer, re.DOTALL | re.MULTILINE)
    return set(re.findall(r"`([^`\n]+)`", "".join(steps)))


def test_only_newer_upgrade_steps_are_exceptions() -> None:
    changelog = """
## Unreleased
### Upgrade steps
* `--old` is gone, and so is `virtual.switch`.
### Other changes
* `run` is faster.
## 0.11.0
### Upgrade steps
* `--older` is gone.
"""
    assert announced(changelog, "0.11.0") == {"--old", "virtual.switch"}


@pytest.mark.parametrize(
    "owner",
    [
        pytest.param(owner, marks=pytest.mark.slow if owner.startswith("paxos_impl") else ())
        for owner in DOCUMENTED["words"]
    ],
)
def test_documented_names_exist(owner: str) -> None:
    exceptions = announced((ROOT / "CHANGELOG.md").read_text(encoding="utf-8"), DOCUMENTED["version"])
    name = re.split(r"[ .]", owner)[-1].lower()
    missing = set(DOCUMENTED["words"][owner].split()) - offered(owner)
    unannounced = [word for word in sorted(missing) if exceptions.isdisjoint({word, f"{name}.{word}"})]
    assert not unannounced, "keep them; or, if users gain, name each in an upgrade step of CHANGELOG.md"


@pytest.mark.parametrize("code", DOCUMENTED["definitions"], ids=lambda code: re.findall(r"\w+(?=[(:])|\w+$", code)[0])
def test_documented_definitions_load(code: str) -> None:
    load_definitions(code)


@pytest.mark.slow
@needs_nodes
@pytest.mark.parametrize("code", DOCUMENTED["scripts"], ids=range(len(DOCUMENTED["scripts"])))
def test_documented_script_runs(code: str, tmp_path: Path) -> None:
    (tmp_path / "script.py").write_text(code, encoding="utf-8")
    done = subprocess.run([sys.executable, "script.py"], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


@pytest.mark.slow
@needs_nodes
@pytest.mark.parametrize("page", DOCUMENTED["sessions"])
def test_documented_commands_end_as_shown(page: str, tmp_path: Path) -> None:
    for step, subject, text in DOCUMENTED["sessions"][page]:
        if step == "file":
            (tmp_path / subject).write_text(text, encoding="utf-8")
        elif step == "edit":
            edit(tmp_path / subject, text)
        else:
            _, *words = shlex.split(subject, comments=True)
            command = [sys.executable, "-m", "harness", *words]
            done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
            exit_codes = {"PASS": [0], "FAIL": [1], "torture:": [2], "INCONCLUSIVE": [3]}.get(text, [0, 1])
            assert done.returncode in exit_codes, f"{subject}\n{done.stdout}{done.stderr}"
