"""Planted bugs of the Paxos acceptor: its promises and votes, and how it logs and reports them."""

from collections.abc import Iterator
from functools import partial

import msgspec

from paxos_impl.acceptor import Acceptor
from paxos_impl.messages import NO_BALLOT, Accept, Accepted, Ballot, PastVote, Prepare, Promise, Value
from paxos_impl.mutants.registry import mutant
from paxos_impl.storage.log import Checkpoint, PromiseRecord, VoteRecord

# Decorators with this file's defaults. `registry.mutant` explains their arguments and abbreviations.
bug = partial(mutant, paper="PMS, 2.2", oracle="vote", breaks="A")
harmless = partial(bug, breaks="", oracle="")
durable_vote_bug = partial(bug, rule="a sent vote is durable", paper="PTP, 2.3", breaks="AD")
promise_report_bug = partial(bug, rule="a promise reports every vote", paper="PMS, 2.2, phase 1b")
chosen_report_bug = partial(bug, rule="a promise reports chosen values too", paper="PMS, 3", deployments="collapsed")
checkpoint_bug = partial(bug, rule="a checkpoint contains all durable state", paper="PML, 5.5")


@bug("A01", rule="a sent promise is durable", paper="PTP, 2.3", source="Synod B3; an earlier Paxos", oracle="promise")
class PromiseNotLogged(Acceptor):
    """A promise is not written to the log."""

    def log_promise(self, ballot: Ballot) -> None:
        pass


@durable_vote_bug("A02", source="an earlier Paxos")
class VoteNotLogged(Acceptor):
    """A vote is not written to the log."""

    def log_vote(self, ballot: Ballot, slot: int, value: Value) -> None:
        pass


@bug("A04", rule="a vote also raises the promise", source="an earlier Paxos; cassandra PR 1327", oracle="promise")
class AcceptDoesNotPromise(Acceptor):
    """Accepting does not raise the promise."""

    def raise_promise(self, ballot: Ballot) -> None:
        pass


@bug("A05", rule="accept unless a higher ballot was promised", oracle="promise")
class AcceptIgnoresPromise(Acceptor):
    """The acceptor accepts without checking its promise."""

    def may_accept(self, ballot: Ballot, slot: int) -> bool:
        return True


@bug("A07", rule="accept unless a higher ballot was promised", source="an earlier Paxos", oracle="promise")
class LowerBallotOverwrites(Acceptor):
    """In a slot with a vote, an Accept of a lower ballot overwrites that vote."""

    def may_accept(self, ballot: Ballot, slot: int) -> bool:
        return slot in self.votes or super().may_accept(ballot, slot)


@promise_report_bug("A08")
class PromiseWithoutVotes(Acceptor):
    """A promise omits the votes."""

    def promise_content(self, slot: int) -> list[PastVote]:
        return [vote for vote in super().promise_content(slot) if vote.chosen]


@chosen_report_bug("A09", source="paxi (reproduced)")
class PromiseWithoutChosen(Acceptor):
    """A promise omits the slots that are known to be chosen."""

    def promise_content(self, slot: int) -> list[PastVote]:
        return [vote for vote in super().promise_content(slot) if not vote.chosen]


@bug("A11", rule="votes outlive promises", paper="PTP, 2.3")
class PromiseResetsVotes(Acceptor):
    """A new promise forgets the votes."""

    def make_promise(self, ballot: Ballot) -> None:
        super().make_promise(ballot)
        self.votes.clear()


@bug("L11", rule="an Accept changes one slot", paper="PTP, 2.3", breaks="DA", source="PySyncObj (reproduced); Raft 5.3")
class LateAcceptTruncates(Acceptor):
    """A late duplicate of an Accept deletes the votes after its slot."""

    def on_accept(self, source: int, message: Accept) -> None:
        if message.slot in self.votes:
            for slot in [slot for slot in self.votes if slot > message.slot]:
                del self.votes[slot]
        super().on_accept(source, message)


@bug("A17", rule="a vote is reported with its own ballot", paper="PTP, 2.3", source="EPaxos, arXiv 1906.10917")
class ReportsPromiseAsVoteBallot(Acceptor):
    """One variable holds both the promised ballot and the ballot of the vote."""

    def promise_content(self, slot: int) -> list[PastVote]:
        content = super().promise_content(slot)
        return [vote if vote.chosen else msgspec.structs.replace(vote, ballot=self.promised) for vote in content]


@bug("A20", rule="a vote also raises the promise, even after a restart", oracle="promise")
class RecoveredVoteDoesNotPromise(Acceptor):
    """A vote read back from the log does not raise the promise."""

    def recover_vote(self, record: VoteRecord) -> None:
        promised = self.promised
        super().recover_vote(record)
        self.promised = promised


@checkpoint_bug("A21", oracle="promise")
class CheckpointWithoutPromise(Acceptor):
    """The checkpoint omits the promise."""

    def checkpoint(self, slot: int, state: bytes, round_: int, chosen: tuple[tuple[int, Value], ...]) -> Checkpoint:
        made = super().checkpoint(slot, state, round_, chosen)
        return msgspec.structs.replace(made, promised=NO_BALLOT)


@checkpoint_bug("A22", breaks="AD")
class CheckpointWithoutVotes(Acceptor):
    """The checkpoint omits the votes."""

    def checkpoint(self, slot: int, state: bytes, round_: int, chosen: tuple[tuple[int, Value], ...]) -> Checkpoint:
        made = super().checkpoint(slot, state, round_, chosen)
        return msgspec.structs.replace(made, votes=())


@promise_report_bug("A23")
class FirstPageIsLast(Acceptor):
    """A promise that needs several messages (pages) marks the first one as the last."""

    def promise_pages(self, message: Prepare) -> Iterator[Promise]:
        first = next(iter(super().promise_pages(message)))
        yield msgspec.structs.replace(first, last=True)


@bug("A24", rule="a promise reports every vote in the requested slots", paper="PMS, 3")
class PromiseSkipsFirstSlot(Acceptor):
    """A promise begins one slot too high."""

    def promise_content(self, slot: int) -> list[PastVote]:
        return super().promise_content(slot + 1)


@bug("A25", rule="a vote carries the ballot in which it was cast", oracle="decision, vote")
class SameValueIsNoNewVote(Acceptor):
    """The same value again at a higher ballot is acknowledged, but not recorded as a new vote."""

    def has_voted(self, ballot: Ballot, slot: int, value: Value) -> bool:
        vote = self.votes.get(slot)
        return vote is not None and vote[1] == value


@bug("A26", rule="only chosen slots covered by snapshots are compacted", paper="PML, 5.5")
class CompactsAllVotes(Acceptor):
    """Compaction also deletes the votes above the compaction point."""

    def cut(self, floor: int) -> None:
        if floor > self.floor:
            self.votes.clear()
        super().cut(floor)


@bug("A27", rule="an acceptor never lowers its promise (P1a)", oracle="promise")
class PromisesAnything(Acceptor):
    """The acceptor promises a lower ballot after a higher one."""

    def on_prepare(self, source: int, message: Prepare) -> None:
        self.promised = min(self.promised, message.ballot)
        super().on_prepare(source, message)


@bug("A28", rule="the promise survives a restart", paper="PTP, 2.3", oracle="promise")
class PromiseNotRecovered(Acceptor):
    """Recovery reads the votes after the checkpoint, but not the promises."""

    def recover_promise(self, record: PromiseRecord) -> None:
        pass


@promise_report_bug("A29")
class ReportsLastEightVotes(Acceptor):
    """A promise reports only the last eight votes."""

    def promise_content(self, slot: int) -> list[PastVote]:
        return super().promise_content(slot)[-8:]


@chosen_report_bug("A30")
class PromiseAboveOwnCommit(Acceptor):
    """A promise omits the slots up to the acceptor's own commit index."""

    def promise_content(self, slot: int) -> list[PastVote]:
        return super().promise_content(max(slot, self.chosen_in_log() + 1))


@bug("A31", rule="a promise reports the compaction point", paper="PML, 5.5")
class PromiseHidesCompaction(Acceptor):
    """A promise does not report that values were compacted."""

    def promise_pages(self, message: Prepare) -> Iterator[Promise]:
        for page in super().promise_pages(message):
            yield msgspec.structs.replace(page, floor=0)


@durable_vote_bug("A32")
class LogsTheFirstOfABatch(Acceptor):
    """Only the first vote of a batch is logged."""

    def log_vote(self, ballot: Ballot, slot: int, value: Value) -> None:
        if not self.context.log.pending:
            super().log_vote(ballot, slot, value)


@bug("A33", rule="the last vote in a slot counts", paper="PTP, 2.3", breaks="AD")
class RecoversTheFirstVote(Acceptor):
    """Recovery keeps the first vote of a slot, not the last."""

    def recover_vote(self, record: VoteRecord) -> None:
        first = self.votes.get(record.slot)
        super().recover_vote(record)
        if first is not None:
            self.votes[record.slot] = first


@bug("A34", rule="each ballot belongs to one node", paper="PTP, 2.1, B1", oracle="promise")
class LogsTheRoundOnly(Acceptor):
    """Only the round of a promise is logged, not its node."""

    def log_promise(self, ballot: Ballot) -> None:
        self.context.log.append(PromiseRecord((ballot[0], 0)))


@checkpoint_bug("A35", oracle="promise")
class CheckpointPromisesTheHighestVote(Acceptor):
    """The checkpoint's promise is the highest ballot voted in."""

    def checkpoint(self, slot: int, state: bytes, round_: int, chosen: tuple[tuple[int, Value], ...]) -> Checkpoint:
        made = super().checkpoint(slot, state, round_, chosen)
        return msgspec.structs.replace(
            made, promised=max((ballot for ballot, _ in self.votes.values()), default=NO_BALLOT)
        )


@bug("A36", rule="accept unless a higher ballot was promised", oracle="decision")
class AcknowledgesWhatItRefuses(Acceptor):
    """A refused Accept is acknowledged."""

    def on_accept(self, source: int, message: Accept) -> None:
        if self.may_accept(message.ballot, message.slot):
            super().on_accept(source, message)
        else:
            self.send(source, Accepted(message.ballot, message.slot))


@bug("A37", rule="every committed value is in the log", paper="PML, 5.5", oracle="decision", deployments="collapsed")
class LogsCommitTooHigh(Acceptor):
    """The logged commit index is one too high."""

    def chosen_in_log(self) -> int:
        return super().chosen_in_log() + 1


@bug("A38", rule="a checkpoint keeps the last round tried", paper="PTP, 2.3", oracle="ballot", deployments="collapsed")
class CheckpointWithoutRound(Acceptor):
    """The checkpoint forgets the round."""

    def checkpoint(self, slot: int, state: bytes, round_: int, chosen: tuple[tuple[int, Value], ...]) -> Checkpoint:
        return super().checkpoint(slot, state, 0, chosen)


@harmless(
    "AQ1",
    rule="a repeated Accept is answered again",
    equivalent="a ballot has one value per slot, so the value need not be compared",
)
class KnowsVoteByBallot(Acceptor):
    """A repeated Accept is recognised by its ballot alone."""

    def has_voted(self, ballot: Ballot, slot: int, value: Value) -> bool:
        vote = self.votes.get(slot)
        return vote is not None and vote[0] == ballot


@bug("AQ2", rule="a candidate gets every page of a promise in one ballot", breaks="P", oracle="liveness, durability")
class StrictPrepare(Acceptor):
    """A repeated Prepare of the promised ballot is refused."""

    def may_promise(self, ballot: Ballot) -> bool:
        return self.precedes(self.promised, ballot)


@bug("A40", rule="promise pages can be reused only until the next vote", oracle="vote, promise")
class ConfirmsStalePages(Acceptor):
    """An acceptor lets a candidate reuse the pages of an earlier promise, although it has voted since."""

    def holds_since(self, ballot: Ballot) -> bool:
        return True
