"""Bugs U01 to U40 in the newer rules, written blind: from the protocol code alone, without strategies, checkers or runs.

The docstring of each tells a schedule in which it does harm.

    torture matrix --mutants tests/blind_bugs/set_n.py --trials 1 --budget 150
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Any

import msgspec

from paxos_impl.acceptor import Acceptor
from paxos_impl.election import LEADING
from paxos_impl.epochs import EPOCH_KEY
from paxos_impl.kv import MAX_LIST, KeyValueStore
from paxos_impl.learner import Learner
from paxos_impl.leases import BY_LEASE
from paxos_impl.log import AnyRecord, Checkpoint
from paxos_impl.marker import Marker
from paxos_impl.members import Members, Membership
from paxos_impl.messages import NO_OP, AnyMessage, Ballot, Command, Prepare, PreVote
from paxos_impl.mutants.registry import mutant
from paxos_impl.promises import BEHIND_ALL, PromiseBook
from paxos_impl.proposer import Proposer
from paxos_impl.reads import WaitingRead
from paxos_impl.replica import Replica
from paxos_impl.sessions import FORGOTTEN, Outcome, Session, StateImage, StateMachine

# -- members by decree -------------------------------------------------------------------------------------------------


@mutant(
    "U01",
    "a decree is in force one slot early",
    rule="a decree in slot n is in force from slot n + window on",
    breaks="A",
    deployments="collapsed",
)
class DecreeInForceEarly(Members):
    """With a full window, a and c choose the last slot as the old members, while a decree puts d in the place of c
    there. Then b knows all slots before it, asks only d, and has another value chosen."""

    def in_force_from(self, slot: int) -> int:
        return slot + max(1, self.window - 1)


@mutant(
    "U02",
    "half of an even number of members is a quorum",
    rule="a quorum is more than half of the members of its slot",
    breaks="A",
    deployments="collapsed",
)
class HalfOfTheMembers(Proposer):
    """A fourth member is added, and the network splits two against two. Each half has a leader, and they choose
    different values in the same slots."""

    def majority_of(self, members: Membership) -> int:
        return (len(members) + 1) // 2


@mutant(
    "U03",
    "whoever leads already asks new members for no promise",
    rule="phase 1 needs a quorum in every membership whose slots it covers",
    breaks="A",
    deployments="collapsed",
)
class LeaderNeedsNoNewPromises(Proposer):
    """A candidate wins among the old members and only then learns of a change. An earlier leader had values chosen by
    new members that were not asked; this one takes their slots as free."""

    def promised_by(self, members: Membership) -> bool:
        return self.state == LEADING or super().promised_by(members)


@mutant(
    "U04",
    "before a change the old members are counted, not the new ones",
    rule="no change leaves the new members without a quorum that is there",
    breaks="P",
    deployments="collapsed",
)
class OldMembersWouldServe(Proposer):
    """One of three members is dead for good, and the operator asks to remove a live one. The leader does it, and the
    two that are left never have a quorum again."""

    def would_serve(self, members: Membership) -> bool:
        return super().would_serve(self.local.members().latest)


@mutant(
    "U05",
    "a snapshot's members are taken only by who knows of no change",
    rule="members are part of the state, and a snapshot replaces all of it",
    breaks="R",
    deployments="collapsed",
)
class KeepsKnownMembers(StateMachine):
    """A replica applies one change, is cut off during a second one and catches up by snapshot. It keeps the members in
    between, ignores later changes, and counts quorums among the wrong nodes."""

    def restore(self, data: bytes) -> StateImage:
        terms = self.members.terms
        image = super().restore(data)
        self.members.terms = terms or self.members.terms
        return image


@mutant(
    "U06",
    "the no-ops behind a decree end one slot early",
    rule="a leader fills the slots up to the first one of the new members",
    breaks="P",
    deployments="collapsed",
)
class FillsUpOneShort(Proposer):
    """The members change while no client writes. The last slot of the old ones stays open, so the operator is told to
    wait for ever, and a node that lost its disk does not come back."""

    def fill_up(self) -> None:
        while self.next_slot < self.local.members().last_change - 1 and self.may_begin(self.next_slot):
            self.next_slot += 1
            self.propose(self.next_slot - 1, NO_OP)


# -- marker and rejoin -------------------------------------------------------------------------------------------------


@mutant(
    "U07",
    "a node that forgot takes part after a restart if it has logged anything since",
    rule="a node that has forgotten takes no part, also not after further restarts",
    breaks="A",
    deployments="collapsed",
)
class RestartEndsTheLoss(Marker):
    """A node loses its disk, logs some old values and restarts before its decree. It promises as its old self, without
    the vote that made a value chosen, and that slot gets another one."""

    def open(self) -> None:
        super().open()
        if self.durable:
            self.forgot = ""


@mutant(
    "U08",
    "a node that forgets a second time stays the member that it was",
    rule="a member is a node since the incarnation from which on it remembers everything",
    breaks="A",
    deployments="collapsed",
)
class SecondLossSameMember(Marker):
    """A node has rejoined, and later its last durable vote is damaged. It finds the decree of its first return, takes
    part at once, and promises without that vote."""

    def begin_anew(self, why: str) -> None:
        self.forgot = why
        self.since, self.votes_from = self.since or self.incarnation, 0
        self._begin_file()


@mutant(
    "U09",
    "the marker notes the sync before the one that has ended",
    rule="the marker says how far the log was durable",
    breaks="D",
)
class MarkerOneSyncBehind(Marker):
    """A vote is synced and answered, the process is killed, and that record is damaged. It passes for a torn write, so
    the node promises without the vote and an answered write is lost."""

    before = 0

    def note(self, durable: int) -> None:
        before, self.before = self.before, durable
        super().note(before)


@mutant(
    "U10",
    "a node that forgot promises again as soon as it has learned something",
    rule="a node that has forgotten neither promises nor votes until it is a new member",
    breaks="A",
    deployments="collapsed",
)
class PromisesOnceItHasLearned(Acceptor):
    """A value is chosen by a and b; b loses its disk and learns earlier slots. While a is away, c wins with the promise
    of b and takes the slot as free; a comes back and votes for the new value."""

    def may_answer(self, message: AnyMessage) -> bool:
        return isinstance(message, Prepare | PreVote) and bool(self.local.learned())


@mutant(
    "U11",
    "a node that forgot asks only once to be a new member",
    rule="it asks the leader until there is a decree",
    breaks="P",
    deployments="collapsed",
)
class AsksToJoinOnce(Replica):
    """The Join is lost, or its leader falls before the decree is chosen. The node never votes again, and the next
    failure of another one stops the cluster."""

    def on_join_due(self) -> None:
        super().on_join_due()
        if self.proposer.leader >= 0 and self.node in self.members().latest:
            self.clear_timer("join")


# -- reads by index ----------------------------------------------------------------------------------------------------


@mutant(
    "U12",
    "the read index leaves out the last slot that was taken over",
    rule="the read index is never below the last slot that phase 1 found open",
    breaks="L",
    deployments="collapsed",
)
class IndexMissesLastOpenSlot(Proposer):
    """A leader answers a write and dies. The next one has a heartbeat answered before that slot is chosen again, and a
    read returns the value from before the write."""

    def read_index(self) -> int:
        return max(self.commit, self.last_open - 1, *self.chosen_above)


@mutant(
    "U13",
    "votes for the last proposal before a read confirm it",
    rule="only a vote for a value that was proposed after the read came confirms it",
    breaks="L",
    deployments="collapsed",
)
class EarlierProposalConfirms(Proposer):
    """The votes for a leader's last slot are slow, and another leader has a write answered meanwhile. A read comes to
    the old one, then the votes, and it answers from its old state."""

    def has_led_since(self, read: WaitingRead) -> bool:
        return super().has_led_since(msgspec.structs.replace(read, slot=max(1, read.slot - 1)))


@mutant(
    "U14",
    "a read joins the round of those that wait already",
    rule="a quorum must answer a heartbeat that was sent after the read came",
    breaks="L",
    deployments="collapsed",
)
class ReadJoinsRoundUnderWay(Proposer):
    """The answers to the heartbeat for one read are slow, and a new leader has a write answered. A second read comes to
    the old leader, and the old answers confirm it too."""

    def take(self, command: Command) -> None:
        first = next(iter(self.reads.values()), None)
        super().take(command)
        read = self.reads.get(command.client)
        if first is not None and read is not None and read.command is command:
            self.reads[command.client] = msgspec.structs.replace(read, beat=first.beat)


@mutant(
    "U15",
    "a heartbeat is answered unless a higher round was promised",
    rule="an acceptor confirms no ballot below its promise",
    breaks="L",
    deployments="collapsed",
)
class DeposedByRoundOnly(Acceptor):
    """Two nodes that do not hear each other win with the same round, one after the other. The third answers the
    heartbeats of both, so the lower one serves reads that miss the writes of the higher."""

    def is_deposed(self, ballot: Ballot) -> bool:
        return ballot[0] < self.promised[0]


@mutant(
    "U16",
    "a leader that gives up answers the reads whose index is applied",
    rule="a leader that gives up refuses the reads that wait",
    breaks="L",
    deployments="collapsed",
)
class AnswersReadsWhenLeaving(Proposer):
    """A leader is paused while another one has a write answered. It wakes, takes a read, hears that it is deposed, and
    answers from its old state."""

    def on_stepped_down(self) -> None:
        for read in list(self.reads.values()):
            if self.is_applied(read.index):
                del self.reads[read.command.client]
                self.answer_read(read)
        super().on_stepped_down()


# -- leases ------------------------------------------------------------------------------------------------------------


@mutant(
    "U17",
    "a lease counts from the latest heartbeat, whichever was answered",
    rule="the leader counts a lease from when it sent that heartbeat",
    breaks="L",
    deployments="collapsed",
)
class LeaseFromLatestBeat(Proposer):
    """Answers are slow, and then the leader's messages are lost. It counts leases from heartbeats that nobody heard,
    and still serves reads when another leader has had a write answered."""

    def note_lease(self, source: int, beat: int) -> None:
        super().note_lease(source, self.beat)


@mutant(
    "U18",
    "after a restart the lease is taken to be with the node that was promised last",
    rule="after each start an acceptor promises nothing new to anybody for the time of a lease",
    breaks="L",
    deployments="collapsed",
)
class RestartGuessesTheHolder(Acceptor):
    """An acceptor has promised a, misses the election of b, and grants b a lease by heartbeat. It restarts and elects a
    at once, whose writes b misses in the reads under its lease."""

    def recover(self, checkpoint: Checkpoint, records: list[AnyRecord]) -> None:
        super().recover(checkpoint, records)
        if self.config.reads == BY_LEASE:
            self.leased_until_ns = {self.promised[1]: self.lease_end_ns()}


@mutant(
    "U19",
    "a lease does not hold off the ballots of the acceptor's own node",
    rule="an acceptor that has granted a lease promises no ballot of another node than its holder",
    breaks="L",
    deployments="collapsed",
)
class OwnCandidateIgnoresLease(Acceptor):
    """A candidate's Prepare waits for its disk while its acceptor grants the old leader a lease. It promises itself and
    wins with the third node, and the old leader's reads miss its writes."""

    def must_wait_for_leases(self, ballot: Ballot) -> bool:
        return ballot[1] != self.node and super().must_wait_for_leases(ballot)


@mutant(
    "U20",
    "the lease ends with the newest grant, not with that of a quorum",
    rule="a leader answers at once only with leases of a quorum",
    breaks="L",
    deployments="collapsed",
)
class NewestGrantRenewsAll(Proposer):
    """A leader is cut off, and its own acceptor goes on renewing the lease. Until check-quorum notices, it serves reads
    that miss the first writes of the next leader."""

    def holds_lease(self, slot: int) -> bool:
        since_ns = self.context.now_ns - self.lease_ns()
        granted = self.leased_from_ns
        return any(from_ns > since_ns for from_ns in granted.values()) and self.is_quorum_of(slot, granted)


# -- epochs ------------------------------------------------------------------------------------------------------------


@mutant(
    "U21",
    "a process that leads a second time begins no epoch",
    rule="the first own value of each new leader begins a new epoch",
    breaks="L",
)
class OneEpochForEachProcess(Proposer):
    """The lead goes from a to b and back to a. An operation that was bound to the epoch of b waits through that change
    of masters, and is executed."""

    def begin_epoch(self) -> None:
        if not self.epoch:
            super().begin_epoch()


@mutant(
    "U22",
    "a retry is tested for its epoch before it is answered from the session",
    rule="a refusal proves that no attempt was executed",
    breaks="L",
)
class RetryIsOutdated(StateMachine):
    """A bound operation is executed, and its leader dies before the answer. The retry meets the next epoch, so the
    client is told that it failed while others read its effect."""

    def answer_again(self, session: Session, command: Command) -> Outcome:
        return self.refuse(command) if self.is_outdated(command) else super().answer_again(session, command)


@mutant(
    "U23",
    "the epoch is tested only if the rest of the guard holds",
    rule="in another epoch not even the else-list is executed",
    breaks="L",
)
class ElseListOutlivesEpoch(StateMachine):
    """A bound operation waits through a change of masters, and another test of its guard fails. Its else-list is
    executed in the new epoch, and the client is told ok."""

    def is_outdated(self, command: Command) -> bool:
        return super().is_outdated(command) and self.store.guard_holds(command.expected)


@mutant(
    "U24",
    "a learner keeps its own epoch when it installs a snapshot",
    rule="the epoch is an entry of the database",
    breaks="R",
)
class InstallKeepsOwnEpoch(StateMachine):
    """A learner is cut off during a change of masters and catches up by snapshot. It refuses the bound operations that
    all others execute, and later serves a state without them."""

    def restore(self, data: bytes) -> StateImage:
        epoch = self.epoch()
        image = super().restore(data)
        if epoch:
            self.entries()[EPOCH_KEY] = epoch
        return image


# -- MultiOp -----------------------------------------------------------------------------------------------------------


@mutant(
    "U25",
    "of several tests on one key only the last counts",
    rule="the then-list is executed only if all tests hold",
    breaks="L",
)
class OneTestForEachKey(KeyValueStore):
    """A guard asks that a key is at least 5 and is not 7. The key holds 2, and the
    then-list is executed all the same."""

    def guard_holds(self, guard: list[Any]) -> bool:
        return super().guard_holds(list({test[1]: test for test in guard}.values()))


@mutant(
    "U26",
    "the reads of a list see the state from before it",
    rule="each operation of a list sees what those before it have done",
    breaks="L",
)
class ReadsComeFirst(KeyValueStore):
    """A list writes a key and then reads it. Its client is told the old value,
    which no execution in that order could return."""

    def execute_all(self, operations: list[Any]) -> list[Any]:
        before = {key: self.read(key) for f, key, _ in operations if f == "read"}
        return [before[key] if f == "read" else self.operate(f, key, value) for f, key, value in operations]


@mutant(
    "U27",
    "a MultiOp whose guard failed is not noted in its session",
    rule="a command is executed once, however often it is chosen",
    breaks="X",
)
class FailedGuardNotRemembered(StateMachine):
    """A guard fails and the client is told so. A copy of the request is chosen later, and executes the else-list again,
    or the then-list if the guard holds by now."""

    def remember(self, session: Session, command: Command, result: Any) -> None:
        if command.f != "multi" or result == FORGOTTEN or result[0]:
            super().remember(session, command, result)


@mutant(
    "U28",
    "a guard takes a deleted key for one that was never written",
    rule="a test for None holds only if the key was never written",
    breaks="L",
)
class GuardTakesDeletedAsUnwritten(KeyValueStore):
    """A client creates a key only if it was never written. Another one has written
    and deleted it, and the then-list brings it back."""

    def test_holds(self, test: str, found: Any, operand: Any) -> bool:
        return super().test_holds(test, None if isinstance(found, dict) else found, operand)


# -- checksum decree ---------------------------------------------------------------------------------------------------


@mutant(
    "U29",
    "checksums are judged by the founders",
    rule="the checksum of a majority of the members counts",
    breaks="P",
    deployments="collapsed",
)
class FoundersJudge(Learner):
    """Two of three founders are replaced and switched off. No checksum is confirmed again: the log is never cut, and
    one damaged state leaves all in doubt, so that nobody leads."""

    def judges(self) -> Collection[int]:
        return self.machine.members.founders if self.config.collapsed else super().judges()


@mutant(
    "U30",
    "a snapshot counts at once if any earlier checksum was confirmed",
    rule="a snapshot counts only when a majority has confirmed it",
    breaks="R",
)
class EarlierConfirmationCounts(Learner):
    """Memory is damaged after a good comparison, and the next snapshot goes to the disk unconfirmed. The node restarts
    from it, takes its state as sound, and gives it to clients and peers."""

    def counts_at_once(self, slot: int) -> bool:
        return bool(self.confirmed) or super().counts_at_once(slot)


@mutant(
    "U31",
    "of a list only the length and the last item are summed",
    rule="the checksum reads every entry from memory again",
    breaks="R",
)
class ChecksumOfListEnds(StateMachine):
    """An older item of a list is damaged in one replica. All checksums agree, so the damage goes into its snapshots and
    is read by clients whenever it answers."""

    def checksum_of(self, entries: Iterable[tuple[str, Any]]) -> int:
        return super().checksum_of(
            (key, [len(value), value[-1:]] if isinstance(value, list) else value) for key, value in entries
        )


@mutant(
    "U32",
    "a doubt ends only with the confirmation of a later slot",
    rule="whoever has the checksum of a majority is sound again",
    breaks="P",
)
class DoubtOutlastsItsSlot(Learner):
    """Two good replicas each hear the damaged one first and doubt. They confirm each other, and the third dies. Neither
    leads, so the decree that would end their doubt never comes."""

    def on_confirmed(self, slot: int) -> None:
        if self.doubted != slot:
            super().on_confirmed(slot)
            return
        self.doubted = 0
        super().on_confirmed(slot)
        self.doubted = slot


@mutant(
    "U33",
    "the sessions stay when a damaged state is thrown away",
    rule="a learner with a damaged state learns everything anew",
    breaks="R",
)
class RebuildKeepsSessions(StateMachine):
    """Damage is found before the log was cut, and the replica applies it again from slot 1. Its sessions take each
    command for a duplicate, so it ends with an empty store that it trusts."""

    def clear(self) -> None:
        sessions = self.sessions
        super().clear()
        self.sessions = sessions


# -- real sizes --------------------------------------------------------------------------------------------------------


@mutant(
    "U34",
    "a promise counts when its first and its last page are there",
    rule="a promise counts only when its pages cover every slot",
    breaks="A",
)
class FirstAndLastPageSuffice(PromiseBook):
    """A promise has three pages, and the second is lost or overtaken. The new leader closes its slots with no-ops,
    although values were chosen there."""

    def told(self, source: int) -> int:
        told = super().told(source)
        return BEHIND_ALL if told > self.first_slot and source in self.last_page else told


@mutant(
    "U35",
    "the window counts from what is chosen, not from what is applied",
    rule="no slot is begun further than window from what is applied here",
    breaks="A",
    deployments="collapsed",
)
class WindowFromCommit(Proposer):
    """A new leader skips slots that an acceptor has cut, and one of them changes the members. Before the snapshot comes
    it has values chosen by the old members, in slots that the new ones have filled."""

    def knows_members_of(self, slot: int) -> bool:
        members = self.local.members().at(slot)
        known = max(self.commit, self.local.progress()[0])
        return slot <= known + self.config.window and self.leads_among(members) and self.promised_by(members)


@mutant(
    "U36",
    "an append changes its list in place",
    rule="a snapshot in pieces holds the state after exactly one slot",
    breaks="X",
)
class AppendsToFrozenList(KeyValueStore):
    """A list is appended to between two pieces of a large snapshot, which then has the item too early. Whoever restores
    it applies that slot again, and has the item twice."""

    def append(self, key: str, value: Any) -> int:
        items = self.data.get(key)
        if not isinstance(items, list):
            return super().append(key, value)
        items.append(value)
        del items[:-MAX_LIST]
        return len(items)


@mutant(
    "U37",
    "a learner that never told this leader of a snapshot is never gone",
    rule="a learner that has not answered for long does not hold up the cut",
    breaks="P",
    deployments="classic",
)
class UnheardLearnerIsNeverGone(Proposer):
    """One of two learners dies for good, and then another proposer leads. It waits for the first snapshot of the dead
    one, so the logs of the acceptors grow without bound."""

    def stable_without_the_gone(self) -> int:
        if any(one not in self.learner_durable for one in self.config.learners):
            return self.stable_slot()
        return super().stable_without_the_gone()


@mutant(
    "U38",
    "a candidate that is far ahead is refused like one that lags",
    rule="the replica that has learned most is refused by nobody",
    breaks="P",
    deployments="collapsed",
)
class FarAheadIsRefusedToo(Acceptor):
    """One of three replicas comes back far behind just when the leader dies for good. The two that are left refuse each
    other's pre-votes, and nobody leads again."""

    def is_caught_up(self, learned: int) -> bool:
        own = self.local.learned()
        return learned < 0 or own is None or abs(own - learned) <= max(self.config.keep_slots, self.config.window)


@mutant(
    "U39",
    "a command whose result was not kept is executed again",
    rule="who asks again for a result that is not kept is told that nobody knows",
    breaks="X",
)
class ForgottenResultIsComputedAgain(StateMachine):
    """A MultiOp appends and reads much, and its result is dropped from the session. A retry that a new leader took
    before it had applied the first attempt is chosen, and appends again."""

    def is_duplicate(self, session: Session, command: Command) -> bool:
        forgotten = command.seq == session.seq and session.result == FORGOTTEN
        return not forgotten and super().is_duplicate(session, command)


@mutant(
    "U40",
    "the else-list of a request is not checked",
    rule="a command that the store cannot execute is refused before it is proposed",
    breaks="P",
)
class ElseListIsNotChecked(Proposer):
    """A client sends a MultiOp whose guard fails and whose else-list adds a text to a number. It is chosen and stops
    every learner that applies it, also after each restart."""

    def problem_with(self, command: Command) -> str | None:
        lists = command.value
        if command.f == "multi" and isinstance(lists, list | tuple) and len(lists) == 2:
            command = msgspec.structs.replace(command, value=[lists[0], []])
        return super().problem_with(command)
