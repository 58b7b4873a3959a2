"""Adding, removing and replacing members: first the decrees alone, then in a cluster that is driven by hand."""

from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from harness.paxos.oracles.electorate import Electorate
from nemesis.plan import Cluster
from paxos_impl.extensions.members import Change, Members
from paxos_impl.extensions.operator import ChangeRequest, Operator
from paxos_impl.messages import ChangeMembers, Command, MembersReply, PreVote, PreVoteReply

HEARTBEAT_NS, ELECTION_NS = 20_000_000, 100_000_000


def test_member_replacement_takes_effect_one_window_of_slots_later() -> None:
    members = Members((0, 1, 2), window=4)
    decree = Change(add=3, since=0, remove=2, of=0).decree(client=7, seq=1)
    assert (decree.key, Change.read(decree)) == ("+3 -2", Change(3, 0, 2, 0))
    assert members.apply_decree(10, decree)
    assert (set(members.at(13)), set(members.at(14))) == ({0, 1, 2}, {0, 1, 3})
    assert not members.apply_decree(20, decree), "a second copy names members that are over"
    early = Change(add=4, since=0, remove=-1, of=14).decree(7, 2)
    assert not members.apply_decree(13, early), "the last change is not in force"
    assert members.apply_decree(14, early)


def test_last_member_cannot_be_removed() -> None:
    members = Members((0,), window=1)
    assert not members.apply_decree(1, Change(-1, 0, 0, 0).decree(7, 1))


NODES = st.integers(-1, 5)
CHANGES = st.tuples(st.integers(1, 6), NODES, NODES, st.booleans(), st.integers(0, 3))
"""(slots since the last decree, who comes, who goes, whether it names the latest members, incarnation)"""


@settings(max_examples=200, deadline=None, derandomize=True)
@given(st.integers(1, 6), st.lists(st.one_of(CHANGES, st.tuples(st.integers(1, 6), st.integers(0, 5))), max_size=12))
def test_agents_and_oracles_derive_the_same_members(window: int, decrees: list[tuple[Any, ...]]) -> None:
    """Agents and oracles implement the same rules separately. The kept history also stays small."""
    members, electorate = Members((0, 1, 2), window), Electorate(frozenset((0, 1, 2)), 2, window)
    slot = 0
    for number, (later, node, *rest) in enumerate(decrees, 1):
        slot += later
        if rest:
            remove, current, since = rest
            decree = Change(node, since, remove, members.last_change - (not current)).decree(7, number)
        else:
            decree = Command(0, number, 0, "member", str(node), str(number))
        changed = members.apply_decree(slot, decree)
        assert changed == electorate.apply_decree(slot, decree)
        assert members.last_change == electorate.last_change
        assert dict(members.latest) == electorate.since
        for at in range(slot + 1, slot + 2 * window + 2):
            assert sorted(members.at(at)) == electorate.at(at).agents
        assert not changed or len([first for first, _ in members.terms if first <= slot]) <= 1


def ask(cluster: Any, leader: int, client: int, add: int = -1, remove: int = -1) -> MembersReply:
    """Repeat an operator's request until the change is in force, or for half a second. Then let the other nodes learn it."""
    operator = Operator(client, [leader], retry_ns=ELECTION_NS, pause_ns=HEARTBEAT_NS)
    change = ChangeRequest(add, remove)
    operator.request(change, cluster.now_ns)
    answers: list[MembersReply] = []
    for _ in range(25):
        for target, message in operator.outbox:
            cluster.inject((client >> 32, 0, target, message))
        operator.outbox.clear()
        cluster.quiet()
        while cluster.operator_replies:
            answers.append(cluster.operator_replies.pop(0))
            operator.on_reply(leader, answers[-1], cluster.now_ns)
        cluster.pass_time(HEARTBEAT_NS)
        if change.ended:
            cluster.pass_time(2 * HEARTBEAT_NS)
            break
        operator.on_time(cluster.now_ns)
    return answers[-1]


@pytest.fixture
def grown(hand_cluster: Any) -> Any:
    """Replica 0 leads 1 and 2; 3 and 4 are not members."""
    cluster = hand_cluster(Cluster(nodes=3, spares=2), founded=True, by_decree=True, window=4)
    cluster.start()
    cluster.elect(0)
    cluster.pass_time(ELECTION_NS)
    return cluster


def members_of(cluster: Any, agent: int) -> set[int]:
    return set(cluster.agent(agent).members().latest)


def test_a_dead_member_is_replaced_by_an_empty_one(grown: Any, client: int) -> None:
    grown.kill(2)
    assert ask(grown, 0, client, add=3, remove=2).status == "ok"
    assert all(members_of(grown, agent) == {0, 1, 3} for agent in (0, 1, 3, 4))
    grown.kill(1)
    session = grown.open(0, client + 1)
    grown.request(0, Command(client + 1, 1, session, "write", "k", "v"))
    grown.quiet()
    assert grown.replies[-1].status == "ok", "replicas 0 and 3 are a quorum of the new members"
    assert grown.violations == []


def test_unreachable_node_is_not_added(grown: Any, client: int) -> None:
    grown.kill(3)
    grown.pass_time(2 * ELECTION_NS)
    answer = ask(grown, 0, client, add=3)
    assert (answer.status, answer.why) == ("busy", "r3 has not caught up")
    assert members_of(grown, 0) == {0, 1, 2}


def test_removal_that_costs_the_quorum_is_refused(grown: Any, client: int) -> None:
    grown.kill(2)
    grown.pass_time(2 * ELECTION_NS)
    assert ask(grown, 0, client, remove=1).why == "too few of the new members are there"
    assert ask(grown, 0, client, remove=2).status == "ok"


@pytest.mark.parametrize(("add", "remove"), [(-1, -1), (3, 3), (9, -1), (-1, -2)])
def test_invalid_change_is_refused(grown: Any, client: int, add: int, remove: int) -> None:
    assert ask(grown, 0, client, add, remove).status == "malformed"


def test_removed_leader_steps_down_and_does_not_campaign(grown: Any, client: int) -> None:
    ask(grown, 0, client, remove=0)
    assert grown.agent(0).proposer.leadership.state == "following"
    assert grown.agent(1).learner.chosen.learned == grown.agent(0).learner.chosen.learned, (
        "it told them what was chosen last"
    )
    grown.fire(0, "election")
    assert not grown.under_way(kind=PreVote, source=0)
    assert "leading" in {grown.agent(agent).proposer.leadership.state for agent in (1, 2)}
    assert grown.violations == []


def test_node_unaware_of_its_removal_is_refused_a_pre_vote(grown: Any, client: int) -> None:
    grown.cut = {(one, 2) for one in (0, 1, 3, 4)} | {(2, one) for one in (0, 1, 3, 4)}
    assert ask(grown, 0, client, remove=2).status == "ok"
    grown.kill(0)
    grown.cut = set()
    grown.now_ns += 3 * ELECTION_NS
    grown.fire(2, "election")
    grown.deliver(kind=PreVote, source=2, target=1)
    (reply,) = grown.under_way(kind=PreVoteReply, source=1, target=2)
    assert not reply.message.granted


def test_members_survive_a_restart(grown: Any, client: int) -> None:
    assert ask(grown, 0, client, add=3, remove=2).status == "ok"
    grown.power_cut(0, 1, 2, 3, 4)
    grown.start()
    assert members_of(grown, 0) == {0, 1, 3}
    grown.elect(0)
    grown.pass_time(3 * HEARTBEAT_NS)
    assert all(members_of(grown, agent) == {0, 1, 3} for agent in range(5))
    assert grown.violations == []


def test_a_late_copy_of_a_request_changes_nothing(grown: Any, client: int) -> None:
    late = ChangeMembers(client, 1, add=3, of=0)
    assert ask(grown, 0, client, add=3).status == "ok"
    assert ask(grown, 0, client + 1, remove=3).status == "ok"
    grown.inject((client >> 32, 0, 0, late))
    grown.quiet()
    assert members_of(grown, 0) == {0, 1, 2}


def test_operator_retries_the_next_server_and_follows_redirects() -> None:
    operator = Operator(7, [0, 1, 2], retry_ns=10, pause_ns=2)
    operator.request(ChangeRequest(add=3), now_ns=0)
    operator.on_time(10)
    assert [target for target, _ in operator.outbox] == [0, 1]
    operator.on_reply(1, MembersReply(7, 1, "not_leader", leader=2), 11)
    operator.on_time(13)
    operator.on_reply(2, MembersReply(7, 1, "busy", of=5), 14)
    operator.on_time(14)
    assert [(target, message.of) for target, message in operator.outbox[2:]] == [(2, -1), (2, 5)]
    operator.on_reply(2, MembersReply(7, 1, "ok", of=9), 15)
    assert (operator.deadline_ns, len(operator.pending)) == (None, 0)


def apart(some: tuple[int, ...], others: tuple[int, ...]) -> set[tuple[int, int]]:
    return {link for one in some for other in others for link in ((one, other), (other, one))}


@pytest.mark.parametrize("rejoins", [False, True])
def test_wiped_node_does_not_confirm_reads_for_a_deposed_leader(hand_cluster: Any, client: int, rejoins: bool) -> None:
    """With an empty disk, the node knows only the founders and believes that it is not a member. It has lost its promise
    too."""
    cluster = hand_cluster(Cluster(nodes=3, spares=1), founded=True, by_decree=True, window=4, reads="index")
    cluster.start()
    cluster.elect(0)
    assert ask(cluster, 0, client, add=3, remove=2).status == "ok"
    session = cluster.open(0, client + 1)
    stopped, cluster.nodes[0] = cluster.nodes[0], None
    cluster.elect(1)
    cluster.request(1, Command(client + 1, 1, session, "write", "k", "new"))
    assert ask(cluster, 1, client + 2, add=2, remove=0).status == "ok"
    cluster.lose_disk(3)
    cluster.start(3)
    if rejoins:
        cluster.pass_time(4 * ELECTION_NS)
    assert bool(cluster.node(3).context.forgot) != rejoins
    cluster.nodes[0], cluster.cut = stopped, apart((0, 3), (1, 2))
    cluster.replies.clear()
    cluster.request(0, Command(client + 1, 2, session, "read", "k"))
    cluster.quiet()
    assert [reply for reply in cluster.replies if reply.status == "ok"] == []


@pytest.mark.parametrize("restarts", [False, True])
def test_sole_member_is_replaced_even_if_its_successor_misses_the_decree(
    hand_cluster: Any, client: int, restarts: bool
) -> None:
    """After a restart the old member knows the decree, but not that its own last slots are chosen."""
    cluster = hand_cluster(Cluster(nodes=1, spares=1), founded=True, by_decree=True, window=4)
    cluster.start()
    cluster.elect(0)
    cluster.inject((client >> 32, 0, 0, ChangeMembers(client, 1, add=1, remove=0)))
    cluster.pass_time(ELECTION_NS)
    cluster.cut = apart((0,), (1,))
    cluster.inject((client >> 32, 0, 0, ChangeMembers(client, 1, add=1, remove=0, of=0)))
    cluster.quiet()
    assert (members_of(cluster, 0), members_of(cluster, 1)) == ({1}, {0})
    if restarts:
        cluster.kill(0)
        cluster.start(0)
    cluster.cut = set()
    cluster.pass_time(10 * ELECTION_NS)
    assert cluster.agent(1).proposer.leadership.state == "leading"
    assert cluster.violations == []


def test_a_read_that_waits_through_a_change_is_confirmed_by_the_new_members(hand_cluster: Any, client: int) -> None:
    """Otherwise the read would wait forever, and block all later reads."""
    cluster = hand_cluster(Cluster(nodes=2, spares=1), founded=True, by_decree=True, window=1, reads="index")
    cluster.start()
    cluster.elect(0)
    cluster.inject((client >> 32, 0, 0, ChangeMembers(client, 1, remove=1, of=0)))
    cluster.deliver(target=1)
    cluster.kill(1)
    cluster.request(0, Command(client + 1, 1, 1, "read", "k"))
    assert cluster.replies == []
    cluster.quiet()
    assert [reply.status for reply in cluster.replies] == ["ok"]


def serves(cluster: Any, client: int) -> bool:
    """Whether a leader takes a write a second from now."""
    cluster.pass_time(10 * ELECTION_NS)
    leaders = [
        agent for agent, node in enumerate(cluster.nodes) if node and node.agent.proposer.leadership.state == "leading"
    ]
    if not leaders:
        return False
    cluster.request(leaders[0], Command(client, 1, cluster.open(leaders[0], client), "write", "k", "v"))
    cluster.quiet()
    return cluster.replies[-1].status == "ok"


@pytest.mark.parametrize("waited_ns", [0, 3 * ELECTION_NS])
def test_wiped_spare_is_not_added_if_the_quorum_would_need_its_vote_immediately(
    grown: Any, client: int, waited_ns: int
) -> None:
    grown.kill(2)
    grown.pass_time(2 * ELECTION_NS)
    grown.lose_disk(3)
    grown.start(3)
    grown.pass_time(waited_ns)
    grown.inject((client >> 32, 0, 0, ChangeMembers(client, 1, add=3, of=0)))
    assert "r3 has lost its memory" in ask(grown, 0, client, add=3).why
    assert serves(grown, client + 1)
    assert ask(grown, 0, client + 2, add=3, remove=2).status == "ok"


def test_new_members_of_an_idle_cluster_restart_without_the_old_ones(grown: Any, client: int) -> None:
    assert ask(grown, 0, client, add=3, remove=2).status == "ok"
    grown.kill(0, 1, 2, 3, 4)
    grown.start(1, 3)
    assert serves(grown, client + 1)
    assert grown.violations == []


def test_leader_with_a_discarded_state_refuses_membership_requests(grown: Any, client: int) -> None:
    assert ask(grown, 0, client, add=3).status == "ok"
    grown.agent(0).learner.checksums.on_damaged(1, [1, 2])
    assert grown.agent(0).proposer.changes.change_members(ChangeMembers(client, 2, remove=3))[0] == "not_leader"


def test_opposite_requests_of_two_operators_are_served_in_turn(grown: Any, client: int) -> None:
    grown.inject((client >> 32, 0, 0, ChangeMembers(client, 1, remove=2, of=0)))
    waiting = {client: {"remove": 2}, client + 1: {"add": 2}}
    for _ in range(12):
        for operator, change in sorted(waiting.items(), reverse=True):
            grown.quiet()
            grown.inject(
                (client >> 32, 0, 0, ChangeMembers(operator, 1, of=grown.agent(0).members().last_change, **change))
            )
            grown.quiet()
            if grown.operator_replies[-1].status == "ok":
                del waiting[operator]
        grown.pass_time(HEARTBEAT_NS)
    assert not waiting
    assert members_of(grown, 0) == {0, 1, 2}
