"""An explanation leads the page and summary.md of its run."""

import pytest

from harness.record.explanation import Event, write_explanation
from harness.record.results import read_results
from reports.figures.explanation_drawing import Drawing
from reports.formats.summary import markdown
from reports.loading import load
from reports.pages.run_page import report_html
from reports.text.explanation import INEXACT
from reports.text.failure import verdict_sentence
from tests.reports import explanations, failures

FOLDED_EVENTS = "The events that the checker lists"


@pytest.fixture
def run(tmp_path):
    return failures.divergence(tmp_path)


def explain(run, directory, **changes):
    results = read_results(run)
    own = {"headline": verdict_sentence(results), "rule": results.violations[0].rule}
    directory.mkdir(exist_ok=True)
    write_explanation(directory, explanations.lost_write(3, **own | changes))


def reports(run):
    model = load(run)
    return report_html(model, [], []).partition("<main")[2].partition("</main>")[0], markdown(model)


def test_page_without_an_explanation_shows_the_command(run):
    page, _ = reports(run)
    assert f"torture explain {run}" in page
    assert 'id="cause"' not in page


def test_explanation_replaces_the_sentence_and_the_events(run):
    explain(run, run)
    page, summary = reports(run)
    assert page.count("Divergence: ") == summary.count("Divergence: ") == 1
    assert page.index("it was synced on 1 of 3") < page.index('class="figures"') < page.index(FOLDED_EVENTS)
    assert "   1.400 s  n3  started again" in summary
    assert "what happened" not in summary
    assert "torture explain" not in page + summary
    assert explanations.MARKUP not in page


def test_further_events_are_folded_in_the_page_and_counted_in_the_text(run):
    explain(run, run, more_events=(Event(1100 * explanations.MS, "n2", "took a snapshot"),))
    page, summary = reports(run)
    assert page.index("started again") < page.index("With 1 other event") < page.index("took a snapshot")
    assert "The report also has 1 other event." in summary
    assert "took a snapshot" not in summary


def test_inexact_explanation_says_so_and_hides_nothing_of_the_record(run):
    explain(run, run, exact=False, notes=("The program has changed.",))
    page, summary = reports(run)
    assert page.index(INEXACT) < page.index("The program has changed.") < page.index("started again")
    assert FOLDED_EVENTS not in page
    assert "what happened" in summary


def test_explanation_of_the_shrunk_run_is_preferred_and_named_as_such(run):
    explain(run, run, summary=("Of the original",))
    explain(run, run / "shrunk", summary=("Of the small one",))
    for report in reports(run):
        assert report.index("shrunk run") < report.index("Of the small one")
        assert "Of the original" not in report


def test_large_cluster_without_disks_gets_lanes_only_for_the_nodes_involved():
    events = (Event(1, "n20", "votes"), Event(2, "", "a pause", "fault", nodes=("n3",)))
    drawing = Drawing.of(explanations.lost_write(30, events=events))
    assert [(column.name, column.disk_x) for column in drawing.columns] == [("n3", None), ("n20", None)]
    assert len(drawing.without_lane) == 28
