"""At which slots a snapshot is taken. The learner under test has the last of three turns."""

from math import ceil

import pytest

from paxos_impl.learning.schedule import LONGEST_LOG_BYTES
from paxos_impl.learning.snapshots import LARGE_BYTES
from paxos_impl.messages import NO_OP
from tests.paxos_impl.rules.learning_node import DECREE, LearningNode

SIZE = LARGE_BYTES + 1
LIMIT = ceil((1 + 2 / 3) * (LONGEST_LOG_BYTES + 3 * SIZE))


def large(grown_bytes, **settings):
    node = LearningNode(**settings)
    node.assume_large_state()
    node.learner.snapshots.applied_bytes = grown_bytes
    return node


def due_slots(node, count, decrees=()):
    """Apply more slots. Snapshots are only noted, so the sizes stay as they are."""
    due = []
    node.learner.snapshots.take_snapshot = lambda: due.append(node.applied)
    slots = range(node.applied + 1, node.applied + count + 1)
    node.learn(*[DECREE if slot in decrees else NO_OP for slot in slots])
    return due


@pytest.mark.parametrize("recovering", [False, True])
@pytest.mark.parametrize(("every", "due"), [(0, []), (1, [1, 2, 3, 4, 5, 6]), (3, [3, 6])])
def test_small_state_is_saved_at_regular_slots(every, due, recovering):
    node = LearningNode(snapshot_every=every)
    node.learner.chosen.recovering = recovering
    assert due_slots(node, 6) == due


@pytest.mark.parametrize(("every", "due"), [(0, []), (1, [3, 4, 6]), (3, [4, 6])])
def test_with_checksums_a_snapshot_waits_for_a_decree(every, due):
    node = LearningNode(snapshot_every=every, checksum_every=1)
    node.learner.snapshots.slot = 1
    assert due_slots(node, 6, decrees=(3, 4, 6)) == due


@pytest.mark.parametrize(("grown", "due"), [(SIZE - 1, []), (SIZE, [4, 10]), (LONGEST_LOG_BYTES, [4, 10])])
def test_large_state_is_saved_in_turn_when_the_log_has_outgrown_it(grown, due):
    assert due_slots(large(grown, snapshot_every=2), 12) == due


def test_turns_are_as_far_apart_as_decrees():
    assert due_slots(large(SIZE, snapshot_every=1, checksum_every=3), 8, decrees=(7, 8)) == [8]


@pytest.mark.parametrize(("grown", "due"), [(0, []), (SIZE, [5, 11]), (LONGEST_LOG_BYTES, [5, 11])])
def test_learner_waits_for_its_turn_for_at_most_one_round(grown, due):
    assert due_slots(large(grown, snapshot_every=1, checksum_every=99), 12, decrees=range(1, 12, 2)) == due


@pytest.mark.parametrize("is_extra", [False, True])
def test_round_starts_over_after_another_snapshot(is_extra):
    node = large(SIZE, snapshot_every=1, checksum_every=99)
    assert due_slots(node, 2, decrees=(1, 2)) == []
    node.learner.snapshots.applied_bytes = 0
    if is_extra:
        node.learner.schedule.take_extra_snapshot()
    node.learn(NO_OP if is_extra else DECREE)
    node.learner.snapshots.applied_bytes = SIZE
    assert due_slots(node, 3, decrees=(4, 5, 6)) == [6]


@pytest.mark.parametrize(
    ("grown", "settings", "due"),
    [(LIMIT - 1, {}, []), (LIMIT, {}, [1, 2]), (LIMIT, {"snapshot_every": 0}, []), (LIMIT, {"checksum_every": 9}, [2])],
)
def test_long_log_is_saved_between_regular_slots(grown, settings, due):
    decrees = (2,) if settings else ()
    assert due_slots(large(grown, **settings), 2, decrees) == due


def test_large_state_is_not_saved_during_recovery():
    node = large(LIMIT)
    node.learner.chosen.recovering = True
    assert due_slots(node, 1) == []


def test_running_encoding_is_not_replaced():
    node = large(LIMIT)
    node.learner.scans.begin_image(0)
    due = due_slots(node, 1)
    node.learner.schedule.take_extra_snapshot()
    assert (due, node.learner.snapshots.extra_slot) == ([], 0)


def test_extra_snapshot_waits_until_the_previous_one_is_durable():
    node = LearningNode()
    node.learn(NO_OP)
    for step in (lambda: None, node.node.finish, node.sync):
        node.learner.schedule.take_extra_snapshot()
        assert node.traced_kinds.count("snapshot") == 1
        step()
    node.learner.schedule.take_extra_snapshot()
    assert node.traced_kinds.count("snapshot") == 2


@pytest.mark.parametrize(("node_id", "due"), [(6, [3]), (7, [1, 4])])
def test_other_learners_have_other_turns(node_id, due):
    assert due_slots(large(SIZE, node_id=node_id, snapshot_every=1), 4) == due
