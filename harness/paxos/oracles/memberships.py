"""Memberships: a node that lost its disk rejoins only through a decree, for later slots only.

A decree is a membership command in the log.

Rules (Paxos Made Simple 3; The Part-Time Parliament 3.3.6; Paxos Made Live 5.1)
* members/not-admitted: a node that has lost its disk takes part again only when a decree has made it a new member,
  starting at the slot that the decree names.
* members/too-early: a readmitted node rejoins only when it has learned every earlier slot, and still has them after a
  restart. Otherwise its promises would be incomplete.
* members/old-slot: a readmitted node does not vote in earlier slots, where it may have voted before it lost its disk.
* members/not-promised: a leader proposes in a slot only if a quorum of that slot's members has promised its ballot.
  Promises that a member made before it lost its disk do not count.

Assumptions about the events
* ``rejoined`` comes before anything that the node does as a new member, and ``recovered`` follows: it reports the
  node's remaining state. At that point the oracles also forget its earlier promises, votes and ballots. If it rejoins
  again under the same decree, it counts as the same member and must remember the votes that it has sent.
* A decree in slot n is in force from slot n + ``window`` on. If ``window`` is 0 (unknown), the slot is not checked.
* The oracle learns of a decree when any node first applies its slot. The node neither promises nor votes between
  losing its disk and that moment.
"""

from collections.abc import Callable
from typing import Any, NamedTuple

from harness.checkers.agreed_log import Value
from harness.paxos.oracles.acceptor_memory import AcceptorMemory
from harness.paxos.oracles.ballots import Ballots
from harness.paxos.oracles.decisions import Decisions
from harness.paxos.oracles.events import (
    FirstSlot,
    Incarnation,
    Outcome,
    Started,
    Unused,
    recovered_commit,
    skipped_commands,
)
from harness.paxos.oracles.lost_memory import LostMemory
from harness.paxos.oracles.oracle import BaseOracle, Sink, show
from harness.paxos.oracles.votes import Votes
from harness.record.rows import Ballot
from paxos_impl.extensions.decrees import CHANGE, MEMBER

Decreed = Callable[[int, int, int, Any, bool, bool], None]
"""(agent, time_ns, slot, decree, whether the agent applied it, whether it should have)"""


class _NewMember(NamedTuple):
    """An agent that loses its disk twice becomes two different members."""

    agent: int
    since: int
    """The incarnation that the decree names. The agent remembers everything from that one on."""


class Memberships(BaseOracle):
    """Applies each decree to the ``Electorate``, which all oracles share, and checks the members that it admits.

    ``LostMemory`` handles each event first, and all other oracles later.
    """

    def __init__(
        self, sink: Sink, lost: LostMemory, ballots: Ballots, votes: Votes, memory: AcceptorMemory, decisions: Decisions
    ) -> None:
        super().__init__(sink)
        self.lost = lost
        self.ballots = ballots
        self.promises = votes.promises
        self.votes = votes
        self.memory = memory
        self.decisions = decisions
        self.electorate = votes.electorate
        self.change_listeners: list[Decreed] = []
        """Called for each decree that adds or removes a node."""
        self.admitted_from: dict[_NewMember, int] = {}
        """The first slot in which each new member may vote, according to the log."""
        self.readmitted_at = 0
        """The first slot of the latest readmission. Proposals in earlier slots are not checked."""
        self.votes_from: dict[int, int] = {}
        """Agent that has rejoined -> the first slot in which it votes, according to the agent itself."""
        self.rejoined_as: dict[int, _NewMember] = {}

    def on_first_applied(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: int, value: Value | None, extra: Outcome
    ) -> None:
        if not value or not self.electorate.window:
            return
        for index, command in enumerate(value):
            if command.f not in (MEMBER, CHANGE):
                continue
            takes_effect = self.electorate.apply_decree(slot, command)
            if command.f == CHANGE:
                carried_out = index not in skipped_commands(extra)
                for listener in self.change_listeners:
                    listener(agent, time_ns, slot, command, carried_out, takes_effect)
            if takes_effect:
                self._admit_new_members()

    def _admit_new_members(self) -> None:
        """Record who is new in the latest membership. What they have promised so far no longer counts."""
        first_slot = self.electorate.last_change
        for agent, since in self.electorate.since.items():
            member = _NewMember(agent, since)
            has_lost_nothing = since == 0
            if has_lost_nothing or member in self.admitted_from:
                continue
            self.admitted_from[member] = first_slot
            self.readmitted_at = first_slot
            self.promises.remove_from_quorums(agent)

    def readmission_after(self, agent: int, incarnation: int) -> int | None:
        """The first slot of a member that was admitted with a later incarnation than this; None if it was not."""
        since = self.electorate.since.get(agent, 0)
        return self.admitted_from[_NewMember(agent, since)] if since > incarnation else None

    def on_rejoined(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: FirstSlot, value: Unused, extra: Incarnation
    ) -> None:
        """The agent says that it votes again from ``slot`` on."""
        member = _NewMember(agent, since=extra)
        if self.electorate.window:
            self._check_admitted(member, time_ns, slot)
        self.votes_from[agent] = slot
        self._check_caught_up(agent, time_ns, self.decisions.learned_by(agent, inc))
        self._release_from_past(member, slot)

    def _check_admitted(self, member: _NewMember, time_ns: int, slot: int) -> None:
        first_slot = self.admitted_from.get(member)
        if first_slot is None:
            why = "no membership change has admitted it"
        elif slot >= first_slot and slot in self.electorate.changed_at:
            # Replicas forget a decree once later ones are in force, so a later membership's first slot is right too.
            return
        else:
            why = f"it was admitted only from slot {first_slot} on"
        name = self.sink.name(member.agent)
        sentence = f"{name}, which had lost its disk, votes again from slot {slot} on, but {why}"
        self.sink.add("members/not-admitted", sentence, time_ns, (member.agent,), slot)

    def _release_from_past(self, member: _NewMember, first_slot: int) -> None:
        """Notify the oracles that would otherwise blame the new member for forgetting what its old disk held."""
        agent = member.agent
        is_same_member = self.rejoined_as.get(agent) == member
        self.rejoined_as[agent] = member
        self.lost.readmit(agent)
        self.ballots.readmit(agent)
        self.promises.readmit(agent)
        self.memory.readmit(agent, keep_votes=is_same_member)
        self.votes.raise_floor(agent, first_slot - 1)

    def on_memory_lost(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.votes_from.pop(agent, None)

    def on_started(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Started
    ) -> None:
        if agent in self.votes_from:
            self._check_caught_up(agent, time_ns, recovered_commit(extra))

    def _check_caught_up(self, agent: int, time_ns: int, learned: int | None) -> None:
        slot = self.votes_from[agent]
        if learned is not None and learned < slot - 1:
            what = f"votes again from slot {slot} on, but has learned only up to slot {learned}"
            self.sink.blame("members/too-early", agent, what, time_ns, slot)

    def on_accepted(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: int, value: Value, extra: Unused
    ) -> None:
        if self.votes_from and slot < self.votes_from.get(agent, 0):
            what = (
                f"votes in slot {slot} at {show(ballot)}, but it is a new member and votes from slot "
                f"{self.votes_from[agent]} on"
            )
            self.sink.blame("members/old-slot", agent, what, time_ns, slot, (value,), ballot=ballot)

    def on_propose(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: int, value: Value, extra: Unused
    ) -> None:
        if not self.electorate.last_change or slot < self.readmitted_at:
            return
        promised = self.promises.supporters(ballot)
        if not self.electorate.is_quorum(slot, promised):
            members = self.electorate.at(slot)
            have = (promised & members.bits).bit_count()
            what = (
                f"proposes in slot {slot} at {show(ballot)}, but only {have} members of that slot promised the ballot; "
                f"a quorum is {members.quorum}"
            )
            self.sink.blame("members/not-promised", agent, what, time_ns, slot, (value,), ballot=ballot)
