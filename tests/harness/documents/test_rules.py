"""docs/reference/rules.md leaves out no rule."""

from __future__ import annotations

import re
from pathlib import Path

from harness.documents.rules import Rule, document, rules_of
from harness.record import excuses

ROOT = Path(__file__).parents[3]


def test_every_rule_in_the_code_is_documented() -> None:
    told = set(re.findall(r"`([^`\s]+)`", document()))
    folders = [
        ROOT / "harness" / name for name in ("checkers", "paxos/oracles", "paxos/checkers", "paxos/backends/simulated")
    ]
    assert all(folder.is_dir() for folder in folders)
    sources = [path for folder in folders for path in folder.rglob("*.py")]
    sources = [path for path in sources if "histories" not in path.parts]  # it reads files, and has no rules
    named = {name for path in sources for name in re.findall(r'"([a-z0-9-]+/[a-z0-9-]+)"', path.read_text())}
    assert len(named) > 50 and "crash/unprovoked" in named
    assert named - told - excuses.RULES.keys() == set()  # verdicts.md lists the excuses


def test_rule_bullets_may_span_lines_and_name_several_rules() -> None:
    text = """Something.

Rules (their source)
--------------------
* a/one, a/two: first line
  and second: with a colon.
* b/three (if seen): short.

More: text.
"""
    assert rules_of(text) == [
        Rule(("a/one", "a/two"), "first line and second: with a colon."),
        Rule(("b/three",), "short."),
    ]
    assert rules_of("Nothing.") == []
