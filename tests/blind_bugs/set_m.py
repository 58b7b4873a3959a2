"""Bugs W01 to W40 in the newer rules, written blind: from the protocol code alone, without strategies, checkers or runs.

The docstring of each tells a schedule in which it does harm.

    torture matrix --mutants tests/blind_bugs/set_m.py --trials 1 --budget 150
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Any

import msgspec

from paxos_impl.acceptor import Acceptor, promise_pages_at_once
from paxos_impl.decrees import is_decree
from paxos_impl.kv import KeyValueStore
from paxos_impl.learner import Learner
from paxos_impl.learner_watch import GONE_TIMEOUTS
from paxos_impl.log import Checkpoint
from paxos_impl.marker import Marker
from paxos_impl.members import Members
from paxos_impl.messages import OK, Accept, Ballot, Command, Heartbeat, PastVote, Prepare, Promise, Value, value_bytes
from paxos_impl.mutants.registry import mutant
from paxos_impl.promises import PromiseBook
from paxos_impl.proposer import FLIGHT_BYTES, REPEATED_BYTES, Proposer
from paxos_impl.replica import Replica
from paxos_impl.sessions import DUPLICATE, FORGOTTEN, Outcome, Session, StateMachine

# -- paged and resumed phase 1 -----------------------------------------------------------------------------------------


@mutant(
    "W01",
    "what was told still holds unless a vote has a higher round",
    rule="what was told at an earlier ballot is told again if the acceptor has voted since",
    breaks="A",
)
class HoldsWithinTheRound(Acceptor):
    """Two candidates have one round. The lower gets some pages and does not hear how the higher leads and chooses. At
    its next ballot it goes on from the old pages, and replaces a write that was answered."""

    def holds_since(self, ballot: Ballot) -> bool:
        return self.voted[0] <= ballot[0]


@mutant(
    "W02",
    "a vote that replaces another one does not count as a vote since the promise",
    rule="what was told at an earlier ballot is told again if the acceptor has voted since",
    breaks="A",
)
class ReplacedVoteIsNoNews(Acceptor):
    """A candidate is told a vote and gives up. A leader that it does not hear has another value chosen in that slot,
    and begins no new one. The candidate goes on from its pages and has the old value chosen too."""

    def on_accept(self, source: int, message: Accept) -> None:
        voted, replaces = self.voted, message.slot in self.votes
        super().on_accept(source, message)
        if replaces:
            self.voted = voted


@mutant(
    "W03",
    "pages fit together although one slot is between them",
    rule="a promise counts only when its pages cover every slot",
    breaks="A",
)
class JoinsOverOneSlot(PromiseBook):
    """A value fills a page alone, and that page is lost or overtaken. The promise counts without it, and a no-op takes
    the place of a write that was answered."""

    def told(self, source: int) -> int:
        told = self.first_slot
        for start, behind in sorted(self.pages[source].items()):
            if start <= told + 1:
                told = max(told, behind)
        return told


@mutant(
    "W04",
    "the last page of one answer is marked as the last of the promise",
    rule="a promise reports every vote in the slots asked for",
    breaks="A",
)
class LastOfTheFewIsLast(Acceptor):
    """A candidate misses more than the pages of one answer hold. It never asks for the rest, and puts new commands into
    slots whose writes were answered."""

    def promise_pages(self, message: Prepare) -> Iterator[Promise]:
        for count, page in enumerate(super().promise_pages(message), 1):
            yield msgspec.structs.replace(page, last=page.last or count == promise_pages_at_once(self.config))


@mutant(
    "W05",
    "a promise goes on behind the first slot that was not told",
    rule="a page reports every vote in the slots that it covers",
    breaks="A",
)
class GoesOnBehindTold(Acceptor):
    """A promise takes two answers. The second covers the slot between them without its vote. If nobody else of the
    quorum reports it, a no-op replaces a write that was answered."""

    told = 0

    def promise_pages(self, message: Prepare) -> Iterator[Promise]:
        self.told = message.told
        return super().promise_pages(message)

    def promise_content(self, slot: int) -> list[PastVote]:
        return super().promise_content(slot + 1 if slot == self.told else slot)


@mutant(
    "W06",
    "of pages from an earlier ballot only the slots are taken over, not the votes",
    rule="a resumed phase 1 heeds all that was told before",
    breaks="A",
)
class OldPagesWithoutVotes(Proposer):
    """A phase 1 ends at its second ballot. The slots that were told at the first seem free, and no-ops replace their
    writes."""

    def go_on_from(self, source: int, message: Promise) -> None:
        votes, self.promises.votes = self.promises.votes, {}
        super().go_on_from(source, message)
        self.promises.votes = votes


@mutant(
    "W07",
    "the floor of a promise is that of its first page",
    rule="no slot that an acceptor has cut is free",
    breaks="A",
)
class FloorOfTheFirstPage(PromiseBook):
    """An acceptor cuts its log between two answers. The slots that it can no longer tell seem free, and acceptors that
    have not cut them choose no-ops in the place of answered writes."""

    def add(self, source: int, message: Promise) -> None:
        floor = self.floors.get(source, message.floor)
        super().add(source, message)
        self.floors[source] = floor


@mutant(
    "W08",
    "a new member reports its own first slot as cut",
    rule="the floor of a new member is the last slot of its old self",
    breaks="P",
    deployments="collapsed",
)
class FloorAtOwnFirstSlot(Acceptor):
    """The leader dies after a node has rejoined, before anything is chosen in its first slot. Every leader that needs
    its promise takes that slot for chosen and waits for a value that nobody has. No client is answered."""

    def floor_to_report(self) -> int:
        return max(self.floor, self.context.votes_from)


# -- what phase 1 leaves out, and the cut without a learner ------------------------------------------------------------


@mutant(
    "W09",
    "what phase 1 leaves out counts as stable",
    rule="acceptors cut only what is in durable snapshots",
    breaks="DP",
    deployments="classic",
)
class LeftOutIsStable(Proposer):
    """With a large state a new leader tells the acceptors to cut what a learner has only applied. The learners restart
    before their next snapshots: answered writes are lost, and nothing behind them is applied."""

    def applied_by_a_learner(self) -> int:
        applied = super().applied_by_a_learner()
        self.note_stable(applied)
        return applied


@mutant(
    "W10",
    "the first slot behind the stable ones does not count as left out",
    rule="phase 1 begins again if a learner asks in vain for a slot that it left out",
    breaks="P",
    deployments="classic",
)
class FirstUnstableIsNotMissed(Proposer):
    """The learners restart after a phase 1 that left out what they had applied, and their latest snapshot is the stable
    one. They ask for the slot behind it as long as this leader lives, and answer nobody."""

    def left_out_too_much(self, learner: int, slot: int) -> bool:
        return slot > self.stable + 1 and super().left_out_too_much(learner, slot)


@mutant(
    "W11",
    "a phase 1 never begins below the one before",
    rule="the second phase 1 covers all slots that are not stable",
    breaks="P",
    deployments="classic",
)
class LeavesOutAsBefore(Proposer):
    """The learners restart and miss slots that phase 1 left out. The leader begins it again and again, each time
    without these slots, and no client is answered."""

    def applied_by_a_learner(self) -> int:
        return max(super().applied_by_a_learner(), self.first_slot - 1)


@mutant(
    "W12",
    "when all learners are gone, all that is chosen is stable",
    rule="acceptors cut only what is in durable snapshots",
    breaks="DP",
    deployments="classic",
)
class NobodyHoldsUpTheCut(Proposer):
    """All learners are down for ten election timeouts, and the leader drops the values since their snapshots. They come
    back and can never apply another slot."""

    def stable_without_the_gone(self) -> int:
        since_ns = self.context.now_ns - GONE_TIMEOUTS * self.config.election_timeout_ns
        if all(self.learner_heard_ns.get(one, since_ns) <= since_ns for one in self.config.learners):
            return self.commit
        return super().stable_without_the_gone()


@mutant(
    "W13",
    "the snapshots of half of the learners that are there are enough for the cut",
    rule="slots are stable when more than half of the learners that are there have them",
    breaks="P",
    deployments="classic",
)
class HalfOfThoseThere(Proposer):
    """Of two learners one lags. The log is cut after the snapshot of the other, which then dies. The one that is left
    gets the missing slots from nobody, and answers no client."""

    def stable_without_the_gone(self) -> int:
        since_ns = self.context.now_ns - GONE_TIMEOUTS * self.config.election_timeout_ns
        there = [one for one in self.config.learners if self.learner_heard_ns.get(one, since_ns) > since_ns]
        durable = sorted(self.learner_durable.get(one, 0) for one in there)
        return durable[len(there) // 2] if there else 0


# -- bytes in flight and the window ------------------------------------------------------------------------------------


@mutant(
    "W14",
    "the bytes in flight are not given back when a leader steps down",
    rule="only what is in flight takes room",
    breaks="P",
)
class FlightBytesLeak(Proposer):
    """A leader loses its quorum with long values in flight. Elected again without a restart, it has no room for any
    slot, while its heartbeats keep others from leading."""

    leaked = 0

    def on_stepped_down(self) -> None:
        self.leaked += sum(proposal.size_bytes for proposal in self.proposals.values())
        super().on_stepped_down()

    def has_room(self) -> bool:
        return self.leaked + sum(proposal.size_bytes for proposal in self.proposals.values()) < FLIGHT_BYTES


@mutant(
    "W15",
    "a value that is longer than the bound of a retransmission is never repeated",
    rule="the first undecided value is repeated, however long it is",
    breaks="P",
)
class TooLongToRepeat(Proposer):
    """The Accepts of a full batch are lost. Its slot stays open under a leader that is heard, and nothing behind it is
    applied."""

    def retransmit(self) -> None:
        for proposal in self.proposals.values():
            if proposal.size_bytes > REPEATED_BYTES:
                proposal.sent_ns = self.context.now_ns
        super().retransmit()


@mutant(
    "W16",
    "an inherited slot is taken from its queue before the room is tested",
    rule="every slot that phase 1 found open is closed",
    breaks="P",
)
class InheritedDroppedWithoutRoom(Proposer):
    """A new leader inherits more bytes than may be in flight. The slot that finds no room is never proposed, and all
    clients wait behind the gap."""

    def has_room(self) -> bool:
        room = super().has_room()
        if not room and self.inherited:
            self.inherited.popleft()
        return room


@mutant(
    "W17",
    "the command that overfills a batch is taken out and not put back",
    rule="a command that waits is proposed or refused",
    breaks="P",
)
class OverflowIsDropped(Proposer):
    """Long commands wait together. One is dropped and still counts as in progress, so its retries are ignored: the
    operation times out without any fault."""

    def next_batch(self) -> Value:
        batch = super().next_batch()
        return batch[:-1] if len(batch) > 1 and value_bytes(batch) > self.config.batch_bytes else batch


@mutant(
    "W18",
    "slots that were taken over are proposed without waiting for their members",
    rule="no slot is begun further than a window from what is applied",
    breaks="A",
    deployments="collapsed",
)
class InheritedBeyondTheWindow(Proposer):
    """A leader inherits a change and slots more than a window behind it. It closes these among the old members, and a
    no-op replaces a write that the new ones have chosen."""

    def knows_members_of(self, slot: int) -> bool:
        return slot <= self.last_open or super().knows_members_of(slot)


# -- snapshots in pieces and their transfer ----------------------------------------------------------------------------


@mutant(
    "W19",
    "a large snapshot is filed under the slot that is applied when it is whole",
    rule="the log is cut only as far as the snapshot goes",
    breaks="DP",
)
class SlotOfTheLastPiece(Learner):
    """Slots that are applied between the pieces are neither in the snapshot nor in the log behind it. When all have
    restarted from such checkpoints, answered writes are gone and nobody gets over the gap."""

    def on_snapshot_taken(self, slot: int, data: bytes, digest: int | None) -> None:
        super().on_snapshot_taken(self.applied, data, digest)


@mutant(
    "W20",
    "a checkpoint leaves out the votes of all applied slots",
    rule="a checkpoint has the votes of all slots that its snapshot does not cover",
    breaks="AD",
    deployments="collapsed",
)
class CheckpointWithoutApplied(Replica):
    """Slots are applied while a snapshot is encoded or waits for its confirmation. After a restart the replica reports
    them as free, and a leader that lags replaces their writes."""

    def checkpoint(self) -> Checkpoint:
        whole = super().checkpoint()
        return msgspec.structs.replace(whole, votes=tuple(one for one in whole.votes if one[0] > self.learner.applied))


@mutant(
    "W21",
    "pages are cut from the latest snapshot, whichever the peer began to fetch",
    rule="a peer gets the snapshot that it began to fetch to the end",
    breaks="RL",
)
class PagesOfTheLatest(Learner):
    """A snapshot is taken during a transfer. The peer joins the halves of two: it stops, or later answers from a state
    that never was."""

    def send_page(self, target: int, slot: int, page: int) -> None:
        self.served[target] = (slot, self.snapshot_data)
        super().send_page(target, slot, page)


@mutant(
    "W22",
    "asking for pages again counts as progress of the transfer",
    rule="a peer that sends no further page is given up for the next one",
    breaks="P",
)
class FetchesFromTheDead(Learner):
    """The sender dies in the middle of a transfer. The learner asks nobody else and applies nothing any more, so it
    refuses every local read of a client that has seen more."""

    def fetch_pages(self) -> None:
        self.fetch_tries = 0
        super().fetch_pages()


@mutant(
    "W23",
    "a new transfer to a peer uses the snapshot of the last one",
    rule="a transfer begins with the latest snapshot",
    breaks="P",
)
class ServesTheOldOneAgain(Learner):
    """The log is cut again during a transfer. The peer needs a second snapshot and is offered the first for ever. If no
    third learner is there, it never serves a client again."""

    def begin_transfer(self, target: int) -> None:
        if target in self.served:
            self.send_page(target, self.served[target][0], 0)
        else:
            super().begin_transfer(target)


# -- long results and bad requests -------------------------------------------------------------------------------------


@mutant(
    "W24",
    "a command whose result is forgotten is executed again for its retry",
    rule="a command is executed once, however often it is chosen",
    breaks="XL",
)
class ForgottenIsExecutedAgain(StateMachine):
    """A MultiOp appends and reads much. Its result is dropped before a second copy of it is applied, which appends
    again."""

    def is_duplicate(self, session: Session, command: Command) -> bool:
        forgotten = command.seq == session.seq and session.result == FORGOTTEN
        return not forgotten and super().is_duplicate(session, command)


@mutant(
    "W25",
    "a forgotten result is answered as that of a test which failed",
    rule="who asks again for a forgotten result is told that nobody knows",
    breaks="L",
)
class ForgottenHasFailed(StateMachine):
    """The answer to a compare-and-set or MultiOp that read much is lost, and its result is dropped. The retry is told
    that the test failed and found nothing, whatever took place."""

    def answer_again(self, session: Session, command: Command) -> Outcome:
        if command.seq == session.seq and session.result == FORGOTTEN:
            return Outcome(DUPLICATE, OK, [False, [] if command.f == "multi" else None])
        return super().answer_again(session, command)


@mutant(
    "W26",
    "long results are also dropped before each snapshot",
    rule="every replica forgets long results after the same slots",
    breaks="RP",
)
class ForgetsBeforeSnapshots(Learner):
    """Large snapshots are taken at other slots in each process, so the sessions differ, and a retry has a result on one
    replica only. With checksums and the third replica down both are in doubt, and answer nobody."""

    def take_snapshot(self) -> None:
        self.machine.forget_long_results()
        super().take_snapshot()


@mutant(
    "W27",
    "only the then-list of a MultiOp is checked",
    rule="a command that no replica could execute is refused",
    breaks="P",
)
class ElseListUnchecked(Proposer):
    """A MultiOp with a malformed else-list is chosen, and its guard fails. Every replica stops at that slot, also after
    a restart."""

    def problem_with(self, command: Command) -> str | None:
        if command.f == "multi" and isinstance(command.value, list | tuple) and len(command.value) == 2:
            command = msgspec.structs.replace(command, value=[command.value[0], []])
        return super().problem_with(command)


@mutant(
    "W28",
    "a request with the function of a decree passes as well-formed",
    rule="no client can ask for a decree",
    breaks="VP",
)
class DecreesOfClients(Proposer):
    """A client asks for the function ``member`` with an ordinary key. It is chosen, and every replica stops when it
    reads the key as a node."""

    def problem_with(self, command: Command) -> str | None:
        return None if is_decree(command) else super().problem_with(command)


# -- replicas that lag -------------------------------------------------------------------------------------------------


@mutant(
    "W29",
    "a candidate that is far ahead is refused like one that lags",
    rule="the replica that has learned most is refused by nobody",
    breaks="P",
    deployments="collapsed",
)
class DistanceEitherWay(Acceptor):
    """The leader dies before a replica that was away for long has heard it. The two that are left refuse each other,
    and nobody leads."""

    def is_caught_up(self, learned: int) -> bool:
        own = self.local.learned()
        return learned < 0 or own is None or abs(own - learned) <= max(self.config.keep_slots, self.config.window)


# -- members, marker and rejoin ----------------------------------------------------------------------------------------


@mutant(
    "W30",
    "a candidate asks only the latest members",
    rule="phase 1 needs a quorum in every membership whose slots it covers",
    breaks="P",
    deployments="collapsed",
)
class AsksOnlyTheLatest(Proposer):
    """The leader dies between a decree and its effect. A quorum of the old members now needs the one that is to be
    removed, which nobody asks, so nobody leads."""

    def electors(self) -> Collection[int]:
        return tuple(self.local.members().latest) if self.config.by_decree else super().electors()


@mutant(
    "W31",
    "the decree for a node that lost its memory brings back the founders",
    rule="an admission changes one member and leaves the others as they are",
    breaks="P",
    deployments="collapsed",
)
class AdmitsAmongTheFounders(Members):
    """A dead founder is replaced, and later a node rejoins. The dead one counts as a member again, so one more failure,
    which the cluster should bear, leaves it without a quorum."""

    def admit(self, slot: int, node: int, since: int) -> bool:
        admitted = super().admit(slot, node, since)
        if admitted:
            self.terms[-1] = (self.last_change, {**self.founders, **self.latest})
        return admitted


@mutant(
    "W32",
    "an empty log is that of a new node, whatever the marker says",
    rule="a log that ends before what was durable has forgotten something",
    breaks="AD",
)
class EmptyLogIsNew(Marker):
    """The log is lost, or cut to nothing, while the marker stays. The node promises without its votes, and a leader
    that lags replaces writes that were answered."""

    def lacks(self, end: int) -> bool:
        return end > 0 and super().lacks(end)


# -- read index and leases ---------------------------------------------------------------------------------------------


@mutant(
    "W33",
    "a new member confirms a leader only when its own first slot is chosen",
    rule="a new member confirms a leader that has closed the slots of its old self",
    breaks="P",
    deployments="collapsed",
)
class ConfirmsOneSlotLate(Acceptor):
    """A node rejoins, another one dies, and clients only read by index. The leader hears no quorum, and no read is
    answered until something takes a slot."""

    def may_confirm(self, message: Heartbeat) -> bool:
        return message.commit >= self.context.votes_from


@mutant(
    "W34",
    "a heartbeat is refused only if its round is lower than the promised one",
    rule="who answers a heartbeat has promised no higher ballot",
    breaks="L",
    deployments="collapsed",
)
class DeposedByRoundOnly(Acceptor):
    """Two nodes that do not hear each other are elected in one round, the lower first. The acceptor between them votes
    for the writes of the higher, and confirms the old reads of the lower."""

    def is_deposed(self, ballot: Ballot) -> bool:
        return ballot[0] < self.promised[0]


@mutant(
    "W35",
    "the leases of a quorum last as long as the newest of them",
    rule="each lease of the quorum must hold when the read is answered",
    breaks="L",
    deployments="collapsed",
)
class NewestLeaseForAll(Proposer):
    """A leader that is cut off goes on granting itself leases. Late answers keep it from stepping down, and it reads
    from its old state after a successor has written."""

    def holds_lease(self, slot: int) -> bool:
        since_ns = self.context.now_ns - self.lease_ns()
        newest_ns = max(self.leased_from_ns.values(), default=since_ns)
        return newest_ns > since_ns and self.is_quorum_of(slot, list(self.leased_from_ns))


@mutant(
    "W36",
    "a heartbeat does not extend a lease that is still running",
    rule="each answer to a heartbeat grants a whole lease",
    breaks="L",
    deployments="collapsed",
)
class LeaseNotExtended(Acceptor):
    """A candidate has its pre-votes from before, and its Prepare comes just when the first lease has ended. It leads
    and writes while the old leader reads under the lease of its latest heartbeat."""

    def grant_lease(self, ballot: Ballot) -> None:
        end_ns = self.leased_until_ns.get(ballot[1])
        super().grant_lease(ballot)
        if end_ns is not None and end_ns > self.context.now_ns:
            self.leased_until_ns[ballot[1]] = end_ns


# -- epochs and MultiOp ------------------------------------------------------------------------------------------------


@mutant(
    "W37",
    "the epoch is tested only if the rest of the guard holds",
    rule="in another epoch not even the else-list is executed",
    breaks="L",
)
class ElseListInAnyEpoch(StateMachine):
    """A bound MultiOp waits through a change of leaders, and another of its tests fails. Its else-list is executed and
    answered in an epoch that its client has ruled out."""

    def is_outdated(self, command: Command) -> bool:
        return super().is_outdated(command) and self.store.guard_holds(command.expected)


@mutant(
    "W38",
    "an empty then-list gives way to the else-list",
    rule="the else-list is executed only if the guard fails",
    breaks="L",
)
class EmptyListFallsThrough(KeyValueStore):
    """A MultiOp is to do nothing if its guard holds. The client is told that it held, and the else-list takes
    effect."""

    def multi(self, guard: list[Any], lists: list[Any]) -> list[Any]:
        return super().multi(guard, [lists[0] or lists[1], lists[1]])


# -- checksums ---------------------------------------------------------------------------------------------------------


@mutant(
    "W39",
    "the snapshot that waits for its confirmation outlives the damaged state",
    rule="a snapshot counts only when a majority has confirmed its own state",
    breaks="RL",
)
class DamagedSnapshotWaitsOn(Learner):
    """A replica repairs itself by applying the slot of the decree again. Now its checksum is confirmed, and the damaged
    snapshot goes to the disk. After a restart clients read the damage."""

    def forget_checksums(self) -> None:
        unconfirmed = self.unconfirmed
        super().forget_checksums()
        self.unconfirmed = unconfirmed


@mutant(
    "W40",
    "checksums are judged by a majority of the founders",
    rule="the majority is one of the latest members",
    breaks="P",
    deployments="collapsed",
)
class FoundersJudge(Learner):
    """A dead founder was replaced, and the memory of another is damaged. The two founders differ and the new member
    does not count, so all three stay in doubt and nobody leads."""

    def judges(self) -> Collection[int]:
        return self.machine.members.founders if self.config.collapsed else super().judges()
