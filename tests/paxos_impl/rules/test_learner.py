"""What a learner reports to proposers, and which local reads it serves."""

import pytest

from paxos_impl.defaults import HEARTBEAT_NS
from paxos_impl.learner import REPORT_SLOTS, REPORT_TIMEOUTS
from paxos_impl.messages import (
    BUSY,
    FIRST_CLIENT_ADDRESS,
    MALFORMED,
    NO_CLIENT,
    NO_OP,
    Applied,
    Heartbeat,
    HeartbeatReply,
    LocalRead,
    LocalValue,
    Reply,
)
from tests.paxos_impl.agreement.one_node import CLIENT, OLD, of_type, value
from tests.paxos_impl.rules.learning_node import LearningNode

HEARTBEAT = Heartbeat(OLD, 7, 0, 0)


@pytest.mark.parametrize(
    ("role", "adaptive", "targets"), [("learner", True, (0, 1, 2)), ("learner", False, ()), ("replica", True, ())]
)
def test_adaptive_separate_learner_reports_its_position_when_it_starts(role, adaptive, targets):
    node = LearningNode(role, adaptive=adaptive)
    node.learner.start()
    assert node.sync() == [(target, Applied(0)) for target in targets]


@pytest.mark.parametrize("role", ["learner", "replica"])
def test_heartbeat_gets_one_reply_and_reveals_missing_values(role):
    node = LearningNode(role, snapshot_every=2)
    node.learn(NO_OP, NO_OP, NO_OP)
    assert node.ask(0, Heartbeat(OLD, 7, 4, 0)) == [(0, HeartbeatReply(OLD, 7, applied=3, durable=2))]
    assert node.delay_ns("catch_up") == HEARTBEAT_NS


@pytest.mark.parametrize(("adaptive", "named"), [(False, 8), (True, 1)])
def test_adaptive_replies_name_the_latest_leader(adaptive, named):
    node = LearningNode(adaptive=adaptive)
    node.ask(1, Heartbeat((2, 1), 1, 0, 0))
    node.ask(0, HEARTBEAT)
    assert [reply.leader for reply in of_type(Reply, node.learn(value(1)))] == [named]


def test_latest_leader_is_asked_for_values_that_an_old_one_has_committed():
    node = LearningNode(adaptive=True)
    node.ask(1, Heartbeat((2, 1), 1, 0, 0))
    node.ask(0, Heartbeat(OLD, 1, 5, 0))
    node.ask(1, Heartbeat((2, 1), 2, 0, 0))
    assert [target for target, _ in node.fire("catch_up")] == [1]


@pytest.mark.parametrize("adaptive", [False, True])
def test_adaptive_learner_reports_every_few_slots(adaptive):
    node = LearningNode(adaptive=adaptive)
    node.start()
    node.learn(*[NO_OP] * (REPORT_SLOTS - 1))
    assert not of_type(Applied, node.ask(0, HEARTBEAT))
    node.learn(NO_OP)
    assert of_type(Applied, node.ask(0, HEARTBEAT), to=1) == [Applied(REPORT_SLOTS)] * adaptive
    assert not of_type(Applied, node.ask(0, HEARTBEAT))


def test_slow_progress_is_reported_after_a_while():
    node = LearningNode(adaptive=True)
    assert not of_type(Applied, node.ask(0, HEARTBEAT))
    node.start()
    node.learn(NO_OP)
    node.wait(REPORT_TIMEOUTS * node.config.election_timeout_ns - 1)
    assert not of_type(Applied, node.ask(0, HEARTBEAT))
    node.wait(1)
    assert of_type(Applied, node.ask(0, HEARTBEAT), to=1) == [Applied(1)]


def test_learner_with_a_large_state_reports_on_a_timer():
    node = LearningNode()
    node.assume_large_state()
    assert of_type(Applied, node.ask(0, HEARTBEAT))
    assert not of_type(Applied, node.ask(0, HEARTBEAT))
    assert node.delay_ns("position") == HEARTBEAT_NS
    assert of_type(Applied, node.fire("position"))


@pytest.mark.parametrize(("at_least", "doubted", "serves"), [(0, 0, True), (1, 0, True), (2, 0, False), (1, 1, False)])
def test_local_read_needs_a_sound_state_that_is_new_enough(at_least, doubted, serves):
    node = LearningNode()
    node.learn(NO_OP)
    node.learner.machine.store.data["key"] = "stored"
    node.learner.checksums.doubted = doubted
    answer = LocalValue(CLIENT, 4, "stored", 1) if serves else Reply(CLIENT, 4, BUSY, None, 8)
    assert node.ask(FIRST_CLIENT_ADDRESS + 1, LocalRead(CLIENT, 4, "key", at_least)) == [(FIRST_CLIENT_ADDRESS, answer)]


def test_local_read_without_a_client_is_refused_to_its_sender():
    sent = LearningNode().ask(FIRST_CLIENT_ADDRESS, LocalRead(5, 4, "key", 0))
    assert sent == [(FIRST_CLIENT_ADDRESS, Reply(5, 4, MALFORMED, NO_CLIENT, 8))]
