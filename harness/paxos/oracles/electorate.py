"""Electorate: the voters of each slot, computed from the chosen membership commands alone.

The nodes have their own code for this (``paxos_impl/extensions/members.py``). This independent implementation exposes mistakes
there. A *decree* is a membership command in the log.

Rules (Paxos Made Simple 3; The Part-Time Parliament 3.3.6)
* A decree in slot n is in force from slot n + ``window`` on.
* A ``member`` decree readmits a node that lost its disk: its promises and votes count only from a given incarnation.
* A ``change-members`` decree adds a node, removes one, or both. Like a compare-and-set, it carries the first slot of
  the membership that it expects. It has no effect unless that membership is the latest one and already in force.
"""

from collections.abc import Collection
from typing import Any

import msgspec

from paxos_impl.extensions.decrees import CHANGE, MEMBER


class Term(msgspec.Struct, frozen=True):
    """A membership that is in force from slot ``first``."""

    first: int
    bits: int
    """A bitmask of the members' ids."""
    quorum: int

    def has(self, agent: int) -> bool:
        return bool(self.bits >> agent & 1)

    @property
    def agents(self) -> list[int]:
        return [agent for agent in range(self.bits.bit_length()) if self.has(agent)]


def parse_change(change: str) -> tuple[list[int], list[int]]:
    """Return the agents that a decree adds, and those that it removes: "+3 -1" gives ([3], [1])."""
    words = change.split()
    added = [int(word.removeprefix("+")) for word in words if word.startswith("+")]
    removed = [int(word.removeprefix("-")) for word in words if word.startswith("-")]
    return added, removed


class Electorate:
    """The members by slot. With ``window`` 0, decrees are ignored, because it is unknown when they come into force."""

    def __init__(self, founders: frozenset[int], quorum: int, window: int = 0) -> None:
        self.window = window
        self.terms = [Term(0, sum(1 << agent for agent in founders), quorum)]
        self.since = dict.fromkeys(founders, 0)
        """For each member of the latest membership, the first incarnation whose promises and votes count."""
        self.changed_at: list[int] = []
        """The first slot of each membership, including readmissions."""

    @property
    def last_change(self) -> int:
        """The first slot of the latest membership; 0 for the initial one."""
        return self.changed_at[-1] if self.changed_at else 0

    @property
    def latest(self) -> Term:
        return self.terms[-1]

    def at(self, slot: int) -> Term:
        for term in reversed(self.terms):
            if term.first <= slot:
                return term
        return self.terms[0]

    def left_without_quorum(self, slot: int, lost: Collection[int]) -> list[int]:
        """The ``lost`` members of the first membership from ``slot`` on that has no quorum without them, or [].

        A later membership does not help, because it takes over only after all earlier slots are chosen.
        """
        for term in (self.at(slot), *(later for later in self.terms if later.first > slot)):
            missed = [agent for agent in term.agents if agent in lost]
            if len(term.agents) - len(missed) < term.quorum:
                return missed
        return []

    def is_quorum(self, slot: int, agents: int) -> bool:
        """Whether the bitmask ``agents`` holds a quorum of this slot's members."""
        term = self.terms[0] if len(self.terms) == 1 else self.at(slot)
        return (agents & term.bits).bit_count() >= term.quorum

    def apply_decree(self, slot: int, decree: Any) -> bool:
        """Apply a decree that was chosen in ``slot``. Returns whether it changes anything."""
        if not self.window:
            return False
        if decree.f == MEMBER:
            return self._readmit(slot, agent=int(decree.key), since=int(decree.value))
        if decree.f == CHANGE and self._may_change(slot, expected=int(decree.expected)):
            return self._change(slot, change=decree.key, since=int(decree.value))
        return False

    def _readmit(self, slot: int, agent: int, since: int) -> bool:
        if agent not in self.since or since <= self.since[agent]:
            return False
        self.since[agent] = since
        self.changed_at.append(slot + self.window)
        return True

    def _may_change(self, slot: int, expected: int) -> bool:
        latest_is_in_force = self.last_change <= slot
        return expected == self.last_change and latest_is_in_force

    def _change(self, slot: int, change: str, since: int) -> bool:
        added, removed = parse_change(change)
        members = {agent: incarnation for agent, incarnation in self.since.items() if agent not in removed}
        for agent in added:
            members.setdefault(agent, since)
        if not members or members.keys() == self.since.keys():
            return False
        self.since = members
        self.changed_at.append(slot + self.window)
        self.terms.append(Term(self.last_change, sum(1 << agent for agent in members), len(members) // 2 + 1))
        return True
