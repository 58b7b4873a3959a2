"""Quorums: the part of a proposer that counts promises and votes per slot, because the members can change by decree.

Rules (Paxos Made Simple, section 3; The Part-Time Parliament, section 3.3.6)
* A quorum is counted among the **members of its slot** (``members.py``). Phase 1 needs a quorum in every membership whose
  slots it covers.
* A message counts for the member that its sender was at the time, never for a later one.
* A node that is not a member of any future slot **does not campaign**. A removed member may still have to, because someone
  must close the slots before the removal takes effect.
* A leader must hear from a quorum of the members of its first open slot.

With fixed members, every slot has the same acceptors and none of this applies.
"""

from __future__ import annotations

from collections.abc import Collection

from paxos_impl.agent import Context
from paxos_impl.election import Election
from paxos_impl.members import Membership
from paxos_impl.promises import Answers, PromiseBook, ToldBefore


class Quorums(Election):
    def __init__(self, context: Context, promises: PromiseBook) -> None:
        super().__init__(context)
        self.promises = promises
        self.answers: dict[int, Answers] = {}
        """The promise pages of the current ballot, by acceptor."""
        self.earlier_pages: dict[int, ToldBefore] = {}
        """Acceptor -> its pages for the last ballot that it answered. Cleared when any node leads."""
        self.promised_in: dict[int, int] = {}
        """Acceptor -> the incarnation in which it gave its latest promise. Only if members may change."""
        self.first_slot = 1
        """Phase 1 covers slots from here on."""
        self.commit = 0
        """Every slot up to this is known to be chosen."""

    # -- how many are enough ------------------------------------------------------------------------------------------

    def majority_of(self, members: Membership) -> int:
        """More than half of the members of the slot, however many there were before."""
        return len(members) // 2 + 1

    def is_quorum_among(self, members: Membership, nodes: Collection[int]) -> bool:
        """Whether ``nodes``, a subset of ``members``, is a quorum of them."""
        self.quorum_size = self.majority_of(members)
        return self.is_quorum(nodes)

    # -- promises -----------------------------------------------------------------------------------------------------

    def promise_quorum(self) -> list[int]:
        """Acceptors whose promise is complete, each once."""
        return self.promises.complete()

    def has_promises(self) -> bool:
        """A quorum has promised: one in each membership that has a slot which phase 1 covers."""
        if not self.config.by_decree:
            return self.is_quorum(self.promise_quorum())
        return all(self.promised_by(members) for members in self.memberships_from(self.first_slot))

    def memberships_from(self, slot: int) -> list[Membership]:
        """The memberships that must each promise, if phase 1 starts at ``slot``."""
        return self.local.members().since(slot)

    def promised_by(self, members: Membership) -> bool:
        """A quorum of these members has promised. A promise from before a node's readmission does not count."""
        promised_in = self.promised_in
        return self.is_quorum_among(
            members, [one for one in self.promise_quorum() if self.is_member(one, promised_in.get(one, 0), members)]
        )

    def is_member(self, node: int, incarnation: int, members: Membership) -> bool:
        """Whether a message from that incarnation of the node counts among these members."""
        return node in members and incarnation >= members[node]

    def note_incarnation(self, source: int) -> None:
        """All pages of a promise must come from one incarnation, because the next one may be a different member."""
        incarnation = self.local.incarnation_of(source)
        if self.promised_in.setdefault(source, incarnation) != incarnation:
            self.promised_in[source] = incarnation
            self.promises.forget(source)
            self.answers.pop(source, None)
            self.earlier_pages.pop(source, None)

    # -- votes --------------------------------------------------------------------------------------------------------

    def votes_in(self, source: int, members: Membership) -> bool:
        """Only votes of the slot's members count."""
        return self.is_member(source, self.local.incarnation_of(source), members)

    def knows_members_of(self, slot: int) -> bool:
        """A slot may begin only within ``window`` of the applied slot, or an unknown decree could change its members (Paxos
        Made Simple, section 3). This leader must be among them, and a quorum of them must have promised."""
        applied, _ = self.local.progress()
        members = self.local.members().at(slot)
        return slot <= applied + self.config.window and self.leads_among(members) and self.promised_by(members)

    def leads_among(self, members: Membership) -> bool:
        """A removed leader begins no slot in which it is not a member."""
        return self.node in members

    # -- elections ----------------------------------------------------------------------------------------------------

    def electors(self) -> Collection[int]:
        """The members of all slots that are still open here."""
        if not self.config.by_decree:
            return self.config.acceptors
        open_from = max(self.commit, self.local.learned() or 0) + 1
        return tuple(dict.fromkeys(node for members in self.memberships_from(open_from) for node in members))

    def may_try(self) -> bool:
        """A node campaigns only while it is a member of some open slot. A removed node may be needed until then (Ongaro's
        thesis, section 4.2.2)."""
        return not self.config.by_decree or self.node in self.electors()

    def has_pre_votes(self) -> bool:
        """Phase 1 can succeed: it needs a quorum in every membership that it will cover."""
        if not self.config.by_decree:
            return super().has_pre_votes()
        open_from = (self.local.learned() or 0) + 1
        return all(
            self.is_quorum_among(members, self.pre_votes.intersection(members))
            for members in self.memberships_from(open_from)
        )

    def voters(self) -> Collection[int]:
        """A leader must hear from the members of its first open slot."""
        if not self.config.by_decree:
            return self.config.acceptors
        return self.local.members().at(self.commit + 1)

    def on_heartbeat_due(self) -> None:
        if self.config.by_decree:
            self.quorum_size = self.majority_of(self.local.members().at(self.commit + 1))
        super().on_heartbeat_due()
