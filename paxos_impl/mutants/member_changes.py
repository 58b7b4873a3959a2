"""Planted bugs of adding, removing and replacing members."""

from __future__ import annotations

from collections.abc import Collection

from paxos_impl.members import Change, Members, Membership
from paxos_impl.messages import ChangeMembers
from paxos_impl.mutants.registry import mutant
from paxos_impl.proposer import Proposal, Proposer
from paxos_impl.replica import Replica
from paxos_impl.sessions import StateImage, StateMachine


@mutant(
    "M30",
    "a quorum is as large as when the cluster was founded, however many members there are now",
    rule="a quorum is more than half of the members of its slot",
    paper="The Part-Time Parliament, 3.3.6",
    breaks="A",
    oracle="members, decision",
    seen_in="worlds where members change",
    deployments="collapsed",
)
class QuorumOfTheFounders(Proposer):
    def majority_of(self, members: Membership) -> int:
        return self.config.quorum


@mutant(
    "M31",
    "a leader that was removed goes on to propose, among others than itself",
    rule="a leader that was removed begins no slot in which it is no member",
    paper="Ongaro's thesis, 4.2.2",
    breaks="A",
    source="hashicorp/raft #81",
    oracle="members",
    seen_in="worlds where members change",
    deployments="collapsed",
)
class ProposesAfterItsRemoval(Proposer):
    def leads_among(self, members: Membership) -> bool:
        return True


@mutant(
    "M32",
    "a leader that was removed proposes nothing more and does not step down: everybody waits for it",
    rule="a leader that was removed steps down when all slots before are chosen",
    paper="Ongaro's thesis, 4.2.2",
    breaks="P",
    source="etcd-io/raft #77",
    oracle="members",
    seen_in="worlds where members change",
    deployments="collapsed",
)
class StaysAfterItsRemoval(Proposer):
    def resign(self, slot: int) -> None:
        pass


@mutant(
    "M33",
    "an agent is added before it has caught up: slots wait for it",
    rule="an agent is added only when it has caught up",
    paper="Ongaro's thesis, 4.2.1",
    breaks="P",
    source="RedisLabs/redisraft #125",
    oracle="members",
    seen_in="worlds where members change",
    deployments="collapsed",
)
class AddedTooEarly(Proposer):
    def has_caught_up(self, node: int) -> bool:
        return True


@mutant(
    "M34",
    "a member is removed although the others are no quorum without it",
    rule="no change leaves the new members without a quorum that is there",
    paper="Ongaro's thesis, 4.2",
    breaks="P",
    source="etcd-io/etcd #6156",
    oracle="members",
    seen_in="worlds where members change",
    deployments="collapsed",
)
class RemovesWhoIsNeeded(Proposer):
    def would_serve(self, members: Membership) -> bool:
        return True


@mutant(
    "M35",
    "phase 1 asks only the latest members for their promises, also for slots of earlier ones",
    rule="phase 1 needs a quorum in every membership whose slots it covers",
    paper="Paxos Made Simple, 3",
    breaks="AP",
    source="camunda/camunda #61854",
    oracle="promise, liveness",
    seen_in="worlds where members change",
    deployments="collapsed",
)
class AsksOnlyTheLatestMembers(Proposer):
    def memberships_from(self, slot: int) -> list[Membership]:
        return [self.local.members().latest]


@mutant(
    "M36",
    "a leader goes on with new members that have promised it nothing",
    rule="a leader whose promises are none of the next members begins phase 1 again",
    paper="Paxos Made Simple, 3",
    breaks="A",
    oracle="members",
    seen_in="worlds where members change",
    deployments="collapsed",
)
class NeedsNoNewPromises(Proposer):
    def promised_by(self, members: Membership) -> bool:
        return self.state == "leading" or super().promised_by(members)


@mutant(
    "M38",
    "a decree changes whoever the members are: of two leaders that propose one each, both have their way",
    rule="a decree changes the members that it names",
    paper="The Part-Time Parliament, 3.3.6",
    breaks="AP",
    source="atomix/copycat #23 (Raft's single-server changes, 2015)",
    oracle="members",
    seen_in="worlds where members change",
    deployments="collapsed",
)
class ChangesWhoeverIsThere(Members):
    def is_current(self, change: Change) -> bool:
        return True


@mutant(
    "M38",
    "a decree changes whoever the members are: of two leaders that propose one each, both have their way",
    rule="a new leader changes nothing until it has applied what it took over",
    paper="Ongaro's thesis, 4.1",
    breaks="AP",
    source="atomix/copycat #23 (Raft's single-server changes, 2015)",
    oracle="members",
    seen_in="worlds where members change",
    deployments="collapsed",
)
class KnowsNoOtherChange(Proposer):
    def knows_latest_members(self) -> bool:
        return True


@mutant(
    "M39",
    "a member is replaced in two steps, and is gone before the other is there",
    rule="one node takes the place of another at once",
    paper="The Part-Time Parliament, 3.3.6",
    breaks="P",
    source="etcd-io/etcd #6114",
    oracle="members",
    seen_in="worlds where members change",
    deployments="collapsed",
)
class RemovesBeforeItAdds(Members):
    def after(self, change: Change) -> dict[int, int]:
        goes = change.remove in self.latest
        return super().after(change._replace(add=-1) if goes else change)


@mutant(
    "M40",
    "an agent that installs a snapshot, or restarts from one, keeps the members that it knew before",
    rule="the members are part of the state",
    paper="Paxos Made Live, 5.5",
    breaks="AP",
    source="moby/swarmkit #238; databendlabs/openraft #1809",
    oracle="members, decision",
    seen_in="worlds where members change",
    deployments="collapsed",
)
class KeepsItsOldMembers(StateMachine):
    def restore(self, data: bytes) -> StateImage:
        terms = self.members.terms
        image = super().restore(data)
        self.members.terms = terms
        return image


@mutant(
    "M41",
    "what agents say counts for a quorum although they are no members of the slot",
    rule="a quorum is one of the members of its slot",
    paper="The Part-Time Parliament, 3.3.6",
    breaks="A",
    source="camunda/camunda #58080",
    oracle="members, promise",
    seen_in="worlds where members change",
    deployments="collapsed",
)
class AnybodyCounts(Proposer):
    def is_member(self, node: int, incarnation: int, members: Membership) -> bool:
        return True


@mutant(
    "M42",
    "votes are counted by the latest members, also in slots that have others",
    rule="a quorum is one of the members of its slot",
    paper="The Part-Time Parliament, 3.3.6",
    breaks="A",
    source="etcd-io/etcd #5004",
    oracle="decision",
    seen_in="worlds where members change",
    deployments="collapsed",
)
class CountsByTheLatestMembers(Proposer):
    def counts_vote(self, source: int, slot: int, proposal: Proposal) -> bool:
        proposal.members = self.local.members().latest
        return super().counts_vote(source, slot, proposal)


@mutant(
    "M43",
    "an agent that was removed goes on trying to lead",
    rule="whoever is a member of no slot that is still open does not try",
    paper="Ongaro's thesis, 4.2.3",
    breaks="P",
    source="canonical/raft #137",
    oracle="members",
    seen_in="worlds where members change",
    deployments="collapsed",
)
class TriesAfterItsRemoval(Proposer):
    def may_try(self) -> bool:
        return True


@mutant(
    "M44",
    "an agent that was removed and does not know it gets pre-votes",
    rule="a node that was removed and has not heard of it must not disturb",
    paper="Ongaro's thesis, 4.2.3",
    breaks="P",
    source="logcabin/logcabin #56",
    oracle="members",
    seen_in="worlds where members change",
    deployments="collapsed",
)
class GrantsTheRemoved(Replica):
    def knows_as_removed(self, candidate: int, learned: int) -> bool:
        return False


@mutant(
    "M45",
    "a candidate counts pre-votes as if the first members were still there",
    rule="pre-votes are counted by the members of the slots that phase 1 will cover",
    paper="Ongaro's thesis, 9.6",
    breaks="P",
    oracle="election",
    seen_in="worlds where members change",
    deployments="collapsed",
)
class PreVotesOfTheFounders(Proposer):
    def has_pre_votes(self) -> bool:
        return len(self.pre_votes) >= self.config.quorum


@mutant(
    "M46",
    "a leader takes answers of those who are no members for signs that a quorum follows it",
    rule="a leader must hear a quorum of the members",
    paper="Ongaro's thesis, 6.2",
    breaks="P",
    source="atomix/copycat #155",
    oracle="leader",
    seen_in="worlds where members change",
    deployments="collapsed",
)
class HearsAnybody(Proposer):
    def voters(self) -> Collection[int]:
        return range(len(self.config.names))


@mutant(
    "M49",
    "a leader, perhaps deposed, tells an operator from its own state that a change is done",
    rule="the last answer to an operator is confirmed like a read",
    paper="Ongaro's thesis, 6.4",
    breaks="L",
    oracle="members",
    seen_in="worlds where members change",
    deployments="collapsed",
)
class TellsOperatorsUnconfirmed(Proposer):
    def has_led_since_asked(self, message: ChangeMembers) -> bool:
        return True


@mutant(
    "M50",
    "an operator is told that a change is done when only the leader knows it",
    rule="a removed agent may be switched off when a quorum of the new members can do without it",
    paper="Ongaro's thesis, 4.1",
    breaks="P",
    oracle="members",
    seen_in="worlds where members change",
    deployments="collapsed",
)
class TellsOperatorsEarly(Proposer):
    def can_do_without_the_old(self) -> bool:
        return True
