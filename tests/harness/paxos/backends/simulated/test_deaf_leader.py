"""A leader that hears no quorum gets more time only on links that a fault has thinned out, and not much more."""

import dataclasses

import pytest

from harness.paxos.backends.simulated.simulation import simulate
from harness.paxos.strategies.script import inject
from nemesis.plan import MILLISECOND, Plan, Timing, Workload
from paxos_impl.parts import CORRECT
from paxos_impl.proposing.followers import Followers

TIMEOUT_NS = 100 * MILLISECOND


class _NeverStepsDown(Followers):
    def hears_quorum(self):
        return True


@pytest.mark.parametrize(("loss", "deaf_timeouts", "is_reported"), [(0.01, 5, True), (0.2, 5, False), (0.2, 12, True)])
def test_only_noticeable_losses_excuse_a_short_deafness(loss, deaf_timeouts, is_reported):
    deaf_ns = deaf_timeouts * TIMEOUT_NS
    plan = Plan(
        duration_ns=3 * TIMEOUT_NS + deaf_ns,
        settle_ns=2 * TIMEOUT_NS,
        timing=Timing(adaptive=True),
        workload=Workload(clients=1, rate=10),
        faults=(
            inject("drop", "all", TIMEOUT_NS, 2 * TIMEOUT_NS, probability=loss),
            inject("partition", "leader", 3 * TIMEOUT_NS, deaf_ns, shape="one_way", direction="deaf"),
        ),
    )
    run = simulate(plan, parts=dataclasses.replace(CORRECT, followers=_NeverStepsDown))
    assert ("leader/deaf" in {violation.rule for violation in run.violations}) == is_reported
