"""A snapshot from when it is taken until it is durable, and the values that are kept after it for lagging peers."""

import pytest

from paxos_impl.defaults import ELECTION_TIMEOUT_NS
from paxos_impl.learning.scans import PIECES_PAUSE_NS
from paxos_impl.learning.server import READING_NS_PER_BYTE, SILENT_TIMEOUTS
from paxos_impl.learning.snapshots import LARGE_BYTES
from paxos_impl.messages import NO_OP, value_bytes
from tests.paxos_impl.agreement.one_node import snapshot_after, value
from tests.paxos_impl.rules.learning_node import DECREE, LearningNode


def encoding(**settings):
    """A large snapshot of slot 1 needs two more steps."""
    node = LearningNode(**settings)
    node.learn(DECREE)
    node.learner.machine.store.data["key"] = "old"
    snapshots = node.learner.snapshots
    snapshots.applied_bytes = LARGE_BYTES + 1
    snapshots.take_snapshot()
    return node, snapshots


@pytest.mark.parametrize("role", ["learner", "replica"])
def test_growth_is_counted_since_the_last_snapshot(role):
    node = LearningNode(role, snapshot_every=2)
    snapshots = node.learner.snapshots
    node.learn(value(1))
    assert snapshots.grown_bytes() == (node.node.log.end if role == "replica" else value_bytes(value(1)))
    node.learn(value(2))
    assert snapshots.grown_bytes() == 0
    node.learn(value(3))
    node.ask(0, snapshot_after(5))
    assert snapshots.grown_bytes() == 0


@pytest.mark.parametrize("more", [0, 1])
def test_large_state_has_no_digest(more):
    learner = LearningNode().learner
    learner.snapshots.data = bytes(LARGE_BYTES + more)
    assert learner.snapshots.is_large() == bool(more)
    assert learner.snapshots.digest_if_small() == (None if more else learner.state_digest())


def test_large_snapshot_is_encoded_between_events():
    node, snapshots = encoding()
    assert (node.delay_ns("snapshot"), snapshots.grown_bytes(), snapshots.is_large()) == (0, 0, True)
    node.fire("snapshot")
    assert (node.delay_ns("snapshot"), snapshots.slot, node.is_frozen) == (PIECES_PAUSE_NS, 0, True)
    node.fire("snapshot")
    assert (node.delay_ns("snapshot"), snapshots.durable_slot, node.is_frozen) == (None, 1, False)
    assert snapshots.max_state_bytes() == len(snapshots.data)
    assert "snapshot" in node.traced_kinds


@pytest.mark.parametrize("event", ["installed", "adopted", "discarded"])
def test_outdated_encoding_is_dropped(event):
    node, snapshots = encoding()
    if event == "installed":
        node.ask(6, snapshot_after(2))
    elif event == "adopted":
        snapshots.adopt(1, b"state", None)
    else:
        node.learner.discard_state()
    node.fire("snapshot")
    assert (snapshots.is_encoding(), node.delay_ns("snapshot")) == (False, None)


@pytest.mark.parametrize("is_confirmed", [False, True])
def test_confirmation_may_come_during_the_encoding(is_confirmed):
    node, snapshots = encoding(checksum_every=10)
    if is_confirmed:
        node.hear_checksum(1, 6)
    node.fire("snapshot")
    node.fire("snapshot")
    assert (snapshots.durable_slot == 1) == is_confirmed


def test_checksum_shares_frozen_entries_only_with_a_snapshot_of_its_slot():
    node, _ = encoding()
    scans, store = node.learner.scans, node.learner.machine.store
    scans.begin_sum()
    assert store.data.maps[1] is scans.image.entries
    node.learn(NO_OP)
    store.data["key"] = "new"
    scans.begin_sum()
    assert store.data.maps[1] == {"key": "new"}
    node.fire("snapshot")
    node.fire("snapshot")
    assert node.is_frozen


@pytest.mark.parametrize(("confirmed", "durable", "last_taken"), [(1, 0, 2), (2, 2, 2), (3, 0, 0)])
def test_snapshot_is_used_only_if_its_own_slot_is_confirmed(confirmed, durable, last_taken):
    node = LearningNode(checksum_every=10, snapshot_every=2)
    snapshots = node.learner.snapshots
    node.learn(DECREE, DECREE, DECREE)
    assert snapshots.data == b""
    node.hear_checksum(confirmed, 6)
    assert (snapshots.durable_slot, snapshots.last_taken()) == (durable, last_taken)


def test_snapshot_for_a_rejoin_needs_no_confirmation_and_is_not_replaced_by_an_older_one():
    node = LearningNode(checksum_every=10, snapshot_every=1)
    node.learn(DECREE, NO_OP)
    node.learner.schedule.take_extra_snapshot()
    node.hear_checksum(1, 6)
    assert node.learner.snapshots.slot == 2


def test_installed_snapshot_is_in_the_log_once_it_is_durable():
    node = LearningNode()
    page = snapshot_after(5)
    node.learn(NO_OP)
    node.receive(6, page)
    assert node.learner.snapshots.chosen_in_log() == 1
    node.sync()
    assert node.learner.snapshots.chosen_in_log() == 5
    assert "installed" in node.traced_kinds
    node.cut_power_and_restart()
    assert (node.learner.snapshots.data, node.learner.snapshots.durable_slot) == (page.data, 5)
    assert "restored" in node.traced_kinds


@pytest.mark.parametrize("slot", [1, 2, 3])
def test_installed_snapshot_is_written_only_over_an_older_checkpoint(slot):
    node = LearningNode(snapshot_every=2, keep_slots=0)
    node.learn(value(1), value(2))
    node.learner.discard_state()
    node.receive(6, snapshot_after(slot))
    assert node.node.wants_sync == (slot > 2)


def test_values_are_kept_only_for_the_transfer_of_a_large_snapshot():
    node = LearningNode()
    server = node.learner.server
    node.learner.snapshots.data = bytes(LARGE_BYTES)
    server.keep_for(6, 3)
    assert (server.catching_up, node.delay_ns("kept")) == ({}, None)
    node.assume_large_state()
    server.keep_for(6, 3)
    assert server.catching_up == {6: 3}
    assert node.delay_ns("kept") == SILENT_TIMEOUTS * ELECTION_TIMEOUT_NS + (LARGE_BYTES + 1) * READING_NS_PER_BYTE


@pytest.mark.parametrize(("lagging", "cut"), [({}, 8), ({6: 5, 7: 6}, 5), ({6: 1}, 3), ({6: 9}, 8)])
def test_compaction_spares_the_values_of_lagging_peers_once(lagging, cut):
    learner = LearningNode(keep_slots=2).learner
    assert learner.server.cut_slot() == 0
    learner.snapshots.slot = 10
    learner.server.catching_up = dict(lagging)
    for expected in (cut, 8):
        learner.server.begin_compaction(previous_slot=3)
        assert learner.server.cut_slot() == expected


def test_kept_values_are_compacted_when_the_peers_are_silent():
    node = LearningNode(snapshot_every=4, keep_slots=0)
    node.learner.server.catching_up[6] = 1
    node.learn(*[NO_OP] * 4)
    assert node.learner.chosen.floor == 1
    node.learner.on_peers_silent()
    assert node.learner.chosen.floor == 4
    node.learner.server.catching_up[6] = 5
    node.learner.on_peers_silent()
    node.learn(*[NO_OP] * 4)
    assert node.learner.chosen.floor == 8
