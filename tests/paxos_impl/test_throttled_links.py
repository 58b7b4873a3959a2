"""Writes keep succeeding when every link carries about as many messages as a leader has heartbeats."""

import random

import pytest

from nemesis.plan import SECOND
from paxos_impl.defaults import HEARTBEAT_NS
from tests.paxos_impl.test_adaptive_elections import fault, plan_of
from tests.regressions.violations import violations_of

QUEUED_MESSAGES = (0, 0.5, 1.05, 2, 3, 4, 5, 8)
SEEDS = [*range(12), *(pytest.param(seed, marks=pytest.mark.nightly) for seed in range(12, 250))]


def throttled_plan(seed):
    """Most rates are near that of heartbeats, where a link is neither slow nor has room for Accepts."""
    draw = random.Random(seed)
    messages_per_heartbeat = 2 ** draw.triangular(-1, 1.5, -0.25)
    per_second = round(messages_per_heartbeat * SECOND / HEARTBEAT_NS)
    queue_ns = int(draw.choice(QUEUED_MESSAGES) * SECOND / per_second)
    deployment = draw.choice(("collapsed", "collapsed", "collapsed", "classic"))
    size = "nodes" if deployment == "collapsed" else "acceptors"
    return plan_of(
        fault("throttle", "all", per_second=per_second, queue_ns=queue_ns),
        timeouts=40,
        seed=seed,
        cluster={"deployment": deployment, size: draw.choice((3, 3, 5, 7))},
        workload={"rate": 60, "settle_rate": 0.25, "clients": draw.choice((4, 4, 16)), "mix": {"write": 1}},
    )


@pytest.mark.slow
@pytest.mark.parametrize("seed", SEEDS)
def test_writes_succeed_on_throttled_links(seed):
    assert violations_of(throttled_plan(seed)) == []
