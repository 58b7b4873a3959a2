"""A node that lost its disk rejoins as a new member, and its earlier promises do not count."""

from dataclasses import replace
from typing import Any

from nemesis.plan import Cluster
from paxos_impl.acceptor import Acceptor
from paxos_impl.extensions.members import Members
from paxos_impl.messages import AnyMessage, Command, Prepare, Promise, SnapshotPage
from paxos_impl.parts import CORRECT

HEARTBEAT_NS, ELECTION_NS = 20_000_000, 100_000_000


def test_readmission_decree_takes_effect_one_window_of_slots_later() -> None:
    members = Members((0, 1, 2), window=4)
    assert members.admit(10, 1, 7)
    assert members.at(13) == {0: 0, 1: 0, 2: 0}
    assert members.at(14) == {0: 0, 1: 7, 2: 0}
    assert members.since(12) == [{0: 0, 1: 0, 2: 0}, {0: 0, 1: 7, 2: 0}]
    assert members.since(14) == [{0: 0, 1: 7, 2: 0}]
    assert not members.admit(11, 1, 7), "it is that member already"
    assert not members.admit(11, 1, 6), "a later self is"
    assert not members.admit(11, 5, 8), "it never was one"


def test_ended_memberships_are_dropped() -> None:
    members = Members((0, 1, 2), window=2)
    for slot in range(10, 100, 10):
        members.admit(slot, 1, slot)
    assert [first for first, _ in members.terms] == [82, 92]


def test_a_replica_that_lost_its_disk_votes_again_after_a_decree(hand_cluster: Any, client: int) -> None:
    cluster = hand_cluster(founded=True, by_decree=True, window=4)
    cluster.start()
    cluster.elect(0)
    session = cluster.open(0, client)
    cluster.request(0, Command(client, 1, session, "write", "k", "v"))
    cluster.quiet()
    cluster.lose_disk(1)
    cluster.start(1)
    cluster.pass_time(3 * ELECTION_NS)
    (rejoined,) = [slot for agent, kind, _, slot, _, _ in cluster.trace if kind == "rejoined"]
    cluster.kill(2)
    cluster.request(0, Command(client, 2, session, "write", "k", "w"))
    cluster.quiet()
    assert cluster.replies[-1].status == "ok", "it is one half of the quorum now"
    voted = [slot for agent, kind, _, slot, _, _ in cluster.trace[-30:] if (agent, kind) == (1, "accepted")]
    assert voted and min(voted) >= rejoined
    cluster.power_cut(0, 1)
    cluster.start(0, 1)
    assert cluster.node(1).context.forgot == "", "it remembers what it did as the new member"
    cluster.elect(1)
    assert cluster.violations == []


def test_readmitted_node_does_not_report_slots_before_its_readmission_as_free(hand_cluster: Any, client: int) -> None:
    """It has no votes there, and a snapshot from a peer takes the chosen values away before the log is cut."""
    cluster = hand_cluster(founded=True, by_decree=True, window=4)
    cluster.start()
    cluster.elect(0)
    cluster.open(0, client)
    cluster.lose_disk(1)
    cluster.start(1)
    cluster.pass_time(3 * ELECTION_NS)
    cluster.cut = {(0, 1)}
    cluster.open(0, client + 1)
    leader = cluster.agent(0).learner
    cluster.inject((2, 1, 1, SnapshotPage(leader.applier.applied, 0, 1, leader.applier.snapshot_content())), sync=False)
    cluster.inject((2, 1, 1, Prepare((5000, 2), 1)))
    (promise,) = [packet.message for packet in cluster.under_way(kind=Promise)]
    assert promise.floor >= cluster.node(1).context.votes_from - 1 > 0


class VotesAgain(Acceptor):
    """The rule of Paxos Made Live for a single slot: the node votes again once it has observed one complete round."""

    seen = 0

    def may_answer(self, message: AnyMessage) -> bool:
        return self.local.progress()[0] > self.seen > 0


def paused_candidate(hand_cluster: Any, client: int, **settings: Any) -> Any:
    """Replica 0 has the promise of replica 1 and stops. Replica 1 loses its disk; others choose values. Then the candidate gets
    one more promise, of a replica that did not vote for the last value, and goes on."""
    cluster = hand_cluster(Cluster(nodes=5), founded=True, window=1, **settings)
    cluster.start()
    cluster.elect(3)
    session = cluster.open(3, client)
    cluster.pass_time(HEARTBEAT_NS)
    # The candidate has its pre-votes and asks for promises. Only replica 1 and the candidate get the Prepare now.
    cluster.agent(0).proposer.begin_phase_1()
    cluster.sync(0)
    (late,) = cluster.under_way(kind=Prepare, target=2)
    cluster.deliver(kind=Prepare, target=1)
    cluster.deliver(source=1, target=0)
    cluster.wire.clear()
    cluster.cut = {(0, one) for one in range(1, 5)} | {(one, 0) for one in range(1, 5)}
    cluster.lose_disk(1)
    cluster.start(1)
    awake = (1, 2, 3, 4)
    cluster.pass_time(3 * ELECTION_NS, agents=awake)
    for seq, value in enumerate(("learned", "observed from beginning to end"), 1):
        cluster.agent(1).acceptor.seen = cluster.agent(1).learner.applier.applied
        cluster.request(3, Command(client, seq, session, "write", "k", value))
        cluster.quiet()
        cluster.pass_time(4 * HEARTBEAT_NS, agents=awake)
    # Replica 2 hears nothing of the next value.
    cluster.cut |= {(3, 2), (4, 2), (1, 2)}
    cluster.request(3, Command(client, 3, session, "write", "k", "chosen"))
    cluster.quiet()
    assert cluster.agent(3).learner.machine.store.data["k"] == "chosen"
    # The candidate continues. It reaches replicas 1 and 2.
    cluster.cut = {(one, other) for one in (3, 4) for other in (0, 1, 2)}
    cluster.cut |= {(other, one) for one, other in cluster.cut}
    cluster.inject(late)
    cluster.quiet()
    cluster.request(0, Command(client + 1, 0, 0, "open", ""))
    cluster.quiet()
    return cluster


def test_paused_candidate_cannot_use_a_promise_from_before_a_disk_loss(hand_cluster: Any, client: int) -> None:
    cluster = paused_candidate(hand_cluster, client, by_decree=True)
    voted = [slot for agent, kind, _, slot, _, _ in cluster.trace if (agent, kind) == (1, "accepted")]
    (rejoined,) = [slot for _, kind, _, slot, _, _ in cluster.trace if kind == "rejoined"]
    assert max(voted) >= rejoined, "it voted for what was chosen, without knowing of its old promise"
    assert cluster.violations == []


def test_voting_again_after_disk_loss_without_a_decree_lets_two_values_be_chosen(
    hand_cluster: Any, client: int
) -> None:
    """The candidate still has the old promise, so it takes the slot for free and gets the vote of the same replica."""
    parts = replace(CORRECT, acceptor=VotesAgain)
    cluster = paused_candidate(hand_cluster, client, parts=parts)
    assert "decision/two-values" in {violation.rule for violation in cluster.violations}
