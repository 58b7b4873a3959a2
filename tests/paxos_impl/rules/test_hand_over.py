"""A separate leader that reaches no learner makes way for another proposer."""

import pytest

from paxos_impl.messages import Accepted, Applied, Prepare, Resign
from paxos_impl.proposer import LEARNER_TIMEOUTS
from paxos_impl.proposing.learner_watch import GONE_TIMEOUTS
from paxos_impl.proposing.states import LEADING
from tests.paxos_impl.agreement.one_node import of_type, value
from tests.paxos_impl.rules.clocked_node import BEAT, TIMEOUT, leading

ACCEPTORS = (3, 4)
LEARNER = 6


def lead_after_a_choice(*answering, client_retries=True):
    """Returns the node, and its resignations."""
    node = leading()
    node.request(value(1))
    for acceptor in ACCEPTORS:
        node.ask(acceptor, Accepted(node.ballot, 1))
    sent = []
    for _ in range(LEARNER_TIMEOUTS * TIMEOUT // BEAT + 1):
        assert node.state == LEADING
        node.answer_heartbeat(*answering)
        if client_retries:
            node.request(value(1))
        sent += node.expire("heartbeat")
    return node, of_type(Resign, sent)


def test_leader_resigns_and_lets_the_others_campaign_first():
    node, resignations = lead_after_a_choice(*ACCEPTORS)
    assert resignations and node.state != LEADING
    assert node.left_ns("election") >= TIMEOUT


@pytest.mark.parametrize(("answering", "client_retries"), [((*ACCEPTORS, LEARNER), True), (ACCEPTORS, False)])
def test_leader_stays_if_a_learner_answers_or_no_client_waits(answering, client_retries):
    node, _ = lead_after_a_choice(*answering, client_retries=client_retries)
    assert node.state == LEADING


def test_pause_of_the_leader_is_no_silence_of_the_learners():
    node = leading()
    node.wait(2 * GONE_TIMEOUTS * TIMEOUT)
    node.fire("heartbeat")
    assert node.state == LEADING
    assert not node.proposer.learners.are_all_gone()


def test_former_leader_takes_over_only_after_a_learner_has_reported():
    node, _ = lead_after_a_choice(*ACCEPTORS)
    node.proposer.timing.takeover.take_over()
    assert not of_type(Prepare, node.sync())
    node.ask(LEARNER, Applied(1))
    node.proposer.timing.takeover.take_over()
    assert of_type(Prepare, node.sync())
