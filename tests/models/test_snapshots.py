"""A separate learner fetches snapshots in pages from two peers that move on. Its state is always that of some slot."""

import pytest
from hypothesis import given
from msgspec.structs import replace

from paxos_impl.messages import CatchUp, FetchPage, Heartbeat, Learn, SnapshotPage
from tests.models.batches import OPENS, command
from tests.models.scripts import examples, play, scripts, step
from tests.paxos_impl.agreement.one_node import OneNode

PEERS = (6, 7)
LEARNER = 8
LEADER = 0
SETTINGS = {"snapshot_every": 2, "keep_slots": 0, "page_bytes": 32, "adaptive": True}


@pytest.fixture(autouse=True, scope="module")
def _journal_for_every_slot():
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("paxos_impl.learning.journal.BATCH_BYTES", 1)
        yield


def chosen(slot):
    return OPENS if slot == 1 else (command(slot % 2, slot, "append", str(slot)),)


class Transfer:
    def __init__(self):
        self.nodes = {address: OneNode("learner", **SETTINGS) for address in (*PEERS, LEARNER)}
        for address in PEERS:
            self.nodes[address].config = replace(self.nodes[address].config, node=address)
            self.nodes[address].start()
            self.learn(address, slots=2)
        self.learner = self.nodes[LEARNER]
        self.answers = []
        """All that the peers have sent. Any of them can arrive, any number of times."""
        self.applied = 0

    def applied_by(self, address):
        return self.nodes[address].agent.applied_slot()

    def serve(self, sent):
        for peer, request in sent:
            if peer in PEERS and isinstance(request, CatchUp | FetchPage):
                answers = self.nodes[peer].ask(LEARNER, request)
                self.answers += [(peer, one) for _, one in answers if isinstance(one, SnapshotPage | Learn)]

    @step(weight=2, address=(*PEERS, *PEERS, LEARNER), slots=(1, 2))
    def learn(self, address, slots):
        first = self.applied_by(address) + 1
        values = tuple(map(chosen, range(first, first + slots)))
        self.nodes[address].ask(LEADER, Learn(first, values, commit=first + slots - 1))

    @step(weight=2, peer=PEERS)
    def ask(self, peer):
        self.serve([(peer, CatchUp(self.applied + 1))])

    @step(weight=8, age=(1, 1, 1, 2, 2, 3, 5), is_duplicated=(False, False, True))
    def deliver(self, age, is_duplicated):
        if age <= len(self.answers):
            peer, answer = self.answers[-age] if is_duplicated else self.answers.pop(-age)
            self.serve(self.learner.ask(peer, answer))

    @step()
    def time_out(self):
        self.learner.now_ns += self.learner.config.election_timeout_ns
        self.learner.ask(LEADER, Heartbeat((1, LEADER), 1, commit=max(map(self.applied_by, PEERS)), stable=0))
        if "catch_up" in self.learner.node.timers:
            self.serve(self.learner.fire("catch_up"))

    @step(address=(*PEERS, LEARNER, LEARNER))
    def restart(self, address):
        node = self.nodes[address]
        durable = max(node.learner.snapshots.durable_slot, node.learner.journal.slot)
        applied = self.applied_by(address)
        node.cut_power_and_restart()
        assert durable <= self.applied_by(address) <= applied
        self.applied = self.applied_by(LEARNER)

    def check(self):
        assert self.applied_by(LEARNER) >= self.applied
        self.applied = self.applied_by(LEARNER)
        for address, node in self.nodes.items():
            appended = [str(slot) for slot in range(2, self.applied_by(address) + 1)]
            assert (node.learner.machine.store.read("key") or []) == appended

    def catch_up(self):
        """Once nothing is lost, the learner reaches the peer that is furthest."""
        for _ in range(12):
            if self.applied >= max(map(self.applied_by, PEERS)):
                return
            self.time_out()
            while self.answers:
                self.deliver(age=len(self.answers), is_duplicated=False)
            self.check()
        raise AssertionError(f"the learner stays at slot {self.applied}")


@examples(60)
@given(scripts(Transfer))
def test_learner_installs_only_whole_and_newer_snapshots(script):
    transfer = Transfer()
    play(transfer, script)
    transfer.catch_up()
