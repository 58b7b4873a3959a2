"""Planted bugs of membership by decree."""

from __future__ import annotations

from paxos_impl.acceptor import Acceptor
from paxos_impl.members import Members, Membership
from paxos_impl.messages import Heartbeat
from paxos_impl.mutants.registry import mutant
from paxos_impl.proposer import Proposer
from paxos_impl.replica import Replica
from paxos_impl.sessions import StateImage, StateMachine


@mutant(
    "M01",
    "new members count at once, not a window later",
    rule="a decree in slot n is in force from slot n + window on",
    paper="Paxos Made Simple, 3",
    breaks="A",
    source="etcd #5004",
    oracle="members",
    seen_in="worlds with lost disks",
    deployments="collapsed",
)
class InForceAtOnce(Members):
    def in_force_from(self, slot: int) -> int:
        return slot + 1


@mutant(
    "M04",
    "what the old self of a new member said still counts",
    rule="a quorum is one of the members of its slot",
    paper="The Part-Time Parliament, 3.3.6",
    breaks="A",
    oracle="members",
    seen_in="worlds with lost disks",
    difficulty="hard",
    deployments="collapsed",
)
class OldSelfCounts(Proposer):
    def is_member(self, node: int, incarnation: int, members: Membership) -> bool:
        return node in members


@mutant(
    "M07",
    "a node that lost its memory comes back without a decree",
    rule="a node that lost its memory comes back as a new member by decree",
    paper="Paxos Made Live, 5.1",
    breaks="A",
    source="rethinkdb #5289",
    oracle="members",
    seen_in="worlds with lost disks",
    deployments="collapsed",
)
class NeedsNoDecree(Members):
    def first_slot_of(self, node: int, since: int) -> int | None:
        return super().first_slot_of(node, since) or 1


@mutant(
    "M09",
    "a new member takes part before it knows what was chosen without it",
    rule="a promise is complete",
    paper="The Part-Time Parliament, 3.3.6",
    breaks="A",
    source="scylladb #5251",
    oracle="members",
    seen_in="worlds with lost disks",
    deployments="collapsed",
)
class TakesPartTooEarly(Replica):
    def knows_all_before(self, slot: int) -> bool:
        return True


@mutant(
    "N06",
    "snapshots do not contain the members",
    rule="the members are part of the state",
    paper="Paxos Made Live, 5.5",
    breaks="AR",
    source="pikiwidb-raft #385; canonical/raft #250",
    oracle="decision, members",
    seen_in="worlds with lost disks",
    difficulty="hard",
    deployments="collapsed",
)
class SnapshotWithoutMembers(StateMachine):
    def image(self, slot: int, outcomes: int) -> bytes:
        return self.encode(StateImage(slot, outcomes, self.store.snapshot(), self.sessions))


@mutant(
    "M20",
    "a leader does not look at new members: it waits for ever for promises that it never asks for",
    rule="a leader whose promises are none of the next members begins phase 1 again",
    paper="Paxos Made Simple, 3",
    breaks="P",
    oracle="liveness",
    seen_in="worlds with lost disks",
    difficulty="hard",
    deployments="collapsed",
)
class NeverAsksNewMembers(Proposer):
    def heed_members(self) -> None:
        pass


@mutant(
    "M21",
    "a new member votes in slots where its old self was the member",
    rule="a new member votes in no slot of its old self",
    paper="Paxos Made Simple, 3",
    breaks="A",
    oracle="members",
    seen_in="worlds with lost disks",
    difficulty="deep",
    deployments="collapsed",
)
class VotesForItsOldSelf(Acceptor):
    def may_vote_in(self, slot: int) -> bool:
        return True


@mutant(
    "M22",
    "a node that lost its memory twice takes its first decree for the second",
    rule="a member is a node since an incarnation",
    paper="Paxos Made Live, 5.1",
    breaks="A",
    oracle="members",
    seen_in="worlds with lost disks",
    difficulty="hard",
    deployments="collapsed",
)
class AnyDecreeWillDo(Members):
    def first_slot_of(self, node: int, since: int) -> int | None:
        return next((first for first, members in reversed(self.terms) if members.get(node)), None)


@mutant(
    "M23",
    "a new member takes part before its snapshot is durable: a power cut takes what it knew of the slots before",
    rule="a promise is complete, also after a restart",
    paper="Paxos Made Live, 5.5",
    breaks="A",
    oracle="members",
    seen_in="worlds with lost disks and power cuts",
    difficulty="hard",
    deployments="collapsed",
)
class TakesPartBeforeTheSync(Replica):
    def knows_all_before(self, slot: int) -> bool:
        return self.learner.applied >= slot - 1


@mutant(
    "M47",
    "a new member confirms a leader that is in the slots of its old self",
    rule="promises of the old self count for nobody",
    paper="Paxos Made Live, 5.1",
    breaks="L",
    oracle="leader",
    deployments="collapsed",
)
class NewMemberConfirmsAnybody(Acceptor):
    def may_confirm(self, message: Heartbeat) -> bool:
        return True


@mutant(
    "M48",
    "a new member reports all that it has learned as cut",
    rule="a floor is covered by a snapshot",
    paper="Paxos Made Live, 5.5",
    breaks="P",
    oracle="promise",
    deployments="collapsed",
)
class FloorOfTheLearned(Acceptor):
    def floor_to_report(self) -> int:
        return (self.context.votes_from and self.local.learned()) or super().floor_to_report()
