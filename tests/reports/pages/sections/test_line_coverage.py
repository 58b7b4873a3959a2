"""Line coverage in reports: merging, the page's section, the terminal line and LCOV."""

import shutil
import subprocess

import msgspec
import pytest

from harness.programs.lines.coverage import FILE, Coverage, ProgramCoverage, pack_outline, to_bits
from harness.programs.lines.table import Function, Line, Outline
from reports.pages.campaign import write_campaign_page
from reports.pages.sections import line_coverage

LINES = [Line(0, 1, 0), Line(0, 2, 0), Line(0, 4, 1), Line(0, 5, 1), Line(0, 7, 1), Line(1, 1, 2), Line(1, 2, 2)]


def one_run(root, reached, without_faults, partial=False):
    functions = [Function("append", 10), Function("repair", 30), Function("<script>cut", 20)]
    outline = pack_outline(Outline("db", [f"{root}/db/wal/log.c", f"{root}/db/snap/cut.c"], functions, LINES))
    return Coverage({"key": ProgramCoverage(outline, to_bits(reached, 7), to_bits(without_faults, 7))}, partial)


@pytest.fixture
def campaign(make_campaign, tmp_path):
    directory = make_campaign(tmp_path / "campaign")
    merged = Coverage().merge(one_run(tmp_path, range(5), [0])).merge(one_run(tmp_path, [1], [1], partial=True))
    (directory / FILE).write_bytes(msgspec.json.encode(merged))
    return directory


def test_a_campaign_shows_packages_unreached_functions_and_lines_under_faults(campaign):
    assert line_coverage.summary_line(campaign) == "5 of 7 lines of db (71%), 3 only under faults"
    (program,) = line_coverage.section(campaign)["programs"]
    assert [(one.name, one.reached, one.lines) for one in program.packages] == [("db/wal", 5, 5), ("db/snap", 0, 2)]
    assert [one.place for one in program.never_ran] == ["cut.c:1"]
    assert [(one.name, one.fault_only_ranges) for one in program.fault_only] == [("repair", "4–7")]
    html = write_campaign_page(campaign).read_text()
    assert "4–7" in html and "&lt;script&gt;cut" in html


@pytest.mark.skipif(not shutil.which("lcov"), reason="needs lcov")
def test_lcov_tool_accepts_the_coverage_file(campaign):
    write_campaign_page(campaign)
    done = subprocess.run(["lcov", "--summary", campaign / "coverage.lcov"], capture_output=True, text=True, check=True)
    assert "5 of 7 lines" in done.stdout + done.stderr and "2 of 3 functions" in done.stdout + done.stderr


def test_partial_line_coverage_reports_no_percentage(tmp_path):
    (tmp_path / FILE).write_bytes(msgspec.json.encode(one_run(tmp_path, [1], [1], partial=True)))
    assert line_coverage.summary_line(tmp_path) == ""
    assert line_coverage.section(tmp_path) == {"programs": [], "lcov": ""}
