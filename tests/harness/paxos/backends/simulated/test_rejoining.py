"""A replica that lost its disk must vote again if it can. It gets time for that, however short ``settle_ns`` is."""

import pytest
from msgspec.structs import replace

from harness.paxos.backends.simulated.simulation import simulate
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, Cluster, Plan, Workload
from paxos_impl.proposer import Proposer
from paxos_impl.replica import Replica
from tests.regressions.old_bugs import plan_of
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


def after_two_lost_disks(*more_faults, second_wipe_ms=800, operations=0):
    """Of three replicas, one is wiped, and is deaf when it is readmitted at about 0.45 s. Then the leader is wiped."""
    plan = plan_of("a-readmitted-replica-hears-no-leader")
    first_wipe, deafness, second_wipe = plan.faults
    second_wipe = replace(second_wipe, at_ns=second_wipe_ms * MILLISECOND)
    workload = replace(plan.workload, operations=operations)
    return simulate(replace(plan, workload=workload, faults=(first_wipe, deafness, second_wipe, *more_faults)))


def test_replica_that_is_readmitted_already_restores_the_quorum():
    run = after_two_lost_disks()
    assert (run.violations, run.doubt) == ([], "")


def test_lost_quorum_does_not_excuse_a_replica_that_is_readmitted_already(monkeypatch):
    monkeypatch.setattr(Replica, "ask_for_missing_values", lambda self: None)
    run = after_two_lost_disks(operations=1)  # so that the log ends just before the new member's first slot
    assert [violation.rule for violation in run.violations] == [RULE]


def assert_excused(run):
    assert run.violations == []
    assert "fewer than a quorum" in run.doubt


def test_lost_quorum_excuses_a_replica_that_is_not_readmitted_yet():
    assert_excused(after_two_lost_disks(second_wipe_ms=400))


def test_lost_quorum_excuses_a_replica_whose_readmission_is_not_in_force(monkeypatch):
    monkeypatch.setattr(Proposer, "fill_to_new_members", lambda self: None)
    assert_excused(after_two_lost_disks())


def test_readmission_does_not_cover_a_later_loss_of_the_disk():
    wipe_again = Fault("wipe", "it", trigger="first memory_lost", after_ns=500 * MILLISECOND, duration_ns=MILLISECOND)
    assert_excused(after_two_lost_disks(wipe_again))
