"""Which commands are answered, and what the applied state consists of."""

from unittest.mock import Mock

import pytest

from paxos_impl.learning.applier import FORGET_EVERY
from paxos_impl.messages import EXPIRED, FIRST_CLIENT_ADDRESS, NO_OP, OK, Command, Reply
from paxos_impl.state.sessions import DUPLICATE, PLACES_IN_VALUE
from tests.paxos_impl.agreement.one_node import CLIENT, of_type, value
from tests.paxos_impl.rules.learning_node import DECREE, LearningNode

OPEN = Command(CLIENT, 0, 0, "open", "")


def write(seq):
    return (Command(CLIENT, seq, PLACES_IN_VALUE, "write", "key", str(seq)),)


@pytest.mark.parametrize("answers", [False, True])
def test_client_is_answered_only_on_request(answers):
    node = LearningNode()
    node.learner.applier.execute(1, (OPEN,), answers)
    assert node.sync() == [(FIRST_CLIENT_ADDRESS, Reply(CLIENT, 0, OK, PLACES_IN_VALUE, 8))] * answers


@pytest.mark.parametrize(
    ("chosen", "statuses"), [(write(3), [OK]), (write(2), [OK]), (write(1), []), (value(1), [EXPIRED]), (DECREE, [])]
)
def test_decrees_and_late_copies_of_old_commands_get_no_reply(chosen, statuses):
    node = LearningNode()
    node.learn((OPEN,), write(1), write(2))
    assert [reply.status for reply in of_type(Reply, node.learn(chosen))] == statuses


def test_trace_lists_the_commands_without_effect():
    applier = LearningNode().learner.applier
    applier.trace = Mock()
    applier.execute(1, (OPEN, OPEN), False)
    applier.trace.assert_called_once_with("applied", None, 1, (OPEN, OPEN), [applier.outcomes, [[1, DUPLICATE]]])


@pytest.mark.parametrize("after", [-1, 0, 1])
def test_long_results_are_dropped_at_fixed_slots(after):
    applier = LearningNode().learner.applier
    applier.machine.forget_long_results = Mock()
    applier.execute(2 * FORGET_EVERY + after, NO_OP, False)
    assert applier.machine.forget_long_results.called == (after == 0)


def test_digest_covers_every_result_but_no_empty_slot():
    node = LearningNode()
    digests = [node.agent.state_digest()]
    for chosen in (NO_OP, value(1), value(1)):
        node.learn(chosen)
        digests.append(node.agent.state_digest())
    assert digests[0] == digests[1]
    assert len(set(digests)) == 3


def test_cleared_state_is_empty_until_a_snapshot_is_loaded():
    node = LearningNode()
    applier = node.learner.applier
    empty = applier.snapshot_content()
    node.learn((OPEN,), write(1))
    content, digest = applier.snapshot_content(), applier.state_digest()
    applier.clear()
    assert applier.snapshot_content() == empty
    applier.load(content)
    assert (applier.applied, applier.state_digest()) == (2, digest)
