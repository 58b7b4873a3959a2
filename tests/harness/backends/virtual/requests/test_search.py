"""The default search finds each textbook bug of an application at the cell that causes it, and spares the database."""

import json
import shutil
from pathlib import Path

import pytest

from harness import cli
from harness.backends.probe.abilities import why_no_virtual_time
from harness.record.explanation import find_explanation
from harness.record.search_files import read_sites
from nemesis.plan import load_plan
from nemesis.storm.table.summary import summarize

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not shutil.which("redis-server"), reason="needs redis-server")]
STACK = Path(__file__).with_name("counter_stack.py")
CAUSES = {
    "race": {"brief-hold", "long-hold"},
    "lock": {"long-hold"},
    "halves": {"kill-before", "kill-after"},
    "retry": {"lost-reply"},
    "ignored": {"lost-request"},
}
IN_CI = {("lock", "threads"), ("halves", "pool"), ("retry", "inline")}
CASES = [
    pytest.param(bug, style, marks=() if (bug, style) in IN_CI else pytest.mark.nightly)
    for bug in CAUSES
    for style in ("threads", "pool", "inline")
]


def main(arguments):
    with pytest.raises(SystemExit) as ending:
        cli.main(arguments)
    return ending.value.code


@pytest.fixture
def search(tmp_path):
    if why := why_no_virtual_time():
        pytest.skip(why)

    def run(options, system=STACK):
        code = main(["simulate", "--system", str(system), "--store", str(tmp_path), "--jobs=1", *options.split()])
        return code, summarize(read_sites(tmp_path / "campaign/latest").table)

    return run


@pytest.mark.parametrize(("bug", "style"), CASES)
def test_first_run_finds_the_bug_at_its_cell(search, bug, style):
    faults = "--faults kill" if bug == "halves" else ""  # every fault would find it
    code, table = search(f"--runs 1 --rate 2 --fail-fast --no-explain --set bug={bug} --set style={style} {faults}")
    assert code == 1
    [cell] = table.failed_cells
    assert cell.fault in CAUSES[bug]
    assert cell.step.startswith("request:add: ")


def test_correct_application_passes_a_complete_table(search, tmp_path):
    code, table = search("--runs 2")
    assert code == 0
    assert table.is_complete
    assert (table.steps, table.request_steps, table.passed) == (2, 2, 12)
    episodes = map(json.loads, (tmp_path / "campaign/latest/episodes.jsonl").read_text().splitlines())
    assert sum(episode["parts"] == ["dependency restart"] for episode in episodes) == 2


def test_trusted_process_beside_the_application_is_spared(search):
    code, table = search("--runs 2", STACK.with_name("one_node.py"))
    assert code == 0
    assert (table.request_steps, table.passed) == (2, 12)


def test_mistyped_request_in_a_plan_gets_the_real_names(search, tmp_path, capsys):
    fault = {"kind": "reset", "target": "it", "trigger": "request:INCR cuont:*"}
    plan = tmp_path / "plan.json"
    plan.write_text(
        json.dumps({"duration": "1s", "workload": {"rate": 20}, "final_power_cut": False, "faults": [fault]})
    )
    assert main(["run", "--backend=virtual", f"--system={STACK}", f"--plan={plan}", f"--store={tmp_path}"]) == 3
    assert "INCR count:?" in capsys.readouterr().out


def test_lost_update_is_shrunk_and_drawn_side_by_side(search, tmp_path):
    search("--runs 1 --rate 2 --fail-fast --no-explain --set bug=race")
    [failure] = (tmp_path / "campaign/latest").glob("failure-*")
    assert main(["shrink", str(failure), "--jobs=1"]) == 0
    assert main(["explain", str(failure)]) == 0
    assert 3 <= len(load_plan(failure / "shrunk.json").calls) <= 5
    writes = [event for event in find_explanation(failure).events if event.text == "→ redis: `SET count:?`"]
    assert {event.column for event in writes} == {1, 2}
    assert {event.node for event in writes} == {"web1", "web2"}
    assert all("add" in [frame.function for frame in event.stack] for event in writes)
