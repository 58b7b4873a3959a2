"""Variations keep the idea of a plan, and change its details."""

import pytest
from msgspec.structs import replace

from nemesis.faults import Fault
from nemesis.plan import SECOND, Cluster, Plan, SystemUsed, validate
from nemesis.plan.variations import variation, with_occurrence
from nemesis.triggers import event_of

PLAN = Plan(
    cluster=Cluster("system", 3),
    system=SystemUsed("etcd"),
    duration_ns=6 * SECOND,
    faults=(
        Fault("clock_jump", at_ns=2 * SECOND, from_ns=SECOND, duration_ns=-1, params={"offset_ns": -9 * SECOND}),
        Fault("pause", "agent:@leader", at_ns=3 * SECOND, from_ns=SECOND, duration_ns=SECOND),
        Fault("kill", "it", trigger="2nd file:sync log", from_ns=SECOND, after_ns=900, wait_ns=10, within_ns=SECOND),
        Fault("verify", "all", at_ns=5 * SECOND, from_ns=SECOND, duration_ns=SECOND),
    ),
)
VARIED = [variation(PLAN, number) for number in range(200)]


def test_variations_are_valid_and_keep_sites_order_and_time_limits():
    for plan in VARIED:
        validate(plan)
        jump, pause, kill, verify = plan.faults
        assert jump.at_ns < pause.at_ns < verify.at_ns
        assert (jump.duration_ns, kill.duration_ns, verify.duration_ns) == (-1, 0, SECOND)
        assert event_of(kill.trigger) == "file:sync log"


def test_variations_change_seeds_delays_and_occurrences():
    assert len({plan.seed for plan in VARIED}) == len(VARIED)
    assert len({plan.faults[2].after_ns for plan in VARIED}) > 20
    assert len({plan.faults[2].trigger for plan in VARIED}) == 3


def test_strength_zero_changes_only_the_seed():
    assert variation(PLAN, 5, strength=0) == replace(PLAN, seed=PLAN.seed + 5)


@pytest.mark.parametrize("trigger", ["first agent n1 log:a b", "7th agent n1 log:a b", "agent n1 log:a b"])
def test_occurrence_is_replaced(trigger):
    assert with_occurrence(trigger, 2) == "2nd agent n1 log:a b"
