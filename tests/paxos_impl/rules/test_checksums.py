"""When a learner computes a checksum, and how it moves between sound, waiting, in doubt and damaged."""

import pytest

from paxos_impl.defaults import ELECTION_TIMEOUT_NS, HEARTBEAT_NS, RETRANSMIT_NS
from paxos_impl.extensions.checksums import SLOTS_KEPT, TIMES_SLOWER
from paxos_impl.learning.scans import PIECES_PAUSE_NS
from paxos_impl.messages import FIRST_CLIENT_ADDRESS, NO_OP, OK, CatchUp, Reply, SnapshotPage, StateChecksum
from tests.paxos_impl.agreement.one_node import CLIENT, of_type, snapshot_after, value
from tests.paxos_impl.rules.learning_node import DECREE, LearningNode


def after(*values, role="learner", **settings):
    node = LearningNode(role, checksum_every=10, **settings)
    node.learn(*values)
    return node, node.learner.checksums


def summing(pieces=1, **settings):
    """The checksum of slot 1 needs one more step."""
    node, checksums = after(**settings)
    node.fill_store(pieces)
    assert not of_type(StateChecksum, node.learn(DECREE))
    return node, checksums


def begin_to_doubt(node, slot):
    node.hear_checksum(slot, 6, off_by=1)
    node.fire("compare")


def published(sent):
    return {message.slot for message in of_type(StateChecksum, sent) if not message.asks}


def test_checksum_of_a_decree_slot_goes_to_the_other_learners():
    node, checksums = after(node_id=7)
    assert node.learn(NO_OP, DECREE, NO_OP) == [(peer, StateChecksum(2, node.own_checksum(2))) for peer in (6, 8)]
    assert node.delay_ns("compare") == RETRANSMIT_NS
    assert "checksum" in node.traced_kinds
    assert not node.is_frozen
    assert not checksums.awaits_checksums()
    assert checksums.last_checksum() == 2
    assert published(node.learn(value(1), value(2) + DECREE)) == {5}


def test_nothing_is_computed_with_checksums_off():
    node = LearningNode()
    assert node.learn(DECREE) == []
    assert node.ask(6, StateChecksum(1, 0, asks=True)) == []


def test_decree_is_skipped_during_recovery():
    node, checksums = after()
    node.learner.chosen.recovering = True
    assert node.learn(DECREE) == []
    assert not checksums.may_be_confirmed(1)
    assert checksums.last_checksum() == 1


def test_only_the_latest_decree_of_an_idle_undamaged_learner_may_be_confirmed():
    node, checksums = summing()
    assert not checksums.may_be_confirmed(1)
    node.fire("checksum")
    assert [checksums.may_be_confirmed(slot) for slot in (0, 1, 2)] == [False, True, False]
    node.hear_checksum(1, 6, 7, off_by=1)
    assert not checksums.may_be_confirmed(1)


@pytest.mark.parametrize("pieces", [1, 3])
def test_pause_grows_with_the_piece(pieces):
    node, _ = summing(pieces)
    assert node.delay_ns("checksum") == pieces * PIECES_PAUSE_NS


@pytest.mark.parametrize(
    ("forgot", "is_member", "reported", "slot"),
    [
        ("", True, (5, 5), 1),
        ("", True, (5, 6), 2),
        ("lost", True, (), 1),
        ("lost", True, (5,), 2),
        ("lost", False, (5,), 1),
    ],
)
def test_running_checksum_gives_way_only_to_one_that_peers_may_wait_for(forgot, is_member, reported, slot):
    node, _ = summing(role="replica")
    node.context.forgot = forgot
    node.learner.machine.members.founders = dict.fromkeys((0, 1, 2 if is_member else 3), 0)
    for peer, checksum in enumerate(reported):
        node.ask(peer, StateChecksum(2, checksum))
    node.learn(DECREE)
    assert published(node.fire("checksum")) == {slot}


def test_installed_snapshot_ends_the_running_checksum():
    node, _ = summing()
    node.ask(6, snapshot_after(5))
    assert node.fire("checksum") == []


def test_installed_snapshot_ends_the_comparison():
    node, checksums = after(DECREE, snapshot_every=1)
    node.ask(6, snapshot_after(5))
    assert node.fire("compare") == []
    for peer in (6, 7):
        node.ask(peer, StateChecksum(1, 0))
    assert checksums.is_sound()
    assert checksums.undecided == 0
    assert node.learner.snapshots.last_taken() == 5


@pytest.mark.parametrize("is_confirmed", [False, True])
def test_leader_allows_for_slower_learners_until_a_majority_agrees(is_confirmed):
    node, checksums = summing()
    node.learn(NO_OP, NO_OP)
    assert (checksums.awaits_checksums(), checksums.last_checksum()) == (True, 3)
    node.wait(7)
    node.fire("checksum")
    assert node.delay_ns("slower_sums") == 7 * TIMES_SLOWER
    assert (checksums.awaits_checksums(), checksums.last_checksum()) == (True, 3 + 2 * TIMES_SLOWER)
    if is_confirmed:
        node.hear_checksum(1, 6)
        assert checksums.last_checksum() == 3
    else:
        node.fire("slower_sums")
    assert not checksums.awaits_checksums()


def test_only_the_latest_slots_are_remembered():
    _, checksums = after()
    checksums.confirmed = list(range(SLOTS_KEPT))
    checksums.reported = {slot: {} for slot in checksums.confirmed}
    checksums.note_checksum(6, SLOTS_KEPT, 0)
    checksums.on_confirmed(SLOTS_KEPT)
    assert checksums.confirmed == list(checksums.reported) == list(range(1, SLOTS_KEPT + 1))


@pytest.mark.parametrize(("source", "asks", "answers"), [(6, True, 1), (6, False, 0), (0, True, 0)])
def test_checksum_is_repeated_for_a_learner_that_asks(source, asks, answers):
    node, _ = after(DECREE)
    assert node.ask(source, StateChecksum(1, 0, asks)) == [(source, StateChecksum(1, node.own_checksum(1)))] * answers


@pytest.mark.parametrize("asks", [False, True])
@pytest.mark.parametrize("slot", [1, 2, 3])
def test_request_for_a_skipped_checksum_is_served_at_its_slot_and_reveals_a_lag(slot, asks):
    node, _ = after(NO_OP, NO_OP)
    assert bool(node.ask(6, StateChecksum(slot, 0, asks))) == (asks and slot == 2)
    assert (node.delay_ns("catch_up") == 0) == (asks and slot == 3)


def test_skipped_checksum_is_not_computed_while_summing_or_damaged():
    node, checksums = summing()
    node.learn(NO_OP)
    node.ask(6, StateChecksum(2, 0, asks=True))
    assert published(node.fire("checksum")) == {1}
    checksums.damaged = 5
    node.ask(6, StateChecksum(2, 0, asks=True))
    assert not checksums.awaits_checksums()


def test_checksums_that_came_early_are_compared_too():
    node, checksums = after()
    for peer in (6, 7):
        node.ask(peer, StateChecksum(1, 0))
    node.learn(DECREE)
    assert checksums.damaged == 1


@pytest.mark.parametrize(
    ("told", "agreed"), [({0: 5, 1: 5}, None), ({0: 5, 1: 5, 2: 6, 4: 5}, None), ({0: 6, 1: 5, 2: 5, 3: 5}, 5)]
)
def test_majority_is_counted_among_all_members(told, agreed):
    node, checksums = after(role="replica", voters=5)
    node.learner.machine.members.founders = dict.fromkeys(range(4), 0)
    assert checksums.agreed_by_majority(told) == agreed


def test_confirmation_settles_all_earlier_slots():
    node, checksums = after(DECREE, DECREE, DECREE)
    node.hear_checksum(1, 6)
    assert checksums.undecided == 3
    node.hear_checksum(3, 6, 7)
    node.hear_checksum(2, 6, 7, off_by=1)
    assert checksums.confirmed == [1, 3]
    assert checksums.is_sound()
    assert "state_trusted" not in node.traced_kinds
    assert node.fire("compare") == []
    assert node.delay_ns("compare") is None


def test_silent_learners_are_asked_again_without_doubt():
    node, checksums = after(DECREE, NO_OP)
    for _ in range(2):
        assert node.fire("compare") == [(peer, StateChecksum(1, node.own_checksum(1), asks=True)) for peer in (6, 7)]
        assert node.delay_ns("compare") == ELECTION_TIMEOUT_NS
    assert checksums.is_sound()


@pytest.mark.parametrize("confirmed", [1, 2, 3])
def test_doubt_lasts_until_its_slot_or_a_later_one_is_confirmed(confirmed):
    node, checksums = after(DECREE, DECREE)
    begin_to_doubt(node, 2)
    assert [target for target, _ in node.fire("compare")] == [7]
    assert node.traced_kinds.count("state_doubted") == 1
    assert not of_type(Reply, node.learn(DECREE, value(1)))
    node.hear_checksum(confirmed, 7)
    assert checksums.is_sound() == ("state_trusted" in node.traced_kinds) == (confirmed >= 2)


def test_learner_in_doubt_sums_its_state_once_it_has_stalled():
    node, _ = after(DECREE)
    begin_to_doubt(node, 1)
    node.learn(NO_OP)
    assert [published(node.fire("compare")) for _ in range(3)] == [set(), {2}, set()]


def test_stall_does_not_restart_a_running_checksum():
    node, _ = after(DECREE)
    node.fill_store()
    node.learn(DECREE, NO_OP)
    begin_to_doubt(node, 1)
    node.fire("compare")
    assert published(node.fire("checksum")) == {2}


@pytest.mark.parametrize("is_damaged", [False, True])
def test_unsent_replies_of_a_suspect_state_are_withdrawn(is_damaged):
    node, _ = after(DECREE)
    node.hear_checksum(1, 6, off_by=1)
    node.learner.send(FIRST_CLIENT_ADDRESS, Reply(CLIENT, 1, OK))
    sent = node.ask(7, StateChecksum(1, node.own_checksum(1) + 1)) if is_damaged else node.fire("compare")
    assert not of_type(Reply, sent)


def test_damaged_state_is_rebuilt_from_the_log_after_a_pause():
    node, checksums = after(value(1))
    node.learner.machine.store.data["stray"] = "entry"
    node.learn(DECREE)
    begin_to_doubt(node, 2)
    healthy, _ = after(value(1), DECREE)
    for peer in (6, 7):
        node.ask(peer, StateChecksum(2, healthy.own_checksum(2)))
    assert (node.applied, checksums.is_sound(), node.delay_ns("rebuild")) == (0, False, HEARTBEAT_NS)
    assert "state_damaged" in node.traced_kinds
    assert not of_type(Reply, node.fire("rebuild"))
    assert (node.applied, checksums.is_sound(), node.delay_ns("catch_up")) == (2, True, None)
    assert "state_trusted" in node.traced_kinds


@pytest.mark.parametrize("fetched", [2, 3, 4])
def test_compacted_slots_of_a_damaged_state_are_fetched(fetched):
    node, checksums = after()
    node.ask(6, snapshot_after(2))
    assert "state_trusted" not in node.traced_kinds
    node.learner.learn(3, None, DECREE)
    node.learner.chosen.cut(3)
    begin_to_doubt(node, 3)
    node.hear_checksum(3, 6, 7, off_by=1)
    node.fire("rebuild")
    assert node.delay_ns("catch_up") == 0
    assert node.fire("catch_up") == [(6, CatchUp(1))]
    node.ask(6, snapshot_after(fetched))
    assert checksums.is_sound() == (fetched >= 3)


def test_damage_ends_all_work_on_snapshots():
    node, _ = after(DECREE, snapshot_every=1)
    learner = node.learner
    learner.scans.begin_image(0)
    learner.server.served[6] = (1, b"state")
    learner.catch_up.raise_commit(7, 9)
    node.ask(7, SnapshotPage(9, 0, 2, b""))
    node.hear_checksum(1, 6, 7, off_by=1)
    assert not learner.snapshots.is_encoding()
    assert not learner.fetcher.is_fetching()
    assert (learner.snapshots.unconfirmed, learner.server.served) == (None, {})
    assert learner.catch_up.known_commit == 9
