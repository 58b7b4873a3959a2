"""The state machine finds nothing in the clean code, finds planted bugs, and ends its runs as every run ends."""

import msgspec
import pytest
from hypothesis import HealthCheck, Phase, settings
from hypothesis.stateful import run_state_machine_as_test

from harness.paxos.hypothesis_machine import SMALL, ClusterMachine, SteppedSimulation, machine_of
from nemesis.plan import MILLISECOND, Cluster, Limits
from paxos_impl.mutants.registry import find, plant

CLASSIC = msgspec.structs.replace(SMALL, cluster=Cluster("classic", proposers=2, acceptors=3, learners=2))
BUSY = msgspec.structs.replace(SMALL, limits=Limits(snapshot_every=5, keep_slots=1, page_bytes=256))
CHEAP = settings(
    max_examples=4,
    stateful_step_count=20,
    deadline=None,
    derandomize=True,
    database=None,
    suppress_health_check=list(HealthCheck),
)


class TestClassic(machine_of(CLASSIC).TestCase):  # type: ignore[misc]
    settings = CHEAP


class TestSnapshots(machine_of(BUSY).TestCase):  # type: ignore[misc]
    settings = CHEAP


@pytest.mark.nightly
@pytest.mark.parametrize("plan", [SMALL, CLASSIC, BUSY], ids=["collapsed", "classic", "snapshots"])
def test_hypothesis_finds_no_violation_in_the_correct_paxos(plan: object) -> None:
    thorough = settings(CHEAP, max_examples=300, stateful_step_count=50)
    run_state_machine_as_test(machine_of(plan), settings=thorough)  # type: ignore[arg-type]


@pytest.mark.slow
@pytest.mark.parametrize("bug", ["P01", "A02"])
def test_planted_bugs_are_found(bug: str) -> None:
    """Any run shows these two, so nothing depends on what Hypothesis tries."""
    with pytest.raises(AssertionError, match="/"):
        run_state_machine_as_test(
            machine_of(SMALL, plant(find(bug))), settings=settings(CHEAP, phases=[Phase.generate])
        )


@pytest.mark.slow
def test_run_without_faults_yields_a_plan_without_faults() -> None:
    simulation = SteppedSimulation(SMALL)
    simulation.begin()
    simulation.advance(500 * MILLISECOND)
    simulation.read_back()
    simulation.advance(100 * MILLISECOND)
    run = simulation.finish()
    assert run.violations == []
    assert run.commands > 80
    assert [process.incarnation for process in simulation.processes] == [2, 2, 2]


@pytest.mark.slow
def test_all_faults_are_healed_at_the_end() -> None:
    machine = ClusterMachine()
    machine.begin(warm_ms=400)
    machine.kill(0, back=False)
    machine.pause(1)
    for sender in range(3):
        machine.cut_link(sender, sender + 1)
    machine.advance(250)
    assert machine.simulation.cluster.network.links.by_link
    machine.teardown()
    assert not machine.simulation.cluster.network.links.by_link
    assert all(process.up and not process.paused for process in machine.simulation.processes)


@pytest.mark.slow
@pytest.mark.parametrize("warm_ms", [0, 400])
@pytest.mark.parametrize("fault", ["kill", "pause", "cut"])
def test_time_without_a_majority_is_no_stall_once_it_is_healed(fault: str, warm_ms: int) -> None:
    machine = ClusterMachine()
    machine.begin(warm_ms)
    for agent in (0, 1):
        if fault == "kill":
            machine.kill(agent, back=False)
        elif fault == "pause":
            machine.pause(agent)
        else:
            machine.cut_link(agent, agent + 1)
            machine.cut_link(agent, agent + 2)
    machine.advance(2000)
    machine.teardown()
    assert machine.simulation.violations() == []
