"""When a follower replaces a slow leader, and which followers a leader reports its pace to."""

from random import Random

import pytest

from nemesis.plan import MILLISECOND
from paxos_impl.messages import Pace, ProbeReply
from paxos_impl.timing.pace_reports import EAGER_TIMEOUTS, REPLY_TIMEOUTS, PaceReports
from paxos_impl.timing.round_trips import RoundTrips
from paxos_impl.timing.takeover import TOLERATED_TIMEOUTS, Takeover
from tests.paxos_impl.test_adaptive_elections import SLOW, TIMEOUT_NS, Run, fault
from tests.paxos_impl.test_parts import NODES, make_context, voting_parts


class FastFollower:
    def __init__(self):
        self.context = context = make_context(adaptive=True)
        self.leadership, _, _, quorums = voting_parts(context)
        self.round_trips = RoundTrips(context, quorums)
        self.round_trips.delays = context.timing.delays
        self.took_over = []
        self.takeover = Takeover(context, self.leadership, self.round_trips, lambda: self.took_over.append(True))
        self.beat = 0

    def follow_slow_leader(self, ballot, heartbeats):
        config = self.context.config
        self.leadership.leader_ballot = ballot
        for _ in range(heartbeats):
            self.beat += 1
            self.context.now_ns += config.heartbeat_ns
            self.takeover.on_pace(ballot[1], Pace(ballot, self.beat, 0, config.election_timeout_ns, 0))
            for node in NODES:
                self.round_trips.on_probe_reply(node, ProbeReply(self.round_trips.probes))


def test_slowness_of_one_leader_does_not_count_against_the_next():
    follower = FastFollower()
    follower.follow_slow_leader((1, 1), heartbeats=5)
    follower.follow_slow_leader((2, 2), heartbeats=5)
    assert not follower.took_over
    follower.follow_slow_leader((2, 2), heartbeats=1)
    assert follower.took_over


def reports_in(reports, timeouts, pace_ns, reply_ns=None):
    """The number of reports to node 1, in a cluster whose best pace is a millisecond."""
    context = reports.context
    count = 0
    for _ in range(timeouts * reports.beats_per_timeout):
        context.now_ns += context.config.heartbeat_ns
        if 1 in reports.recipients(pace_ns):
            count += 1
            if reply_ns is not None:
                reports.note_reply(1, reply_ns, best_ns=MILLISECOND)
    return count


def test_follower_that_is_as_slow_as_the_leader_is_asked_less_and_less_often_but_for_ever():
    reports = PaceReports(make_context(adaptive=True))
    assert 3 <= reports_in(reports, REPLY_TIMEOUTS, TIMEOUT_NS, reply_ns=TIMEOUT_NS) <= 6
    assert reports_in(reports, 5 * REPLY_TIMEOUTS, TIMEOUT_NS, reply_ns=TIMEOUT_NS) == 5


def test_silent_follower_gets_one_report_for_each_election_timeout():
    reports = PaceReports(make_context(adaptive=True))
    reports_in(reports, EAGER_TIMEOUTS, TIMEOUT_NS)
    assert reports_in(reports, 10, TIMEOUT_NS) == 10


@pytest.mark.slow
@pytest.mark.parametrize("seed", [*range(3), *(pytest.param(seed, marks=pytest.mark.nightly) for seed in range(3, 40))])
def test_slow_leader_is_replaced_whatever_came_before(seed):
    random = Random(seed)
    faults = []
    after = 0
    for _ in range(random.randint(1, 3)):
        kind, params = SLOW[random.choice(list(SLOW))]
        timeouts = random.randint(2, 6)
        faults.append(fault(kind, random.choice(["leader", "leader", "all", "others"]), timeouts, after, **params))
        after += timeouts + random.randint(0, 1)
    kind, params = SLOW[random.choice(["links", "slightly slow links", "syncs", "pauses"])]
    latest = after + TOLERATED_TIMEOUTS + 10
    workload = {"rate": 20, "settle_rate": 0.5, "clients": 4, "mix": {"write": 1}}
    run = Run(*faults, fault(kind, "leader", after=after, **params), timeouts=latest + 20, seed=seed, workload=workload)
    assert run.is_normal_after(latest)


@pytest.mark.parametrize(("timeouts", "tolerated_ns"), [(3, TIMEOUT_NS), (30, 0)])
def test_leader_that_is_elected_soon_after_a_slow_one_may_be_as_slow(timeouts, tolerated_ns):
    follower = FastFollower()
    follower.follow_slow_leader((1, 1), heartbeats=3)
    follower.context.now_ns += timeouts * TIMEOUT_NS
    follower.takeover.on_leading()
    assert follower.takeover.tolerated_ns == tolerated_ns
