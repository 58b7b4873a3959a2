"""Planted bugs of adding, removing and replacing members."""

from collections.abc import Collection
from functools import partial

from paxos_impl.extensions.changes import Changes
from paxos_impl.extensions.members import Change, Members, Membership
from paxos_impl.messages import ChangeMembers
from paxos_impl.mutants.registry import mutant
from paxos_impl.proposer import Proposer
from paxos_impl.proposing.election import Election
from paxos_impl.proposing.quorums import Quorums
from paxos_impl.proposing.slots import Proposal
from paxos_impl.replica import Replica
from paxos_impl.state.sessions import StateImage, StateMachine

# Decorators with this file's defaults. `registry.mutant` explains their arguments and abbreviations.
bug = partial(mutant, oracle="members", seen_in="runs where members change", deployments="collapsed", breaks="P")
quorum_bug = partial(bug, rule="only the slot's members count for a quorum", paper="PTP, 3.3.6", breaks="A")


@bug("M30", rule="the quorum size follows the membership", paper="PTP, 3.3.6", breaks="A", oracle="members, decision")
class KeepsFoundingQuorumSize(Quorums):
    """The quorum size stays that of the initial membership."""

    def majority_of(self, members: Membership) -> int:
        return self.config.quorum


@bug("M31", rule="only a member proposes", paper="Ongaro's thesis, 4.2.2", breaks="A", source="hashicorp/raft #81")
class RemovedLeaderProposes(Quorums):
    """A removed leader keeps proposing in slots of which it is not a member."""

    def leads_among(self, members: Membership) -> bool:
        return True


@bug("M32", rule="a removed leader steps down", paper="Ongaro's thesis, 4.2.2", source="etcd-io/raft #77")
class StaysAfterItsRemoval(Proposer):
    """A removed leader stops proposing but does not step down, so the cluster waits for it."""

    def resign(self, slot: int) -> None:
        pass


@bug("M33", rule="a new member must have caught up", paper="Ongaro's thesis, 4.2.1", source="RedisLabs/redisraft #125")
class AddsLaggingNode(Changes):
    """A node is added before it has caught up, so new slots must wait for it."""

    def has_caught_up(self, node: int) -> bool:
        return True


@bug("M34", rule="the new members must have a live quorum", paper="Ongaro's thesis, 4.2", source="etcd-io/etcd #6156")
class RemovesNeededMember(Changes):
    """A member is removed although the others have no live quorum without it."""

    def has_live_quorum(self, members: Membership) -> bool:
        return True


@bug(
    "M35",
    rule="phase 1 needs a quorum of each open membership",
    paper="PMS, 3",
    breaks="AP",
    source="camunda/camunda #61854",
    oracle="promise, liveness",
)
class PreparesOnlyLatestMembers(Quorums):
    """Phase 1 asks only the latest members for their promises, also for slots of earlier ones."""

    def memberships_from(self, slot: int) -> list[Membership]:
        return [self.local.members().latest]


@bug("M36", rule="a leader needs promises from the new members", paper="PMS, 3", breaks="A")
class SkipsPromisesOfNewMembers(Quorums):
    """A leader continues with new members that have not promised its ballot."""

    def promised_by(self, members: Membership) -> bool:
        return self.collector.leadership.state == "leading" or super().promised_by(members)


@bug(
    "M38",
    rule="a change applies only to the membership that it names",
    paper="PTP, 3.3.6",
    breaks="AP",
    source="atomix/copycat #23 (Raft's single-server changes, 2015)",
)
class AppliesStaleChange(Members):
    """A decree applies to any membership, so the competing changes of two leaders both take effect."""

    def is_current(self, change: Change) -> bool:
        return True


@bug("M38", rule="a new leader applies the inherited slots before any change")
class ChangesBeforeApplyingInherited(Changes):
    """A new leader changes the members before it has applied the inherited slots."""

    def knows_latest_members(self) -> bool:
        return True


@bug("M39", rule="a replacement is one step", paper="PTP, 3.3.6", source="etcd-io/etcd #6114")
class RemovesBeforeItAdds(Members):
    """A replacement takes two steps, and the old member leaves before the new one joins."""

    def after(self, change: Change) -> dict[int, int]:
        goes = change.remove in self.latest
        return super().after(change._replace(add=-1) if goes else change)


@bug(
    "M40",
    rule="the members are part of the state",
    paper="PML, 5.5",
    breaks="AP",
    source="moby/swarmkit #238; databendlabs/openraft #1809",
    oracle="members, decision",
)
class KeepsItsOldMembers(StateMachine):
    """A node that installs a snapshot, or restarts from one, keeps the members that it knew before."""

    def restore(self, data: bytes) -> StateImage:
        terms = self.members.terms
        image = super().restore(data)
        self.members.terms = terms
        return image


@quorum_bug("M41", source="camunda/camunda #58080", oracle="members, promise")
class NonMembersCount(Quorums):
    """Messages from nodes that are not members of the slot count towards its quorum."""

    def is_member(self, node: int, incarnation: int, members: Membership) -> bool:
        return True


@quorum_bug("M42", source="etcd-io/etcd #5004", oracle="decision")
class CountsVotesByLatestMembers(Quorums):
    """Votes are counted against the latest membership, even in slots of an earlier one."""

    def counts_vote(self, source: int, slot: int, proposal: Proposal) -> bool:
        proposal.members = self.local.members().latest
        return super().counts_vote(source, slot, proposal)


@bug("M43", rule="only a member campaigns", paper="Ongaro's thesis, 4.2.3", source="canonical/raft #137")
class RemovedNodeCampaigns(Quorums):
    """A removed node keeps campaigning."""

    def may_campaign(self) -> bool:
        return True


@bug("M44", rule="a removed node gets no pre-votes", paper="Ongaro's thesis, 4.2.3", source="logcabin/logcabin #56")
class GrantsPreVoteToRemovedNode(Replica):
    """A node that is unaware of its removal is granted pre-votes."""

    def knows_as_removed(self, candidate: int, learned: int) -> bool:
        return False


@bug("M45", rule="pre-votes need the same quorums as phase 1", paper="Ongaro's thesis, 9.6", oracle="election")
class PreVoteUsesFoundingQuorum(Election):
    """A candidate counts pre-votes against the quorum size of the initial membership."""

    def has_pre_votes(self) -> bool:
        return len(self.pre_votes) >= self.config.quorum


@bug(
    "M46",
    rule="only members count for check-quorum",
    paper="Ongaro's thesis, 6.2",
    source="atomix/copycat #155",
    oracle="leader",
)
class CheckQuorumCountsNonMembers(Quorums):
    """Check-quorum counts answers from non-members."""

    def voters(self) -> Collection[int]:
        return range(len(self.config.names))


@bug("M49", rule="a leader confirms its leadership before it reports success", paper="Ongaro's thesis, 6.4", breaks="L")
class AnswersOperatorUnconfirmed(Changes):
    """A leader that may be deposed tells an operator from its own state that a change is done."""

    def has_led_since_asked(self, message: ChangeMembers) -> bool:
        return True


@bug("M50", rule="a change is done only when a quorum of the new members knows it", paper="Ongaro's thesis, 4.1")
class AnswersOperatorEarly(Changes):
    """The operator who requested a change is told that it is done when only the leader knows of it."""

    def new_members_know_change(self) -> bool:
        return True
