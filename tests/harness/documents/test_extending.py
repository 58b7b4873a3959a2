"""docs/extending.md: its new fault and its new checker are one file each, and one name in a list."""

from __future__ import annotations

import shutil
from pathlib import Path

from harness.documents.pages import DOCS
from tests.harness.documents.examples import BLOCK, check_examples, run_python

ROOT = DOCS.parent
LISTS = {
    "nemesis/faults/__init__.py": ("reorder", "every_second"),
    "harness/checkers/registry.py": ("availability", "patience"),
}
"""List -> a name that it has, and the one that the page adds."""


def test_the_new_fault_and_the_new_checker_work(tmp_path: Path) -> None:
    for package in ("harness", "nemesis", "paxos_impl", "reports"):
        shutil.copytree(ROOT / package, tmp_path / package, ignore=shutil.ignore_patterns("__pycache__"))
    text = (DOCS / "extending.md").read_text(encoding="utf-8")
    for block in BLOCK.finditer(text):
        if block["file"]:
            (tmp_path / block["file"]).write_text(block["text"], encoding="utf-8")
    for name, (known, new) in LISTS.items():
        assert f"`{new}` to the" in text and name in text
        before = (tmp_path / name).read_text(encoding="utf-8")
        after = "".join(
            line + line.replace(known, new) * (line.strip() == f"{known},") for line in before.splitlines(True)
        )
        (tmp_path / name).write_text(after, encoding="utf-8")
    check_examples(text, tmp_path, code=tmp_path)
    assert "every_second" in run_python(["-m", "harness", "list", "faults"], tmp_path, tmp_path)
    assert "patience" in run_python(["-m", "harness", "list", "checks"], tmp_path, tmp_path)
    checker = tmp_path / "harness/checkers/recorded/patience.py"
    checker.write_text(checker.read_text(encoding="utf-8").replace("> longest_ns", ">= 0"), encoding="utf-8")
    assert "patience/too-late" in run_python(["-m", "harness", "replay", "plan.json"], tmp_path, tmp_path)
