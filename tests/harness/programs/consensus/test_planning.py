"""A search plans only the faults that can meet something."""

import pytest
from msgspec.structs import replace

from benchmarks.own_paxos.catalogue import PROGRAMS
from harness.programs.consensus.strategy.circumstances import lag_name
from harness.runs.system_plan import PlanOptions, plan_for
from nemesis.plan import MILLISECOND, SECOND, Pace
from nemesis.strategies.episode_features import DENSE_LOAD
from nemesis.strategies.explored import DENSE_FAULTS, LAGS, Progress, ThisCampaign
from tests.harness.programs.consensus.harmed_system import harmed_system
from tests.harness.programs.consensus.test_agents import write_system


@pytest.mark.parametrize("streams_only", [False, True])
def test_only_datagrams_are_lost_or_duplicated(tmp_path, monkeypatch, streams_only):
    monkeypatch.chdir(tmp_path)
    write_system("")
    pace = Pace(latency_ns=MILLISECOND, takeover_ns=300 * MILLISECOND, forked=3, streams_only=streams_only)
    plans = (plan_for(PlanOptions("system.py", seed=seed, virtual=True, pace=pace)) for seed in range(4))
    kinds = {fault.kind for plan in plans for fault in plan.faults}
    assert kinds.isdisjoint({"drop", "duplicate"}) == streams_only


def plan_of_run(folder, number):
    progress = Progress(runs=number, campaign=ThisCampaign(owed=()))
    system = harmed_system(folder, "none", "submit", 3)
    pace = Pace(start_ns=MILLISECOND, latency_ns=MILLISECOND, takeover_ns=700 * MILLISECOND)
    return plan_for(PlanOptions(system, seed=number, virtual=True, pace=pace, progress=progress))


def test_only_a_dense_load_has_room_for_overtime(tmp_path):
    dense, usual = plan_of_run(tmp_path, 1), plan_of_run(tmp_path, 5)
    assert 0 < dense.virtual.usual_end_ns <= dense.duration_ns - 20 * SECOND
    assert usual.virtual.usual_end_ns == 0


@pytest.mark.parametrize(
    ("system", "runs", "is_usual"),
    [("system.py:MultiPaxos", 1, True), ("system.py:MultiPaxos", 2, False), ("learners_only.py", 1, False)],
)
def test_second_run_has_only_chains_with_crashes_if_votes_are_printed(system, runs, is_usual):
    progress = Progress(runs=runs, campaign=ThisCampaign(owed=()))
    pace = Pace(latency_ns=MILLISECOND, takeover_ns=700 * MILLISECOND)
    asked = PlanOptions(f"{PROGRAMS}/leader/{system}", virtual=True, pace=pace, progress=progress)

    def has_only_chains_with_crashes(seed):
        faults = plan_for(replace(asked, seed=seed)).faults
        others = (DENSE_FAULTS, DENSE_LOAD, lag_name(LAGS[0]))
        return any(fault.kind == "kill" for fault in faults) and not any(fault.scenario in others for fault in faults)

    assert all(map(has_only_chains_with_crashes, range(6))) == is_usual
