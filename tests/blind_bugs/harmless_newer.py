"""Harmless changes Y01 to Y12 of the newer rules, written blind: from the protocol code alone, without checkers or runs.

Each breaks nothing; ``equivalent`` says why, and how often the change acts. Whatever a checker says against one of them is a
false alarm, unless that reasoning is wrong.

    torture matrix --mutants tests/blind_bugs/harmless_newer.py --trials 1 --budget 100
"""

from collections.abc import Collection
from typing import Any

from paxos_impl.acceptor import Acceptor
from paxos_impl.extensions.changes import Changes
from paxos_impl.extensions.checksums import Checksums
from paxos_impl.extensions.leader_leases import Leases
from paxos_impl.extensions.own_decrees import OwnDecrees
from paxos_impl.extensions.reads import Reads
from paxos_impl.messages import Command
from paxos_impl.mutants.registry import mutant
from paxos_impl.proposer import Proposer
from paxos_impl.proposing.leadership import Leadership
from paxos_impl.proposing.phases import Phases
from paxos_impl.proposing.quorums import Quorums
from paxos_impl.replica import Replica
from paxos_impl.state.kv import KeyValueStore

# -- members and marker ------------------------------------------------------------------------------------------------


@mutant(
    "Y01",
    "a candidate asks the members in reverse order",
    rule="a candidate asks the members of all open slots",
    breaks="",
    equivalent="The same nodes get the same messages in the same step, and answers are counted by sender. Acts in"
    " every election.",
)
class AsksElectorsBackwards(Quorums):
    def electors(self) -> Collection[int]:
        return tuple(super().electors())[::-1]


@mutant(
    "Y02",
    "a new leader changes no members before its third heartbeat",
    rule="a new leader changes nothing until it has applied what it took over",
    breaks="",
    equivalent="One more reason to answer busy, which ends after two heartbeat intervals; the operator asks again."
    " Acts when a change is asked of a leader that was just elected.",
)
class ChangesAfterThreeBeats(Changes):
    first_beat = 0

    def knows_latest_members(self) -> bool:
        return self.followers.beat >= self.first_beat + 2 and super().knows_latest_members()


@mutant("Y02", "the other half", rule="none", breaks="")
class NotesTheFirstBeat(Proposer):
    def on_leading(self) -> None:
        super().on_leading()
        self.changes.first_beat = self.followers.beat + 1


@mutant(
    "Y03",
    "a node asks twice as often to be a new member",
    rule="a node that lost its memory asks until there is a decree",
    breaks="",
    equivalent="The leader queues no decree that is under way or carried out, and a second copy of one does nothing."
    " Acts while a node has forgotten something or is no member.",
)
class JoinsTwiceAsOften(Replica):
    def on_join_due(self) -> None:
        super().on_join_due()
        if "join" in self.context.timers:
            self.set_timer("join", self.config.election_timeout_ns // 2)


@mutant(
    "Y04",
    "a new member begins another seventeen rounds higher",
    rule="a new member begins far above all rounds that it has heard of",
    breaks="",
    equivalent="Rounds need only grow, and each is logged before its Prepare leaves. Acts whenever a node rejoins.",
)
class NewMemberFurtherApart(Leadership):
    def begin_as_new_member(self) -> None:
        self.round += 17
        super().begin_as_new_member()


# -- reads and leases --------------------------------------------------------------------------------------------------


@mutant(
    "Y05",
    "a read also waits for every slot that was proposed before it came",
    rule="a read sees everything that was chosen before it came",
    breaks="",
    equivalent="The index is never lower than it must be, and still never falls. The leader closes these slots anyway,"
    " or steps down and refuses the read. It chose them in its own ballot, so nobody else had got beyond"
    " them without the members of the next slot. Acts for reads that come while slots are in flight.",
)
class ReadsWaitForProposals(Reads):
    def read_index(self) -> int:
        return max(super().read_index(), self.slots.next_slot - 1)


@mutant(
    "Y06",
    "every fourth operation of a client takes a slot even if it is a plain read",
    rule="a plain read may be answered without a slot",
    breaks="",
    equivalent="A read in the log is linearizable, and any read may go that way already when its client has something"
    " in progress. Like these it needs its session. Acts for a quarter of the reads by index or lease.",
)
class SomeReadsTakeASlot(Reads):
    def skips_log(self, command: Command) -> bool:
        return command.seq % 4 != 0 and super().skips_log(command)


@mutant(
    "Y07",
    "the leader counts on three quarters of a lease only",
    rule="the leader ends a lease earlier by what the clocks may drift",
    breaks="",
    equivalent="Whenever the shorter lease holds, the whole one does. Without it a read waits for a round of"
    " heartbeats. Acts when answers to heartbeats are late.",
)
class ShorterLease(Leases):
    def lease_ns(self) -> int:
        return super().lease_ns() * 3 // 4


@mutant(
    "Y08",
    "an acceptor keeps a lease a tenth longer",
    rule="an acceptor grants a lease for an election timeout",
    breaks="",
    equivalent="The leader counts on no more than before. A candidate that comes in the additional tenth asks again,"
    " as one does whose clock is faster than the acceptor's. Acts for every lease, and after each start.",
)
class LongerGrant(Acceptor):
    def lease_end_ns(self) -> int:
        return super().lease_end_ns() + self.config.election_timeout_ns // 10


# -- epochs, MultiOp, checksums, the window ----------------------------------------------------------------------------


@mutant(
    "Y09",
    "a leader with a learner tells its epoch only when it has applied the decree",
    rule="an epoch is told only when its decree is chosen",
    breaks="",
    equivalent="Later, never earlier; the client asks again, and no operation of it could be answered before. Acts"
    " while a new leader fetches what others have cut.",
)
class TellsEpochWhenApplied(OwnDecrees):
    def epoch_has_begun(self) -> bool:
        applied = self.local.learned() is None or self.local.progress()[0] >= self.epoch
        return applied and super().epoch_has_begun()


@mutant(
    "Y10",
    "the tests of a guard are looked at from the last to the first",
    rule="all tests of a guard must hold",
    breaks="",
    equivalent="Tests change nothing and see one state, so their order cannot be seen. Acts for every guard with"
    " several tests.",
)
class GuardBackwards(KeyValueStore):
    def guard_holds(self, guard: list[Any]) -> bool:
        return super().guard_holds(guard[::-1])


@mutant(
    "Y11",
    "missing checksums are asked for twice as often",
    rule="a learner asks for checksums until a majority has told them",
    breaks="",
    equivalent="Checksums are kept by slot and sender, so a repeated answer adds nothing. Doubt still needs two that"
    " differ and no majority. Acts while a comparison stays undecided.",
)
class AsksForChecksumsSooner(Checksums):
    def on_comparison_due(self) -> None:
        super().on_comparison_due()
        if "compare" in self.context.timers:
            self.set_timer("compare", self.config.election_timeout_ns // 2)


@mutant(
    "Y12",
    "a leader leaves the last slot of its window unused",
    rule="no slot is begun further than a window from the commit index",
    breaks="",
    equivalent="The window is an upper bound, and the first open slot may always be begun. Decrees come into force"
    " where they did. Acts when a window of more than one slot is full.",
)
class WindowOneSmaller(Phases):
    def may_begin(self, slot: int) -> bool:
        return super().may_begin(slot) and slot <= self.slots.commit + max(1, self.config.window - 1)
