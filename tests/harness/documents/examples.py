"""Runs the examples of a page of the manual, and compares what they print with what the page shows.

In a page, ``<!-- tested -->`` stands before a block of commands that is run, and ``<!-- file: NAME -->`` before the content
of a file that they need. ``<!-- edit: NAME -->`` stands before a diff to apply to a file.
The output must be what is shown. Numbers and digests may differ; ``…`` is anything.
"""

import io
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Sequence
from contextlib import chdir, redirect_stderr, redirect_stdout
from pathlib import Path

import pytest

from harness.commands.cli import main
from tools.documents.pages import DOCS

BLOCK = re.compile(
    r"<!-- (?P<what>tested|file: (?P<file>\S+)|edit: (?P<edit>\S+)) -->\n```\w*\n(?P<text>.*?)^```$",
    re.DOTALL | re.MULTILINE,
)
NUMBER = r"(?:[0-9a-f]{32}|[0-9][0-9a-fA-F.,:TZ]*)"
"""A digest, a number or a time."""
RUN_NOTHING = ("check", "init")
"""These commands only read and write files, so they need no process of their own."""


def pattern(shown: str) -> str:
    """A regular expression for what a command prints."""
    parts = [re.escape(part) for part in re.split(rf"\b{NUMBER}", shown)]
    text = rf"{NUMBER}".join(parts)
    text = re.sub(r"(?:\\ |\\\n|\n)*…(?:\\\n|\n)?", r"(?s:.*)", text)
    return re.sub(r"(?:\\ ){2,}", r" +", text)


def run_python(arguments: Sequence[str], where: Path, code: Path) -> str:
    """What Python prints with the packages in ``code``: standard output, or the message of a refusal."""
    done = subprocess.run(
        [sys.executable, *arguments],
        cwd=where,
        env=os.environ | {"PYTHONPATH": str(code)},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode in (0, 1, 2), done.stderr
    return done.stderr if done.returncode == 2 else done.stdout


def run_in_process(words: Sequence[str], where: Path) -> str:
    """Like ``run_python``, for a command of ``torture``."""
    output, errors = io.StringIO(), io.StringIO()
    with chdir(where), redirect_stdout(output), redirect_stderr(errors), pytest.raises(SystemExit) as ended:
        main(list(words))
    assert ended.value.code in (0, 1, 2), errors.getvalue()
    return errors.getvalue() if ended.value.code == 2 else output.getvalue()


def edit(path: Path, diff: str) -> None:
    """Apply hunks that are separated by ``@@``."""
    text = path.read_text(encoding="utf-8")
    for hunk in diff.split("@@\n"):
        old, new = ("".join(line[1:] for line in hunk.splitlines(True) if line[0] != other) for other in "+-")
        assert text.count(old) == 1, old
        text = text.replace(old, new)
    path.write_text(text, encoding="utf-8")


def check_examples(text: str, where: Path, code: Path) -> None:
    """Run all examples of a page in the directory ``where``."""
    for block in BLOCK.finditer(text):
        if block["file"]:
            (where / block["file"]).write_text(block["text"], encoding="utf-8")
            continue
        if block["edit"]:
            edit(where / block["edit"], block["text"])
            continue
        for example in re.split(r"^\$ ", block["text"], flags=re.MULTILINE)[1:]:
            command, _, shown = example.partition("\n")
            words = shlex.split(command, comments=True)
            assert words[0].endswith("torture"), f"only torture is run: {command}"
            if words[1] in RUN_NOTHING and code == DOCS.parent:
                printed = run_in_process(words[1:], where)
            else:
                printed = run_python(["-m", "harness", *words[1:]], where, code)
            assert re.fullmatch(pattern(shown), printed), f"{command}\nprints\n{printed}\nnot\n{shown}"
