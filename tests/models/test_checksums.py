"""Checksums: a learner discards its state only if a majority has another one, and saves only a confirmed state."""

from hypothesis import given
from hypothesis import strategies as st

from paxos_impl.messages import StateChecksum
from paxos_impl.state.kv import KeyValueStore
from paxos_impl.state.sessions import StateMachine
from tests.models.scripts import examples, play, scripts, step
from tests.paxos_impl.agreement.one_node import of_type
from tests.paxos_impl.rules.learning_node import DECREE, LearningNode


class Comparison:
    def __init__(self, voters, snapshot_every):
        self.node = LearningNode(
            "replica", voters=voters, checksum_every=1, snapshot_every=snapshot_every, keep_slots=10
        )
        self.voters = voters
        self.own = {}
        self.reports = {}
        """Slot -> peer -> by how much its checksum differs."""
        self.is_outvoted = False
        self.confirmed = {0}
        self.apply_decree()

    @step()
    def apply_decree(self):
        if not self.is_outvoted:
            (message, *_) = of_type(StateChecksum, self.node.learn(DECREE))
            assert message.slot == len(self.own) + 1
            self.own[message.slot] = message.checksum
            self.reports[message.slot] = {}

    @step(weight=4, peer=range(4), age=(0, 0, 0, 1), difference=(0, 0, 1, 1, 2))
    def report(self, peer, age, difference):
        slot = len(self.own) - age
        if self.is_outvoted or not slot:
            return
        peer %= self.voters - 1
        difference = self.reports[slot].setdefault(peer, difference)
        self.node.ask(peer, StateChecksum(slot, self.own[slot] + difference))
        agreeing = [0, *self.reports[slot].values()].count(difference)
        if 2 * agreeing <= self.voters:
            return
        if not difference:
            self.confirmed.add(slot)
        elif slot > max(self.confirmed):
            self.is_outvoted = True

    def check(self):
        learner = self.node.learner
        assert bool(learner.checksums.damaged) == self.is_outvoted
        assert learner.snapshots.slot in self.confirmed
        if learner.snapshots.data:
            assert StateMachine(KeyValueStore(), 1).restore(learner.snapshots.data).slot == learner.snapshots.slot
        if self.is_outvoted:
            assert not learner.may_read_locally(at_least=0)
        elif len(self.own) in self.confirmed:
            assert learner.may_read_locally(at_least=0)


@examples(40)
@given(st.sampled_from([3, 4, 5]), st.integers(1, 3), scripts(Comparison, length=15))
def test_only_a_majority_confirms_or_refutes_a_state(voters, snapshot_every, script):
    play(Comparison(voters, snapshot_every), script)
