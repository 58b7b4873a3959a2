"""Tests of links, and copies through a relay. The node is replica 4 of five, and its peer is node 0."""

import pytest

from paxos_impl.messages import (
    NO_NODE,
    Accept,
    Accepted,
    Detour,
    Probe,
    Promise,
    Relayed,
    value_bytes,
)
from paxos_impl.timing.detours import COPIED_BYTES_MAX, RELAYS_PER_TEST
from tests.paxos_impl.agreement.one_node import OLD, of_type, old_votes, value
from tests.paxos_impl.rules.clocked_node import (
    BEAT,
    HOUR,
    TIMEOUT,
    ClockedNode,
    targets,
)

VOTE = Accepted(OLD, 1)


def replica():
    return ClockedNode("replica", voters=5)


def ask(node, after_ns=0, heard=(1, 2, 3)):
    node.wait(after_ns)
    was_due = node.context.timing.delays.ask_for_detours([0], set(heard))
    sent = node.sync()
    assert was_due == bool(sent)
    return sent


def relayed(node, message, through=3, source=0, incarnation=1):
    return node.ask(through, Relayed(source, incarnation, 4, message))


def relays_of(node, message=VOTE, target=0):
    node.context.gate.send(target, message)
    return targets(Relayed, node.sync())


def wanted(sent):
    return [test.relay for test in of_type(Detour, sent, to=0)]


def test_link_is_tested_directly_and_through_a_few_reachable_relays():
    assert ask(replica(), heard=(0, 2, 4)) == [(0, Detour()), (2, Relayed(4, 1, 0, Detour()))]
    assert len(of_type(Relayed, ask(replica()))) == RELAYS_PER_TEST


def test_with_separate_roles_the_acceptors_relay():
    assert targets(Relayed, ClockedNode().ask(3, Detour())) == [4, 5]


def test_links_are_tested_less_and_less_often_in_each_outage():
    node = replica()
    for _ in range(2):
        assert ask(node, HOUR)
        for wait_ns in (TIMEOUT // 2, TIMEOUT, 2 * TIMEOUT, 2 * TIMEOUT):
            assert not node.ask(0, Detour(is_answer=True))
            assert not ask(node, wait_ns - 1)
            assert ask(node, 1)


@pytest.mark.parametrize(
    ("source", "answer"), [(0, Detour(3, is_answer=True)), (3, Relayed(0, 1, 4, Detour(is_answer=True)))]
)
def test_detour_that_helps_is_renewed_soon(source, answer):
    node = replica()
    ask(node)
    ask(node, TIMEOUT)
    node.ask(source, answer)
    assert ask(node, TIMEOUT // 2)
    assert not ask(node, TIMEOUT // 2)


@pytest.mark.parametrize(("after_ns", "relay"), [(TIMEOUT, 3), (HOUR, NO_NODE)])
def test_proof_serves_for_one_more_test_in_the_same_outage(after_ns, relay):
    node = replica()
    ask(node)
    assert wanted(relayed(node, Detour(is_answer=True))) == [3]
    assert wanted(ask(node, after_ns)) == [relay]
    assert wanted(ask(node, TIMEOUT)) == [NO_NODE]


def test_node_wants_copies_through_the_first_relay_until_a_test_arrives_directly():
    node = replica()
    sent = relayed(node, Detour())
    assert of_type(Detour, sent) == [Detour(3, is_answer=True)]
    assert targets(Relayed, sent)[0] == 3
    assert not relayed(node, Detour(), through=2)
    node.wait(BEAT + 1)
    assert wanted(relayed(node, Detour(number=1), through=2)) == [2]
    assert wanted(node.ask(0, Detour(number=1))) == [NO_NODE]
    assert not node.ask(0, Detour(number=1))


@pytest.mark.parametrize(
    ("after_ns", "incarnation", "number", "relays"),
    [(HOUR, 1, 5, []), (TIMEOUT, 1, 6, [NO_NODE]), (TIMEOUT + 1, 1, 6, [3]), (HOUR, 2, 0, [3])],
)
def test_relayed_test_proves_nothing_if_it_or_a_recent_one_came_directly(after_ns, incarnation, number, relays):
    node = replica()
    node.ask(0, Detour(number=5))
    node.wait(after_ns)
    assert wanted(relayed(node, Detour(number=number), incarnation=incarnation)) == relays


def test_copies_take_one_relay_for_a_timeout():
    node = replica()
    assert targets(Relayed, node.ask(0, Detour(3))) == [3]
    node.wait(TIMEOUT)
    node.ask(0, Detour())
    assert relays_of(node) == [3]
    assert not relays_of(node, target=1)
    node.wait(1)
    assert not relays_of(node)
    assert node.context.gate.on_send is None


def test_answer_without_a_relay_ends_only_that_detour():
    node = replica()
    node.ask(0, Detour(3))
    node.ask(1, Detour(2))
    node.ask(0, Detour(is_answer=True))
    assert not relays_of(node)
    assert relays_of(node, target=1) == [2]
    node.set_clock_back()
    assert not relays_of(node, target=1)


@pytest.mark.parametrize(("excess", "relays"), [(0, [3]), (1, [])])
def test_probes_and_large_messages_are_not_copied(excess, relays):
    node = replica()
    node.ask(0, Detour(3))
    size = COPIED_BYTES_MAX - value_bytes(value(1, size=0)) + excess
    assert relays_of(node, Accept(OLD, 1, value(1, size), 0)) == relays
    assert relays_of(node, Promise(OLD, 1, last=True, floor=0, votes=old_votes(1, size=size))) == relays
    assert not relays_of(node, Probe(1))


@pytest.mark.parametrize("target", [0, 5])
def test_relay_forwards_a_message_unchanged(target):
    message = Relayed(1, 7, target, VOTE)
    assert ClockedNode().ask(1, message) == [(target, message)]


def test_copy_keeps_its_sender_and_incarnation():
    node = replica()
    accept = Accept(OLD, 1, value(1), 0)
    assert relayed(node, accept, incarnation=2) == [(0, VOTE)]
    assert not relayed(node, accept, incarnation=1)


def test_expired_detour_does_not_tie_tests_to_its_relay():
    node = replica()
    node.ask(0, Detour(3))
    assert targets(Relayed, ask(node, TIMEOUT + 1, heard=(1,))) == [1]


def test_relay_that_delivered_a_test_comes_before_the_random_ones():
    node = replica()
    node.context.draw = iter((0.9, 0.5, 0.1)).__next__
    assert targets(Relayed, relayed(node, Detour(), through=1)) == [1, 3]
