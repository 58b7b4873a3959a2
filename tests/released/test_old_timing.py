"""Planted bugs may still use and override the members that the protocol's classes had before its timing moved out."""

import dataclasses

import pytest

from harness._compat.timing_members import TimingMember
from paxos_impl.node import Node
from paxos_impl.parts import CORRECT
from tests.paxos_impl.agreement import one_node
from tests.paxos_impl.rules.clocked_node import BEAT, RETRANSMIT, ClockedNode, leading


@pytest.fixture
def plant(monkeypatch):
    def with_parts(**classes):
        parts = dataclasses.replace(CORRECT, **classes)
        monkeypatch.setattr(one_node, "Node", lambda *arguments: Node(*arguments, parts))

    return with_parts


@pytest.mark.parametrize("adaptive", [False, True])
def test_every_moved_member_can_be_read_without_an_effect(adaptive):
    node = ClockedNode("replica", adaptive=adaptive)
    proposer = node.proposer
    before = (proposer.requests.batch_bytes, dict(node.node.timers))
    for owner in (node.node, node.context, proposer, proposer.election, proposer.followers, proposer.phases):
        moved = [name for name, member in vars(type(owner)).items() if isinstance(member, TimingMember)]
        assert moved
        assert [name for name in moved if not hasattr(owner, name)] == []
    assert (proposer.requests.batch_bytes, node.node.timers) == before


@pytest.mark.parametrize(("adaptive", "usual_ns"), [(False, RETRANSMIT), (True, BEAT)])
def test_two_overrides_of_a_moved_method_both_take_effect(plant, adaptive, usual_ns):
    class Doubles(CORRECT.proposer):
        def prepare_interval_ns(self):
            return 2 * super().prepare_interval_ns()

    class AddsOne(CORRECT.proposer):
        def __init__(self, context, make_book):
            super().__init__(context, make_book)
            self.extra_ns = 1

        def prepare_interval_ns(self):
            return CORRECT.proposer.prepare_interval_ns(self) + self.extra_ns

    plant(proposer=type("Both", (Doubles, AddsOne), {}))
    node = ClockedNode(adaptive=adaptive)
    node.campaign()
    assert node.left_ns("retransmit") == 2 * (usual_ns + 1)


@pytest.mark.parametrize("adaptive", [False, True])
def test_override_of_an_adaptive_method_is_idle_with_fixed_timeouts(plant, adaptive):
    class NeverBeats(CORRECT.proposer):
        def send_or_skip_heartbeat(self):
            pass

    plant(proposer=NeverBeats)
    is_silent = not leading(adaptive=adaptive).expire("heartbeat")
    assert is_silent == adaptive


def test_override_of_a_timer_handler_is_called(plant):
    calls = []

    class Counts(CORRECT.proposer):
        def on_votes_overdue(self):
            calls.append(self.leadership.state)

    plant(proposer=Counts)
    node = leading()
    node.proposer.set_timer("overdue", 0)
    node.expire("overdue")
    assert calls == ["leading"]
