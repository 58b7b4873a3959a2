"""A fault that is aimed at a step hits exactly that call, and only with what Linux could do to it."""

import sys
from pathlib import Path

import pytest

from harness.programs.virtual.nodes import MachineControl
from harness.systems.system import Cluster, Node, System
from nemesis.faults import fault_params
from nemesis.triggers.single_call import FILE_WAYS, aimed

PROGRAM = Path(__file__).with_name("step_program.py")


def start(new_cluster):
    """Each further second then holds one round of the program."""
    cluster = new_cluster(sees_reads=True)
    cluster.start_command(0, (sys.executable, "-S", str(PROGRAM), "50"))
    cluster.advance(0.7)
    return cluster


@pytest.fixture
def cluster(new_cluster):
    return start(new_cluster)


def survey(cluster):
    cluster.simulation.steps_seen()
    cluster.advance(1)
    return {sighting.step.removeprefix("file:"): sighting.ways for sighting in cluster.simulation.steps_seen()}


def strike(cluster, step, way):
    """Play one round with the fault, and return what the program has printed."""
    node = Node("n1", 0, "10.77.0.1", Path())
    control = MachineControl(node, System(), Cluster((node,)), cluster.directory, cluster.simulation)
    fault = aimed(f"file:{step}", way)
    end_ns = cluster.now_ns + 10**9
    printed = len(cluster.lines(0))
    cluster.events.clear()
    cluster.advance(1, lambda: cluster.events, [fault.trigger])
    if cluster.events:
        control.disk_fault(0, fault.kind, fault_params(fault), seed=0)
    cluster.advance((end_ns - cluster.now_ns) / 1e9)
    control.heal_disk(0)
    return cluster.lines(0)[printed:]


def test_only_possible_faults_are_offered(cluster):
    steps = survey(cluster)

    def fitting(way):
        return [step for step, ways in steps.items() if way in ways]

    growing = ["write pages", "write log", "allocate spare", "create new-#", "rename old-# -> moved-#"]
    assert fitting("enospc-once") == growing
    assert fitting("short-write") == ["write pages", "write log"]
    assert [step for step in steps if step.startswith("read")] == ["read table", "read stream"]
    assert {way for ways in steps.values() for way in ways} == set(FILE_WAYS)
    assert strike(cluster, "write reserved", "enospc-onward") == []
    assert strike(cluster, "read header", "eio-once") == []


def test_every_offered_error_hits_its_call_and_no_other(cluster):
    steps = survey(cluster)
    assert len(steps) == 12
    for step, ways in steps.items():
        assert strike(cluster, step, "eio-once") == [f"{step} EIO"]
        if "enospc-once" in ways:
            what_fits = ["write log short 3996"] if step == "write log" else []
            assert strike(cluster, step, "enospc-once") == [*what_fits, f"{step} ENOSPC"]
    assert strike(cluster, "write pages", "short-write") == ["write pages short 4096"]
    assert strike(cluster, "write log", "short-write") == ["write log short 3996"]


def test_lasting_errors_begin_at_their_call(cluster):
    steps = list(survey(cluster))
    later = steps[steps.index("read table") :]
    assert strike(cluster, "read table", "eio-onward") == [f"{step} EIO" for step in later]
    assert strike(cluster, "remove junk-#", "eio-onward") == ["remove junk-# EIO"]
    assert strike(cluster, "create new-#", "enospc-onward") == ["create new-# ENOSPC", "rename old-# -> moved-# ENOSPC"]


@pytest.mark.parametrize(("event", "size"), [("before file:allocate spare", 100), ("file:allocate spare", 8192)])
def test_kill_comes_before_or_after_the_call(cluster, event, size):
    cluster.advance(1, lambda: cluster.events, [event])
    assert cluster.simulation.call_at(0, event)["paths"] == ["spare"]
    cluster.simulation.finish(str(cluster.directory / "data"))
    assert (cluster.directory / "data/n1/spare").stat().st_size == size


@pytest.mark.slow
def test_counting_and_holding_calls_does_not_change_the_run(new_cluster):
    plain = start(new_cluster)
    plain.advance(2)
    watched = start(new_cluster)
    events = [f"before file:{step}" for step in survey(watched)]
    watched.advance(1, watched=events)
    assert [event for _, event in watched.events] == events
    assert len({one.simulation.finish(str(one.directory / "data"))["digest"] for one in (plain, watched)}) == 1


def test_held_call_knows_the_step_before_it(cluster):
    first, second, *_ = survey(cluster)
    cluster.advance(1, lambda: cluster.events, [f"before file:{second}"])
    assert cluster.simulation.previous_step(0)[0] == f"file:{first}"
