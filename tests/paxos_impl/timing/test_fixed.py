"""Fixed timing measures nothing, so a slow disk changes none of its answers."""

import pytest

from paxos_impl.messages import Probe, ProbeReply
from tests.paxos_impl.rules.clocked_node import TIMEOUT, ClockedNode


@pytest.mark.parametrize(("adaptive", "reported_ns"), [(False, 0), (True, TIMEOUT)])
def test_only_adaptive_timing_knows_of_a_slow_disk(adaptive, reported_ns):
    node = ClockedNode("acceptor", adaptive=adaptive)
    node.note_syncs(TIMEOUT)
    assert node.ask(0, Probe(1)) == [(0, ProbeReply(1, reported_ns))]
    assert node.context.timing.has_spare_sync() is not adaptive
