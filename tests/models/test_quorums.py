"""Quorums while the members change: a promise or a vote counts only among the members of its slot."""

from collections import defaultdict

from hypothesis import given
from hypothesis import strategies as st

from paxos_impl.messages import Accept, Accepted, Nack, Promise
from tests.models.scripts import examples, play, scripts, step
from tests.paxos_impl.agreement.one_node import end_of_prefix, of_type, old_votes
from tests.paxos_impl.agreement.test_changing_members import change, readmission, replica_after

NODE = 2
PEERS = (0, 1, 3)
FOUNDERS = {0: 0, 1: 0, NODE: 0}
"""Member -> its first incarnation that counts."""
DECREES = {
    "add": (change(add=3), {0: 0, 1: 0, NODE: 0, 3: 0}),
    "remove": (change(remove=0), {1: 0, NODE: 0}),
    "replace": (change(add=3, remove=0), {1: 0, NODE: 0, 3: 0}),
    "readmit": (readmission(0, 2), {0: 2, 1: 0, NODE: 0}),
}
"""The value of slot 1, and the members that it makes."""
WINDOW = 2
SLOTS = (2, 3, 4, 5)


class Quorums:
    def __init__(self, decree):
        value, self.later_members = DECREES[decree]
        self.node = replica_after(value)
        self.incarnations = dict.fromkeys(PEERS, 1)
        self.chosen = {1}
        self.campaign()

    def is_majority(self, slot, answers):
        """``answers`` has peers with their incarnations. The node itself always answers."""
        members = FOUNDERS if slot <= WINDOW else self.later_members
        counted = {peer for peer, incarnation in answers if peer in members and incarnation >= members[peer]}
        return 2 * len({NODE, *counted}) > len(members)

    def is_elected(self):
        open_slots = (self.first_slot, self.first_slot + WINDOW)
        return all(self.is_majority(slot, self.promises) for slot in open_slots)

    def ask(self, peer, message):
        for accept in of_type(Accept, self.node.ask(peer, message, self.incarnations[peer])):
            assert self.is_elected()
            assert accept.slot <= end_of_prefix(self.chosen) + WINDOW
            self.proposed.add(accept.slot)

    @step()
    def campaign(self):
        round_, _ = self.node.ballot
        self.ask(1, Nack(self.node.ballot, (round_ + 5, 1)))
        self.node.proposer.begin_phase_1()
        self.node.sync()
        self.first_slot = end_of_prefix(self.chosen) + 1
        self.promises = set()
        self.proposed = set()
        self.votes = defaultdict(set)

    @step(weight=5, peer=PEERS)
    def promise(self, peer):
        self.promises.add((peer, self.incarnations[peer]))
        votes = old_votes(*(slot for slot in SLOTS if slot >= self.first_slot))
        self.ask(peer, Promise(self.node.ballot, self.first_slot, last=True, floor=0, votes=votes))

    @step(weight=6, peer=PEERS, ahead=(1, 2))
    def vote(self, peer, ahead):
        slot = end_of_prefix(self.chosen) + ahead
        if slot in self.proposed:
            self.votes[slot].add((peer, self.incarnations[peer]))
            if self.is_majority(slot, self.votes[slot]):
                self.chosen.add(slot)
            self.ask(peer, Accepted(self.node.ballot, slot))

    @step(peer=PEERS[:2])
    def restart(self, peer):
        self.incarnations[peer] += 1

    def check(self):
        assert (self.node.state == "leading") == self.is_elected()
        assert self.node.traced["chosen"].keys() == self.chosen


@examples(60)
@given(st.sampled_from(list(DECREES)), scripts(Quorums, length=20))
def test_leader_needs_a_majority_of_the_members_of_each_slot(decree, script):
    play(Quorums(decree), script)
