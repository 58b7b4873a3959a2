"""Planted bugs in a user's own file, which no table of the harness lists."""

from typing import Any

from paxos_impl.acceptor import Acceptor
from paxos_impl.extensions.leader_leases import Leases
from paxos_impl.extensions.members import Members
from paxos_impl.messages import NO_BALLOT, Ballot
from paxos_impl.mutants.registry import mutant
from paxos_impl.proposing.phases import Phases
from paxos_impl.state.kv import KeyValueStore
from paxos_impl.storage.log import AnyRecord, Checkpoint


@mutant("G03", "an Accept of the promised round by a lower node is accepted", rule="accept", breaks="A")
class G03(Acceptor):
    def may_accept(self, ballot: Ballot, slot: int) -> bool:
        return ballot[0] >= self.promised[0]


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
    "Z21",
    "the allowance for drift makes a lease longer, not shorter",
    rule="the leader ends a lease earlier by what the clocks may drift",
    breaks="L",
)
class DriftTheWrongWay(Leases):
    """A leader that is cut off counts on its leases after the acceptors have ended them. A successor that is elected
    quickly writes, and the old one still answers reads."""

    def lease_ns(self) -> int:
        drift = self.config.clock_drift
        return int(self.config.election_timeout_ns * (1 + drift) / (1 - drift))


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
class WindowFromFirstOpenSlot(Phases):
    """One slot is slow while those behind it are chosen. The leader begins one slot more than the bound allows."""

    def may_begin(self, slot: int) -> bool:
        return self.quorums.is_ready_for(slot) and slot <= self.slots.commit + 1 + self.config.window
