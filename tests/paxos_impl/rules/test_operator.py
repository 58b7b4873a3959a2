"""An operator repeats one change at a time until it has ended."""

import pytest

from paxos_impl.extensions.operator import ChangeRequest, Operator
from paxos_impl.messages import BUSY, MALFORMED, NO_NODE, NOT_LEADER, OK, UNKNOWN_SLOT, ChangeMembers, MembersReply

CLIENT, RETRY, PAUSE, NOW = 77, 100, 10, 1000


@pytest.fixture
def operator():
    operator = Operator(CLIENT, (4, 5, 6), RETRY, PAUSE)
    operator.request(ChangeRequest(add=3), NOW)
    return operator


@pytest.mark.parametrize("status", [OK, MALFORMED])
def test_next_change_begins_when_the_first_has_ended(operator, status):
    operator.request(ChangeRequest(remove=2), NOW)
    first, second = operator.pending
    assert operator.outbox == [(4, ChangeMembers(CLIENT, 1, 3, NO_NODE, UNKNOWN_SLOT))]
    operator.on_reply(4, MembersReply(CLIENT, 1, status, 9, "why"), NOW)
    assert first.ended and not second.ended
    assert (first.status, first.why, first.asked) == (status, "why", 1)
    assert operator.outbox[1:] == [(4, ChangeMembers(CLIENT, 2, NO_NODE, 2, 9))]
    assert operator.deadline_ns == NOW + RETRY


def test_operator_without_changes_is_idle(operator):
    for seq in (1, 2):
        operator.on_reply(4, MembersReply(CLIENT, seq, OK), NOW)
    assert operator.deadline_ns is None
    operator.on_time(NOW)
    assert len(operator.outbox) == 1


@pytest.mark.parametrize(("client", "seq"), [(CLIENT - 1, 1), (CLIENT + 1, 1), (CLIENT, 0), (CLIENT, 2)])
def test_unrelated_reply_ends_nothing(operator, client, seq):
    operator.on_reply(4, MembersReply(client, seq, OK), NOW)
    assert operator.pending


def test_servers_are_asked_in_turn_once_the_leader_falls_silent(operator):
    operator.on_reply(4, MembersReply(CLIENT, 1, BUSY), NOW)
    for _ in range(4):
        operator.on_time(operator.deadline_ns)
    assert [server for server, _ in operator.outbox] == [4, 4, 5, 6, 4]


def test_busy_leader_is_asked_at_once_only_with_a_new_membership(operator):
    for pause in (0, PAUSE):
        operator.on_reply(4, MembersReply(CLIENT, 1, BUSY, 9, "why"), NOW)
        assert operator.deadline_ns == NOW + pause
        operator.on_time(NOW + pause)
        assert operator.outbox[-1] == (4, ChangeMembers(CLIENT, 1, 3, NO_NODE, 9))
    assert operator.pending[0].why == "why"


@pytest.mark.parametrize(
    ("source", "leader", "target"), [(4, 6, 6), (6, 5, 5), (4, 4, 5), (4, NO_NODE, 5), (6, NO_NODE, 4)]
)
def test_refusal_selects_the_next_server(operator, source, leader, target):
    operator.on_reply(source, MembersReply(CLIENT, 1, NOT_LEADER, leader=leader), NOW)
    assert operator.deadline_ns == NOW + PAUSE
    operator.on_time(NOW + PAUSE)
    assert [server for server, _ in operator.outbox] == [4, target]


def test_duplicate_refusal_skips_no_server(operator):
    for _ in range(2):
        operator.on_reply(4, MembersReply(CLIENT, 1, NOT_LEADER), NOW)
    operator.on_time(NOW + PAUSE)
    assert [server for server, _ in operator.outbox] == [4, 5]
