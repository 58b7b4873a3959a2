"""Planted bugs of the learner, of the log of chosen values and of the counting of votes."""

import zlib
from functools import partial

from paxos_impl.learner import Learner
from paxos_impl.learning.catch_up import CatchUpClient
from paxos_impl.learning.chosen import ChosenValues
from paxos_impl.learning.server import CatchUpServer
from paxos_impl.learning.snapshots import Snapshots
from paxos_impl.learning.tally import Tally
from paxos_impl.messages import Ballot, Command, Learn, Value
from paxos_impl.mutants.registry import mutant
from paxos_impl.replica import Replica
from paxos_impl.state.kv import MAX_LIST, KeyValueStore
from paxos_impl.state.sessions import Outcome
from paxos_impl.storage.log import AnyRecord, Checkpoint, VoteRecord

# Decorators with this file's defaults. `registry.mutant` explains their arguments and abbreviations.
bug = partial(mutant, paper="PMS, 2.3", oracle="decision", breaks="A")
liveness_bug = partial(bug, paper="PML, 4.2", breaks="P", oracle="liveness")
store_bug = partial(bug, paper="the specification of the store", breaks="L", oracle="witness, linearizability")
stale_read_bug = partial(store_bug, paper="Ongaro's thesis, 6.4", deployments="collapsed")
recovery_bug = partial(bug, paper="PTP, 2.2", deployments="collapsed")
tally_bug = partial(bug, rule="choosing takes a quorum in one ballot")
catch_up_bug = partial(liveness_bug, rule="a lagging learner keeps asking its peers in turn")


@tally_bug("L01")
class MixedBallots(Tally):
    """Votes of different ballots are added up."""

    def counted_under(self, ballot: Ballot, value: Value) -> Ballot:
        return (0, 0)


@tally_bug("L01")
class ConfirmsVotesOfAnyBallot(ChosenValues):
    """A commit index confirms a vote of any ballot."""

    def is_chosen_vote(self, vote: tuple[Ballot, Value], ballot: Ballot) -> bool:
        return True


@tally_bug("L02", deployments="classic")
class AddsUpByValue(Tally):
    """Votes for the same value are added up over ballots."""

    def counted_under(self, ballot: Ballot, value: Value) -> Ballot:
        return (zlib.crc32(repr(value).encode()), -2)  # a fake ballot that identifies the value


@bug("L03", rule="a quorum counts each acceptor once", deployments="classic")
class CountsVotes(Tally):
    """Learners count votes, not voters."""

    def add(self, source: int, ballot: Ballot, slot: int, value: Value) -> Value | None:
        _, voters = self.slots.get(slot, {}).get(ballot, (value, ()))
        return super().add(len(voters), ballot, slot, value)


@bug("L04", rule="slots are applied in order", paper="PMS, 3", breaks="IL")
class AppliesOutOfOrder(Learner):
    """A chosen slot is applied before lower ones are known."""

    def apply_ready(self) -> None:
        for slot in sorted(slot for slot in self.chosen.decided if slot > self.applier.applied):
            self.apply(slot)


@bug("L05", rule="a commit index confirms only its own ballot's votes", deployments="collapsed")
class ConfirmsVotesOfOlderBallots(ChosenValues):
    """A node treats its own vote as chosen once any leader's commit index covers the slot."""

    def is_chosen_vote(self, vote: tuple[Ballot, Value], ballot: Ballot) -> bool:
        return vote[0] <= ballot


@bug("L07", rule="catch-up serves chosen values only", deployments="collapsed")
class ServesOwnVotes(CatchUpServer):
    """Catch-up serves votes as if they were chosen."""

    def values_to_serve(self, slot: int) -> tuple[Value, ...]:
        values = list(super().values_to_serve(slot))
        while (vote := self.chosen.votes.get(slot + len(values))) is not None:
            values.append(vote[1])
        return tuple(values)


@bug("L10", rule="applying is deterministic", paper="PMS, 3", breaks="R")
class DependsOnHashOrder(KeyValueStore):
    """The state depends on the order in which a dictionary was filled."""

    def append(self, key: str, value: object) -> int:
        self.data["\0first"] = next(iter(self.data), None)
        return super().append(key, value)


@bug("L33", rule="a chosen value never changes", breaks="DA", oracle="decision, liveness")
class LateLearnTruncates(Learner):
    """A late catch-up reply deletes the chosen values after it."""

    def on_learn(self, source: int, message: Learn) -> None:
        for slot in [slot for slot in self.chosen.decided if slot >= message.slot + len(message.values)]:
            del self.chosen.decided[slot]
        super().on_learn(source, message)


@recovery_bug("L20", rule="every committed value is in the log", breaks="AD")
class ChosenValueNotLogged(ChosenValues):
    """A chosen value that differs from the node's vote is not logged."""

    def log_chosen(self, slot: int, value: Value) -> None:
        pass


@recovery_bug("L21", rule="recovery prefers a chosen value to a vote")
class RecoveryPrefersVotes(ChosenValues):
    """Recovery prefers the node's vote to the chosen value."""

    def recover_chosen(self, checkpoint: Checkpoint, records: list[AnyRecord]) -> tuple[int, dict[int, Value]]:
        commit, values = super().recover_chosen(checkpoint, records)
        votes = {record.slot: record.value for record in records if isinstance(record, VoteRecord)}
        return commit, values | votes


@bug("L22", rule="recovery trusts only the logged commit index", deployments="collapsed")
class RecoveryTreatsVotesAsChosen(ChosenValues):
    """Recovery treats each of the node's votes as a chosen value."""

    def recover_chosen(self, checkpoint: Checkpoint, records: list[AnyRecord]) -> tuple[int, dict[int, Value]]:
        commit, values = super().recover_chosen(checkpoint, records)
        return max(commit, *values) if values else commit, values


@bug(
    "L23",
    rule="every committed value is in the log",
    paper="PML, 5.5",
    breaks="DA",
    oracle="decision, liveness",
    deployments="collapsed",
)
class LogClaimsInstalledSlots(Snapshots):
    """After a snapshot is installed, the log claims slots that it does not hold."""

    def chosen_in_log(self) -> int:
        return self.chosen.learned


@catch_up_bug("L24")
class RequestsValuesOnce(CatchUpClient):
    """A learner that misses values asks for them only once."""

    def on_catch_up_due(self) -> None:
        super().on_catch_up_due()
        self.set_timer("catch_up", 1 << 62)  # never


@catch_up_bug("L25", deployments="classic")
class AlwaysAsksSamePeer(CatchUpClient):
    """A learner that misses values asks the same peer forever."""

    def catch_up_peer(self) -> int:
        return max(self.commit_source, 0)


@liveness_bug("L26", rule="a learner notices that it misses the last value")
class IgnoresCommitIndex(Learner):
    """A learner ignores the commit index in heartbeats, so it may never learn the last value."""

    def note_commit(self, source: int, ballot: Ballot, commit: int) -> None:
        if commit <= self.chosen.learned + 1:
            super().note_commit(source, ballot, commit)


@bug(
    "L27",
    rule="a reply does not change once it is sent",
    paper="Ongaro's thesis, 6.3",
    breaks="LR",
    oracle="decision, witness",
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


@store_bug("L28", rule="compare-and-set compares the whole value")
class ComparesExistence(KeyValueStore):
    """Compare-and-set succeeds on any key that was written."""

    def matches(self, found: object, expected: object) -> bool:
        return (found is None) == (expected is None)


@stale_read_bug("E01", rule="reads go through the log", source="etcd #741")
class ReadsLocally(Replica):
    """A leader that may be deposed answers reads from its own state."""

    def outcome_of(self, command: Command) -> Outcome | None:
        if command.f == "read":
            return Outcome("applied", "ok", self.learner.machine.store.read(command.key))
        return super().outcome_of(command)


@stale_read_bug("E02", rule="reads go through the log", source="etcd #7331; tikv PR 6340; redisraft PR 22")
class ReadsWithoutBarrier(Replica):
    """A new leader that hears a quorum answers reads before the slots it inherited are applied."""

    def outcome_of(self, command: Command) -> Outcome | None:
        since_ns = self.context.now_ns - self.config.heartbeat_ns
        heard = [node for node, heard_ns in self.proposer.followers.heard_ns.items() if heard_ns >= since_ns]
        if command.f == "read" and self.is_quorum(heard):
            return Outcome("applied", "ok", self.learner.machine.store.read(command.key))
        return super().outcome_of(command)


@stale_read_bug("C10", rule="only chosen commands are answered", source="scylladb #6299; CASSANDRA-12126")
class FailedCasTakesNoSlot(Replica):
    """A compare-and-set that would fail on the local state is answered without going through the log."""

    def outcome_of(self, command: Command) -> Outcome | None:
        store = self.learner.machine.store
        if command.f == "cas" and not store.matches(store.read(command.key), command.expected):
            return Outcome("applied", "ok", [False, store.read(command.key)])
        return super().outcome_of(command)


@bug("L29", rule="catch-up serves the requested slots", paper="PML, 4.2")
class ServesNextSlot(CatchUpServer):
    """Catch-up serves values that are shifted by one slot."""

    def values_to_serve(self, slot: int) -> tuple[Value, ...]:
        return super().values_to_serve(slot + 1)


@catch_up_bug("L30", deployments="collapsed")
class CatchesUpFromItself(CatchUpClient):
    """A learner that misses values asks itself."""

    def catch_up_peer(self) -> int:
        return self.node


@bug("L31", rule="local reads are monotonic", paper="PTP, 3.3.4", breaks="L", oracle="local-reads")
class ReadsOlderThanSeen(Learner):
    """A local read may be older than what its client has already seen."""

    def may_read_locally(self, at_least: int) -> bool:
        return True


@store_bug("L32", rule="a tombstone is a value")
class TombstoneIsAbsent(KeyValueStore):
    """Compare-and-set treats a deleted key as never written."""

    def matches(self, found: object, expected: object) -> bool:
        return super().matches(None if isinstance(found, dict) else found, expected)  # only tombstones are dicts


@tally_bug("L34", paper="PTP, 2.1, B1", deployments="classic")
class AddsUpByRound(Tally):
    """Votes of one round are added up, whichever node leads."""

    def counted_under(self, ballot: Ballot, value: Value) -> Ballot:
        return (ballot[0], 0)


@liveness_bug("L35", rule="catch-up serves no-ops too")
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
    oracle="",
)
class SecondValueOverwrites(ChosenValues):
    """A second value for a decided slot silently replaces the first."""

    def on_second_value(self, slot: int, known: Value, value: Value) -> None:
        self.decided[slot] = value
