"""Planted bugs of the learner, of the log of chosen values and of the counting of votes."""

from __future__ import annotations

import zlib
from functools import partial

from paxos_impl.kv import MAX_LIST, KeyValueStore
from paxos_impl.learner import Learner
from paxos_impl.learning.catch_up import CatchUpClient
from paxos_impl.learning.chosen import ChosenValues
from paxos_impl.learning.server import CatchUpServer
from paxos_impl.learning.snapshots import Snapshots
from paxos_impl.log import AnyRecord, Checkpoint, VoteRecord
from paxos_impl.messages import Ballot, Command, Learn, Value
from paxos_impl.mutants.registry import mutant
from paxos_impl.replica import Replica
from paxos_impl.sessions import Outcome
from paxos_impl.tally import Tally

bug = partial(mutant, oracle="decision", breaks="A")
liveness_bug = partial(bug, breaks="P", oracle="liveness")


@bug("L01", rule="chosen = a quorum in one ballot", paper="PMS, 2.3")
class MixedBallots(Tally):
    """Votes of different ballots are added up."""

    def counted_under(self, ballot: Ballot, value: Value) -> Ballot:
        return (0, 0)


@bug("L01", rule="chosen = a quorum in one ballot", oracle="")
class ConfirmsVotesOfAnyBallot(ChosenValues):
    """A commit index confirms a vote of any ballot."""

    def is_chosen_vote(self, vote: tuple[Ballot, Value], ballot: Ballot) -> bool:
        return True


@bug("L02", rule="chosen = a quorum in one ballot", paper="PMS, 2.3", difficulty="hard", deployments="classic")
class AddsUpByValue(Tally):
    """Votes for the same value are added up over ballots."""

    def counted_under(self, ballot: Ballot, value: Value) -> Ballot:
        return (zlib.crc32(repr(value).encode()), -2)


@bug("L03", rule="a quorum counts each acceptor once", paper="PMS, 2.3", deployments="classic")
class CountsVotes(Tally):
    """Learners count votes, not voters."""

    def add(self, source: int, ballot: Ballot, slot: int, value: Value) -> Value | None:
        _, voters = self.slots.get(slot, {}).get(ballot, (value, ()))
        return super().add(len(voters), ballot, slot, value)


@bug("L04", rule="slot s is applied when every lower slot is", paper="PMS, 3", breaks="IL", difficulty="easy")
class AppliesOutOfOrder(Learner):
    """A chosen slot is applied before lower ones are known."""

    def apply_ready(self) -> None:
        for slot in sorted(slot for slot in self.chosen.decided if slot > self.applier.applied):
            self.apply(slot)


@bug(
    "L05", rule="a commit index confirms only votes of that leader's ballot", paper="PMS, 2.3", deployments="collapsed"
)
class ConfirmsVotesOfOlderBallots(ChosenValues):
    """A node takes its own vote as chosen once any leader's commit index covers the slot."""

    def is_chosen_vote(self, vote: tuple[Ballot, Value], ballot: Ballot) -> bool:
        return vote[0] <= ballot


@bug("L07", rule="catch-up serves chosen values only", paper="PMS, 2.3", deployments="collapsed")
class ServesOwnVotes(CatchUpServer):
    """Catch-up serves votes as if they were chosen."""

    def values_to_serve(self, slot: int) -> tuple[Value, ...]:
        values = list(super().values_to_serve(slot))
        while (vote := self.chosen.votes.get(slot + len(values))) is not None:
            values.append(vote[1])
        return tuple(values)


@bug("L10", rule="applying is deterministic", paper="PMS, 3", breaks="R", difficulty="easy")
class DependsOnHashOrder(KeyValueStore):
    """The state depends on the order in which a dictionary was filled."""

    def append(self, key: str, value: object) -> int:
        self.data["\0first"] = next(iter(self.data), None)
        return super().append(key, value)


@bug("L33", rule="a chosen value never changes", paper="PMS, 2.3", breaks="DA", oracle="decision, liveness")
class LateLearnTruncates(Learner):
    """A late catch-up reply deletes the chosen values after it."""

    def on_learn(self, source: int, message: Learn) -> None:
        for slot in [slot for slot in self.chosen.decided if slot >= message.slot + len(message.values)]:
            del self.chosen.decided[slot]
        super().on_learn(source, message)


@bug(
    "L20",
    rule="the log holds the chosen value of every slot that it claims",
    paper="PTP, 2.2",
    breaks="AD",
    deployments="collapsed",
)
class ChosenValueNotLogged(ChosenValues):
    """A chosen value that differs from the node's vote is not logged."""

    def log_chosen(self, slot: int, value: Value) -> None:
        pass


@bug(
    "L21",
    rule="recovery takes the chosen record of a slot, else the vote cast last",
    paper="PTP, 2.2",
    deployments="collapsed",
)
class RecoveryPrefersVotes(ChosenValues):
    """Recovery prefers the node's vote to the chosen value."""

    def recover_chosen(self, checkpoint: Checkpoint, records: list[AnyRecord]) -> tuple[int, dict[int, Value]]:
        commit, values = super().recover_chosen(checkpoint, records)
        votes = {record.slot: record.value for record in records if isinstance(record, VoteRecord)}
        return commit, values | votes


@bug("L22", rule="only slots up to the logged commit index are known chosen", paper="PMS, 2.3", deployments="collapsed")
class RecoveryTreatsVotesAsChosen(ChosenValues):
    """Recovery treats each of the node's votes as a chosen value."""

    def recover_chosen(self, checkpoint: Checkpoint, records: list[AnyRecord]) -> tuple[int, dict[int, Value]]:
        commit, values = super().recover_chosen(checkpoint, records)
        return max(commit, *values) if values else commit, values


@bug(
    "L23",
    rule="every slot up to the logged commit index has its chosen value in the log",
    paper="PML, 5.5",
    breaks="DA",
    oracle="decision, liveness",
    deployments="collapsed",
    difficulty="deep",
)
class LogClaimsInstalledSlots(Snapshots):
    """After a snapshot is installed, the log claims slots that it does not hold."""

    def chosen_in_log(self) -> int:
        return self.chosen.learned


@liveness_bug("L24", rule="ask one peer after the other until nothing is missing", paper="PML, 4.2")
class RequestsValuesOnce(CatchUpClient):
    """A learner that misses values asks for them only once."""

    def on_catch_up_due(self) -> None:
        super().on_catch_up_due()
        self.set_timer("catch_up", 1 << 62)


@liveness_bug(
    "L25", rule="ask one peer after the other until nothing is missing", paper="PML, 4.2", deployments="classic"
)
class AlwaysAsksSamePeer(CatchUpClient):
    """A learner that misses values asks the same peer forever."""

    def catch_up_peer(self) -> int:
        return max(self.commit_source, 0)


@liveness_bug("L26", rule="a learner notices that it misses the last value", paper="PML, 4.2", difficulty="easy")
class IgnoresCommitIndex(Learner):
    """A learner ignores the commit index in heartbeats, so it may never learn the last value."""

    def note_commit(self, source: int, ballot: Ballot, commit: int) -> None:
        if commit <= self.chosen.learned + 1:
            super().note_commit(source, ballot, commit)


@bug(
    "L27",
    rule="a reply does not change once it is sent",
    breaks="LR",
    oracle="decision, witness",
    paper="Ongaro's thesis, 6.3",
    seen_in="simulated",
)
class ReadsShareTheList(KeyValueStore):
    """Appends change the list in place, and a read returns that same list."""

    def operate(self, f: str, key: str, value: object, expected: object = None) -> object:
        items = self.data.get(key)
        if f == "read":
            return items
        if f != "append" or not isinstance(items, list):
            return super().operate(f, key, value, expected)
        items.append(value)
        del items[:-MAX_LIST]
        return len(items)


@bug(
    "L28",
    rule="compare-and-set compares the whole value",
    breaks="L",
    oracle="witness, linearizability",
    difficulty="easy",
    paper="the specification of the store",
)
class ComparesExistence(KeyValueStore):
    """Compare-and-set succeeds on any key that was written."""

    def matches(self, found: object, expected: object) -> bool:
        return (found is None) == (expected is None)


@bug(
    "E01",
    rule="reads go through the log",
    paper="Ongaro's thesis, 6.4",
    breaks="L",
    source="etcd #741",
    oracle="witness, linearizability",
    deployments="collapsed",
)
class ReadsLocally(Replica):
    """A leader that may be deposed answers reads from its own state."""

    def outcome_of(self, command: Command) -> Outcome | None:
        if command.f == "read":
            return Outcome("applied", "ok", self.learner.machine.store.read(command.key))
        return super().outcome_of(command)


@bug(
    "E02",
    rule="reads go through the log",
    paper="Ongaro's thesis, 6.4",
    breaks="L",
    source="etcd #7331; tikv PR 6340; redisraft PR 22",
    oracle="witness, linearizability",
    deployments="collapsed",
)
class ReadsWithoutBarrier(Replica):
    """A new leader that hears a quorum answers reads before the slots it inherited are applied."""

    def outcome_of(self, command: Command) -> Outcome | None:
        since_ns = self.context.now_ns - self.config.heartbeat_ns
        heard = [node for node, heard_ns in self.proposer.followers.heard_ns.items() if heard_ns >= since_ns]
        if command.f == "read" and self.is_quorum(heard):
            return Outcome("applied", "ok", self.learner.machine.store.read(command.key))
        return super().outcome_of(command)


@bug(
    "C10",
    rule="every answer comes from the log",
    paper="Ongaro's thesis, 6.4",
    breaks="L",
    source="scylladb #6299; CASSANDRA-12126",
    oracle="witness, linearizability",
    deployments="collapsed",
)
class FailedCasTakesNoSlot(Replica):
    """A compare-and-set that would fail now is answered without a slot."""

    def outcome_of(self, command: Command) -> Outcome | None:
        store = self.learner.machine.store
        if command.f == "cas" and not store.matches(store.read(command.key), command.expected):
            return Outcome("applied", "ok", [False, store.read(command.key)])
        return super().outcome_of(command)


@bug("L29", rule="catch-up serves the slots asked for", paper="PML, 4.2", difficulty="easy")
class ServesNextSlot(CatchUpServer):
    """Catch-up serves the values of one slot too high."""

    def values_to_serve(self, slot: int) -> tuple[Value, ...]:
        return super().values_to_serve(slot + 1)


@liveness_bug(
    "L30",
    rule="ask one peer after the other until nothing is missing",
    paper="PML, 4.2",
    difficulty="easy",
    deployments="collapsed",
)
class CatchesUpFromItself(CatchUpClient):
    """A learner that misses values asks itself."""

    def catch_up_peer(self) -> int:
        return self.node


@bug("L31", rule="local reads are monotonic", paper="PTP, 3.3.4", breaks="L", oracle="local-reads")
class ReadsOlderThanSeen(Learner):
    """A local read may be older than what its client has already seen."""

    def may_read_locally(self, at_least: int) -> bool:
        return True


@bug(
    "L32",
    rule="a tombstone is a value",
    paper="the specification of the store",
    breaks="L",
    oracle="witness, linearizability",
    difficulty="easy",
)
class TombstoneIsAbsent(KeyValueStore):
    """Compare-and-set treats a deleted key as never written."""

    def matches(self, found: object, expected: object) -> bool:
        return super().matches(None if isinstance(found, dict) else found, expected)


@bug("L34", rule="chosen = a quorum in one ballot", paper="PTP, 2.1, B1", difficulty="hard", deployments="classic")
class AddsUpByRound(Tally):
    """Votes of one round are added up, whichever node leads."""

    def counted_under(self, ballot: Ballot, value: Value) -> Ballot:
        return (ballot[0], 0)


@liveness_bug(
    "L35", rule="catch-up serves every chosen value from the slot asked for", paper="PML, 4.2", difficulty="hard"
)
class ServingStopsAtNoOp(CatchUpServer):
    """Catch-up stops at a no-op, because an empty value looks like no value."""

    def values_to_serve(self, slot: int) -> tuple[Value, ...]:
        values = super().values_to_serve(slot)
        return values[: values.index(())] if () in values else values


@bug(
    "LQ1",
    rule="a chosen value never changes",
    breaks="",
    source="an earlier Paxos",
    equivalent="no second value ever comes while agreement holds; together with another bug, it hides the crash",
    paper="PMS, 2.3",
    oracle="",
)
class SecondValueOverwrites(ChosenValues):
    """A second value for a decided slot silently replaces the first."""

    def on_second_value(self, slot: int, known: Value, value: Value) -> None:
        self.decided[slot] = value
