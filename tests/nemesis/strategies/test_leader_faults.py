"""The strategy `torture` kills, pauses and delays the leader, and kills each other role, whatever the seed."""

import random

import pytest

from nemesis.plan import SECOND
from nemesis.strategies import generate
from nemesis.strategies.frame import Frame


@pytest.mark.slow
@pytest.mark.parametrize("seeds", [100, pytest.param(5000, marks=pytest.mark.nightly)])
@pytest.mark.parametrize("deployment", ["collapsed", "classic"])
def test_each_leader_fault_is_alone_and_outlasts_an_election(deployment, seeds):
    draw = random.Random(deployment)
    for seed in draw.sample(range(1_000_000), seeds):
        duration_ns = draw.choice([20, 25, 35, 60]) * SECOND
        plan = generate("torture", seed, Frame(deployment=deployment, duration_ns=duration_ns, real_time=True))
        timeout_ns = plan.timing.election_timeout_ns
        for kind in ("kill", "pause", "stutter"):
            aimed = [fault for fault in plan.faults if (fault.kind, fault.target) == (kind, "leader")]
            assert aimed, (seed, kind)
            fault = aimed[0]
            assert fault.duration_ns >= 5 * timeout_ns, seed

            from_ns = fault.at_ns - 3 * timeout_ns
            until_ns = fault.at_ns + fault.duration_ns + 3 * timeout_ns
            nearby = [one for one in plan.faults if one.at_ns < until_ns and from_ns < one.at_ns + one.duration_ns]
            assert nearby == [fault], seed
            assert 0 < from_ns < until_ns < plan.duration_ns, seed


@pytest.mark.parametrize("seconds", [2, 10, 26, 60])
@pytest.mark.parametrize("role", ["acceptor", "learner"])
def test_separate_role_is_killed_while_no_other_fault_stops_the_load(role, seconds):
    for seed in range(20):
        plan = generate("torture", seed, Frame(deployment="classic", duration_ns=seconds * SECOND, real_time=True))
        kill = next(fault for fault in plan.faults if (fault.kind, fault.target) == ("kill", f"role:{role}"))
        until_ns = kill.at_ns + kill.duration_ns
        meanwhile = [one for one in plan.faults if one.at_ns <= until_ns and kill.at_ns <= one.at_ns + one.duration_ns]
        assert meanwhile == [kill], seed
        assert 0 < kill.at_ns < until_ns < plan.duration_ns, seed
