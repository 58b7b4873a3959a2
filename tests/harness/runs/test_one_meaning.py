"""A plan means the same, whether it comes from Python, a file, Hypothesis or the search."""

import json

import msgspec
import pytest
from hypothesis import given, settings
from msgspec.structs import replace

import harness
from harness.api.listener import Listener
from harness.api.planning import given_plan
from harness.paxos.planning import real_time_tasks, simulated_tasks
from harness.runs.plan_file import complete_plan, without_defaults
from harness.runs.system_plan import PlanOptions, plan_for
from nemesis.hypothesis_plans import plans
from nemesis.plan import MILLISECOND, SECOND, Plan
from nemesis.strategies import generate

SLOW_DISK = {"kind": "slow_sync", "target": "leader", "at_ns": 0, "duration_ns": SECOND, "params": {"delay_ns": 10**8}}


def without_its_defaults(plan):
    """The shortest file for the plan. It means something else if files have other defaults than Python."""
    return json.dumps(without_defaults(msgspec.to_builtins(plan), msgspec.to_builtins(Plan()))).encode()


def test_empty_file_is_the_default_plan():
    assert complete_plan(b"{}", "the file") == Plan()


def test_python_and_a_file_give_the_same_run(tmp_path):
    file = tmp_path / "plan.json"
    file.write_text(json.dumps({"faults": [SLOW_DISK], "duration": "1200ms"}))
    in_python = harness.Plan(faults=(harness.Fault(**SLOW_DISK),), duration_ns=1200 * MILLISECOND)
    assert harness.replay(in_python).tries == harness.replay(file).tries


@settings(max_examples=20, deadline=None)
@given(plans())
def test_hypothesis_changes_only_what_it_generates(plan):
    generated = {name: getattr(plan, name) for name in ("seed", "strategy", "cluster", "duration_ns", "faults")}
    assert plan == replace(complete_plan(b"{}", "the file"), **generated)
    assert complete_plan(without_its_defaults(plan), "the file") == plan


@pytest.mark.parametrize("seed", range(8))
def test_plan_of_the_search_means_the_same_in_a_file(seed):
    plan = generate("portfolio", seed)
    assert complete_plan(without_its_defaults(plan), "the file") == plan


def test_runs_that_a_user_asks_for_have_the_default_protocol_and_backlog():
    real = real_time_tasks({})(1).make_plan()
    simulated = [simulated_tasks({"clients": 8})(seed).make_plan() for seed in range(8)]
    assert real.timing.adaptive == Plan().timing.adaptive
    assert {plan.workload.max_waiting for plan in (real, *simulated)} == {Plan().workload.max_waiting}


def test_plans_for_a_system_differ_only_in_what_the_seed_varies(tmp_path):
    file = tmp_path / "plan.json"
    file.write_text("{}")
    from_file = given_plan("raft_kv", {"plan": file}, Listener())
    assert given_plan("raft_kv", {"plan": Plan()}, Listener()) == from_file

    searched = plan_for(PlanOptions("raft_kv", seed=0))
    varied = {name: getattr(searched.workload, name) for name in ("clients", "rate", "extras", "pinned")}
    assert searched.workload == replace(from_file.workload, **varied)
    assert (searched.timing, searched.virtual) == (from_file.timing, from_file.virtual)
