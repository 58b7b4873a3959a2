"""Which commands a leader queues, and how it batches them."""

import pytest
from msgspec.structs import replace

from paxos_impl.extensions.decrees import CHANGE
from paxos_impl.extensions.epochs import EPOCH_KEY
from paxos_impl.messages import BUSY, MALFORMED, NOT_LEADER, OK, Command, Reply, command_bytes
from paxos_impl.proposing.requests import Requests
from paxos_impl.state.sessions import DUPLICATE, Outcome
from tests.paxos_impl.rules.scripted_leader import CLIENT, Leader, command

OPEN = Command(CLIENT, 0, 0, "open", "")
WRITE_EPOCH = replace(command(), key=EPOCH_KEY)


@pytest.mark.parametrize(
    "invalid",
    [
        replace(command(), client=1),
        command(seq=0),
        command(f=CHANGE),
        command(f="multi"),
        WRITE_EPOCH,
        replace(OPEN, key="a"),
        replace(OPEN, value="a"),
        replace(OPEN, expected="a"),
    ],
)
def test_invalid_command_is_refused_with_a_reason(invalid):
    leader = Leader(epochs=True)
    (reply,) = leader.request(invalid)
    assert reply.status == MALFORMED
    assert reply.result
    assert not leader.requests.queue


@pytest.mark.parametrize(("valid", "epochs"), [(OPEN, True), (command(), True), (WRITE_EPOCH, False)])
def test_valid_command_is_queued_once(valid, epochs):
    leader = Leader(epochs=epochs)
    assert not leader.request(valid, valid)
    assert list(leader.requests.queue) == [valid]


def test_finishing_an_earlier_command_leaves_the_later_in_progress():
    leader = Leader()
    commands = [command(seq=1), command(seq=2)]
    leader.request(*commands)
    leader.requests.finish((commands[0],))
    leader.request(*commands)
    assert list(leader.requests.queue) == commands


def test_executed_command_is_answered_without_a_slot():
    leader = Leader()
    leader.local.outcome_of = lambda _: Outcome(DUPLICATE, OK, "kept")
    assert leader.request(command()) == [Reply(CLIENT, 1, OK, "kept", leader.node)]
    assert not leader.requests.queue


def test_full_queue_refuses():
    leader = Leader(queue_commands=2)
    assert leader.request(command(2), command(1), command()) == [Reply(CLIENT, 1, BUSY, None, leader.node)]


@pytest.mark.parametrize(
    "limit",
    [
        {"batch_commands": 2},
        {"batch_bytes": 2 * command_bytes(command())},
        {"batch_bytes": command_bytes(command()) + 1},
    ],
)
def test_batches_are_bounded_and_in_order(limit):
    leader = Leader(**limit)
    requests = Requests(leader.context, leader.leadership)
    for client in range(3):
        requests.enqueue(command(client))
    assert [requests.take_batch() for _ in range(3)] == [(command(0), command(1)), (command(2),), ()]


@pytest.mark.parametrize(
    ("role", "adaptive", "waits"), [("proposer", True, True), ("proposer", False, False), ("replica", True, False)]
)
def test_chosen_command_is_in_progress_until_separate_learners_apply_it(role, adaptive, waits):
    requests = Leader(role, adaptive=adaptive).requests
    for slot in (1, 2, 3):
        requests.enqueue(command(slot))
        requests.on_chosen(slot, requests.take_batch())
    requests.finish_up_to(2)
    assert [requests.is_in_progress(command(slot)) for slot in (1, 2, 3)] == [False, False, waits]
    requests.finish_up_to(3)
    assert not requests.in_progress


def test_deposed_leader_refuses_only_client_commands_that_it_never_proposed():
    leader = Leader("proposer", adaptive=True)
    requests = leader.requests
    leader.request(command(1))
    requests.on_chosen(1, requests.take_batch())
    leader.request(command())
    requests.queue.append(command(2, f=CHANGE))
    leader.yield_to(1)
    assert leader.replies() == [Reply(CLIENT, 1, NOT_LEADER)]
    assert leader.request(command()) == [Reply(CLIENT, 1, NOT_LEADER, None, 1)]
    assert not (requests.queue or requests.in_progress or requests.unapplied)


def test_inherited_command_can_finish_without_having_been_queued():
    requests = Leader().requests
    requests.enqueue(command())
    requests.on_chosen(1, (command(1), command()))
    assert not requests.in_progress
