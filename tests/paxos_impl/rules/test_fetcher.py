"""Which pages of a snapshot are requested, kept and installed."""

import pytest

from paxos_impl.defaults import ELECTION_TIMEOUT_NS, PAGE_BYTES, RETRANSMIT_NS
from paxos_impl.learning.fetcher import FETCH_TRIES, PAGES_IN_FLIGHT
from paxos_impl.learning.snapshots import LARGE_BYTES
from paxos_impl.messages import NO_OP, CatchUp, FetchPage, SnapshotPage
from tests.paxos_impl.agreement.one_node import of_type, snapshot_after
from tests.paxos_impl.rules.learning_node import LearningNode


def page(number, pages=3, slot=5):
    return SnapshotPage(slot, number, pages, b"x")


def requests(*pages, peer=6, slot=5):
    return [(peer, FetchPage(slot, number)) for number in pages]


def fetching():
    node = LearningNode()
    node.learner.catch_up.raise_commit(7, 99)
    assert node.ask(6, page(0)) == requests(1, 2)
    return node


def test_each_new_page_makes_room_for_one_request():
    node = LearningNode()
    assert node.ask(6, page(0, 99)) == requests(*range(1, PAGES_IN_FLIGHT + 1))
    for count, number in enumerate((1, 2, 5, 4, 3), 1):
        assert node.ask(6, page(number, 99)) == requests(PAGES_IN_FLIGHT + count)
        assert node.ask(6, page(number, 99)) == []


@pytest.mark.parametrize("received", [1, 2, 3, 4])
def test_new_transfer_requests_pages_that_the_old_one_had(received):
    node = LearningNode()
    for number in range(received):
        node.ask(6, page(number, 99))
    assert node.ask(6, page(2, slot=6)) == requests(0, 1, slot=6)


@pytest.mark.parametrize("set_back_ns", [0, 10**9])
def test_request_is_repeated_only_after_its_timeout(set_back_ns):
    node = fetching()
    node.set_clock_back(set_back_ns)
    node.wait(RETRANSMIT_NS - 1)
    assert node.ask(6, page(1)) == []
    node.wait(1)
    assert node.ask(6, page(1)) == requests(2)


@pytest.mark.parametrize(("more", "wait_ns"), [(0, RETRANSMIT_NS), (1, ELECTION_TIMEOUT_NS)])
def test_pages_of_a_large_snapshot_get_more_time(more, wait_ns):
    node = LearningNode()
    node.ask(6, page(0, LARGE_BYTES // PAGE_BYTES + more))
    assert node.delay_ns("catch_up") == wait_ns


@pytest.mark.parametrize("set_back_ns", [0, 10**9])
@pytest.mark.parametrize(("peer", "slot"), [(7, 5), (7, 6), (0, 6), (6, 4)])
def test_other_snapshot_is_ignored_until_the_transfer_stalls(peer, slot, set_back_ns):
    node = fetching()
    node.set_clock_back(set_back_ns)
    node.wait(RETRANSMIT_NS - 1)
    assert node.ask(peer, page(1, slot=slot)) == []
    assert node.learner.catch_up.progress_ns < node.now_ns
    node.wait(1)
    assert node.ask(peer, page(1, slot=slot)) == requests(0, 2, peer=peer, slot=slot)
    assert node.learner.catch_up.progress_ns == node.now_ns


def test_transfer_is_retried_a_few_times_after_its_latest_page():
    node = fetching()
    node.fire("catch_up")
    node.ask(6, page(1))
    for _ in range(FETCH_TRIES):
        node.wait(RETRANSMIT_NS)
        assert node.fire("catch_up") == requests(2)
    assert node.fire("catch_up") == [(7, CatchUp(1))]


@pytest.mark.parametrize("learned", [4, 5, 6])
def test_transfer_ends_when_its_slots_are_learned(learned):
    node = fetching()
    node.learn(*[NO_OP] * learned)
    assert bool(of_type(CatchUp, node.fire("catch_up"))) == (learned >= 5)
    assert node.learner.fetcher.add_page(6, page(1)) == (learned < 5)


@pytest.mark.parametrize("peer", [6, 7])
def test_abandoned_transfer_does_not_delay_the_next(peer):
    node = fetching()
    node.learner.fetcher.abandon()
    assert node.ask(peer, page(0)) == requests(1, 2, peer=peer)


@pytest.mark.parametrize(("commit", "sent"), [(5, []), (6, [(6, CatchUp(6))])])
def test_pages_are_installed_in_order_and_later_values_are_requested(commit, sent):
    data = snapshot_after(5).data
    node = LearningNode()
    node.learner.catch_up.raise_commit(7, commit)
    node.ask(6, SnapshotPage(5, 1, 2, data[3:]))
    assert node.ask(6, SnapshotPage(5, 0, 2, data[:3])) == sent
    assert node.applied == 5
    assert node.ask(7, page(1, slot=9)) == requests(0, 2, peer=7, slot=9)
