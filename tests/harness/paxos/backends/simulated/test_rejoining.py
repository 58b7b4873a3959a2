"""A replica that lost its disk gets time to be readmitted, however short the plan's time to settle is."""

import pytest

from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, Cluster, Plan, Workload
from paxos_impl.replica import Replica
from tests.regressions.violations import violations_of

RULE = "liveness/not-rejoined"
DURATION_MS = 500


def rules_broken(before_end_ms, target="follower"):
    wipe = Fault("wipe", target, at_ns=(DURATION_MS - before_end_ms) * MILLISECOND, duration_ns=20 * MILLISECOND)
    plan = Plan(
        seed=before_end_ms,
        duration_ns=DURATION_MS * MILLISECOND,
        settle_ns=0,
        final_power_cut=False,
        cluster=Cluster(nodes=3, spares=1),
        workload=Workload(clients=1, rate=20.0),
        faults=(wipe,),
    )
    return {violation.rule for violation in violations_of(plan)}


@pytest.mark.slow
@pytest.mark.parametrize("target", ["leader", "follower"])
def test_replica_that_is_wiped_just_before_the_end_is_not_blamed(target):
    for before_end_ms in range(1, 120, 17):
        assert RULE not in rules_broken(before_end_ms, target)


def test_replica_that_never_asks_to_rejoin_is_reported(monkeypatch):
    monkeypatch.setattr(Replica, "rejoin", lambda self: None)
    assert RULE in rules_broken(30)
