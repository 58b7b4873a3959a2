"""The cost of a leader fault is that of the history, and a fault that missed gets no figures."""

import dataclasses
from itertools import pairwise

import pytest
from msgspec.structs import replace

from harness.commands.make_torture.leader_costs import leader_costs
from harness.commands.make_torture.outcome import Outcome
from harness.commands.make_torture.screen import result_screen
from harness.paxos.simulated_run import write_simulated_run
from harness.record.periods import total_ns
from harness.record.rows import RecordedRun
from harness.record.unstarted import count_unstarted
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, Plan, Timing, Workload
from reports.loading import load

PLAN = Plan(
    duration_ns=2400 * MILLISECOND,
    timing=Timing(adaptive=False),
    workload=Workload(clients=1, rate=100, max_waiting=10),
    faults=(
        Fault("kill", "leader", at_ns=400 * MILLISECOND, duration_ns=400 * MILLISECOND),
        Fault("pause", "leader", at_ns=1100 * MILLISECOND, duration_ns=400 * MILLISECOND),
        Fault("stutter", "leader", at_ns=1800 * MILLISECOND, duration_ns=400 * MILLISECOND),
    ),
)


@pytest.fixture(scope="module")
def model(tmp_path_factory):
    directory = tmp_path_factory.mktemp("run")
    write_simulated_run(PLAN, directory)
    return load(directory)


def costs_if_stutter(model, **changes):
    kill, pause, stutter = model.faults
    return leader_costs(dataclasses.replace(model, faults=(kill, pause, replace(stutter, **changes))), PLAN)


def test_longest_wait_is_that_of_the_raw_history(model):
    history = [row for row in RecordedRun(model.directory).history() if row.f != "local-read"]
    due_ns = {(row.process, row.seq): row.intended_ns for row in history if row.type == "invoke"}
    costs = leader_costs(model, PLAN)
    for cost, following in pairwise(costs.values()):
        ended = [row for row in history if cost.begin_ns <= row.time_ns - model.started_ns < following.begin_ns]
        assert cost.longest_wait_ns == max(row.time_ns - due_ns[row.process, row.seq] for row in ended)
        assert cost.leader_at_end not in (cost.node, None)


def test_costs_add_up_to_those_of_the_run_after_its_first_election(model):
    costs = leader_costs(model, PLAN).values()
    metrics = model.results.metrics
    outages = model.service_level.overall.outages
    unserved = metrics["operations_due"] - metrics["operations_served"]
    unserved -= count_unstarted(model.fault_rows, model.started_ns + metrics["measured_from_ns"])
    assert sum(cost.unserved for cost in costs) == unserved > 0
    assert sum(cost.outage_ns for cost in costs) == pytest.approx(total_ns(outages), rel=0.02)


def test_screen_says_that_a_fault_hit_a_follower_although_the_nemesis_took_it_for_the_leader(model):
    _, pause, stutter = model.faults
    (deposed,) = pause.targets
    costs = costs_if_stutter(model, targets=(deposed,), evidence={"leader": deposed})
    lines = result_screen([Outcome("a part", 0, leader_costs=costs)], "make torture")
    text = " ".join(line.text for line in lines)
    assert "missed the leader" in text
    assert f"hit {deposed} while {stutter.targets[0]} led" in text


@pytest.mark.parametrize(
    ("changes", "label"),
    [
        ({"landed": False}, "no effect"),
        ({"end_ns": None}, "not reached"),
        ({"begin_ns": 1490 * MILLISECOND}, "not alone"),
    ],
)
def test_spoiled_fault_gets_no_figures(model, changes, label):
    assert costs_if_stutter(model, **changes)["stutter"].label == label


def test_stutter_that_hardly_stopped_the_process_gets_no_figures(model):
    evidence = {node: {"stopped_ms": 5.0} for node in model.faults[2].targets}
    assert costs_if_stutter(model, evidence=evidence)["stutter"].label == "too short"


def test_short_plan_without_the_fault_names_the_duration_that_it_needs(model):
    assert "20s" in leader_costs(model, replace(PLAN, faults=PLAN.faults[:2]))["stutter"].reason
