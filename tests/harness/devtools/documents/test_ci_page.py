"""The commands and links in docs/ci.md exist."""

from __future__ import annotations

import os
import re
import subprocess
import textwrap
from pathlib import Path

import click
import pytest

from harness.cli import COMMANDS, torture

ROOT = Path(__file__).parents[4]
TEXT = (ROOT / "docs" / "ci.md").read_text(encoding="utf-8")
USED = re.findall(r"torture ([a-z]+)((?: --[a-z-]+)*)", TEXT)


def test_ci_page_has_enough_commands_to_check() -> None:
    assert {name for name, _ in USED} >= {"run", "simulate", "report", "shrink", "matrix"}


@pytest.mark.parametrize(("name", "options"), sorted(set(USED)))
def test_commands_and_options_exist(name: str, options: str) -> None:
    assert name in COMMANDS
    command = torture.get_command(click.Context(torture), name)
    assert command is not None
    known = {option for parameter in command.params for option in parameter.opts}
    assert set(options.split()) <= known


def test_linked_files_exist() -> None:
    links = re.findall(
        r"\]\(([^)#:]+)\)", TEXT + (ROOT / "README.md").read_text(encoding="utf-8").replace("](docs/", "](")
    )
    assert "sample/report.html" in links
    assert [link for link in links if not (ROOT / "docs" / link).exists()] == []


def test_workflow_summary_steps_print_the_findings(tmp_path: Path) -> None:
    """Of the run all, and of each of the simulator's failures one annotation, in a step of its own: ten of a step are shown."""
    steps = re.findall(r"- name: (Show .*)\n *if: always\(\)\n *run: \|\n((?: {10}.*\n)+)", TEXT)
    of_ones_own_system, *steps = steps
    assert len(steps) == 2
    assert of_ones_own_system[1] == steps[0][1]
    for place, lines in (("latest", 10), ("campaign/latest/failure-a", 10), ("campaign/latest/failure-b", 1)):
        folder = tmp_path / "store" / place
        folder.mkdir(parents=True)
        (folder / "summary.md").write_text(f"## {place}\n")
        (folder / "annotations.txt").write_text("".join(f"::error::{place} {n}\n" for n in range(lines)))
    told = []
    for _, script in steps:
        shell = ["bash", "-e", "-c", textwrap.dedent(script)]
        environment = os.environ | {"GITHUB_STEP_SUMMARY": str(tmp_path / "summary")}
        told.append(
            subprocess.run(shell, cwd=tmp_path, env=environment, capture_output=True, text=True, check=True).stdout
        )
    assert told[0].count("::error::latest") == 10
    assert told[1] == "::error::campaign/latest/failure-a 0\n::error::campaign/latest/failure-b 0\n"
    assert (tmp_path / "summary").read_text().count("##") == 3
