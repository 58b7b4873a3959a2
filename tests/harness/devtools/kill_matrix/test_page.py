"""The kill-matrix page: made from the recorded rows alone, with what the registry knows of each bug."""

from pathlib import Path

from msgspec.structs import replace

from harness.devtools.kill_matrix.page import kill_matrix, write_page
from harness.devtools.kill_matrix.record import read_recorded
from harness.paxos.mutation.override_calls import MethodCalls
from harness.paxos.mutation.summary import MatrixRow

DOCS = Path(__file__).parents[4] / "docs"
ROW = MatrixRow("A02", "portfolio", 4, 4, 2.0, 2.0, 3.0, 900.0, 1200.0, {"vote/forgotten": 4}, 1, 2)


def test_page_shows_portfolio_rows_ordered_by_difficulty() -> None:
    hard = replace(ROW, mutant="A01", killed=1, schedules_mean=50.0, schedules_median=None)
    never = replace(ROW, mutant="A03", killed=0, schedules_mean=99.0, schedules_median=None, rules={})
    single = replace(ROW, strategy="critical-steps", killed=2)
    found = kill_matrix([never, hard, single, ROW, replace(ROW, mutant="")])
    assert [(row.id, row.found, row.killed) for row in found.bugs] == [
        ("A02", "always", 4),
        ("A01", "sometimes", 1),
        ("A03", "never", 0),
    ]
    assert [(row.name, row.bugs, row.killed) for row in found.strategies] == [
        ("critical-steps", 1, 1),
        ("portfolio", 3, 2),
    ]
    assert found.bugs[0].bar < found.bugs[1].bar == 1.0


def test_bug_unknown_to_the_registry_is_still_listed() -> None:
    found = kill_matrix([replace(ROW, mutant="mine.py:X1")])
    (row,) = found.bugs
    assert (row.id, row.about, row.family) == ("X1", "", "own")


def test_row_of_a_surviving_mutant_says_if_the_mutated_method_was_never_called(tmp_path: Path) -> None:
    survivor = replace(ROW, killed=0, rules={}, calls=(MethodCalls("log_vote", 0, 0, 8),))
    html = write_page([survivor], tmp_path / "page.html").read_text(encoding="utf-8")
    assert "survived 8 schedules; log_vote was never called" in html


def test_html_page_lists_every_recorded_bug(tmp_path: Path) -> None:
    recorded = read_recorded(DOCS / "kill-matrix.json")
    html = write_page(recorded.rows, tmp_path / "kill-matrix.html").read_text(encoding="utf-8")
    matrix = kill_matrix(recorded.rows)
    assert html.count("<tr data-verdict=") == len(matrix.bugs)
    assert all(f"<b>{row.id}</b>" in html for row in (*matrix.bugs, *matrix.harmless))
    assert "Content-Security-Policy" in html and "http" not in html.replace("http-equiv", "")
