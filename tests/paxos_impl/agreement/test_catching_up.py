"""How chosen values and snapshots travel between learners."""

import pytest

from paxos_impl.learner import REPORT_SLOTS, SCAN_SLOTS
from paxos_impl.messages import Accept, Applied, CatchUp, FetchPage, Heartbeat, Learn
from tests.paxos_impl.agreement.one_node import OLD, OneNode, chosen_values, of_type, snapshot_after, value


def test_learner_asks_for_values_only_if_it_misses_some():
    replica = OneNode("replica")
    replica.ask(0, Accept(OLD, 1, value(1), 0))
    replica.ask(0, Heartbeat(OLD, 1, commit=1, stable=0))
    assert replica.ask(1, chosen_values(2, 2)) == []
    assert "catch_up" not in replica.node.timers


def test_one_commit_index_confirms_a_limited_number_of_votes():
    replica = OneNode("replica")
    for slot in (SCAN_SLOTS, SCAN_SLOTS + 1):
        replica.ask(0, Accept(OLD, slot, value(slot), 0))
    replica.ask(0, Heartbeat(OLD, 1, commit=SCAN_SLOTS + 1, stable=0))
    assert list(replica.traced["chosen"]) == [SCAN_SLOTS]


def test_next_values_are_requested_when_all_pages_have_come_in_any_order():
    learner = OneNode("learner", page_bytes=8192)
    first, second = (Learn(slot, (value(slot),), commit=9) for slot in (1, 2))
    assert learner.ask(6, second) == []
    learner.now_ns = 10
    assert of_type(CatchUp, learner.ask(6, first), to=6) == [CatchUp(3)]
    learner.now_ns = 20
    learner.ask(6, first)
    assert learner.learner.catch_up.progress_ns == 10


def test_separate_learner_reports_the_slot_that_it_has_applied():
    learner = OneNode("learner", adaptive=True)
    learner.ask(6, chosen_values(1, REPORT_SLOTS))
    learner.ask(6, chosen_values(REPORT_SLOTS + 2, REPORT_SLOTS + 2))
    heartbeat = Heartbeat(OLD, 1, commit=100, stable=0)
    assert of_type(Applied, learner.ask(0, heartbeat), to=1) == [Applied(REPORT_SLOTS)]
    assert of_type(Applied, learner.ask(0, heartbeat)) == []


@pytest.mark.parametrize(("spare_bytes", "pages"), [(-1, 2), (0, 1), (1, 1)])
def test_pages_add_up_to_the_snapshot(spare_bytes, pages):
    data = snapshot_after(2).data
    learner = OneNode("learner", snapshot_every=2, page_bytes=len(data) + spare_bytes)
    learner.ask(6, chosen_values(1, 2))
    sent = [page for number in range(3) for _, page in learner.ask(7, FetchPage(2, number))]
    assert [page.pages for page in sent] == [pages] * pages
    assert b"".join(page.data for page in sent) == data
    learner.ask(7, CatchUp(3))
    assert learner.learner.server.served == {}


@pytest.mark.parametrize(
    ("requests", "floor"),
    [([], 8), ([CatchUp(1)], 4), ([CatchUp(6)], 5), ([CatchUp(1), CatchUp(7)], 8)],
    ids=["no peer lags", "it fetches the snapshot", "it needs one more page", "it has caught up"],
)
def test_values_after_a_large_snapshot_are_kept_for_a_lagging_peer(monkeypatch, requests, floor):
    monkeypatch.setattr("paxos_impl.learning.server.LARGE_BYTES", 0)
    replica = OneNode("replica", snapshot_every=4, keep_slots=0, page_bytes=1)
    replica.ask(0, chosen_values(1, 7))
    for request in requests:
        replica.ask(1, request)
    replica.ask(0, chosen_values(8, 8))
    assert replica.acceptor.floor == floor
    replica.agent.on_peers_silent()
    assert replica.acceptor.floor == 8


def test_silent_peers_do_not_make_an_acceptor_compact_the_slots_that_are_always_kept():
    replica = OneNode("replica", snapshot_every=4, keep_slots=1)
    replica.ask(0, chosen_values(1, 4))
    replica.agent.on_peers_silent()
    assert replica.acceptor.floor == 3
