"""The causes of the built-in Paxos's outages, in simulated runs with one fault."""

import pytest
from msgspec.structs import replace

from harness.checkers.case import Case
from harness.checkers.recorded.availability import service_level_of
from harness.paxos.backends.simulated.simulation import simulate
from harness.record.rows import AgentEvent, RecordedRun
from harness.record.store import write_rows
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, SECOND, Cluster, Plan, Timing, Workload

AT_NS = SECOND
TIMING = Timing(
    heartbeat_ns=50 * MILLISECOND,
    election_timeout_ns=300 * MILLISECOND,
    retransmit_ns=100 * MILLISECOND,
    client_retry_ns=200 * MILLISECOND,
    operation_timeout_ns=2 * SECOND,
)


class Recorded:
    def __init__(self, directory, kind, target, deployment="collapsed", **params):
        self.directory = directory
        self.plan = Plan(
            cluster=Cluster(deployment),
            timing=replace(TIMING, adaptive=False),
            duration_ns=3 * SECOND,
            settle_ns=SECOND // 10,
            final_power_cut=False,
            workload=Workload(clients=2, rate=50, mix={"write": 1.0}),
            faults=(Fault(kind, target, at_ns=AT_NS, duration_ns=SECOND, params=params),),
        )
        self.recording = simulate(self.plan, record=True, oracles=False).recording

    def first_after_fault(self, matches):
        rows = (row for rows in self.recording.events.values() for row in rows if row.time_ns > AT_NS)
        return min(filter(matches, rows), key=lambda row: row.time_ns)

    def phases(self):
        """Those of the first outage that the fault caused."""
        write_rows(self.directory, self.recording.history, self.recording.faults, self.recording.events)
        level = service_level_of(Case(RecordedRun(self.directory), self.plan))
        return level.phases(next(outage for outage in level.overall.outages if outage[1] > AT_NS))

    def causes(self):
        return [phase.cause for phase in self.phases()]


@pytest.mark.slow
@pytest.mark.parametrize("deployment", ["collapsed", "classic"])
def test_noticing_ends_with_the_pre_vote_and_electing_with_the_new_leader(tmp_path, deployment):
    run = Recorded(tmp_path, "kill", "leader", deployment)
    pre_vote = run.first_after_fault(lambda row: row.kind == "message" and row.extra["name"] == "PreVote")
    elected = run.first_after_fault(lambda row: row.kind == "leader")
    noticing, electing, *rest = run.phases()
    assert (noticing.cause, noticing.end_ns) == ("noticing", pre_vote.extra["sent_ns"])
    assert electing.cause == "electing"
    assert elected.time_ns <= electing.end_ns < elected.time_ns + 20 * MILLISECOND
    assert {phase.cause for phase in rest} <= {"catching_up", "finding_leader"}


def test_restart_of_all_nodes_follows_the_time_without_a_majority(tmp_path):
    assert Recorded(tmp_path, "kill", "all").causes()[:4] == ["no_majority", "catching_up", "noticing", "electing"]


def test_delay_that_deposes_nobody_is_a_slow_leader(tmp_path):
    assert Recorded(tmp_path, "delay", "all", delay_ns=70 * MILLISECOND, jitter_ns=0).causes() == ["slow_leader"]


def test_slow_commits_without_a_recorded_fault_are_unknown(tmp_path):
    run = Recorded(tmp_path, "delay", "all", delay_ns=70 * MILLISECOND, jitter_ns=0)
    run.recording.faults.clear()
    assert run.causes() == ["unknown"]


def test_stalled_disk_of_the_leader_is_the_hosts(tmp_path):
    run = Recorded(tmp_path, "delay", "all", delay_ns=70 * MILLISECOND, jitter_ns=0)
    run.recording.faults.clear()
    [leader] = [rows for rows in run.recording.events.values() if any(row.kind == "leader" for row in rows)]
    leader.append(AgentEvent(3 * SECOND, "disk_stall", extra=2 * SECOND + SECOND // 10))
    assert run.causes() == ["host"]


def test_causes_are_unknown_after_a_trace_was_cut(tmp_path):
    run = Recorded(tmp_path, "kill", "leader")
    rows = run.recording.events["r0", 1]
    rows[:] = [*(row for row in rows if row.time_ns < AT_NS // 2), AgentEvent(AT_NS // 2, "bounded", extra=1)]
    assert run.causes() == ["unknown"]
