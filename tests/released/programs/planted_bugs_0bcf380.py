"""Some bundled bugs of 0bcf380. Their classes are unchanged: they override, read and write members that are now in parts."""

from collections.abc import Collection

from paxos_impl.learner import Learner
from paxos_impl.messages import Nack, PastVote, Value
from paxos_impl.mutants.registry import mutant
from paxos_impl.proposer import Proposer


@mutant("P01", "a quorum is half of the acceptors, rounded down", rule="-", breaks="A")
class HalfIsEnough(Proposer):
    def is_quorum(self, members: Collection[int]) -> bool:
        return len(members) >= len(self.config.acceptors) // 2


@mutant("P14", "the leader proposes its own value although a vote was reported", rule="-", breaks="A")
class ProposesOwnValue(Proposer):
    def value_to_propose(self, slot: int, votes: list[PastVote]) -> Value:
        return self.next_batch()


@mutant("P38", "a node counts itself twice", rule="-", breaks="A", deployments="collapsed")
class CountsItselfTwice(Proposer):
    def is_quorum(self, members: Collection[int]) -> bool:
        return len(members) + (self.node in members) >= self.quorum_size


@mutant("L29", "catch-up serves the values of one slot too high", rule="-", breaks="A")
class ServesOneSlotOff(Learner):
    def values_to_serve(self, slot: int) -> tuple[Value, ...]:
        return super().values_to_serve(slot + 1)


@mutant("E17", "a Nack counts as a vote", rule="-", breaks="LDA")
class NackIsAcknowledgement(Proposer):
    def on_nack(self, source: int, message: Nack) -> None:
        for slot, proposal in list(self.proposals.items()):
            proposal.accepted_by.add(source)
            if self.is_chosen(proposal):
                self.on_chosen(slot, proposal.value)


@mutant("N02", "a snapshot claims one slot more than it holds", rule="-", breaks="XI")
class LabelTooHigh(Learner):
    def snapshot_content(self) -> bytes:
        return self.machine.image(self.applied + 1, self.outcomes)


@mutant("R07", "a leader that steps down answers the waiting reads", rule="-", breaks="L", deployments="collapsed")
class LastAnswers(Proposer):
    def on_stepped_down(self) -> None:
        waiting, self.reads = self.reads, {}
        for read in waiting.values():
            self.answer_read(read)
        super().on_stepped_down()
