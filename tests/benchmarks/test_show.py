"""The page of the benchmarks."""

from pathlib import Path

import benchmarks
from benchmarks.__main__ import Result
from benchmarks.measure import Machine, Report, Table
from benchmarks.show import page, sections

PAGE = Path(benchmarks.__file__).parents[1] / "docs" / "internals" / "benchmarks.md"
RESULT = Result(
    "2026-01-01 00:00",
    False,
    Machine(2, "a processor", 8.0, "6.1", "3.11.7", 0.1, 0.1, 0.2),
    Report((Table("Speed", ("what", "how fast"), (("this", "fast"),)),)),
)


def test_page_section_is_unchanged_if_its_benchmark_was_not_rerun() -> None:
    first = page([("one", "About one.", RESULT), ("two", "About two.", RESULT)])
    later = page(
        [("one", "About one.", None), ("two", "About two, again.", RESULT), ("three", "Never run.", None)], first
    )
    assert later == first.replace("About two.", "About two, again.")


def test_heading_inside_a_code_block_starts_no_section() -> None:
    text = "# All\n\n## one\n\n```\n## no heading\n```\n\n## two\n\nAbout two.\n"
    assert sections(text) == {"one": "## one\n\n```\n## no heading\n```\n", "two": "## two\n\nAbout two.\n"}


def test_committed_page_is_unchanged_by_regeneration_without_results() -> None:
    text = PAGE.read_text(encoding="utf-8")
    named = sections(text)
    assert page([(name, "", None) for name in named], text) == text
