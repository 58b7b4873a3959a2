"""Bugs Z01 to Z40 in the newer rules, written blind: from the protocol code alone, without strategies, checkers or runs.

The docstring of each tells a schedule in which it does harm.

    torture matrix --mutants tests/blind_bugs/set_l.py --trials 1 --budget 150
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec

from paxos_impl.acceptor import Acceptor
from paxos_impl.election import LEADING
from paxos_impl.epochs import EPOCH_KEY
from paxos_impl.kv import KeyValueStore
from paxos_impl.learner import Learner
from paxos_impl.log import AnyRecord, Checkpoint, Log
from paxos_impl.marker import Marker
from paxos_impl.members import Change, Members, Membership
from paxos_impl.messages import NO_BALLOT, NO_OP, Accepted, Ballot, Command, Join
from paxos_impl.mutants.registry import mutant
from paxos_impl.proposer import Proposer
from paxos_impl.replica import Replica
from paxos_impl.sessions import Outcome, Session, StateImage, StateMachine

# -- members, changes, quorums -----------------------------------------------------------------------------------------


@mutant(
    "Z01",
    "a change of members is in force one slot early",
    rule="a decree in slot n is in force from slot n + window on",
    breaks="A",
)
class InForceOneSlotEarly(Members):
    """A leader with a full window begins slot n + window - 1 among the old members, before it has applied the decree in
    n. Its successor asks the new members about that slot, and their quorum need not meet the one that chose."""

    def in_force_from(self, slot: int) -> int:
        return super().in_force_from(slot) - 1


@mutant(
    "Z02",
    "members count as known for a window beyond the commit index, whatever is applied",
    rule="no slot is begun further than a window from what is applied",
    breaks="A",
)
class MembersKnownByCommit(Proposer):
    """A new leader raises its commit index to the floor of an acceptor, over a change that it has not applied. While it
    fetches the snapshot it lets the old members choose in slots of the new ones."""

    def knows_members_of(self, slot: int) -> bool:
        members = self.local.members().at(slot)
        return slot <= self.commit + self.config.window and self.leads_among(members) and self.promised_by(members)


@mutant(
    "Z03",
    "a majority of the members is half of them, rounded up",
    rule="a quorum is more than half of the members of its slot",
    breaks="A",
)
class HalfRoundedUp(Proposer):
    """Right for three and five. When a change leaves two or four members, both halves of a partition choose."""

    def majority_of(self, members: Membership) -> int:
        return (len(members) + 1) // 2


@mutant(
    "Z04",
    "a decree drops all earlier memberships, also the one that is still in force",
    rule="a quorum is one of the members of its slot",
    breaks="AP",
)
class DropsTheMembersInForce(Members):
    """From the second change on, the slots between a decree and its effect fall back to the founders. Their quorum may
    be gone, or may not meet the one that chose there before the decree was applied."""

    def obey(self, slot: int, decree: Command) -> bool:
        changed = super().obey(slot, decree)
        if changed:
            del self.terms[:-1]
        return changed


@mutant(
    "Z05",
    "a leader takes its promises for those of all later members",
    rule="phase 1 needs a quorum in every membership whose slots it covers",
    breaks="A",
)
class PromisedOnceAndForAll(Proposer):
    """A leader inherits a change that it did not know in phase 1. It goes on into the slots of the new members, where a
    quorum that it never asked has chosen other values."""

    def promised_by(self, members: Membership) -> bool:
        return self.state == LEADING or super().promised_by(members)


@mutant(
    "Z06",
    "an Accept is repeated to the founders, not to the members of its slot",
    rule="what is undecided is repeated to the members of its slot",
    breaks="P",
)
class RepeatsToFounders(Proposer):
    """The quorum needs an added member, and one Accept to it is lost. The slot stays open, while answered heartbeats
    keep the leader in place."""

    def retransmit(self) -> None:
        kept = [(proposal, proposal.members) for proposal in self.proposals.values()]
        for proposal, _ in kept:
            proposal.members = None
        super().retransmit()
        for proposal, members in kept:
            proposal.members = members


@mutant(
    "Z07",
    "a change that names earlier members is carried out too",
    rule="a decree changes only the members that it names",
    breaks="XP",
)
class OldChangeIsCurrent(Members):
    """A node is removed and added again, and then a late copy of the first request arrives. The node is removed once
    more, though the operator was told that it is a member and counts on its vote."""

    def is_current(self, change: Change) -> bool:
        return 0 <= change.of <= self.last_change


@mutant(
    "Z08",
    "the no-ops before new members end one slot early",
    rule="no-ops fill the log up to the first slot of the new members",
    breaks="P",
)
class FillsUpOneShort(Proposer):
    """While no client asks for a slot, the last one of the old members stays open. The change never comes into force,
    and a node that lost its memory never votes again."""

    def fill_up(self) -> None:
        while self.next_slot < self.local.members().last_change - 1 and self.may_begin(self.next_slot):
            self.next_slot += 1
            self.propose(self.next_slot - 1, NO_OP)


@mutant(
    "Z09",
    "a plain removal is proposed without asking who would be left",
    rule="no change leaves the new members without a quorum that is there",
    breaks="P",
)
class RemovalNeverWaits(Proposer):
    """One of three members is dead, and a living one is to be removed. The two that are left have no quorum, not even
    for undoing the change."""

    def why_not(self, change: Change, members: Membership) -> str:
        return "" if change.add < 0 else super().why_not(change, members)


@mutant(
    "Z10",
    "the members of a snapshot are taken only by a replica that knows of no change",
    rule="members are part of the state, and a snapshot replaces all of it",
    breaks="RA",
)
class KeepsOwnMembers(StateMachine):
    """A replica applies one change, misses the next, and catches up by a snapshot. It keeps the earlier members,
    ignores later changes, and counts wrong quorums when it leads."""

    def restore(self, data: bytes) -> StateImage:
        own = self.members.terms
        image = super().restore(data)
        self.members.terms = own or self.members.terms
        return image


# -- marker and rejoin -------------------------------------------------------------------------------------------------


@mutant(
    "Z11",
    "a marker with a line in it is taken for that of a node which remembers",
    rule="a node that has forgotten takes no part, also after further restarts",
    breaks="AD",
)
class LossEndsWithRestart(Marker):
    """A node loses its disk, logs some chosen values, and restarts before it is a new member. It promises as its old
    self, without the votes of that one."""

    def open(self) -> None:
        super().open()
        if self.durable:
            self.forgot = ""


@mutant(
    "Z12",
    "the marker notes where a sync began, not where it ended",
    rule="the marker says how far the log was durable",
    breaks="AD",
)
class MarkerOneSyncBehind(Marker):
    """Damage in the records of the last sync looks like a torn write, also without a power cut. The node drops a vote
    that was counted, and goes on taking part."""

    before = 0

    def note(self, durable: int) -> None:
        if durable > self.before:
            super().note(self.before)
            self.before = durable


@mutant(
    "Z13",
    "a second loss of memory leaves the slot of the first rejoining in the marker's name",
    rule="a node that has forgotten takes no part, also after further restarts",
    breaks="AD",
)
class SecondLossKeepsFirstSlot(Marker):
    """A node that has rejoined once loses the end of its log, and restarts again before the next decree. The name of
    its marker says that it votes, so it does, without the votes that it lost."""

    def begin_anew(self, why: str) -> None:
        self.forgot, self.since = why, self.incarnation
        self._begin_file()


@mutant(
    "Z14",
    "a node rejoins when it has applied the slots of its old self, without a durable snapshot",
    rule="a new member has a durable snapshot of every slot of its old self",
    breaks="AD",
)
class RejoinsFromMemory(Replica):
    """The node rejoins and crashes before its next checkpoint. Now it has neither values nor votes of the old slots,
    and its promise tells a candidate that lags that they are free."""

    def knows_all_before(self, slot: int) -> bool:
        return self.learner.applied >= slot - 1


@mutant(
    "Z15",
    "the decree for an earlier loss of memory counts for a later one",
    rule="a member is a node since one incarnation",
    breaks="AD",
)
class AnyAdmissionWillDo(Members):
    """A node loses its disk for the second time and finds the decree of its first return. It takes part at once, also
    in slots in which it has voted since and forgotten it."""

    def first_slot_of(self, node: int, since: int) -> int | None:
        earlier = (first for first, members in self.terms if 0 < members.get(node, 0) <= since)
        return next(earlier, super().first_slot_of(node, since))


@mutant(
    "Z16",
    "a leader remembers whose admission it has queued, also after it has stepped down",
    rule="a node that asks to be a new member gets its decree",
    breaks="P",
)
class AdmitsOnlyOnce(Proposer):
    """The decree is lost when the leader steps down. Elected again, it takes every further Join for a repetition, and
    the node stays without a vote."""

    admitted: frozenset[tuple[int, int]] = frozenset()

    def on_join(self, source: int, message: Join) -> None:
        if (source, message.since) in self.admitted:
            return
        waiting = len(self.queue)
        super().on_join(source, message)
        if len(self.queue) > waiting:
            self.admitted |= {(source, message.since)}


# -- read index --------------------------------------------------------------------------------------------------------


@mutant(
    "Z17",
    "the read index leaves out the last slot that phase 1 found open",
    rule="the read index is never below the last slot that phase 1 found open",
    breaks="L",
)
class IndexBeforeLastOpen(Proposer):
    """The old leader answered a write in its last slot and died. The new one answers a read before that slot is chosen
    again, with the value from before."""

    def read_index(self) -> int:
        return max(self.commit, self.last_open - 1, *self.chosen_above)


@mutant(
    "Z18",
    "any vote counts as an answer to the latest heartbeat",
    rule="only a vote for what was proposed after a read came confirms it",
    breaks="L",
)
class VoteAnswersLatestBeat(Proposer):
    """A vote is delayed while another leader is elected and writes. It reaches the old leader after a read, which is
    then answered from the old state."""

    def note_vote(self, source: int, message: Accepted) -> None:
        super().note_vote(source, message)
        self.beat_answered[source] = self.beat


@mutant(
    "Z19",
    "a read shares the round that is already under way for an earlier one",
    rule="a quorum answers a heartbeat that was sent after the read came",
    breaks="L",
)
class JoinsRoundUnderWay(Proposer):
    """The answers for a first read are delayed while another leader is elected and writes. A second read comes after
    that write, and the old answers confirm it too."""

    def take(self, command: Command) -> None:
        first = next(iter(self.reads.values()), None)
        super().take(command)
        read = self.reads.get(command.client)
        if first is not None and read is not None:
            self.reads[command.client] = msgspec.structs.replace(read, beat=first.beat, slot=first.slot)


@mutant(
    "Z20",
    "a read is answered when its index is chosen, applied or not",
    rule="a read is answered when the slot that was noted is applied",
    breaks="L",
)
class ChosenIsApplied(Proposer):
    """A new leader takes its commit index from the floor of an acceptor. It answers reads from its old state while the
    snapshot is on its way."""

    def is_applied(self, slot: int) -> bool:
        return self.commit >= slot


# -- leases ------------------------------------------------------------------------------------------------------------


@mutant(
    "Z21",
    "the allowance for drift makes a lease longer, not shorter",
    rule="the leader ends a lease earlier by what the clocks may drift",
    breaks="L",
)
class DriftTheWrongWay(Proposer):
    """A leader that is cut off counts on its leases after the acceptors have ended them. A successor that is elected
    quickly writes, and the old one still answers reads."""

    def lease_ns(self) -> int:
        drift = self.config.clock_drift
        return int(self.config.election_timeout_ns * (1 + drift) / (1 - drift))


@mutant(
    "Z22",
    "after a restart the lease is taken to be that of the node which has the promise",
    rule="after each start an acceptor promises nothing new to anybody for the time of a lease",
    breaks="L",
)
class RestartLeasesToPromised(Acceptor):
    """An acceptor that last promised to A grants B a lease for a heartbeat, which raises no promise, and restarts. It
    lets A be elected at once, while B answers reads under the lease."""

    def recover(self, checkpoint: Checkpoint, records: list[AnyRecord]) -> None:
        super().recover(checkpoint, records)
        if self.leased_until_ns:
            self.leased_until_ns = {self.promised[1]: self.lease_end_ns()}


@mutant(
    "Z23",
    "a lease does not hold off the candidate in the acceptor's own process",
    rule="under a lease no ballot of another node than its holder is promised",
    breaks="L",
)
class OwnCandidateIgnoresLeases(Acceptor):
    """A node grants a lease while its own Prepare waits for the disk. It promises its own ballot all the same, and
    leads with a third node while the old leader counts on that lease."""

    def is_leased_to_others(self, ballot: Ballot) -> bool:
        return ballot[1] != self.node and super().is_leased_to_others(ballot)


@mutant(
    "Z24",
    "the answer to a heartbeat whose time is no longer kept gives a lease from now on",
    rule="a lease counts from when the heartbeat was sent",
    breaks="L",
)
class ForgottenBeatIsNew(Proposer):
    """An answer is delayed for longer than a lease. The leader counts a whole lease from its arrival, while the
    acceptor is free to elect another one."""

    def note_lease(self, source: int, beat: int) -> None:
        super().note_lease(source, beat)
        if beat not in self.beat_sent_ns:
            self.leased_from_ns[source] = self.context.now_ns


@mutant(
    "Z25",
    "leases are compared with the time of the last heartbeat, not with the clock",
    rule="a lease must hold when the read is answered",
    breaks="L",
)
class LeasesEndWithHeartbeats(Proposer):
    """The leader is paused, and another one is elected and writes. When it wakes, a read that is handled before its
    timers finds the leases as fresh as before."""

    def holds_lease(self, slot: int) -> bool:
        since_ns = self.beat_sent_ns.get(self.beat, self.context.now_ns) - self.lease_ns()
        return self.is_quorum_of(slot, [one for one, from_ns in self.leased_from_ns.items() if from_ns > since_ns])


# -- epochs ------------------------------------------------------------------------------------------------------------


@mutant(
    "Z26",
    "the epoch is tested before the session is asked for a duplicate",
    rule="a refusal proves that no attempt was executed",
    breaks="LX",
)
class EpochBeforeSession(StateMachine):
    """A bound operation is executed, and its retry is chosen behind the decree of the next leader. The client is told
    that it failed, though its effect is there."""

    def execute(self, slot: int, place: int, command: Command) -> Outcome:
        return self.refuse(command) if self.is_outdated(command) else super().execute(slot, place, command)


@mutant(
    "Z27",
    "a node that leads for the second time begins no epoch, since it has one",
    rule="the first own value of each new leader begins its epoch",
    breaks="I",
)
class EpochNotReset(Proposer):
    """A leads, then B, then A again without a restart. Operations bound to the epoch of B are executed under A, and A
    tells clients an epoch that is over."""

    def begin_epoch(self) -> None:
        if not self.epoch:
            super().begin_epoch()


@mutant(
    "Z28",
    "a snapshot has only the keys of clients, not the epoch",
    rule="the epoch is an entry of the database",
    breaks="R",
)
class SnapshotWithoutEpoch(KeyValueStore):
    """A replica that starts from a snapshot is in epoch 0 until the next leader. It refuses bound operations that the
    others execute."""

    def snapshot(self) -> dict[str, Any]:
        return {key: value for key, value in super().snapshot().items() if key != EPOCH_KEY}


# -- MultiOp -----------------------------------------------------------------------------------------------------------


@mutant(
    "Z29",
    "of several tests on one key only the last counts",
    rule="all tests of a guard must hold",
    breaks="L",
)
class OneTestForEachKey(KeyValueStore):
    """A guard tests a key twice, and only the first test fails. The then-list is executed."""

    def guard_holds(self, guard: list[Any]) -> bool:
        return super().guard_holds(list({test[1]: test for test in guard}.values()))


@mutant(
    "Z30",
    "the reads of a list are done before its other operations",
    rule="each operation of a list sees what those before it have done",
    breaks="L",
)
class ReadsBeforeWrites(KeyValueStore):
    """A list changes a key and then reads it. The read returns the value from before."""

    def execute_all(self, operations: list[Any]) -> list[Any]:
        found = {key: self.read(key) for f, key, _ in operations if f == "read"}
        return [found[key] if f == "read" else self.operate(f, key, value) for f, key, value in operations]


@mutant(
    "Z31",
    "a MultiOp whose guard failed is not noted in its session",
    rule="a command is executed once, however often it is chosen",
    breaks="XL",
)
class FailedGuardNotRemembered(StateMachine):
    """A retry is chosen too. It executes the else-list again, or the then-list although the client was told that the
    guard failed."""

    def remember(self, session: Session, command: Command, result: Any) -> None:
        if command.f != "multi" or result[0]:
            super().remember(session, command, result)


@mutant(
    "Z32",
    "a key whose sum comes to zero is dropped to save space",
    rule="only a key that was never written reads as nothing",
    breaks="L",
)
class ZeroIsNothing(KeyValueStore):
    """An add brings a number to exactly 0. Reads and tests then find a key that was never written."""

    def add(self, key: str, amount: int) -> int:
        total = super().add(key, amount)
        if not total:
            del self.data[key]
        return total


# -- checksums ---------------------------------------------------------------------------------------------------------


@mutant(
    "Z33",
    "a snapshot counts at once if an earlier checksum was confirmed and nothing is in doubt",
    rule="a snapshot counts only when a majority has confirmed its slot",
    breaks="RL",
)
class EarlierConfirmationWillDo(Learner):
    """Memory is damaged between two checksums, and the snapshot at the second goes to the disk before the comparison. A
    restart brings the damage back as a state that is trusted."""

    def counts_at_once(self, slot: int) -> bool:
        return super().counts_at_once(slot) or (bool(self.confirmed) and self.is_sound())


@mutant(
    "Z34",
    "the sessions stay when a damaged state is thrown away",
    rule="a damaged state is thrown away whole",
    breaks="R",
)
class SessionsOutliveTheState(StateMachine):
    """A replica rebuilds its state from a log that was not cut yet. It takes the commands for duplicates, and ends with
    a store that lacks them."""

    def clear(self) -> None:
        sessions = self.sessions
        super().clear()
        self.sessions = sessions


@mutant(
    "Z35",
    "a checksum that half of the other members have told decides",
    rule="without a majority nobody guesses who is right",
    breaks="PR",
)
class HalfOfTheOthersDecide(Learner):
    """Of three replicas the damaged one tells its checksum first. Both sound ones throw their states away and send no
    snapshots, so once the log is cut nobody can be repaired."""

    def agreed_by_majority(self, told: Mapping[int, int]) -> int | None:
        judges = self.judges()
        others = [checksum for one, checksum in told.items() if one != self.node and one in judges]
        agreed = super().agreed_by_majority(told)
        if agreed is not None:
            return agreed
        return next((one for one in others if others.count(one) >= len(judges) // 2), None)


@mutant(
    "Z36",
    "only the confirmation of the very slot in doubt ends the doubt",
    rule="a state that a majority confirms later is trusted again",
    breaks="P",
)
class DoubtEndsOnlyAtItsSlot(Learner):
    """Two replicas differ, and the third passes that slot by a snapshot or in recovery, so it never tells a checksum of
    it. The sound one stays in doubt whatever is confirmed later, and neither leads nor answers again."""

    def on_confirmed(self, slot: int) -> None:
        if slot == self.doubted:
            super().on_confirmed(slot)
            return
        doubted, self.doubted = self.doubted, 0
        super().on_confirmed(slot)
        self.doubted = doubted


# -- paged phase 1, the window, large states ---------------------------------------------------------------------------


@mutant(
    "Z37",
    "after a restart an acceptor says that all it ever told still holds",
    rule="what was told at an earlier ballot is told again if the acceptor has voted since",
    breaks="A",
)
class VotedNotRecovered(Acceptor):
    """A candidate gets some pages and gives up; the acceptor votes in these slots for a leader that the candidate does
    not hear, and restarts. At its next ballot the candidate goes on from the old pages and misses a chosen value."""

    def recover(self, checkpoint: Checkpoint, records: list[AnyRecord]) -> None:
        super().recover(checkpoint, records)
        self.voted = NO_BALLOT


@mutant(
    "Z38",
    "the window is counted from the first open slot, not from the last chosen one",
    rule="no slot is begun further than a window from the commit index",
    breaks="I",
)
class WindowFromFirstOpenSlot(Proposer):
    """One slot is slow while those behind it are chosen. The leader begins one slot more than the bound allows."""

    def may_begin(self, slot: int) -> bool:
        if self.config.by_decree and not self.knows_members_of(slot):
            return False
        return slot <= self.commit + 1 + self.config.window


@mutant(
    "Z39",
    "the sessions of a large snapshot are encoded with its last piece",
    rule="a snapshot in pieces holds the state after exactly one slot",
    breaks="RD",
)
class SessionsOfTheLastPiece(Learner):
    """Commands that are applied between the pieces are in the sessions of the snapshot, but not in its store. Whoever
    starts from it skips them as duplicates."""

    def on_piece_due(self) -> None:
        if self.image is not None:
            self.image._sessions = self.machine.encode(self.machine.sessions)
        super().on_piece_due()


@mutant(
    "Z40",
    "the old files are removed as soon as the last piece of a large checkpoint is synced",
    rule="the name of a checkpoint is synced before the old segments are removed",
    breaks="D",
)
class MakesRoomForLargeCheckpoint(Log):
    """The process dies during the one sync between the last piece and the renaming. Recovery removes the scratch file,
    and finds neither a checkpoint nor the segments before it."""

    def _write_piece(self) -> bool:
        written = super()._write_piece()
        if not written:
            self.remove_before(self._segment)
        return written
