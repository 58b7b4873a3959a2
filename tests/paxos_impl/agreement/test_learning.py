"""A learner learns a value exactly when it has evidence that the value is chosen, and recovers no other from its log."""

import random
from collections import defaultdict

import pytest

from paxos_impl.messages import NO_BALLOT, Accept, Accepted, CatchUp, Heartbeat, Learn, PastVote, Prepare, Promise, Vote
from tests.paxos_impl.agreement.one_node import OneNode, end_of_prefix, of_type, snapshot_after, value


@pytest.mark.parametrize("voters", [1, 2, 3, 4, 5])
def test_separate_learner_needs_a_quorum_in_one_ballot(voters):
    for seed in range(8):
        draw = random.Random(seed)
        learner = OneNode("learner", voters, adaptive=seed % 2 == 0, snapshot_every=seed % 3, keep_slots=0)
        counted = defaultdict(set)
        chosen = {}
        for _ in range(70):
            source = draw.choice(learner.config.acceptors)
            slot = max(1, end_of_prefix(chosen) + draw.randint(0, 2))
            ballot = draw.choice(((1, 0), (1, 1), (2, 0)))
            learner.ask(source, Vote(ballot, slot, value(slot)))
            learner.ask(0, Heartbeat(ballot, beat=1, commit=slot, stable=0))
            counted[slot, ballot].add(source)
            if 2 * len(counted[slot, ballot]) > voters:
                chosen[slot] = value(slot)
            assert learner.traced["chosen"] == chosen
            assert list(learner.traced["applied"]) == list(range(1, end_of_prefix(chosen) + 1))


class ReplicaModel:
    def __init__(self, seed):
        self.draw = draw = random.Random(seed)
        self.real = OneNode(
            "replica",
            adaptive=draw.random() < 0.5,
            snapshot_every=draw.choice((0, 2, 5)),
            keep_slots=draw.choice((0, 2)),
        )
        self.ballot = (1, 0)
        self.proposals = {}
        """(ballot, slot) -> its value, which may be one that is never chosen."""
        self.votes = {}
        self.known = set()
        self.logged = 0
        """The slots up to this must be recovered without the help of a peer."""

    @property
    def learned(self):
        return end_of_prefix(self.known)

    def step(self):
        slot = max(1, self.learned + self.draw.randint(-2, 4))
        weights = {self.accept: 12, self.heartbeat: 4, self.learn: 3, self.prepare: 3, self.restart: 3, self.install: 1}
        (step,) = self.draw.choices(list(weights), list(weights.values()))
        step(slot)
        for traced in self.real.traced.values():
            assert traced == {slot: value(slot) for slot in traced}
            assert traced.keys() <= self.known
        assert self.real.agent.applied_slot() == self.learned
        for page in of_type(Learn, self.real.ask(1, CatchUp(slot))):
            assert page.values == tuple(value(page.slot + index) for index in range(len(page.values)))
            assert page.commit == self.learned

    def commit_of(self, ballot, limit):
        """A leader's commit index never passes a slot in which it has proposed a value that is not the chosen one."""
        for slot in range(1, limit + 1):
            if self.proposals.setdefault((ballot, slot), value(slot)) != value(slot):
                return slot - 1
        return max(0, limit)

    def note_commit(self, ballot, commit):
        self.known |= {slot for slot, vote in self.votes.items() if slot <= commit and vote.ballot == ballot}

    def accept(self, slot):
        proposed = self.proposals.setdefault((self.ballot, slot), value(self.draw.choice((slot, slot, 0))))
        commit = self.commit_of(self.ballot, self.draw.choice((0, slot - 1)))
        vote = PastVote(slot, self.ballot, proposed, chosen=False)
        if of_type(Accepted, self.real.ask(0, Accept(self.ballot, slot, proposed, commit))):
            if self.votes.get(slot) != vote:
                self.logged = self.learned
            self.votes[slot] = vote
        else:
            assert slot <= self.learned
        self.note_commit(self.ballot, commit)

    def heartbeat(self, slot):
        round_, node = self.ballot
        ballot = self.draw.choice((self.ballot, self.ballot, (round_, 1), (round_ - 1, node), (round_ + 1, node)))
        commit = self.commit_of(ballot, slot)
        self.real.ask(0, Heartbeat(ballot, beat=1, commit=commit, stable=commit))
        self.note_commit(ballot, commit)

    def learn(self, slot):
        slots = range(slot, slot + self.draw.randint(1, 2))
        self.real.ask(1, Learn(slot, tuple(map(value, slots)), commit=slot + 3))
        self.known.update(slots)

    def install(self, slot):
        self.real.ask(1, snapshot_after(slot))
        self.known.update(range(1, slot + 1))

    def prepare(self, first_slot):
        round_, node = self.ballot
        self.ballot = (round_ + 1, node)
        (promise,) = of_type(Promise, self.real.ask(0, Prepare(self.ballot, first_slot)))
        assert promise.floor <= self.learned
        self.logged = max(self.logged, promise.floor)
        expected = self.votes | {slot: PastVote(slot, NO_BALLOT, value(slot), chosen=True) for slot in self.known}
        slots = sorted(slot for slot in expected if slot >= first_slot and slot > promise.floor)
        assert list(promise.votes) == [expected[slot] for slot in slots]

    def restart(self, _slot):
        self.real.cut_power_and_restart()
        recovered = self.real.agent.applied_slot()
        assert self.logged <= recovered <= self.learned
        self.known = set(range(1, recovered + 1))


@pytest.mark.parametrize("first_seed", range(0, 40, 5))
def test_replica_follows_the_model(first_seed):
    for seed in range(first_seed, first_seed + 5):
        model = ReplicaModel(seed)
        for _ in range(80):
            model.step()
        assert model.learned
