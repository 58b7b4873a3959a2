"""A run beside its baseline: the figures of both, and whether they ran the same plan."""

from collections.abc import Callable
from pathlib import Path

import pytest

from reports.loading import load
from reports.pages.sections.baseline import compare_runs
from reports.render import render_run

MakeRun = Callable[..., Path]


def test_run_compared_with_itself_is_equal(make_run: MakeRun) -> None:
    model = load(make_run("pass", operations=200))
    found = compare_runs(model, model)
    assert found.same_plan
    assert {row.change for row in found.figures} == {"equal"}
    assert found.chart is not None and all(row.before_x == row.after_x for row in found.chart.rows)


@pytest.mark.slow
def test_comparison_notes_a_different_plan_and_shows_ratios(make_run: MakeRun) -> None:
    run, base = make_run("pass", operations=400), make_run("agreement", operations=200, seed=8)
    found = compare_runs(load(run), load(base))
    assert not found.same_plan
    figures = {row.name: row for row in found.figures}
    assert (figures["operations"].before, figures["operations"].after, figures["operations"].change) == (
        "200",
        "400",
        "× 2.00",
    )
    assert not [warning for warning in render_run(run, base, with_pictures=False).warnings if "could not" in warning]
    html = (run / "report.html").read_text(encoding="utf-8")
    assert "They ran different plans" in html and base.name in html and "seed 8" in html
    render_run(run, with_pictures=False)
    assert "Compared with a baseline" not in (run / "report.html").read_text(encoding="utf-8")


def test_empty_baseline_gives_no_ratios(make_run: MakeRun, tmp_path: Path) -> None:
    (tmp_path / "empty").mkdir()
    found = compare_runs(load(make_run("pass", operations=40)), load(tmp_path / "empty"))
    assert {row.name: row.before for row in found.figures}["latency p50"] == "—"
    nothing = compare_runs(load(tmp_path / "empty"), load(tmp_path / "empty"))
    assert nothing.chart is None
