"""When the faults left no majority that could communicate."""

import pytest

from harness.record.fault_reach import NodeEvent
from harness.record.majority import without_majority
from harness.record.rows import UNPLANNED, AgentEvent, FaultEvent
from nemesis.faults import Fault
from nemesis.plan import SECOND, Cluster, Plan

WHOLE_FAULT = [(10, 20)]
CLASSIC = Cluster("classic")


def fault(kind, targets="", begin=10, end=20, evidence=None, **params):
    return Fault(kind, params=params), tuple(targets.split()), begin, end, evidence or {}


def event(node, time, kind, **fields):
    return NodeEvent(node, AgentEvent(time, kind, **fields))


def note(time, kind, *targets, **evidence):
    return FaultEvent(time, "note", UNPLANNED, kind, targets, evidence)


def periods(*faults, events=(), notes=(), **plan):
    rows = list(notes)
    for index, (planned, targets, begin, end, evidence) in enumerate(faults):
        rows.append(FaultEvent(begin, "begin", index, planned.kind, targets, evidence))
        if end is not None:
            rows.append(FaultEvent(end, "end", index, planned.kind, targets, {}))
    rows.sort(key=lambda row: row.time_ns)
    return without_majority(Plan(faults=tuple(one[0] for one in faults), **plan), rows, events, 0, 100)


@pytest.mark.parametrize("kind", ["kill", "pause", "power", "terminate", "wipe", "disk_full", "io_error", "partition"])
def test_fault_must_take_a_majority_away(kind):
    assert periods(fault(kind, "r0")) == []
    assert periods(fault(kind, "r0 r1 r2")) == WHOLE_FAULT


@pytest.mark.parametrize("kind", ["stutter", "hog", "delay", "drop", "throttle", "slow_sync", "clock_jump"])
def test_slowness_leaves_a_majority(kind):
    assert periods(fault(kind, "r0 r1 r2")) == []


def test_different_faults_add_up_while_they_overlap():
    assert periods(fault("kill", "r0", 10, 30), fault("partition", "r1", 20, 40)) == [(20, 30)]


def test_fault_that_was_not_injected_has_no_reach():
    assert periods(fault("kill", "r0 r1", evidence={"unsupported": "no"})) == []


def test_fault_that_never_ends_lasts_to_the_end_of_the_run():
    assert periods(fault("kill", "r0 r1", end=None)) == [(10, 100)]


def test_restart_ends_a_pause():
    assert periods(fault("pause", "r0 r1", 10, 50), fault("kill", "r0", 20, 30)) == [(10, 30)]


def test_isolated_majority_serves_unless_the_clients_are_cut_off_too():
    assert periods(fault("partition", "r0 r1")) == []
    assert periods(fault("partition", "r0 r1"), client_links_faulty=True) == WHOLE_FAULT


@pytest.mark.parametrize("direction", ["deaf", "mute"])
def test_one_way_link_is_not_enough(direction):
    assert periods(fault("partition", "r0", shape="one_way", direction=direction), fault("kill", "r1")) == WHOLE_FAULT


def test_bridge_joins_both_sides_while_it_runs():
    bridge = fault("partition", shape="bridge", evidence={"groups": [["r0", "r2"], ["r1", "r2"]]})
    assert periods(bridge) == []
    assert periods(bridge, fault("kill", "r0")) == []
    assert periods(bridge, fault("kill", "r2")) == WHOLE_FAULT


def test_messages_can_be_relayed_around_a_circle():
    circle = {"r0": ["r2"], "r1": ["r0"], "r2": ["r1"]}
    assert periods(fault("partition", shape="holes", evidence={"cut_links": circle})) == []
    broken = circle | {"r0": ["r1", "r2"]}
    assert periods(fault("partition", shape="holes", evidence={"cut_links": broken})) == WHOLE_FAULT


def test_link_that_loses_or_outwaits_every_message_is_cut():
    killed = fault("kill", "r2")
    assert periods(killed, fault("drop", "r0", probability=1.0, peer="r1", way="out")) == WHOLE_FAULT
    assert periods(killed, fault("drop", "r0", probability=1.0, peer="r2")) == []
    assert periods(killed, fault("drop", "r0", probability=1.0, limit=3)) == []
    assert periods(killed, fault("delay", "r0", delay_ns=SECOND)) == WHOLE_FAULT


def test_clients_need_one_node_of_the_majority():
    assert periods(fault("client_partition", "r0 r1")) == []
    assert periods(fault("client_partition", "r0 r1"), fault("kill", "r2")) == WHOLE_FAULT


@pytest.mark.parametrize(
    ("killed", "expected"), [("p0 a0 l0", []), ("p0 p1", WHOLE_FAULT), ("a0 a1", WHOLE_FAULT), ("l0 l1", WHOLE_FAULT)]
)
def test_separate_roles_need_a_proposer_a_learner_and_most_acceptors(killed, expected):
    assert periods(fault("kill", killed), cluster=CLASSIC) == expected


def test_majority_follows_the_membership():
    spare = Cluster(spares=1)
    replaced = [event("r0", 15, "members", slot=7, extra=[0, 2, 3])]
    assert periods(fault("kill", "r1 r2"), cluster=spare) == WHOLE_FAULT
    assert periods(fault("kill", "r1 r2"), cluster=spare, events=replaced) == [(10, 15)]


def test_wiped_node_does_not_count_until_it_is_readmitted():
    events = [event("r0", 20, "memory_lost"), event("r0", 60, "rejoined")]
    assert periods(fault("wipe", "r0"), fault("kill", "r1", 50, 70), events=events) == [(50, 60)]


def test_exit_counts_only_if_a_disk_fault_caused_it():
    exits = [note(15, "exit", "r0", code=1)]
    assert periods(fault("kill", "r1"), notes=exits) == []
    assert periods(fault("kill", "r1"), fault("sync_error", "r0"), notes=exits) == [(15, 20)]


def test_declared_quorum_replaces_the_majority():
    needs_all = [note(0, "quorum", quorums=[[["r0", "r1", "r2"], 3]])]
    needs_one = [note(0, "quorum", quorums=[[["r0", "r1", "r2"], 1]])]
    assert periods(fault("kill", "r0"), notes=needs_all) == WHOLE_FAULT
    assert periods(fault("kill", "r0 r1"), notes=needs_one) == []
