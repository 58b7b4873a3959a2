"""The examples of the manual print what the manual shows."""

import re
from pathlib import Path

import pytest

from harness.backends.probe.abilities import why_no_virtual_time
from tests.harness.documents.examples import check_examples, pattern
from tools.documents.pages import DOCS

ELSEWHERE = {"extending.md"}
MARKS = {
    "histories.md": [pytest.mark.slow],
    "check-a-history.md": [pytest.mark.slow],
    "maelstrom.md": [pytest.mark.slow],
    "plans.md": [pytest.mark.slow],
    "clients.md": [pytest.mark.slow],
    "mutants.md": [pytest.mark.slow],
}
PAGES = [path for path in sorted(DOCS.rglob("*.md")) if "<!-- tested -->" in path.read_text(encoding="utf-8")]


@pytest.mark.parametrize(
    "page",
    [pytest.param(path, id=path.stem, marks=MARKS.get(path.name, [])) for path in PAGES if path.name not in ELSEWHERE],
)
def test_examples_print_what_is_shown(page: Path, tmp_path: Path) -> None:
    if page.name == "clients.md" and (why := why_no_virtual_time()):
        pytest.skip(why)
    check_examples(page.read_text(encoding="utf-8"), tmp_path, code=DOCS.parent)


def test_output_pattern_ignores_only_numbers() -> None:
    shown = "killed 12 of 40  [0af3]\n  …\nend\n"
    assert re.fullmatch(pattern(shown), "killed 7 of 1,000  [99]\nmore\nand more\nend\n")
    assert not re.fullmatch(pattern(shown), "killed 7 of 1,000  [99]\nmore\n")
    assert not re.fullmatch(pattern(shown), "missed 7 of 1,000  [99]\nmore\nend\n")
