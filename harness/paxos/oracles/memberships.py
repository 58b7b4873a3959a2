"""Memberships: a node that lost its disk rejoins only through a decree (a membership command in the log),
for later slots only.

Rules (Paxos Made Simple 3; The Part-Time Parliament 3.3.6; Paxos Made Live 5.1)
* members/not-admitted: an agent that has lost its disk takes part again only when a decree has made it a new member,
  starting at the slot that the decree names.
* members/too-early: a readmitted agent rejoins only when it has learned every earlier slot, and still has them after a
  restart. Otherwise its promises would be incomplete.
* members/old-slot: a readmitted agent does not vote in earlier slots, where it may have voted before it lost its disk.
* members/not-promised: a leader proposes in a slot only if a quorum of that slot's members has promised its ballot.
  Promises that a member made before it lost its disk do not count.

Assumptions about the events
* ``rejoined`` comes before anything that the agent does as a new member, and ``recovered`` follows: it reports the
  agent's remaining state. At that point the oracles also forget its earlier promises, votes and ballots. If it rejoins
  again under the same decree, it counts as the same member and must remember the votes that it has sent.
* A decree in slot n is in force from slot n + ``window`` on. If ``window`` is 0 (unknown), the slot is not checked.
* The oracle learns of a decree when any agent first applies its slot. The agent neither promises nor votes between
  losing its disk and that moment.
"""

from collections.abc import Callable
from typing import Any

from harness.paxos.oracles.acceptor_memory import AcceptorMemory
from harness.paxos.oracles.ballots import Ballots
from harness.paxos.oracles.decisions import Decisions
from harness.paxos.oracles.lost_memory import LostMemory
from harness.paxos.oracles.oracle import BaseOracle, Sink, show
from harness.paxos.oracles.votes import Votes
from harness.record.rows import Ballot
from paxos_impl.decrees import CHANGE, MEMBER

Decreed = Callable[[int, int, int, Any, bool, bool], None]
"""(agent, time_ns, slot, decree, whether the agent applied it, whether it should have)"""


class Memberships(BaseOracle):
    """``LostMemory`` handles each event first, and all other oracles later."""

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
        self.decreed: Decreed | None = None
        """Called for each decree that adds or removes a node."""
        self.decrees: dict[tuple[int, int], int] = {}
        """The first slot in which an admitted agent votes, keyed by (agent, the incarnation that its decree names)."""
        self.readmitted_at = 0
        """The first slot of the latest readmission. Proposals in earlier slots are not checked."""
        self.votes_from: dict[int, int] = {}
        """New member -> the first slot in which it votes."""
        self.rejoined_as: dict[int, int] = {}
        """New member -> the incarnation that its decree names."""

    def on_first_applied(
        self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any
    ) -> None:
        electorate = self.electorate
        if not value or not electorate.window:
            return
        for index, command in enumerate(value):
            if command.f not in (MEMBER, CHANGE):
                continue
            carried_out = all(skipped != index for skipped, _ in extra[1])
            changed = electorate.apply_decree(slot, command)
            if self.decreed is not None and command.f == CHANGE:
                self.decreed(agent, time_ns, slot, command, carried_out, changed)
            if not changed:
                continue
            for node, since in electorate.since.items():
                if since and (node, since) not in self.decrees:
                    self.decrees[node, since] = self.readmitted_at = electorate.last_change
                    for promised in self.promises.promised_by:
                        self.promises.promised_by[promised] &= ~(1 << node)

    def on_rejoined(self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
        decreed = self.decrees.get((agent, extra))
        # Replicas forget a decree once later ones are in force,
        # so the agent may report a later membership's first slot.
        later = decreed is not None and slot > decreed and slot in self.electorate.changed_at
        if self.electorate.window and decreed != slot and not later:
            why = f"it was admitted only from slot {decreed} on" if decreed else "no membership change has admitted it"
            sentence = f"{self.sink.name(agent)}, which had lost its disk, votes again from slot {slot} on, but {why}"
            self.sink.add("members/not-admitted", sentence, time_ns, (agent,), slot)
        self.votes_from[agent] = slot
        self._check_caught_up(agent, time_ns, self.decisions.learned_by(agent, inc))
        self.lost.lost.discard(agent)
        if self.rejoined_as.get(agent) != extra:
            self.rejoined_as[agent] = extra
            self.memory.votes.pop(agent, None)
        for by_agent in (
            self.promises.promise, self.ballots.highest_seen, self.memory.promises,
            self.memory.pages, self.memory.last_vote, self.memory.snapshots,
        ):  # fmt: skip
            by_agent.pop(agent, None)
        self.votes.on_floor(agent, inc, time_ns, None, slot - 1, None, None)

    def on_memory_lost(
        self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any
    ) -> None:
        self.votes_from.pop(agent, None)

    def on_started(self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
        if agent in self.votes_from and isinstance(extra, dict):
            self._check_caught_up(agent, time_ns, extra.get("commit"))

    def _check_caught_up(self, agent: int, time_ns: int, learned: int | None) -> None:
        slot = self.votes_from[agent]
        if learned is not None and learned < slot - 1:
            what = f"votes again from slot {slot} on, but has learned only up to slot {learned}"
            self.sink.blame("members/too-early", agent, what, time_ns, slot)

    def on_accepted(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: int, value: Any, extra: Any
    ) -> None:
        if self.votes_from and slot < self.votes_from.get(agent, 0):
            what = (
                f"votes in slot {slot} at {show(ballot)}, but it is a new member and votes from slot "
                f"{self.votes_from[agent]} on"
            )
            self.sink.blame("members/old-slot", agent, what, time_ns, slot, (value,), ballot=ballot)

    def on_propose(self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: int, value: Any, extra: Any) -> None:
        if not self.electorate.last_change or slot < self.readmitted_at:
            return
        counted = self.promises.counted.get(ballot)
        promised = self.promises.promised_by.get(ballot, 0)
        if counted is not None:
            promised &= counted
        if not self.electorate.is_quorum(slot, promised):
            members = self.electorate.at(slot)
            have = (promised & members.bits).bit_count()
            what = (
                f"proposes in slot {slot} at {show(ballot)}, but only {have} members of that slot promised the ballot; "
                f"a quorum is {members.quorum}"
            )
            self.sink.blame("members/not-promised", agent, what, time_ns, slot, (value,), ballot=ballot)
