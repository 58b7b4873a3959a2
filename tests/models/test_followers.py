"""What a leader knows of its followers. Only answers to its current leadership confirm a read or keep it in office."""

from hypothesis import given
from hypothesis import strategies as st

from paxos_impl.messages import Accepted
from tests.models.scripts import examples, play, scripts, step
from tests.paxos_impl.agreement.one_node import OneNode

ACCEPTORS = (0, 1, 2)
NUMBERS = (1, 2, 3)
"""The numbers of both heartbeats and slots."""
TIMEOUT_NS = 100


class Followers:
    def __init__(self, voters):
        self.node = OneNode("replica", voters, election_timeout_ns=TIMEOUT_NS)
        self.context = self.node.node.context
        self.real = self.node.proposer.followers
        self.voters = voters
        self.lead(ACCEPTORS)

    @step(promised=(ACCEPTORS, ACCEPTORS[:2], ACCEPTORS[1:]))
    def lead(self, promised):
        self.real.begin(promised)
        self.answers = []
        self.votes = []
        self.silent_ns = dict.fromkeys(promised, 0)

    def hear(self, acceptor):
        self.real.hear(acceptor)
        self.silent_ns[acceptor] = 0

    @step(weight=3, acceptor=ACCEPTORS, beat=NUMBERS)
    def answer(self, acceptor, beat):
        self.hear(acceptor)
        self.real.note_answer(acceptor, beat)
        self.answers.append((acceptor, beat))

    @step(weight=3, acceptor=ACCEPTORS, slot=NUMBERS)
    def vote(self, acceptor, slot):
        self.hear(acceptor)
        self.real.note_vote(acceptor, Accepted(self.node.ballot, slot))
        self.votes.append((acceptor, slot))

    @step(weight=3, duration_ns=(1, TIMEOUT_NS // 2, TIMEOUT_NS))
    def wait(self, duration_ns):
        self.context.now_ns += duration_ns
        for acceptor in self.silent_ns:
            self.silent_ns[acceptor] += duration_ns

    @step()
    def set_clock_back(self):
        self.context.now_ns -= TIMEOUT_NS
        self.real.on_clock_set_back(TIMEOUT_NS)

    def check(self):
        for number in NUMBERS:
            assert self.real.answered_after(number) == {acceptor for acceptor, beat in self.answers if beat > number}
            assert self.real.voted_from(number) == {acceptor for acceptor, slot in self.votes if slot >= number}
        heard = sum(silent_ns <= TIMEOUT_NS for silent_ns in self.silent_ns.values())
        assert self.real.hears_quorum() == (2 * heard > self.voters)


@examples(40)
@given(st.sampled_from([3, 4]), scripts(Followers, length=15))
def test_only_answers_to_this_leadership_count(voters, script):
    play(Followers(voters), script)
