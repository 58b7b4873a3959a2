"""One page has the verdicts and plots of all parts, however they ended."""

import base64
import io
import json
import re
from dataclasses import replace
from urllib.parse import unquote

import pytest
from PIL import Image
from PIL.PngImagePlugin import PngInfo

from harness.commands.make_torture.outcome import Outcome, add_evidence
from harness.commands.make_torture.page import write_summary
from harness.commands.make_torture.screen import STATUSES
from harness.host.ownership import NotReplaced
from harness.record.results import SHRINK_FACTS, SHRUNK_RUN, read_results
from reports.figures.picture_header import HEADER_ROWS
from reports.text.failure import statement
from tests.harness.commands.make_torture.test_result_screen import crowded_outcomes
from tests.reports.conftest import write_run


@pytest.mark.parametrize("exit_code", STATUSES)
def test_page_has_every_verdict_and_keeps_text_as_text(exit_code, tmp_path):
    outcomes = crowded_outcomes([0, 0, exit_code, 0])
    outcomes[2].sentence = "<marquee>"
    outcomes[2].warnings = ["<marquee>"]
    page = write_summary(tmp_path, outcomes, "make torture SEED=7").read_text()
    word = STATUSES[exit_code].word
    assert f"<h1>{word}</h1>" in page
    assert re.findall(r'class="tag">\S ([A-Z ]+)<', page) == ["PASS", "PASS", word, "PASS"]
    assert "<marquee>" not in page
    assert "&lt;marquee&gt;" in page


@pytest.mark.parametrize("name", ["summary.html", "summary.json"])
def test_only_an_earlier_summary_is_replaced(name, tmp_path):
    outcomes = crowded_outcomes([0, 0, 0, 0])
    for _ in range(2):
        write_summary(tmp_path, outcomes, "make torture")
    (tmp_path / name).write_text("{}")
    with pytest.raises(NotReplaced, match=name):
        write_summary(tmp_path, outcomes, "make torture")
    assert (tmp_path / name).read_text() == "{}"


def test_page_holds_the_plots_and_its_links_outlast_the_next_run(tmp_path):
    run = tmp_path / "other store" / "run #1"
    run.mkdir(parents=True)
    (run / "report.html").touch()
    header = PngInfo()
    header.add_text(HEADER_ROWS, "4")
    for width, name in enumerate(("timeline.png", "latency.png", "availability.png"), 1):
        Image.new("P", (width, 10)).save(run / name, pnginfo=header)
    latest = tmp_path / "latest"
    latest.symlink_to(run)
    outcome = crowded_outcomes([0, 1, 0, 0])[1]
    outcome.run = run
    outcome.report = latest / "report.html"

    page = write_summary(tmp_path / "store", [outcome], "make torture").read_text()
    latest.unlink()

    links = re.findall(r'<a href="([^"#]+)', page)
    assert {(tmp_path / "store" / unquote(link)).resolve() for link in links} == {
        run / "report.html",
        tmp_path / "store" / "index.html",
    }
    pictures = re.findall(r'data:image/png;base64,([^"]+)', page)
    sizes = [Image.open(io.BytesIO(base64.b64decode(picture))).size for picture in pictures]
    assert sizes == [(1, 6), (2, 6), (3, 6)], "the timeline comes first, and no picture repeats the verdict"


@pytest.mark.parametrize(
    ("parts", "answer"),
    [
        ([{"agreed": 2}, {"agreed": 3}], "agreed on 5 instances, and disagreed on none"),
        ([{"agreed": 2}, {}], "not established for: part 1. Elsewhere, the learners agreed on 2 instances"),
        ([{"agreed": 2}, {"disagreed": True}], "disagreed (part 1)"),
        ([{}], "not known"),
    ],
)
def test_page_says_whether_the_learners_agreed(parts, answer, tmp_path):
    outcomes = [Outcome(f"part {number}", 0, **fields) for number, fields in enumerate(parts)]
    header, _, _ = write_summary(tmp_path, outcomes, "make torture").read_text().partition("</header>")
    assert answer in header


def test_shrunk_failure_is_told_from_the_shrunk_run_alone(tmp_path):
    original = write_run(tmp_path / "run", "linearizability", operations=40, seed=1)
    shrunk = write_run(original / SHRUNK_RUN, "agreement", operations=40, seed=2)
    facts = {"rule": "agreement/two-values", "faults_before": 4, "faults_after": 1, "replays": 9, "minimal": True}
    (shrunk / SHRINK_FACTS).write_text(json.dumps(facts | {"sentences": [], "summary": "a0 was killed"}))
    outcome = Outcome("search", 1, sentence="what the original run showed", failure=original)
    add_evidence(outcome)
    assert outcome.sentence == statement(read_results(shrunk).violations[0])
    assert "Faults: a0 was killed" in write_summary(tmp_path, [replace(outcome, commands=["torture"])], "").read_text()
