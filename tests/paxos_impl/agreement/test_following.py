"""Which messages of a leader or a candidate keep a follower from electing another one."""

import pytest

from paxos_impl.messages import NO_NODE, Accept, Heartbeat, Nack, Prepare, Promise
from tests.paxos_impl.agreement.one_node import OneNode, of_type, value

ACCEPT = Accept((2, 0), 1, value(1), 0)
HEARTBEAT = Heartbeat((2, 0), 1, 0, 0)


@pytest.mark.parametrize("adaptive", [False, True])
@pytest.mark.parametrize("message", [ACCEPT, HEARTBEAT])
def test_copy_of_a_message_is_no_sign_of_life_with_adaptive_timeouts(message, adaptive):
    follower = OneNode("replica", adaptive=adaptive)
    for follower.now_ns in (10, 20):
        follower.ask(0, message)
    assert follower.proposer.leadership.leader == 0
    assert follower.acceptor.leader_heard_ns == (10 if adaptive else 20)
    deadline_ns = follower.node.timers["election"]
    follower.now_ns = 30
    follower.ask(0, message)
    assert (follower.node.timers["election"] == deadline_ns) == adaptive


def test_follower_does_not_follow_a_leader_that_it_refuses():
    follower = OneNode("replica")
    follower.now_ns = 10
    follower.ask(1, Prepare((3, 1), 1))
    follower.ask(0, ACCEPT)
    assert follower.proposer.leadership.leader == NO_NODE
    assert follower.agent.promised_other_node()


@pytest.mark.parametrize("message", [ACCEPT, HEARTBEAT])
def test_node_that_abstains_still_hears_the_leader(message):
    follower = OneNode("replica")
    follower.node.context.forgot = "its disk is empty"
    follower.now_ns = 10
    assert follower.ask(0, message) == []
    assert follower.acceptor.leader_heard_ns == 10


@pytest.mark.parametrize("restarts", [False, True])
def test_lease_blocks_new_promises_until_it_ends(restarts):
    follower = OneNode("replica", reads="lease")
    follower.now_ns = follower.config.election_timeout_ns
    follower.ask(0, ACCEPT)
    follower.ask(0, HEARTBEAT)
    if restarts:
        follower.cut_power_and_restart()
    follower.now_ns += follower.config.election_timeout_ns - 1
    assert follower.ask(1, Prepare((3, 1), 1)) == []
    assert of_type(Nack, follower.ask(1, Prepare((1, 1), 1)))
    follower.now_ns += 1
    assert of_type(Promise, follower.ask(1, Prepare((3, 1), 1)))


@pytest.mark.parametrize("leader", [0, 7])
def test_follower_learns_from_the_commit_index_in_an_accept(leader):
    follower = OneNode("replica")
    follower.ask(leader, Accept((1, leader), 1, value(1), commit=0))
    follower.ask(leader, Accept((1, leader), 2, value(2), commit=1))
    assert follower.traced["chosen"] == {1: value(1)}
    assert follower.agent.pending_commits == {}


def test_role_ignores_the_messages_of_other_roles():
    assert OneNode("learner").ask(0, ACCEPT) == []


def test_send_barrier_offers_each_message_for_a_detour():
    follower = OneNode("replica")
    offered = []
    follower.node.gate.on_send = lambda *sent: offered.append(sent)
    assert follower.ask(0, ACCEPT) == offered != []
