"""The faults of a dense load go on until enough values have been learned under them."""

import json

import pytest

import harness
from harness.backends.probe.abilities import why_no_virtual_time
from harness.checkers.case import Case
from harness.record.rows import RecordedRun
from nemesis.plan import MILLISECOND, SECOND
from tests.harness.programs.consensus.harmed_system import harmed_system

pytestmark = [pytest.mark.slow, pytest.mark.skipif(bool(why_no_virtual_time()), reason="needs virtual time")]

VALUES = 60
LIMIT_S = 30
LATE_MESSAGES = {
    "kind": "delay",
    "target": "all",
    "at": "0s",
    "duration": "forever",
    "params": {"delay_ns": MILLISECOND},
}


def run_dense_load(folder, harm, max_calls=0):
    """Returns the result, and for how many seconds the faults lasted."""
    plan = {
        "duration": f"{LIMIT_S}s",
        "faults": [LATE_MESSAGES],
        "workload": {"rate": 100, "clients": 3, "operations": VALUES, "warms_up": False},
        "virtual": {"outlasts_episodes": True, "poll": "500ms", "usual_end": "1s", "max_calls": max_calls},
        "pace": {"start_ns": 10 * MILLISECOND, "takeover_ns": 700 * MILLISECOND},
    }
    (folder / "plan.json").write_text(json.dumps(plan))
    system = harmed_system(folder, harm, "submit", 5)
    result = harness.run(system, plan=folder / "plan.json", backend="in-process", store=folder / "store")
    case = Case(RecordedRun(result.directory), result.plan)
    return result, (case.healed_ns - case.started_ns) / SECOND


def test_program_that_keeps_up_gets_no_overtime(tmp_path):
    result, faults_s = run_dense_load(tmp_path, "none")
    assert result.verdict == "PASS", result.sentence
    assert 1 <= faults_s <= 1.5


def test_program_that_drops_the_whole_load_gets_single_values_until_the_run_is_evidence(tmp_path):
    result, faults_s = run_dense_load(tmp_path, f"drops {VALUES} values")
    assert result.verdict == "PASS", result.sentence
    assert 2 < faults_s < LIMIT_S / 2
    assert harness.replay(result.directory).exact


def test_overtime_is_limited_in_cost_and_hides_no_stall(tmp_path):
    result, faults_s = run_dense_load(tmp_path, "drops 99999 values", max_calls=300)
    assert result.verdict == "FAIL", result.sentence
    assert faults_s < LIMIT_S
