"""The gate's result for the terminal, and as Markdown, JUnit XML and a picture."""

import io
from random import Random
from xml.etree import ElementTree as ET

import pytest
from PIL import Image

from harness.record.figures import Figures
from harness.regression.changed_lines import Line
from harness.regression.decision import compare_virtual, compare_wall
from harness.regression.page import write_gate_page
from harness.regression.plot import compare_png
from harness.regression.result import Broken, GateResult, LineRuns, Reach, functions_never_run
from harness.regression.text import junit_xml, lines, markdown
from tests.harness.regression.test_decision import plan_figures, runs, with_more

EVIL = "<b>|`x`\x1b[31m\n# h"


@pytest.fixture(scope="module")
def worse() -> GateResult:
    base = plan_figures(Random(1))
    head: list[Figures] = [with_more("recovery_ns", 1.4)(one) for one in plan_figures(Random(2))]
    wall = compare_wall(runs(Random(4), 0.03), runs(Random(5), 0.03, 1.5))
    return GateResult("v1 (abc)", EVIL, 600, (), (compare_virtual(base, head), wall))


@pytest.fixture(scope="module")
def broken() -> GateResult:
    return GateResult("v1", "v2", 3, (Broken("plan 1, salt 0", "agreement/two-values", EVIL, "store/x"),), ())


def test_terminal_report_shows_every_metric_with_its_verdict(worse: GateResult) -> None:
    text = "\n".join(lines(worse))
    assert "600 runs checked, 0 broke a rule" in text
    assert "✕ recovery time" in text and "worse: +4" in text
    assert "wall clock, advisory" in text and "✕ time per operation" in text


def test_terminal_report_shows_how_to_rerun_a_failing_plan(broken: GateResult) -> None:
    text = "\n".join(lines(broken))
    assert "torture replay store/x" in text
    assert "\x1b" not in text


def test_long_violation_is_wrapped() -> None:
    result = GateResult("v1", "v2", 3, (Broken("plan 1", "promise/broken", "a word " * 30, ""),), ())
    assert max(map(len, lines(result))) <= 80


def test_junit_fails_for_regressions_unless_they_are_advisory(worse: GateResult) -> None:
    root = ET.fromstring(junit_xml(worse))
    assert root.get("failures") == "1"
    failed = [case.get("name") for case in root.iter("testcase") if case.find("failure") is not None]
    assert failed == ["recovery time"]
    advice = next(case for case in root.iter("testcase") if case.get("name") == "time per operation")
    assert "worse" in str(advice.findtext("system-out"))


def test_junit_fails_for_a_broken_rule(broken: GateResult) -> None:
    failure = ET.fromstring(junit_xml(broken)).find(".//failure")
    assert failure is not None and failure.get("type") == "agreement/two-values"


def test_junit_has_an_error_for_what_could_not_be_compared() -> None:
    root = ET.fromstring(junit_xml(GateResult("a", "b", 1, (), (), ("the plans are others",))))
    assert root.get("errors") == "1"


def test_markdown_table_escapes_user_text(worse: GateResult, broken: GateResult) -> None:
    text = markdown(worse)
    assert text.startswith("## ✕ ")
    assert "| ✕ | recovery time |" in text
    assert "<b>" not in text + markdown(broken)


@pytest.mark.slow
def test_picture_is_self_contained_and_deterministic(worse: GateResult, broken: GateResult) -> None:
    picture = compare_png(worse)
    assert picture == compare_png(worse)
    assert Image.open(io.BytesIO(picture)).size[0] >= 1000
    assert Image.open(io.BytesIO(compare_png(broken))).size[0] >= 1000


@pytest.mark.parametrize(("must_run", "exit_code", "errors"), [(True, 3, "1"), (False, 0, "0")])
def test_changed_function_that_never_ran_is_named_everywhere(must_run, exit_code, errors, tmp_path):
    entry = Line("log.py", 2, "append", changed=False)
    missed = (Line("log.py", 4, "append"), Line("log.py", 9, "compact"), Line("log.py", 15, "restore"))
    never_ran = functions_never_run([entry, *missed], [entry])
    assert never_ran == ("compact in log.py", "restore in log.py")
    result = GateResult("v1", "v2", 3, (), (), reach=Reach(3, 0, 0, 3, missed, never_ran=never_ran, must_run=must_run))
    assert result.exit_code == exit_code
    assert never_ran[0] in result.sentence
    assert ET.fromstring(junit_xml(result)).get("errors") == errors
    for report in ("\n".join(lines(result)), markdown(result), write_gate_page(tmp_path, result, []).read_text()):
        assert never_ran[1] in report


def test_verdict_counts_the_unexecuted_lines_and_reports_name_the_least_run_one():
    least_run = LineRuns(Line("log.py", 7, "append"), runs=2)
    reach = Reach(900, 900, 0, 5, (Line("log.py", 4, "append"),), least_run=least_run)
    result = GateResult("v1", "v2", 900, (), (), reach=reach)
    assert result.exit_code == 0
    assert "1 of 5" in result.sentence
    assert "log.py:7" in "\n".join(lines(result))
