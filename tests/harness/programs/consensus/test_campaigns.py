"""Whole campaigns of a Consensus: their circumstances, and what they remember."""

import shutil
from pathlib import Path

import pytest
from msgspec.structs import replace

import harness
from harness.backends.probe.abilities import why_no_virtual_time
from harness.programs.consensus import planning
from harness.record.search_files import read_search
from harness.record.situations import REPLACED_FILES
from harness.record.store import load_plan_or_run
from harness.runs.execute import execute
from harness.runs.system_plan import PlanOptions, plan_for
from nemesis.plan import Pace
from nemesis.strategies.explored import Progress
from reports.text.caveats import caveats_of

pytestmark = [pytest.mark.slow, pytest.mark.skipif(bool(why_no_virtual_time()), reason="needs virtual time")]

GREETING = Path(__file__).with_name("greeting_system.py")
FRAIL = Path(__file__).with_name("frail_system.py")
WITH_VOTES = Path(__file__).parents[4] / "benchmarks/schedules/example_with_votes.py"
EXAMPLE = Path(harness.__file__).parent / "examples/own_paxos"
FORMING = "faults while the cluster forms"


def search(system, store, **options):
    return harness.simulate(system, store=store, jobs=1, explain=False, shrink_for=0, **options)


def test_fault_from_the_first_instant_splits_an_election_at_the_start(tmp_path):
    result = search(f"{GREETING}:Greeting", tmp_path, seed=0, runs=20, fail_fast=True)
    [failed] = result.failed_runs
    assert failed.violations[0].rule == "agreement/two-values"
    assert any(fault.while_forming for fault in load_plan_or_run(Path(failed.directory))[0].faults)


def test_run_ends_soon_after_its_violation(tmp_path):
    shutil.copytree(EXAMPLE, tmp_path / "example")
    agents = tmp_path / "example/agents.py"
    agents.write_text(agents.read_text().replace("max(votes)[1] if votes else self.pending[0]", "self.pending[0]"))
    options = PlanOptions(str(tmp_path / "example/my_paxos.py"), seed=2, virtual=True, progress=Progress(runs=1))
    plan = plan_for(options)

    def failed_run(*, end_early):
        varied = replace(plan, virtual=replace(plan.virtual, end_early=end_early))
        results = execute(varied, tmp_path, backend="virtual", report=False).results
        assert results.violations[0].rule == "agreement/two-values"
        return results

    assert plan.virtual.end_early
    assert failed_run(end_early=True).environment["calls"] < 0.8 * failed_run(end_early=False).environment["calls"]


@pytest.mark.nightly
def test_pass_says_which_circumstances_it_has_left_out(tmp_path):
    result = search(f"{GREETING}:NeedsPeers", tmp_path, seed=0, runs=4)
    assert result.verdict == "PASS"
    assert result.scope.circumstances[FORMING] == "`needs_peers_to_start`"
    assert not result.scope.circumstances["a dense load"]
    assert not result.scope.circumstances["duplicates"]
    assert "needs_peers_to_start" in caveats_of(result).searched


@pytest.mark.nightly
def test_continued_campaign_adds_to_the_chains_and_states_of_the_first(tmp_path):
    first = search(WITH_VOTES, tmp_path, seed=3, runs=1)
    before = read_search(Path(first.directory)).explored
    second = search(WITH_VOTES, tmp_path, runs=1, resume=first.directory)
    after = read_search(Path(second.directory)).explored
    assert before.states < after.states
    assert before.progress.played.keys() < after.progress.played.keys()
    assert (second.scope.states, second.scope.episodes) == (len(after.states), sum(after.progress.played.values()))


def test_files_that_a_run_has_replaced_become_stops_although_the_trial_saw_none():
    def stops_at_files(counts):
        progress = Progress(runs=1, situations=counts)
        options = PlanOptions(str(WITH_VOTES), seed=4, virtual=True, pace=Pace(start_ns=1), progress=progress)
        return any("file:rename" in str(fault.trigger) for fault in plan_for(options).faults)

    assert stops_at_files({REPLACED_FILES: 1})
    assert not stops_at_files({})


@pytest.mark.parametrize(
    ("name", "own_faults"), [("Sound", {"kill for good", "reset"}), ("WithoutResets", {"kill", "power"})]
)
def test_first_run_has_each_assumed_fault_however_costly_its_chains_are(tmp_path, monkeypatch, name, own_faults):
    monkeypatch.setattr(planning, "RUN_CALLS", 500)
    result = search(f"{FRAIL}:{name}", tmp_path, runs=1)
    assert result.verdict == "PASS"
    assert set(result.scope.effective_faults) == {"delay", "partition", "pause", "stall", "stutter", *own_faults}


def test_search_goes_on_without_the_restarts_that_always_fail(tmp_path, monkeypatch):
    """After a failed power cut it avoids only those, so it may need a second failure to blame all restarts."""
    monkeypatch.setattr(planning, "RUN_CALLS", 4000)
    result = search(f"{FRAIL}:NeverStartsAgain", tmp_path, runs=8)
    assert 0 < result.failures < 4
    assert "restarts" in read_search(Path(result.directory)).explored.progress.campaign.avoided
