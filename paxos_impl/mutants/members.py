"""Planted bugs in readmitting a node that lost its disk. That takes a decree: an internal command in the log."""

from functools import partial

from paxos_impl.acceptor import Acceptor
from paxos_impl.extensions.members import Members, Membership
from paxos_impl.messages import Heartbeat
from paxos_impl.mutants.registry import mutant
from paxos_impl.proposer import Proposer
from paxos_impl.proposing.quorums import Quorums
from paxos_impl.replica import Replica
from paxos_impl.state.sessions import StateImage, StateMachine

# Decorators with this file's defaults. `registry.mutant` explains their arguments and abbreviations.
bug = partial(mutant, oracle="members", seen_in="runs with lost disks", deployments="collapsed", breaks="A")


@bug("M01", rule="a change in slot n takes effect at n + window", paper="PMS, 3", source="etcd #5004")
class ChangeTakesEffectEarly(Members):
    """New members count from the next slot on, although proposals for it may already be in flight."""

    def in_force_from(self, slot: int) -> int:
        return slot + 1


@bug("M04", rule="only the slot's members count for a quorum", paper="PTP, 3.3.6")
class OldIncarnationCounts(Quorums):
    """Messages that a readmitted member sent before it lost its disk still count."""

    def is_member(self, node: int, incarnation: int, members: Membership) -> bool:
        return node in members


@bug("M07", rule="a node that lost its disk must be readmitted", paper="PML, 5.1", source="rethinkdb #5289")
class RejoinsWithoutDecree(Members):
    """A node that lost its disk rejoins without a decree."""

    def first_slot_of(self, node: int, since: int) -> int | None:
        return super().first_slot_of(node, since) or 1


@bug("M09", rule="a promise covers all earlier slots", paper="PTP, 3.3.6", source="scylladb #5251")
class RejoinsTooEarly(Replica):
    """A readmitted member votes before it knows what was chosen without it."""

    def knows_all_before(self, slot: int) -> bool:
        return True


@bug(
    "N06",
    rule="the members are part of the state",
    paper="PML, 5.5",
    breaks="AR",
    source="pikiwidb-raft #385; canonical/raft #250",
    oracle="decision, members",
)
class SnapshotWithoutMembers(StateMachine):
    """Snapshots do not contain the members."""

    def image(self, slot: int, outcomes: int) -> bytes:
        return self.encode(StateImage(slot, outcomes, self.store.snapshot(), self.sessions))


@bug("M20", rule="a leader needs promises from the new members", paper="PMS, 3", breaks="P", oracle="liveness")
class NeverAsksNewMembers(Proposer):
    """A leader ignores new members, and waits forever for promises that it never requested."""

    def check_next_members(self) -> None:
        pass


@bug("M21", rule="a readmitted member votes only from its readmission on", paper="PMS, 3")
class VotesBeforeReadmission(Acceptor):
    """A readmitted member votes in slots from before its readmission."""

    def may_vote_in(self, slot: int) -> bool:
        return True


@bug("M22", rule="each data loss needs its own readmission", paper="PML, 5.1")
class ReusesOldReadmission(Members):
    """A node that lost its disk twice mistakes its first readmission for the second."""

    def first_slot_of(self, node: int, since: int) -> int | None:
        return next((first for first, members in reversed(self.terms) if members.get(node)), None)


@bug(
    "M23",
    rule="a promise covers all earlier slots, even after a restart",
    paper="PML, 5.5",
    seen_in="runs with lost disks and power cuts",
)
class RejoinsBeforeSync(Replica):
    """A readmitted member votes before its snapshot is durable, so a power loss erases the earlier slots."""

    def knows_all_before(self, slot: int) -> bool:
        return self.learner.applier.applied >= slot - 1


@bug(
    "M47",
    rule="promises from before a readmission do not count",
    paper="PML, 5.1",
    breaks="L",
    oracle="leader",
    seen_in="simulated, lockstep, free",
)
class NewMemberConfirmsAnybody(Acceptor):
    """A readmitted member acknowledges heartbeats for slots from before its readmission."""

    def may_confirm(self, message: Heartbeat) -> bool:
        return True


@bug(
    "M48",
    rule="a snapshot covers all compacted slots",
    paper="PML, 5.5",
    breaks="P",
    oracle="promise",
    seen_in="simulated, lockstep, free",
)
class ReportsLearnedAsCompacted(Acceptor):
    """A readmitted member reports all that it has learned as compacted."""

    def floor_to_report(self) -> int:
        return (self.context.votes_from and self.local.learned()) or super().floor_to_report()
