"""The fixed fault scenarios for a user's system, each followed by time to recover."""

from itertools import pairwise

import pytest

from nemesis.faults import KINDS, Fault
from nemesis.plan import SECOND, Cluster, Plan, SystemUsed
from nemesis.strategies import generate
from nemesis.strategies.frame import Frame
from nemesis.triggers import parse_trigger

BASE = Plan(cluster=Cluster("system", 3), system=SystemUsed("etcd"))


def faults(seed: int, **frame: int) -> tuple[Fault, ...]:
    return generate("fixed-scenarios", seed, Frame(base=BASE, deployment="system", **frame)).faults


@pytest.mark.parametrize("seed", range(20))
def test_half_minute_plan_has_most_scenarios(seed: int) -> None:
    drawn = faults(seed)
    assert len({(fault.kind, fault.target) for fault in drawn}) >= 5
    assert all((fault.at_ns or 0) + fault.duration_ns <= 30 * SECOND for fault in drawn)


def test_two_minute_plan_has_every_scenario() -> None:
    drawn = faults(1, duration_ns=120 * SECOND)
    assert ("power", "all") in {(fault.kind, fault.target) for fault in drawn}
    assert ("kill", "all") in {(fault.kind, fault.target) for fault in drawn}
    assert ("pause", "leader") in {(fault.kind, fault.target) for fault in drawn}
    assert any(fault.trigger for fault in drawn)


def test_first_faults_of_a_plan_delay_incoming_messages_of_each_node_in_turn() -> None:
    for seed in range(10):
        late = faults(seed)[:3]
        assert {(fault.kind, fault.params["way"]) for fault in late} == {("delay", "in")}
        assert len({fault.target for fault in late}) == 3
    assert len({fault.target for fault in faults(1, nodes=2)[:2]}) == 2


def test_long_plan_has_triggered_power_cuts_early_and_timed_ones_later() -> None:
    cuts = [fault for fault in faults(1, duration_ns=600 * SECOND, nodes=1) if fault.kind == "power"]
    assert 1 <= sum(fault.trigger is not None for fault in cuts) <= 3
    assert sum((fault.at_ns or 0) > 300 * SECOND for fault in cuts) >= 20


@pytest.mark.parametrize("duration_ns", [SECOND, 2 * SECOND, 5 * SECOND])
def test_short_plan_has_at_least_one_scenario(duration_ns: int) -> None:
    assert faults(3, duration_ns=duration_ns)


def test_single_node_gets_no_link_faults() -> None:
    for seed in range(20):
        drawn = faults(seed, nodes=1)
        assert drawn
        assert all(KINDS[fault.kind].device != "link" for fault in drawn)


def test_power_is_cut_once_at_each_write_and_sync() -> None:
    for seed in (0, 1):
        frame = Frame(base=BASE, deployment="system", duration_ns=40 * SECOND)
        cuts = generate("crash-at-each-write", seed, frame).faults
        triggers = [parse_trigger(fault.trigger or "") for fault in cuts]
        assert sorted((one.kind, one.nth) for one in triggers) == [
            (kind, nth) for kind in ("appended", "synced") for nth in range(1, 9)
        ]
        assert all(one.in_a_life for one in triggers)
        assert {fault.kind for fault in cuts} == {"power"}
        assert {one.kind for fault, one in zip(cuts, triggers, strict=True) if fault.target == "all"} == {
            "synced" if seed else "appended"
        }


def test_disks_are_wiped_one_at_a_time_including_the_leader() -> None:
    lost = generate("lost_disks", 1, Frame(base=BASE, deployment="system")).faults
    assert {fault.kind for fault in lost} == {"wipe"}
    assert {fault.target for fault in lost} == {"leader", "one"}
    assert all(
        (now.at_ns or 0) >= (before.at_ns or 0) + before.duration_ns + 4 * SECOND for before, now in pairwise(lost)
    )
    assert generate("lost_disks", 1, Frame(base=BASE, deployment="system", duration_ns=2 * SECOND)).faults
