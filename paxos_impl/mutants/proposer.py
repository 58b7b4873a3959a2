"""Planted bugs of the proposer: quorums, value choice, slots, ballots counted, retransmission."""

from collections import Counter
from collections.abc import Collection, Iterable
from functools import partial

from paxos_impl.extensions.own_decrees import OwnDecrees
from paxos_impl.messages import (
    NO_OP,
    NOT_LEADER,
    Accepted,
    Ballot,
    Command,
    Nack,
    PastVote,
    Promise,
    Reply,
    Request,
    Value,
    client_address,
)
from paxos_impl.mutants.registry import mutant
from paxos_impl.proposer import Proposer
from paxos_impl.proposing.collector import PromiseCollector
from paxos_impl.proposing.learner_watch import LearnerWatch
from paxos_impl.proposing.phases import Phases
from paxos_impl.proposing.promises import EarlierPages, PromiseBook
from paxos_impl.proposing.quorums import Quorums
from paxos_impl.proposing.requests import Requests
from paxos_impl.proposing.slots import Proposal, Slots

# Decorators with this file's defaults. `registry.mutant` explains their arguments and abbreviations.
bug = partial(mutant, paper="PMS, 2.2", oracle="vote", breaks="A")
liveness_bug = partial(bug, paper="PMS, 3", breaks="P", oracle="liveness")
harmless = partial(bug, breaks="", oracle="")
quorum_bug = partial(bug, rule="a quorum counts each acceptor once", paper="PTP, 2.1, B2", oracle="promise")
value_choice_bug = partial(bug, rule="propose the value of the highest-ballot vote (P2c)")
retransmission_bug = partial(bug, rule="retransmission repeats the same value")
compaction_bug = partial(bug, paper="PML, 5.5", deployments="classic")


@bug("P01", rule="any two quorums intersect", paper="PTP, 2.1, B2", oracle="promise, decision")
class QuorumIsHalf(Quorums):
    """A quorum is half of the acceptors, rounded down."""

    def is_quorum(self, nodes: Collection[int], size: int) -> bool:
        return len(nodes) >= len(self.config.acceptors) // 2


@quorum_bug("P07", source="xnnyygn/xraft #27; coyote-samples #8")
class CountsPromises(Proposer):
    """Promises are counted per message, not per sender."""

    def on_promise(self, source: int, message: Promise) -> None:
        if self.phases.counts_promise(message):
            self.collector.book.add(source, message)
            counts: Counter[Ballot] = vars(self).setdefault("counts", Counter())
            counts[message.ballot] += 1
            if counts[message.ballot] >= self.config.quorum:
                self.become_leader()


@bug("P08", rule="promises are keyed by ballot", source="luohaha/MyPaxos #18", oracle="promise")
class CountsPromisesOfOldBallots(Phases):
    """A promise for an earlier ballot of the same node counts."""

    def counts_promise(self, message: Promise) -> bool:
        return self.leadership.state == "preparing"


@value_choice_bug("P10")
class AdoptsLowestBallot(Phases):
    """The leader adopts the vote of the lowest ballot."""

    def value_to_propose(self, slot: int, votes: list[PastVote]) -> Value:
        return min(votes, key=lambda vote: (not vote.chosen, vote.ballot)).value if votes else NO_OP


@value_choice_bug("P11")
class AdoptsFirstVote(Phases):
    """The leader adopts the first vote reported."""

    def value_to_propose(self, slot: int, votes: list[PastVote]) -> Value:
        return votes[0].value if votes else NO_OP


@value_choice_bug("P12")
class AdoptsMostFrequentValue(Phases):
    """The leader adopts the value that most acceptors report."""

    def value_to_propose(self, slot: int, votes: list[PastVote]) -> Value:
        if any(vote.chosen for vote in votes) or not votes:
            return super().value_to_propose(slot, votes)
        most, _ = Counter(repr(vote.value) for vote in votes).most_common(1)[0]
        return next(vote.value for vote in votes if repr(vote.value) == most)


@bug("P13", rule="a vote for a no-op counts like any other", source="an earlier Paxos")
class IgnoresNoOpVotes(PromiseBook):
    """A vote for a no-op counts as no vote."""

    def add(self, source: int, message: Promise) -> None:
        super().add(source, message)
        for slot, votes in list(self.votes.items()):
            self.votes[slot] = [vote for vote in votes if vote.value]
            if not self.votes[slot]:
                del self.votes[slot]


@value_choice_bug("P14")
class IgnoresReportedVotes(Phases):
    """The leader proposes its own value although a vote was reported."""

    def value_to_propose(self, slot: int, votes: list[PastVote]) -> Value:
        return self.next_batch()


@bug("P15", rule="a leader proposes only in slots that phase 1 covered", paper="PMS, 3", oracle="ballot, vote")
class PreparesAfterGaps(Phases):
    """Phase 1 begins above the gaps, but they are still closed with no-ops."""

    def first_slot_to_prepare(self) -> int:
        return max(self.slots.commit + 1, self.slots.next_slot - 1)


@bug("P16", rule="new commands go above every slot reported", paper="PMS, 3", source="paxi (reproduced)")
class NextSlotIgnoresPromises(Phases):
    """New commands follow the leader's own commit index, whatever the promises report."""

    def top_slot(self, reported: dict[int, list[PastVote]]) -> int:
        return self.slots.commit


@liveness_bug("P17", rule="gaps are closed with no-ops", source="paxi, an open to-do")
class NeverClosesGaps(Phases):
    """Gaps are never closed."""

    def slots_to_close(self, reported: dict[int, list[PastVote]], top: int) -> Iterable[int]:
        return [slot for slot in super().slots_to_close(reported, top) if slot in reported]


@retransmission_bug("P18", paper="PMS, 2.2; PTP, 2.1, B1", source="an earlier Paxos")
class RetransmitsNextBatch(Phases):
    """A retransmission carries a different command in the same slot and ballot."""

    def value_to_retransmit(self, slot: int, proposal: Proposal) -> Value:
        return self.next_batch() if self.requests.queue else proposal.value


@bug("P22", rule="a vote is for one slot", paper="PMS, 3", breaks="AD", source="oxia PR 1239", oracle="decision")
class VoteCoversLowerSlots(Phases):
    """A vote for one slot counts for all slots below it."""

    def slots_acknowledged(self, message: Accepted) -> Iterable[int]:
        return tuple(slot for slot in self.slots.proposals if slot <= message.slot)


@liveness_bug("P25", rule="the leader retransmits undecided slots", source="an earlier Paxos")
class NoRetransmission(Phases):
    """An Accept is never retransmitted."""

    def retransmit(self) -> None:
        pass


@liveness_bug("P26", rule="retransmission does not raise the ballot", paper="PMS, 2.4", source="an earlier Paxos")
class RetryRaisesBallot(Proposer):
    """Each retry of phase 2 takes a higher ballot."""

    def on_retransmit_due(self) -> None:
        if self.slots.proposals:
            self.election.step_down("retry")
            self.begin_phase_1()
        else:
            super().on_retransmit_due()


@retransmission_bug("P27", breaks="VA", source="an earlier Paxos")
class RetransmitsNoOp(Phases):
    """A retransmission carries a no-op."""

    def value_to_retransmit(self, slot: int, proposal: Proposal) -> Value:
        return NO_OP


@bug("P28", rule="choosing takes a quorum in one ballot", paper="PMS, 2.3", breaks="DA", oracle="decision")
class OneVoteChooses(Quorums):
    """A value counts as chosen after the first vote."""

    def is_chosen(self, proposal: Proposal) -> bool:
        return len(proposal.accepted_by) >= 1


@bug("P29", rule="a promise counts only when all its pages have arrived")
class LastPageIsEnough(PromiseBook):
    """A promise counts as soon as its last page arrives."""

    def complete(self) -> list[int]:
        return list(self.last_page)


@bug("P30", rule="only votes of the leader's current ballot count", paper="PMS, 2.3", oracle="decision")
class CountsVotesOfOldBallots(Phases):
    """A vote for an earlier ballot of the same leader counts."""

    def counts_accepted(self, message: Accepted) -> bool:
        return self.leadership.state == "leading"


@bug("P31", rule="the commit index stops at the first gap", paper="PMS, 3", oracle="decision")
class CommitIndexSkipsGaps(Slots):
    """The commit index is the highest chosen slot, even after a gap."""

    def commit_index(self) -> int:
        return max(self.commit, *self.chosen_above) if self.chosen_above else self.commit


@bug(
    "P32",
    rule="a command is refused only if it was never proposed",
    paper="PML, 5.3",
    breaks="LX",
    source="phantom entries, Kongfy blog on Paxos ghost entries",
    oracle="witness, linearizability",
)
class RefusesProposed(Proposer):
    """A leader that steps down refuses commands that it has already proposed."""

    def on_stepped_down(self) -> None:
        for proposal in self.slots.proposals.values():
            for command in proposal.value:
                self.send(client_address(command.client), Reply(command.client, command.seq, NOT_LEADER, None, -1))
        super().on_stepped_down()


@compaction_bug("P33", rule="compaction waits for a majority of learners", breaks="DP", oracle="durability, liveness")
class StableAfterOneSnapshot(LearnerWatch):
    """Values are compacted as soon as one learner has a durable snapshot of them."""

    def stable_slot(self) -> int:
        return max((self.durable.get(learner, 0) for learner in self.config.learners), default=0)


@liveness_bug("P34", rule="phase 1 covers every slot not in a snapshot", deployments="classic")
class PreparesAfterOwnCommit(LearnerWatch):
    """Phase 1 begins above the commit index of the last leadership, although learners may still miss values."""

    def known_prefix(self) -> int:
        return max(self.slots.commit, super().known_prefix())


# This bug is usually masked, because learners report the compaction too. See tests/regressions/test_planted.py.
@liveness_bug("P35", rule="a leader stops proposing in compacted slots", paper="PML, 5.5")
class IgnoresTruncated(Proposer):
    """The leader continues after an acceptor reports that its slots are compacted."""

    def on_truncated(self, source: int, message: object) -> None:
        pass


@bug("P36", rule="a new command takes the next slot above everything known", paper="PMS, 3")
class SlotTakenTwice(Proposer):
    """The slot of the latest batch is used again."""

    def pump(self) -> None:
        super().pump()
        if self.slots.next_slot - 1 in self.slots.proposals:
            self.slots.next_slot -= 1


@bug("P37", rule="each inherited value stays in its slot", paper="PMS, 3")
class ShiftsInheritedValues(Phases):
    """Inherited values move by one slot."""

    def inherit(self) -> None:
        super().inherit()
        if len(self.slots.inherited) > 1:
            values = [value for _, value in self.slots.inherited]
            slots = [slot for slot, _ in self.slots.inherited]
            self.slots.inherited = type(self.slots.inherited)(zip(slots, values[1:] + values[:1], strict=True))


@quorum_bug("P38", deployments="collapsed")
class OwnNodeCountsTwice(Quorums):
    """A node counts itself twice."""

    def is_quorum(self, nodes: Collection[int], size: int) -> bool:
        return len(nodes) + (self.node in nodes) >= size


@bug("P39", rule="only promises count", oracle="promise")
class CountsRefusals(Proposer):
    """A Nack counts as a promise without votes."""

    def on_nack(self, source: int, message: Nack) -> None:
        if self.leadership.state == "preparing" and message.ballot == self.leadership.ballot:
            self.on_promise(source, Promise(self.leadership.ballot, self.slots.first_slot, True, 0, ()))
        else:
            super().on_nack(source, message)


@bug("P40", rule="phase 1 ends once")
class LatePromiseRestartsLeadership(Phases):
    """Each promise after the quorum makes the leader take over again."""

    def counts_promise(self, message: Promise) -> bool:
        return self.leadership.state in ("preparing", "leading") and message.ballot == self.leadership.ballot


@bug("P41", rule="slots that an acceptor has compacted are chosen", paper="PML, 5.5")
class IgnoresCompaction(Proposer):
    """A new leader ignores that acceptors have compacted slots."""

    def skip_compacted(self, floors: dict[int, int]) -> None:
        pass


@retransmission_bug("P42", paper="PTP, 2.1, B1")
class RetransmitsLargerBatch(Phases):
    """Waiting commands are added to a value when it is retransmitted."""

    def value_to_retransmit(self, slot: int, proposal: Proposal) -> Value:
        if self.requests.queue:
            proposal.value = (*proposal.value, *self.next_batch())
        return proposal.value


@liveness_bug("P43", rule="waiting commands are proposed in order of arrival")
class DropsCommandAfterBatch(OwnDecrees):
    """The command that does not fit into a batch is lost."""

    def next_batch(self) -> Value:
        batch = super().next_batch()
        if self.requests.queue:
            self.requests.queue.popleft()
        return batch


@bug("P44", rule="only chosen commands are answered", paper="Ongaro's thesis, 6.3", breaks="DL", oracle="durability")
class AcknowledgesOnReceipt(Proposer):
    """A write is acknowledged when it is received, not when it is chosen."""

    def on_request(self, source: int, message: Request) -> None:
        super().on_request(source, message)
        command = message.command
        if command.f == "write" and self.requests.is_in_progress(command):
            self.send(client_address(command.client), Reply(command.client, command.seq, "ok", None, self.node))


@bug("P45", rule="a promise counts only when all its pages have arrived", paper="PMS, 2.2, phase 1b")
class OverlooksAGapBetweenPages(PromiseBook):
    """A promise with a gap of one slot between its pages counts as complete."""

    def first_uncovered(self, source: int) -> int:
        slot = self.first_slot
        for start, end in sorted(self.pages[source].items()):
            if start <= slot + 1:
                slot = max(slot, end)
        return slot


@bug("P47", rule="only durable votes count", breaks="AD", oracle="decision", deployments="collapsed")
class OwnVoteCountsEarly(Quorums):
    """The leader counts its own vote as soon as it proposes."""

    def is_chosen(self, proposal: Proposal) -> bool:
        return self.is_quorum({*proposal.accepted_by, self.node}, len(self.acceptors_of(proposal)) // 2 + 1)


@bug("P48", rule="a vote for a no-op counts like any other")
class IgnoresTrailingNoOps(Phases):
    """A slot in which only a no-op was accepted counts as free."""

    def top_slot(self, reported: dict[int, list[PastVote]]) -> int:
        return super().top_slot({slot: votes for slot, votes in reported.items() if any(vote.value for vote in votes)})


@liveness_bug("P46", rule="a retry of a pending command is ignored", paper="Ongaro's thesis, 6.3")
class ProposesRetries(Requests):
    """A retry of a command in flight is proposed again, so retries crowd out new commands under overload."""

    def is_in_progress(self, command: Command) -> bool:
        return False


@liveness_bug(
    "P49",
    rule="a leader steps down if values compacted elsewhere do not arrive",
    paper="PML, 4.2",
    source="this project's own Paxos",
    seen_in="runs with small snapshots in which a minority stays broken",
    deployments="collapsed",
)
class WaitsForCompactedValues(Proposer):
    """A leader waits forever for values that only an unreachable acceptor has compacted."""

    def is_catch_up_stalled(self) -> bool:
        return False


@liveness_bug(
    "P50",
    rule="slots that learners have in durable snapshots are left to them",
    source="this project's own Paxos",
    seen_in="slow acceptors, a snapshot after every few slots",
    deployments="classic",
)
class StepsDownBehindLearners(Proposer):
    """A leader steps down when the learners know more than it does, and so does every later leader."""

    def leave_to_learners(self, floor: int) -> None:
        self.election.step_down(f"slots up to {floor} are decided")


@bug("P54", rule="ballots are ordered by round, then by node", paper="PTP, 2.1, B1")
class ComparesVotesByRoundOnly(Phases):
    """Among votes of one round, the leader adopts the first one reported, whichever node led."""

    def value_to_propose(self, slot: int, votes: list[PastVote]) -> Value:
        return max(votes, key=lambda vote: (vote.chosen, vote.ballot[0])).value if votes else NO_OP


@liveness_bug("P56", rule="new commands go right above every slot reported")
class ResumesAfterOwnOldSlots(Phases):
    """A re-elected leader continues after the slots of its earlier leadership, which no acceptor reported."""

    def inherit(self) -> None:
        before = self.slots.next_slot
        super().inherit()
        self.slots.next_slot = max(before, self.slots.next_slot)


@harmless(
    "PQ2",
    rule="propose the value of the highest-ballot vote (P2c)",
    equivalent="votes of one ballot in one slot have one value",
)
class AdoptsLastOfEqualBallots(Phases):
    """Among votes of equal ballots, the leader adopts the last one reported."""

    def value_to_propose(self, slot: int, votes: list[PastVote]) -> Value:
        return super().value_to_propose(slot, votes[::-1])


@harmless(
    "PQ3",
    rule="new commands go above every slot reported",
    paper="PMS, 3",
    equivalent="phase 1 covers the extra slot, so a no-op may close it",
)
class SkipsOneSlot(Phases):
    """New commands begin one slot higher than necessary, and a no-op fills the gap."""

    def top_slot(self, reported: dict[int, list[PastVote]]) -> int:
        return super().top_slot(reported) + 1


@bug("P60", rule="proposals stay in the window", paper="PMS, 3", breaks="P", oracle="proposal", deployments="collapsed")
class WindowCountsSlotsInFlight(Phases):
    """The window counts the slots in flight, not how far the newest is ahead of the first."""

    def may_begin(self, slot: int) -> bool:
        return True


@compaction_bug("P61", rule="compaction waits for a majority of the reachable learners", breaks="D", oracle="stable")
class CompactsAfterOneLearner(LearnerWatch):
    """The log is compacted after the first learner's snapshot, although all learners are reachable."""

    def stable_slot_of_reachable(self) -> int:
        return max(self.durable.values(), default=0)


@bug("P62", rule="promise pages are reused only if the acceptor confirms them", oracle="vote, promise")
class ReusesUnconfirmedPages(PromiseCollector):
    """A candidate reuses promise pages of an earlier ballot without the acceptor's confirmation."""

    def still_holds(self, before: EarlierPages, message: Promise) -> bool:
        return True
