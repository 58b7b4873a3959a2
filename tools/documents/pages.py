"""The list of pages in docs/ that are generated, or contain generated tables. A test fails if one is stale."""

from collections.abc import Callable
from pathlib import Path

from harness.devtools.known_bugs.page import document as real_bugs
from harness.devtools.known_bugs.rows import read_rows
from harness.devtools.known_bugs.state import State, read_lines
from tools.documents import plan_schema, rules
from tools.documents.commands import reference
from tools.documents.tables import fill

_CHECKOUT = Path(__file__).parents[2]
DOCS = (_CHECKOUT if (_CHECKOUT / "pyproject.toml").is_file() else Path.cwd()) / "docs"
"""The docs directory of the checkout. An installed wheel has none, so it uses ./docs instead."""

PAGES: dict[str, Callable[[str], str]] = {
    "reference/commands.md": lambda _: reference(),
    "reference/rules.md": lambda _: rules.document(),
    "internals/real-bugs.md": lambda _: real_bugs(
        read_rows(), State(read_rows(), read_lines(DOCS / "real-bugs.jsonl"))
    ),
    "schemas/plan.schema.json": lambda _: plan_schema.document(),
    **dict.fromkeys(("reference/api.md", "reference/plan-format.md", "reference/episodes.md"), fill),
    **dict.fromkeys(
        ("reference/verdicts.md", "reference/excuses.md", "reference/histories.md", "reference/workloads.md"), fill
    ),
}
"""Maps each file name to a function that takes the page's current text and returns its new text."""
