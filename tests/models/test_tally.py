"""A separate learner and its tally: a value is chosen when a majority has voted for it in one ballot."""

from collections import defaultdict

from hypothesis import given
from hypothesis import strategies as st

from paxos_impl.messages import Vote
from tests.models.batches import BATCHES, batch
from tests.models.scripts import examples, play, scripts, step
from tests.paxos_impl.agreement.one_node import OneNode, end_of_prefix

BALLOTS = ((1, 0), (1, 1), (2, 0))


class Tally:
    def __init__(self, voters):
        self.node = OneNode("learner", voters, snapshot_every=1, keep_slots=0)
        self.acceptors = self.node.config.acceptors
        self.proposed = {}
        self.voters = defaultdict(set)
        self.chosen = {}

    @step(acceptor=range(5), ballot=BALLOTS, slot=(1, 2, 3), value=BATCHES[:4])
    def vote(self, acceptor, ballot, slot, value):
        source = self.acceptors[acceptor % len(self.acceptors)]
        value = self.proposed.setdefault((slot, ballot), value)
        voters = self.voters[slot, ballot] | {source}
        is_majority = 2 * len(voters) > len(self.acceptors)
        if is_majority and self.chosen.setdefault(slot, value) != value:
            return  # Paxos rules this vote out
        self.voters[slot, ballot] = voters
        self.node.ask(source, Vote(ballot, slot, batch(value)))

    def check(self):
        assert self.node.traced["chosen"] == {slot: batch(value) for slot, value in self.chosen.items()}
        assert self.node.agent.applied_slot() == end_of_prefix(self.chosen)


@examples(60)
@given(st.sampled_from([3, 4, 5]), scripts(Tally))
def test_learner_counts_each_acceptor_once_in_each_ballot(voters, script):
    play(Tally(voters), script)
