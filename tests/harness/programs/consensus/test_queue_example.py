"""Whole runs of the Multi-Paxos on Queues that `torture init --queues` writes."""

from contextlib import nullcontext
from pathlib import Path

import pytest
from click.testing import CliRunner

import harness
from harness.commands.cli import torture
from harness.commands.make_torture.leader_costs import Cost, leader_costs
from harness.errors import UserError
from harness.regression.system.costs import IN_PIPES, MESSAGES, costs_of
from harness.runs.system_plan import PlanOptions, plan_for
from reports.figures.lanes import node_lanes
from reports.loading import load
from tests.harness.programs.consensus.test_runs import edit
from tests.journeys.tutorial import BLOCK, Tutorial

pytestmark = pytest.mark.slow

AGENTS = "queue_agents.py"


@pytest.fixture(autouse=True)
def example(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("TORTURE_PICTURES", "0")
    CliRunner().invoke(torture, ["init", "--queues"], standalone_mode=False)
    edit("queue_paxos.py", "sys.executable,", 'sys.executable, "-S",')


def run(*faults, duration="1s"):
    return harness.run("queue_paxos.py", backend="in-process", faults=list(faults), duration=duration, rate=10, seed=1)


def on_leader(kind, at, duration):
    return {"kind": kind, "target": "leader", "at": at, "duration": duration}


@pytest.mark.parametrize("left_out", [(), ("log_events",), ("accepted",), ("log_events", "accepted")], ids=str)
def test_real_time_aims_each_kind_once_at_a_leader_that_can_be_known(left_out):
    for member in (*left_out, "promised"):
        edit("queue_paxos.py", f"    {member} =", f"    # {member} =")
    expected = ["kill", "pause", "stutter"] if len(left_out) < 2 else []
    plan = plan_for(PlanOptions("queue_paxos.py", seed=1))
    assert sorted(fault.kind for fault in plan.faults if fault.target == "leader") == expected


def test_lanes_and_costs_name_the_agent_that_led():
    done = run(on_leader("pause", "200ms", "600ms"), on_leader("kill", "1s", "forever"), duration="2s")
    assert done.verdict == "PASS"
    model = load(Path(done.directory))
    first, second, *_, last = (match["agent"] for _, match in model.logs.search(r"(?P<agent>\w+) leads"))
    lanes = node_lanes(model)
    assert {lane.kind for lane in lanes} == {"alpha", "beta", "gamma"}
    bars = sorted((bar.begin_ns, bar.kind, lane.kind) for lane in lanes for bar in lane.bars)
    assert [bar[1:] for bar in bars] == [
        ("leader", first),
        ("pause", first),
        ("leader", second),
        ("kill", second),
        ("leader", last),
    ]
    cost = leader_costs(model, done.plan)["kill"]
    assert isinstance(cost, Cost)
    assert (cost.node, cost.leader_at_end, cost.unserved) == (second, last, 0)
    assert f"kill agent {second}" in done.results.faults[1].describe


@pytest.mark.nightly
@pytest.mark.parametrize(("timeout_s", "is_in_time"), [(0.2, True), (1.1, False)])
def test_failover_test_of_the_guide_notices_a_slow_election(timeout_s, is_in_time):
    edit(AGENTS, "ELECTION_TIMEOUT_S = 0.2", f"ELECTION_TIMEOUT_S = {timeout_s}")
    blocks = BLOCK.finditer(Tutorial.read("queues.md", "guides").text)
    defined = {}
    exec(next(block["text"] for block in blocks if block["argument"] == "test_failover.py"), defined)
    with nullcontext() if is_in_time else pytest.raises(AssertionError):
        defined["test_each_request_is_decided_within_a_second_of_a_failover"](
            lambda *system, **options: harness.run(*system, **options).results
        )


@pytest.mark.nightly
def test_each_message_on_a_queue_is_counted():
    done = run()
    assert done.verdict == "PASS"
    costs = costs_of(Path(done.directory), *done.results.environment["usage"], counts_pipes=True)
    requests, proposals, votes, decisions, heartbeats = 3, 3, 3, 9, 6
    assert costs[MESSAGES][IN_PIPES] == pytest.approx(requests + proposals + votes + decisions + heartbeats, rel=0.15)


@pytest.mark.nightly
@pytest.mark.parametrize("method", ["forkserver", "spawn"])
def test_missing_guard_shows_the_crash_and_the_start_method(method):
    start = f"import multiprocessing\nmultiprocessing.set_start_method({method!r}, force=True)\nif True:"
    edit(AGENTS, 'if __name__ == "__main__":', start)
    with pytest.raises(UserError, match=rf"(?s){AGENTS}:\d+ with `RuntimeError.*start methods .*{method}") as raised:
        run()
    assert "recovery_s" not in str(raised.value)


@pytest.mark.nightly
def test_other_crash_before_the_first_step_is_shown_without_that_advice():
    edit(AGENTS, "queue.SimpleQueue()", "queue.Simple()")
    with pytest.raises(UserError, match="AttributeError") as raised:
        run()
    assert "start method" not in str(raised.value)
