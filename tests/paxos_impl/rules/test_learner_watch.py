"""What a separate proposer concludes from the reports and the silence of the learners 6, 7 and 8."""

import pytest

from paxos_impl.defaults import ELECTION_TIMEOUT_NS
from paxos_impl.messages import Applied, Probe
from paxos_impl.proposing.learner_watch import GONE_TIMEOUTS
from tests.paxos_impl.rules.learning_node import LearningNode

GONE_NS = GONE_TIMEOUTS * ELECTION_TIMEOUT_NS


def watching():
    """Slot 2 is stable, and phase 1 has skipped the slots 3 to 5."""
    node = LearningNode("proposer")
    watch = node.proposer.learners
    watch.on_leading()
    watch.note_stable(2)
    watch.slots.first_slot = 6
    return node, watch


@pytest.mark.parametrize("set_back_ns", [0, 10**9])
def test_learners_are_gone_when_all_have_been_silent_for_long(set_back_ns):
    node, watch = watching()
    node.set_clock_back(set_back_ns)
    node.wait(GONE_NS - 1)
    assert not watch.are_all_gone()
    node.wait(1)
    assert watch.are_all_gone()
    watch.note_durable(7, 0)
    assert not watch.are_all_gone()


@pytest.mark.parametrize(
    ("silent_ns", "stable"),
    [
        ((0, 0, 0), 5),
        ((0, GONE_NS - 1, GONE_NS), 5),
        ((0, GONE_NS, GONE_NS), 9),
        ((0, GONE_NS, 0), 0),
        ((GONE_NS // 2 - 1, GONE_NS, GONE_NS), 9),
        ((GONE_NS // 2, GONE_NS, GONE_NS), 0),
        ((GONE_NS, GONE_NS, GONE_NS), 0),
    ],
)
def test_stable_slot_is_that_of_a_majority_of_the_reachable_learners(silent_ns, stable):
    node, watch = watching()
    assert watch.stable_slot_of_reachable() == 2
    watch.note_stable(5)
    for learner, durable, ago_ns in zip((7, 6, 8), (9, 5, 0), silent_ns, strict=True):
        node.context.now_ns = node.now_ns - ago_ns
        watch.note_durable(learner, durable)
    node.context.now_ns = node.now_ns
    assert watch.stable_slot_of_reachable() == stable


@pytest.mark.parametrize(
    ("role", "adaptive", "asked"), [("proposer", True, (6, 7, 8)), ("proposer", False, ()), ("replica", True, ())]
)
def test_only_an_adaptive_separate_proposer_asks_for_positions(role, adaptive, asked):
    node = LearningNode(role, adaptive=adaptive)
    node.proposer.learners.ask_for_positions()
    assert node.sync() == [(learner, Probe(0)) for learner in asked]


@pytest.mark.parametrize("set_back_ns", [0, 10**9])
def test_report_of_summing_holds_for_an_election_timeout(set_back_ns):
    node, watch = watching()
    watch.on_applied(6, Applied(4, summing=True))
    watch.on_applied(7, Applied(4))
    node.set_clock_back(set_back_ns)
    node.wait(ELECTION_TIMEOUT_NS)
    assert watch.is_any_summing()
    node.wait(1)
    assert not watch.is_any_summing()
    watch.on_applied(6, Applied(4))
    assert not watch.is_any_summing()


def test_forgotten_reports_count_for_nothing():
    _, watch = watching()
    watch.on_applied(6, Applied(4, summing=True))
    assert watch.known_prefix() == 4
    watch.forget_applied()
    assert (watch.known_prefix(), watch.is_any_summing()) == (2, False)


@pytest.mark.parametrize(("slot", "is_needed"), [(2, False), (3, True), (5, True), (6, False)])
def test_skipped_slot_is_needed_an_election_timeout_after_its_first_request(slot, is_needed):
    node, watch = watching()
    watch.note_request(6, 4)
    node.wait(5)
    watch.note_request(6, slot)
    node.wait(ELECTION_TIMEOUT_NS - 1)
    watch.note_request(6, slot)
    assert not watch.needs_skipped_slot(6, slot)
    node.wait(1)
    assert watch.needs_skipped_slot(6, slot) == is_needed
    assert watch.needs_skipped_slot(6, 4) != is_needed
    assert not watch.needs_skipped_slot(7, slot)


@pytest.mark.parametrize(
    ("event", "arguments", "is_needed"),
    [
        ("on_applied", (6, Applied(3)), True),
        ("on_applied", (7, Applied(4)), True),
        ("on_applied", (6, Applied(4)), False),
        ("on_applied", (6, Applied(5)), False),
        ("note_stable", (4,), False),
        ("on_leading", (), False),
        ("on_clock_set_back", (1,), False),
    ],
)
def test_outdated_request_for_a_skipped_slot_is_dropped(event, arguments, is_needed):
    node, watch = watching()
    watch.note_request(6, 4)
    getattr(watch, event)(*arguments)
    node.wait(ELECTION_TIMEOUT_NS)
    assert watch.needs_skipped_slot(6, 4) == is_needed
