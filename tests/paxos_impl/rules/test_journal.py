"""What a separate learner still has after a power cut."""

import pytest

from paxos_impl.learning.journal import BATCH_BYTES
from paxos_impl.messages import Heartbeat, Reply
from paxos_impl.timing.adaptive import PAUSE_SYNCS
from tests.paxos_impl.agreement.one_node import OLD, of_type, value
from tests.paxos_impl.rules.learning_node import LearningNode


def bytes_logged_after(node, *values):
    before = node.context.log.end
    node.learn(*values)
    node.ask(0, Heartbeat(OLD, 1, 0, 0))
    return node.context.log.end - before


@pytest.mark.parametrize(("adaptive", "kept"), [(True, 2), (False, 0)])
def test_only_a_short_tail_is_lost(adaptive, kept):
    node = LearningNode(adaptive=adaptive)
    bytes_logged_after(node, value(1), value(2, BATCH_BYTES))
    assert not bytes_logged_after(node, value(3))
    node.cut_power_and_restart()
    assert node.applied == kept


def test_values_after_a_snapshot_are_logged_once_and_survive():
    node = LearningNode(adaptive=True, snapshot_every=4)
    node.learn(*(value(slot, BATCH_BYTES) for slot in range(1, 5)))
    for slot in (5, 6):
        assert bytes_logged_after(node, value(slot, BATCH_BYTES)) // BATCH_BYTES == 1
        node.cut_power_and_restart()
        assert node.applied == slot


def test_replay_answers_no_client():
    node = LearningNode(adaptive=True)
    node.learner.chosen.recovering = True
    assert not of_type(Reply, node.learn(value(1)))
    node.learner.chosen.recovering = False
    assert of_type(Reply, node.learn(value(2)))


def test_slow_disk_gets_a_pause_between_batches():
    node = LearningNode(adaptive=True)
    node.context.timing.delays.syncs.began_ns = node.now_ns - 1000
    node.context.timing.delays.syncs.end(node.now_ns)
    node.wait(PAUSE_SYNCS * 1000 - 1)
    assert not bytes_logged_after(node, value(1, BATCH_BYTES))
    node.wait(1)
    assert bytes_logged_after(node)
