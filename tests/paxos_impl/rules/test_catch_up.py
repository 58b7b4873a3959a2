"""Whom a lagging learner asks for chosen values, and how often."""

import pytest

from paxos_impl.defaults import HEARTBEAT_NS, RETRANSMIT_NS
from paxos_impl.messages import NO_NODE, NO_OP, CatchUp, Heartbeat, Learn
from paxos_impl.timing.adaptive import CATCH_UP_DOUBLINGS_MAX
from tests.paxos_impl.agreement.one_node import OLD, value
from tests.paxos_impl.rules.learning_node import LearningNode

JITTER_NS = HEARTBEAT_NS // 2
"""The random part of a separate learner's wait after a silent rotation. This node always draws one half."""


def lagging(source=0, role="learner", **settings):
    node = LearningNode(role, **settings)
    node.learner.note_commit(source, OLD, 99)
    return node


def peers_asked(node, times):
    return [target for _ in range(times) for target, message in node.fire("catch_up") if type(message) is CatchUp]


def test_values_in_flight_get_one_heartbeat_interval():
    node = lagging()
    node.wait(5)
    node.learner.note_commit(0, OLD, 100)
    assert node.delay_ns("catch_up") == HEARTBEAT_NS - 5
    assert node.fire("catch_up") == [(0, CatchUp(1))]


@pytest.mark.parametrize(("commit", "sent"), [(1, []), (2, [(0, CatchUp(2))])])
def test_requests_end_with_the_last_value(commit, sent):
    node = LearningNode()
    node.learner.note_commit(0, OLD, commit)
    node.learn(NO_OP)
    assert node.fire("catch_up") == sent


@pytest.mark.parametrize(
    ("source", "order"), [(0, [0, 6, 7, 0]), (7, [7, 6, 7, 6]), (8, [6, 7, 6, 7]), (NO_NODE, [6, 7, 6, 7])]
)
def test_peers_are_asked_in_turn_from_the_source_of_the_commit_index(source, order):
    assert peers_asked(lagging(source), 4) == order


def test_single_replica_has_no_peer_to_ask():
    assert peers_asked(lagging(0, "replica", voters=1), 1) == []


@pytest.mark.parametrize(("commit", "first"), [(98, 0), (99, 0), (100, 1)])
def test_only_a_higher_commit_index_changes_its_source(commit, first):
    node = lagging()
    node.learner.note_commit(1, OLD, commit)
    assert peers_asked(node, 1) == [first]


@pytest.mark.parametrize("commit", [1, 200])
def test_peer_with_a_snapshot_is_asked_first_and_at_once(commit):
    node = lagging()
    catch_up = node.learner.catch_up
    node.fire("catch_up")
    catch_up.ask_first(7, 0)
    assert node.delay_ns("catch_up") == RETRANSMIT_NS
    catch_up.ask_first(7, commit)
    assert node.delay_ns("catch_up") == 0
    assert (catch_up.known_commit, catch_up.progress_ns) == (max(99, commit), node.now_ns)
    assert peers_asked(node, 1) == [7]
    node.set_clock_back(5)
    assert catch_up.progress_ns == node.now_ns


@pytest.mark.parametrize("adaptive", [False, True])
def test_adaptive_wait_doubles_with_each_silent_rotation(adaptive):
    node = lagging(adaptive=adaptive)
    for requests in range(1, 3 * CATCH_UP_DOUBLINGS_MAX + 5):
        node.fire("catch_up")
        doublings = min(requests // 3, CATCH_UP_DOUBLINGS_MAX) if adaptive else 0
        assert node.delay_ns("catch_up") == (RETRANSMIT_NS << doublings) + (JITTER_NS if doublings else 0)


@pytest.mark.parametrize(("size", "commit", "backs_off"), [(10, 5, False), (2000, 5, True), (10, 100, True)])
def test_wait_does_not_grow_for_a_few_small_values(size, commit, backs_off):
    node = LearningNode("learner", adaptive=True)
    node.ask(0, Learn(1, (value(1, size),), commit))
    peers_asked(node, 9)
    assert (node.delay_ns("catch_up") > RETRANSMIT_NS + JITTER_NS) == backs_off


@pytest.mark.parametrize(("event", "quick_requests"), [("value", 3), ("progress", 2), ("leader", 2)])
def test_backoff_starts_over(event, quick_requests):
    node = lagging(adaptive=True)
    peers_asked(node, 6)
    if event == "value":
        node.learner.learn(1, None, NO_OP)
    elif event == "progress":
        node.learner.catch_up.note_progress()
    else:
        node.learner.catch_up.on_new_leader()
    peers_asked(node, quick_requests)
    assert node.delay_ns("catch_up") == RETRANSMIT_NS
    node.fire("catch_up")
    assert node.delay_ns("catch_up") == 2 * RETRANSMIT_NS + JITTER_NS


@pytest.mark.parametrize(("requests", "delay_ns"), [(2, RETRANSMIT_NS - 5), (3, RETRANSMIT_NS), (4, RETRANSMIT_NS)])
def test_new_leader_is_asked_next_and_shortens_a_long_wait(requests, delay_ns):
    node = lagging(adaptive=True)
    peers_asked(node, requests)
    node.wait(5)
    node.ask(1, Heartbeat((2, 1), 1, 0, 0))
    assert node.delay_ns("catch_up") == delay_ns
    assert peers_asked(node, 1) == [1]
    node.ask(1, Heartbeat((2, 1), 2, 0, 0))
    assert peers_asked(node, 1) == [6]


@pytest.mark.parametrize(
    ("role", "is_member", "progresses", "peer"),
    [
        ("replica", False, True, 0),
        ("replica", False, False, 1),
        ("replica", True, True, 1),
        ("learner", False, True, 6),
    ],
)
def test_non_member_stays_with_a_helpful_leader(role, is_member, progresses, peer):
    node = lagging(0, role)
    node.learner.machine.members.founders = {2 if is_member else 0: 0}
    node.fire("catch_up")
    if progresses:
        node.learner.learn(1, None, NO_OP)
    assert peers_asked(node, 1) == [peer]


def test_next_request_follows_the_last_page_of_each_answer():
    node = lagging()
    pages = node.config.pages_at_once
    for slot in range(1, 2 * pages + 1):
        node.wait(5)
        assert node.ask(7, Learn(slot, (NO_OP,), 99)) == ([] if slot % pages else [(7, CatchUp(slot + 1))])
        assert node.delay_ns("catch_up") == RETRANSMIT_NS


@pytest.mark.parametrize(("commit", "sent"), [(2, [(7, CatchUp(3))]), (3, [])])
def test_answer_ends_at_the_commit_index_of_its_sender(commit, sent):
    assert lagging().ask(7, Learn(1, (NO_OP, NO_OP), commit)) == sent


@pytest.mark.parametrize("lost", [0, 1])
def test_pages_out_of_order_count_once_each(lost):
    node = lagging()
    for slot in [*range(2, node.config.pages_at_once + 1 - lost)] * 2:
        assert node.ask(7, Learn(slot, (NO_OP,), 99)) == []
    assert len(node.ask(7, Learn(1, (NO_OP,), 99))) == 1 - lost


def test_peers_with_higher_ids_are_asked_too():
    assert peers_asked(lagging(node_id=7), 3) == [0, 6, 8]
