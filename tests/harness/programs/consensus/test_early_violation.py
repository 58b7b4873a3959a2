"""A run of a search spends no time once its verdict is known."""

import json
from pathlib import Path

import pytest

import harness
from harness.backends.probe.abilities import why_no_virtual_time
from harness.checkers.case import Case
from harness.programs.consensus.checkers.flood_notes import SPACED_NOTE
from harness.programs.consensus.running.floods import FLOOD_NOTE
from harness.record.rows import RecordedRun
from nemesis.plan import MILLISECOND, SECOND
from nemesis.strategies.explored import FLOODED
from tests.harness.programs.consensus.harmed_system import LOADS, harmed_system

pytestmark = [pytest.mark.slow, pytest.mark.skipif(bool(why_no_virtual_time()), reason="needs virtual time")]

RECOVERY_S = 30
RATE = 20
CUT = {"kind": "partition", "target": "agent:n2", "at": "100ms", "duration": "100ms"}


def run_log(folder, harm, load, duration_s, backend="virtual", max_calls=0):
    """Returns the result, and the record. The plan has the settings of a search."""
    plan = {
        "duration": f"{duration_s}s",
        "faults": [CUT],
        "workload": {"rate": RATE, "clients": 3, "pinned": False},
        "virtual": {"end_early": True, "outlasts_episodes": True, "poll": "500ms", "max_calls": max_calls},
        "pace": {"start_ns": 10 * MILLISECOND, "takeover_ns": 700 * MILLISECOND},
    }
    (folder / "plan.json").write_text(json.dumps(plan))
    system = harmed_system(folder, harm, load, RECOVERY_S)
    result = harness.run(system, plan=folder / "plan.json", backend=backend, store=folder / "store")
    return result, Case(RecordedRun(result.directory), result.plan)


def virtual_s(case):
    return (case.ended_ns - case.started_ns) / SECOND


@pytest.mark.parametrize("load", LOADS)
@pytest.mark.parametrize(
    ("harm", "rule"),
    [
        ("asserts", "crash/assertion"),
        ("exits", "crash/unprovoked"),
        ("disagrees", "agreement/two-values"),
        ("invents", "validity/not-submitted"),
    ],
)
def test_certain_violation_ends_the_faults_and_the_wait(tmp_path, harm, rule, load):
    result, case = run_log(tmp_path, harm, load, duration_s=60)
    assert result.violations[0].rule == rule
    assert virtual_s(case) < RECOVERY_S / 2


@pytest.mark.parametrize(
    ("harm", "load", "rule"),
    [
        ("stuck", "submit", "catch-up/learner-behind"),
        ("stuck", "connect", "catch-up/learner-behind"),
        ("stalls", "submit", "progress/stalled"),
        ("stalls", "connect", "recovery/no-progress"),
    ],
)
def test_stall_costs_one_recovery_time_and_few_requests(tmp_path, harm, load, rule):
    result, case = run_log(tmp_path, harm, load, duration_s=1)
    assert [violation.rule for violation in result.violations] == [rule]
    assert RECOVERY_S < virtual_s(case) < 1.5 * RECOVERY_S
    late_calls = [call for call in case.calls if call.call_ns > case.ended_ns - 10 * SECOND]
    assert len(late_calls) < 10 * RATE / 2


@pytest.mark.parametrize("load", LOADS)
def test_healthy_run_is_complete(tmp_path, load):
    result, case = run_log(tmp_path, "none", load, duration_s=5)
    assert result.verdict == "PASS", result.results.sentence
    assert virtual_s(case) > 5


@pytest.mark.nightly_except("in-process-submit")
@pytest.mark.parametrize("load", LOADS)
@pytest.mark.parametrize("backend", ["in-process", "virtual"])
def test_endless_flood_ends_the_run_without_a_verdict(tmp_path, backend, load):
    result, case = run_log(tmp_path, "floods for 999999999 hops", load, 60, backend, max_calls=40_000)
    assert result.verdict == "INCONCLUSIVE"
    assert "livelock" in result.results.sentence
    assert virtual_s(case) < RECOVERY_S / 2


@pytest.mark.parametrize("load", LOADS)
def test_flood_hides_no_violation(tmp_path, load):
    result, _ = run_log(tmp_path, "floods for 999999999 hops and disagrees", load, 60, "in-process", max_calls=40_000)
    assert [violation.rule for violation in result.violations] == ["agreement/two-values"]
    assert result.verdict == "FAIL"


def test_passing_flood_ends_only_the_faults_and_replays(tmp_path):
    result, case = run_log(tmp_path, "floods for 401 hops", "submit", 60, "in-process", max_calls=40_000)
    assert result.verdict == "PASS", result.results.sentence
    assert len(case.notes(FLOOD_NOTE)) == 1
    assert harness.replay(result.directory).exact


@pytest.mark.nightly_except("in-process")
@pytest.mark.parametrize("backend", ["in-process", "virtual"])
def test_endless_flood_of_repeats_is_a_stall_and_replays(tmp_path, backend):
    result, _ = run_log(tmp_path, "repeats for 999999999 s", "submit", 60, backend, max_calls=40_000)
    assert result.violations[0].rule == "progress/stalled"
    assert "flooded each other" in result.violations[0].sentence
    assert harness.replay(result.directory).exact


def test_flood_of_repeats_that_a_timer_ends_passes(tmp_path):
    result, case = run_log(tmp_path, f"repeats for {RECOVERY_S // 2} s", "submit", 60, "in-process", max_calls=40_000)
    assert result.verdict == "PASS", result.results.sentence
    assert case.notes(SPACED_NOTE)


def test_search_steers_away_from_a_flood_that_has_left_a_run_without_a_verdict(tmp_path):
    system = harmed_system(tmp_path, "floods if overtaken", "submit", RECOVERY_S, excluded=("kill", "power"))
    campaign = harness.simulate(system, runs=2, seed=0, jobs=1, store=tmp_path / "store")
    search = json.loads(Path(campaign.directory, "search.json").read_text())
    progress = search["explored"]["progress"]
    assert progress["situations"][FLOODED]
    assert progress["campaign"]["avoided"]


def test_shortened_run_replays(tmp_path):
    result, _ = run_log(tmp_path, "exits", "connect", duration_s=60)
    assert harness.replay(result.directory).exact
