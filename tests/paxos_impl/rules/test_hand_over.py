"""A separate leader spares the links of late learners, and makes way for another proposer if it reaches none."""

import pytest

from paxos_impl.messages import Accepted, Applied, Heartbeat, Prepare, Resign
from paxos_impl.proposer import LEARNER_TIMEOUTS
from paxos_impl.proposing.learner_watch import GONE_TIMEOUTS
from paxos_impl.proposing.states import LEADING
from paxos_impl.timing.adaptive_proposer import RETRY_TIMEOUTS
from tests.paxos_impl.agreement.one_node import of_type, value
from tests.paxos_impl.rules.clocked_node import BEAT, TIMEOUT, leading, targets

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


@pytest.mark.parametrize(
    ("retried_ago_ns", "applied", "draw", "is_left_out"),
    [
        (BEAT, 0, 0.4, True),
        (BEAT, 0, 0.6, False),
        (BEAT, 1, 0.4, False),
        (RETRY_TIMEOUTS * TIMEOUT, 0, 0.4, False),
        (None, 0, 0.4, False),
    ],
)
def test_late_learners_are_left_out_of_some_heartbeats(retried_ago_ns, applied, draw, is_left_out):
    node = leading()
    node.request(value(1))
    for acceptor in ACCEPTORS:
        node.ask(acceptor, Accepted(node.ballot, 1))
    if retried_ago_ns:
        node.request(value(1))
        node.wait(retried_ago_ns)
    node.answer_heartbeat(*ACCEPTORS, LEARNER, applied=applied)
    node.context.draw = lambda: draw
    addressed = targets(Heartbeat, node.expire("heartbeat"))
    assert set(ACCEPTORS) <= set(addressed)
    assert (LEARNER not in addressed) == is_left_out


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
