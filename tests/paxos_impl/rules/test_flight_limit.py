"""The bytes in flight follow the speed of the links."""

import pytest

from paxos_impl.messages import (
    wire_bytes,
)
from paxos_impl.timing.flight_limit import SMALLEST_BYTES, FlightLimit
from paxos_impl.timing.interface import FLIGHT_BYTES
from tests.paxos_impl.agreement.one_node import proposed_slots, value
from tests.paxos_impl.rules.clocked_node import (
    ClockedNode,
    leading,
)


def test_limit_grows_with_prompt_votes_and_shrinks_with_late_ones_within_bounds():
    flight = FlightLimit(SMALLEST_BYTES + 120, heartbeat_ns=20)
    for took_ns, extra_bytes in ((25, 100), (25, 120), (26, 70), (26, 20), (26, 0)):
        flight.note_chosen(100, took_ns, sync_ns=5)
        assert flight.limit_bytes == SMALLEST_BYTES + extra_bytes


def test_late_votes_at_the_smallest_limit_are_the_standard_until_one_is_faster():
    flight = FlightLimit(FLIGHT_BYTES, heartbeat_ns=20)
    for took_ns, extra_bytes in ((90, 0), (110, 100), (10, 200), (90, 150)):
        flight.note_chosen(100, took_ns, sync_ns=0)
        assert flight.limit_bytes == SMALLEST_BYTES + extra_bytes


@pytest.mark.parametrize(("spare_bytes", "proposed", "held_back"), [(0, [], 3), (1, [3], 0)])
def test_no_slot_begins_while_the_limit_is_reached(spare_bytes, proposed, held_back):
    node = leading()
    node.proposer.phases.timing.limit_flight(2 * wire_bytes(value(1)) + spare_bytes)
    node.request(value(1))
    node.request(value(2))
    assert proposed_slots(node.request(value(3))) == proposed
    assert node.proposer.phases.timing.held_back_slot == held_back


@pytest.mark.parametrize(
    ("adaptive", "limit_bytes", "batch_bytes"), [(True, 600, 300), (True, 6000, 1000), (False, 600, 1000)]
)
def test_adaptive_batch_takes_at_most_half_of_the_limit(adaptive, limit_bytes, batch_bytes):
    proposer = ClockedNode(adaptive=adaptive, batch_bytes=1000).proposer
    proposer.phases.timing.limit_flight(limit_bytes)
    assert proposer.requests.batch_bytes == batch_bytes
