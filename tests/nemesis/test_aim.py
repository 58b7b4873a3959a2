"""The scheduler records whether it knew the leader when it chose a fault's targets."""

import pytest

from nemesis.chained_scheduler import ChainedScheduler
from nemesis.faults import Fault
from nemesis.plan import Cluster, Plan
from tests.nemesis.test_scheduler import ToyWorld

BY_ROLE = [
    *(Fault("kill", target, at_ns=0) for target in ("leader", "leaders", "others", "others:r0")),
    *(Fault("kill", f"agent:{alias}", at_ns=0, from_ns=0) for alias in ("@leader", "@follower1", "@followers")),
    Fault("drop", "all", at_ns=0, from_ns=0, params={"peer": "@leader"}),
    Fault("partition", "leader", at_ns=0),
]


def evidence_of(fault, leader, nodes=3):
    plan = Plan(cluster=Cluster(nodes=nodes), faults=(fault,))
    backend = ToyWorld(plan.cluster)
    backend.lead = leader
    recorded = []
    ChainedScheduler(plan, backend, lambda *row: recorded.append(row[-1])).advance(0)
    return recorded[0]


@pytest.mark.parametrize("fault", BY_ROLE)
def test_fault_aimed_by_role_misses_only_without_a_leader(fault):
    assert "missed" in evidence_of(fault, leader=None)
    known = evidence_of(fault, leader=2)
    assert known["leader"] == "r2"
    assert "missed" not in known


@pytest.mark.parametrize(("target", "nodes"), [("one", 3), ("agent:r1", 3), ("leader", 1)])
def test_other_faults_need_no_leader(target, nodes):
    assert "missed" not in evidence_of(Fault("kill", target, at_ns=0, from_ns=0), leader=None, nodes=nodes)
