"""When a follower replaces a slow leader, and which followers a leader reports its pace to."""

from paxos_impl.messages import Pace, ProbeReply
from paxos_impl.proposing.round_trips import RoundTrips
from paxos_impl.proposing.takeover import Takeover
from tests.paxos_impl.test_parts import NODES, make_context, voting_parts


class FastFollower:
    def __init__(self):
        self.context = context = make_context(adaptive=True)
        self.leadership, _, _, quorums = voting_parts(context)
        self.round_trips = RoundTrips(context, quorums)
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
