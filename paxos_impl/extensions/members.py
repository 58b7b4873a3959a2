"""Membership: which nodes vote in which slot. It changes by decree, that is, by a command chosen in the log.

Rules (Paxos Made Simple, section 3; The Part-Time Parliament, section 3.3.6)
* A decree in slot n is **in force from slot n + window on**. A leader proposes at most ``window`` slots beyond what it
  has applied, so it knows the members of every slot in which it proposes.
* A member is a **node plus the incarnation** since which it remembers everything. A node that lost its disk returns as
  a new member. Its earlier promises and votes count only in earlier slots, where the new member does not vote. A
  removed node that has lost nothing can be added again as the same member.
* A quorum is a majority of the members of a slot. Phase 1 needs a quorum in every membership whose slots it covers. The
  quorums of two memberships therefore need not intersect, and one node can replace another in a single step.
* **One change at a time**: a decree that adds or removes a node is ignored until the previous change is in force. It
  names the membership that it changes, so a duplicate is ignored too.
"""

from collections.abc import Collection, Mapping
from typing import NamedTuple, Self

from paxos_impl.extensions.decrees import CHANGE, MEMBER
from paxos_impl.messages import NO_NODE, Command

Membership = Mapping[int, int]
"""Node -> the incarnation with which it was admitted; 0 for a member since the cluster was created."""


class Change(NamedTuple):
    """The effect of a decree on the membership. ``add`` or ``remove`` may be ``NO_NODE``."""

    add: int
    since: int
    """The incarnation since which the added node remembers everything."""
    remove: int
    of: int
    """Identifies the membership to change, by its first slot."""

    def decree(self, client: int, seq: int) -> Command:
        """The command for the log: ``+3 -2`` puts node 3 in the place of node 2."""
        words = []
        if self.add != NO_NODE:
            words.append(f"+{self.add}")
        if self.remove != NO_NODE:
            words.append(f"-{self.remove}")
        return Command(
            client, seq, session=0, f=CHANGE, key=" ".join(words), value=str(self.since), expected=str(self.of)
        )

    @classmethod
    def read(cls, decree: Command) -> Self:
        """The inverse of ``decree``."""
        by_sign = {word[0]: int(word[1:]) for word in decree.key.split()}
        return cls(
            add=by_sign.get("+", NO_NODE),
            since=int(decree.value),
            remove=by_sign.get("-", NO_NODE),
            of=int(decree.expected),
        )


class Members:
    """The members by slot, according to all decrees so far. It is part of the state, and of every snapshot."""

    def __init__(self, founders: Collection[int] = (), window: int = 0) -> None:
        self.founders: Membership = dict.fromkeys(founders, 0)
        self.window = window
        self.terms: list[tuple[int, dict[int, int]]] = []
        """(first slot, members), in order. Slots before the first entry belong to ``founders``, the initial members."""

    def at(self, slot: int) -> Membership:
        """The members that vote in ``slot``."""
        for first, members in reversed(self.terms):
            if first <= slot:
                return members
        return self.founders

    def since(self, slot: int) -> list[Membership]:
        """All memberships that have slots from ``slot`` on, as far as decrees are known."""
        return [self.at(slot), *(members for first, members in self.terms if first > slot)]

    @property
    def latest(self) -> Membership:
        if not self.terms:
            return self.founders
        _, members = self.terms[-1]
        return members

    @property
    def last_change(self) -> int:
        """The first slot of the latest membership; 0 for the founders."""
        if not self.terms:
            return 0
        first_slot, _ = self.terms[-1]
        return first_slot

    def first_slot_of(self, node: int, since: int) -> int | None:
        """The first slot in which the node votes as the member admitted with incarnation ``since``.

        None if there is none.
        """
        return next((first for first, members in self.terms if members.get(node) == since), None)

    def in_force_from(self, slot: int) -> int:
        """The first slot in which a decree chosen in ``slot`` is in force.

        That is alpha slots later (Paxos Made Simple, section 3).
        """
        return slot + self.window

    def apply_decree(self, slot: int, decree: Command) -> bool:
        """Apply the decree in ``slot``. Returns whether it changed anything."""
        if decree.f == MEMBER:
            return self.admit(slot, int(decree.key), int(decree.value))
        change = Change.read(decree)
        members = self.after(change)
        is_a_change = members and members.keys() != self.latest.keys()
        if not (self.is_current(change) and self.is_settled(slot) and is_a_change):
            return False
        self._begin(slot, members)
        return True

    def is_current(self, change: Change) -> bool:
        """A decree applies only to the membership that it names. Decrees may compete, or be chosen twice."""
        return change.of == self.last_change

    def is_settled(self, slot: int) -> bool:
        """One change at a time: the latest members must be in force, which proves that they have a quorum."""
        return self.last_change <= slot

    def after(self, change: Change) -> dict[int, int]:
        """The members after the change. A replacement is one step, so no slot has a member too few or too many."""
        members = {node: since for node, since in self.latest.items() if node != change.remove}
        if change.add != NO_NODE:
            members.setdefault(change.add, change.since)
        return members

    def admit(self, slot: int, node: int, since: int) -> bool:
        """Readmit the node as of that incarnation. Returns False for a non-member, or if it is already readmitted."""
        if node not in self.latest or self.latest[node] >= since:
            return False
        self._begin(slot, {**self.latest, node: since})
        return True

    def _begin(self, slot: int, members: dict[int, int]) -> None:
        """Make these the latest members by a decree in ``slot``, and drop memberships that have ended."""
        begun = [index for index, (first, _) in enumerate(self.terms) if first <= slot]
        in_force = max(begun, default=0)
        del self.terms[:in_force]
        self.terms.append((self.in_force_from(slot), members))
