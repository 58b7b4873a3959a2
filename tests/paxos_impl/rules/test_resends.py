"""When a leader repeats an Accept."""

import pytest

from paxos_impl.messages import (
    Accept,
    Accepted,
)
from paxos_impl.proposing.phases import REPEATED_BYTES
from paxos_impl.timing.resends import (
    GRACES_PER_HEARTBEAT,
    GUESSED_BYTES_MAX,
    GUESSES_PER_LOSS,
    LOSSY_TIMEOUTS,
    STALLED_LOSSES,
)
from paxos_impl.timing.round_trips import RESENDS_PER_HEARTBEAT
from tests.paxos_impl.agreement.one_node import old_votes, proposed_slots, value
from tests.paxos_impl.rules.clocked_node import (
    BEAT,
    RETRANSMIT,
    TIMEOUT,
    ClockedNode,
    leading,
    targets,
)

GRACE = BEAT // GRACES_PER_HEARTBEAT
OVERDUE = BEAT // RESENDS_PER_HEARTBEAT


def proposing(slots=1, size=1, **settings):
    node = leading(**settings)
    for slot in range(1, slots + 1):
        node.request(value(slot, size))
    assert node.left_ns("overdue") is None
    return node


def repeated(node, after_ns):
    node.wait(after_ns)
    return proposed_slots(node.fire("retransmit"))


def choose(node, slot):
    for source in (3, 4):
        node.ask(source, Accepted(node.ballot, slot))


def after_loss():
    node = proposing()
    node.expire("heartbeat")
    node.answer_heartbeat(3)
    assert proposed_slots(node.expire("overdue")) == [1]
    choose(node, 1)
    node.expire("overdue")
    assert node.left_ns("overdue") is None
    return node


def test_accept_is_repeated_once_if_a_later_heartbeat_overtakes_the_vote():
    node = proposing(size=GUESSED_BYTES_MAX)
    node.ask(4, Accepted(node.ballot, 1))
    node.expire("heartbeat")
    assert not node.answer_heartbeat(3, 4)
    assert node.left_ns("overdue") == GRACE
    assert not repeated(node, GRACE - 1)
    node.wait(1)
    assert targets(Accept, node.fire("overdue")) == [3, 5]
    assert not node.proposer.phases.timing.resends.suspects
    assert not repeated(node, RETRANSMIT)
    assert not repeated(node, RETRANSMIT)


def test_answer_to_an_earlier_heartbeat_or_from_a_voter_shows_no_loss():
    node = proposing()
    node.ask(4, Accepted(node.ballot, 1))
    resends = node.proposer.phases.timing.resends
    assert not resends.note_answer(3, 1)
    assert not resends.note_answer(4, 2)
    assert not repeated(node, BEAT)
    assert node.left_ns("overdue") is None


def test_loss_buys_guesses_for_a_few_slots():
    node = after_loss()
    for slot in range(2, GUESSES_PER_LOSS + 1):
        node.request(value(slot))
        for _ in range(2):
            assert node.left_ns("overdue") == OVERDUE
            assert proposed_slots(node.expire("overdue")) == [slot]
        choose(node, slot)
    node.request(value(99))
    assert not node.expire("overdue")
    assert node.left_ns("overdue") is None


def test_guess_repeats_only_the_first_slot_when_it_is_overdue():
    node = after_loss()
    node.request(value(2))
    node.wait(1)
    node.request(value(3))
    assert node.left_ns("overdue") == OVERDUE - 1
    assert not repeated(node, OVERDUE - 2)
    assert repeated(node, 2) == [2]
    assert not repeated(node, 1)


@pytest.mark.parametrize(("excess_ns", "slots"), [(0, [2]), (1, [])])
def test_guesses_expire(excess_ns, slots):
    node = after_loss()
    node.request(value(2))
    assert repeated(node, LOSSY_TIMEOUTS * TIMEOUT - OVERDUE + excess_ns) == slots


@pytest.mark.parametrize(("size", "slots"), [(1, [1]), (GUESSED_BYTES_MAX, [])])
def test_small_first_slot_goes_ahead_of_each_heartbeat_after_an_interval_without_progress(size, slots):
    node = proposing(2, size)
    for _ in range(RETRANSMIT // BEAT):
        assert not proposed_slots(node.expire("heartbeat"))
    for _ in range(2):
        first, *_ = sent = node.expire("heartbeat")
        assert proposed_slots(sent) == proposed_slots([first]) == slots
        assert not repeated(node, OVERDUE)


def test_large_first_slot_goes_ahead_of_one_heartbeat_after_repeated_losses():
    node = proposing(size=GUESSED_BYTES_MAX)
    for _ in range(STALLED_LOSSES):
        assert not proposed_slots(node.expire("heartbeat"))
        node.answer_heartbeat(3, 4)
        assert proposed_slots(node.expire("overdue")) == [1]
    assert proposed_slots(node.expire("heartbeat")) == [1]
    assert not proposed_slots(node.expire("heartbeat"))


@pytest.mark.parametrize(("size", "slots"), [(1, [1, 2, 3]), (REPEATED_BYTES // 2, [1, 2])])
def test_fixed_timeouts_repeat_a_bounded_amount_after_each_interval(size, slots):
    node = ClockedNode(adaptive=False)
    node.lead(old_votes(1, 2, 3, size=size))
    node.set_clock_back()
    node.expire("heartbeat")
    assert not repeated(node, RETRANSMIT - BEAT - 1)
    node.wait(1)
    assert not node.answer_heartbeat(3)
    assert repeated(node, 0) == slots
    assert node.left_ns("retransmit") == RETRANSMIT


def test_young_accept_is_not_suspected():
    node = proposing()
    node.proposer.phases.timing.resends.note_answer(3, 2)
    assert not repeated(node, OVERDUE - 1)
    assert not node.proposer.phases.timing.resends.suspects
    repeated(node, 1)
    assert node.left_ns("overdue") == GRACE


def test_fixed_timing_repeats_an_accept_only_after_its_interval():
    node = proposing(adaptive=False)
    node.fire("heartbeat")
    assert not node.answer_heartbeat(3)
    assert not repeated(node, RETRANSMIT - 1)
    assert repeated(node, 1)
    assert node.left_ns("overdue") is None


def test_proposal_remembers_the_last_heartbeat_before_each_copy():
    node = proposing()
    proposal = node.proposer.slots.proposals[1]
    assert proposal.beat == 1
    node.expire("heartbeat")
    node.proposer.phases.resend(1, proposal)
    assert proposal.beat == 2
