"""A plan that decides one command at a time must not overload its cluster after the heal."""

import pytest
from msgspec.structs import replace

from harness.paxos.backends.simulated.simulation import simulate
from nemesis.plan import SECOND
from nemesis.strategies import generate
from nemesis.strategies.frame import Frame


def rate_after_heal(plan):
    return plan.workload.rate * plan.workload.settle_rate


def is_crowded(plan):
    return (plan.limits.window, plan.limits.batch_bytes, plan.workload.clients) == (1, 1, 8)


@pytest.mark.slow
def test_load_after_the_heal_is_well_below_the_measured_capacity():
    plans = filter(is_crowded, (generate("extreme-sizes", seed, Frame()) for seed in range(600)))
    tightest = max(plans, key=lambda plan: rate_after_heal(plan) * (plan.network.latency_ns + plan.network.jitter_ns))
    flood = replace(tightest.workload, rate=1000.0, mix={"write": 1.0})
    saturated = replace(tightest, faults=(), workload=flood, duration_ns=2 * SECOND, settle_ns=0, final_power_cut=False)
    capacity = simulate(saturated).commands / 2
    assert rate_after_heal(tightest) <= 0.8 * capacity
