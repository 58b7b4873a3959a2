"""A separate acceptor answers any sequence of messages and power cuts as the acceptor of Paxos Made Simple does."""

import random

import pytest

from paxos_impl.messages import (
    NO_BALLOT,
    Accept,
    Accepted,
    Heartbeat,
    HeartbeatReply,
    Nack,
    PastVote,
    Prepare,
    Promise,
    Truncated,
    Vote,
)
from tests.paxos_impl.agreement.one_node import OneNode, of_type, value


class AcceptorModel:
    def __init__(self, seed):
        self.draw = draw = random.Random(seed)
        self.real = OneNode(
            "acceptor",
            adaptive=draw.random() < 0.5,
            snapshot_every=draw.choice((0, 1, 3)),
            page_bytes=draw.choice((1, 150, 4096)),
        )
        self.promised = NO_BALLOT
        self.votes = {}
        self.floor = 0

    def step(self):
        promised_round, _ = self.promised
        ballot = (max(1, promised_round + self.draw.choice((-1, 0, 0, 0, 1))), self.draw.randrange(2))
        slot = max(1, self.floor + self.draw.randint(-1, 7))
        self.draw.choice((self.prepare, self.accept, self.accept, self.accept, self.heartbeat))(ballot, slot)
        if self.draw.random() < 0.1:
            self.real.cut_power_and_restart()

    def answers(self, message, needs_sync):
        """Returns None if the ballot is too low, after checking that it is refused."""
        _, proposer = message.ballot
        early = self.real.receive(proposer, message)
        late = self.real.sync()
        if message.ballot < self.promised:
            assert (early, late) == ([(proposer, Nack(message.ballot, self.promised))], [])
            return None
        assert not (early if needs_sync else late)
        return early + late

    def prepare(self, ballot, first_slot):
        sent = self.answers(Prepare(ballot, first_slot), needs_sync=ballot > self.promised)
        if sent is None:
            return
        self.promised = ballot
        pages = of_type(Promise, sent)
        reported = [vote for page in pages for vote in page.votes]
        expected = [vote for slot, vote in sorted(self.votes.items()) if slot >= first_slot and slot > self.floor]
        assert reported == (expected if pages[-1].last else expected[: len(reported)])
        assert [page.start for page in pages] == [first_slot] + [page.votes[-1].slot + 1 for page in pages[:-1]]
        assert not any(page.last for page in pages[:-1])
        assert {(page.ballot, page.floor, page.since) for page in pages} == {(ballot, self.floor, NO_BALLOT)}

    def accept(self, ballot, slot):
        _, proposer = ballot
        vote = PastVote(slot, ballot, value(self.draw.randrange(2)), chosen=False)
        is_new = slot > self.floor and self.votes.get(slot) != vote
        sent = self.answers(Accept(ballot, slot, vote.value, commit=0), needs_sync=is_new)
        if sent is None:
            return
        if slot <= self.floor:
            assert sent == [(proposer, Truncated(ballot, self.floor))]
            return
        self.promised = ballot
        self.votes[slot] = vote
        to_learners = [(learner, Vote(ballot, slot, vote.value)) for learner in self.real.config.learners]
        assert sent == [(proposer, Accepted(ballot, slot)), *to_learners]

    def heartbeat(self, ballot, slot):
        _, proposer = ballot
        stable = max(0, slot - 4)
        sent = self.answers(Heartbeat(ballot, beat=7, commit=slot, stable=stable), needs_sync=False)
        if sent is None:
            return
        assert sent == [(proposer, HeartbeatReply(ballot, beat=7, applied=0, durable=0))]
        if 0 < self.real.config.snapshot_every <= stable - self.floor:
            self.floor = stable


@pytest.mark.parametrize("first_seed", range(0, 40, 10))
def test_acceptor_follows_the_model(first_seed):
    for seed in range(first_seed, first_seed + 10):
        model = AcceptorModel(seed)
        for _ in range(80):
            model.step()
        assert model.votes
