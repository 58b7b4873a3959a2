"""Member changes: adding or removing a node never harms the remaining members.

Rules (The Part-Time Parliament 3.3.6; Ongaro's thesis 4.2)
* members/not-as-decreed: a replica executes a membership change (a *decree*) exactly when the rules allow it
  (``electorate.py``), and computes the same members as those rules.
* members/no-member: only members of a slot vote there, and no leader proposes in a slot where it is not a member.
* members/lagging: a node is added only when it has caught up. Otherwise slots would wait for its vote.
* members/no-quorum-left: after every change, the leader can reach a quorum of the new members.
* members/goes-on: a leader that was removed steps down once all slots in which it is still a member are chosen.
* members/disturbs: a node that knows of its removal requests no pre-votes. A removed node that does not know yet is
  granted no pre-vote by the nodes that do.
* members/not-known: no leader proposes more than ``window`` slots beyond what it has learned. A decree in between could
  change the members of that slot.
* members/not-filled: a leader keeps proposing, no-ops if necessary, until the new members are in force.

Assumptions about the events
* A replica emits ``members`` when it has applied a decree, and after a restart.
* Rules about messages are checked only if sent messages are reported (``told_heartbeat``, ``told_pre_vote``,
  ``told_grant``).
* A message may wait for a sync before it is sent. So a removed node's first pre-vote request is excused, and the other
  rules allow a delay of half an election timeout. After a slower sync or a pause, a grant is excused if the request
  arrived before the decree.
* A deposed leader knows only what was chosen earlier, so members/lagging and members/no-quorum-left do not apply to it.
"""

from bisect import bisect_right
from typing import Any, NamedTuple

from harness.checkers.agreed_log import Value
from harness.paxos.oracles.decisions import Decisions
from harness.paxos.oracles.elections import Elections
from harness.paxos.oracles.electorate import parse_change
from harness.paxos.oracles.events import AgentIds, CommitIndex, FirstSlot, LeaderContact, ToldHeartbeat, Unused
from harness.paxos.oracles.oracle import BaseOracle, Sink, show
from harness.paxos.oracles.votes import Votes
from harness.record.rows import Ballot
from harness.text.times import span
from paxos_impl.extensions.decrees import CHANGE

LAG_TIMEOUTS = 4
"""A new member must have applied what others had applied this many election timeouts ago.

The nodes' own limit is one.
"""


class _Change(NamedTuple):
    """A decree: when it was proposed or applied, its slot, and the resulting members."""

    time_ns: int
    slot: int
    members: frozenset[int]


class MemberChanges(BaseOracle):
    """``Votes``, ``Decisions`` and ``Memberships`` handle each event first."""

    def __init__(
        self, sink: Sink, votes: Votes, decisions: Decisions, elections: Elections | None, election_timeout_ns: int
    ) -> None:
        """``elections`` is None if the backend does not report messages."""
        super().__init__(sink, installed=self.on_applied)
        self.electorate = votes.electorate
        self.promises = votes.promises
        self.decisions = decisions
        self.elections = elections
        self.timeout_ns = election_timeout_ns
        self.applied_ns: list[int] = []
        """When each slot was first applied, in slot order."""
        self.fault_free: dict[int, bool] = {}
        """Leader -> whether its clock and disk were free of faults at its last heartbeat."""
        self.heard: dict[int, list[int]] = {}
        """Leader -> the agents that its last heartbeat listed as heard.

        A node that was reachable when a change was proposed is in this list or the next.
        """
        self.pending: dict[int, _Change] = {}
        """Leader -> the change that it has proposed, to be checked at its next heartbeat."""
        self.proposed: set[tuple[int, Any]] = set()
        """(slot, decree) pairs.

        These are checked only once: a later leader must re-propose an inherited decree in any case.
        """
        self.removed_since_ns: dict[tuple[int, Ballot], int] = {}
        """(leader, ballot) -> the time of its first heartbeat after its last slot as a member."""
        self.first_polled_ns: dict[tuple[int, int, Ballot], int] = {}
        """(voter, incarnation, ballot) -> when it first received that request for a pre-vote."""
        self.last_decree: dict[int, _Change] = {}
        """Replica -> the last decree that it applied."""
        self.asked_ns: dict[int, int] = {}
        """Agent that knows of its removal -> when it first asked for pre-votes anyway."""
        self.last_slot: dict[Ballot, int] = {}
        """Ballot -> the last slot in which its leader proposed."""
        self.idle_since_ns: dict[tuple[Ballot, int], int] = {}
        """(ballot, commit index) -> when the leader was first seen proposing nothing before a change was in force."""
        self.reached: dict[int, int] = {}
        """Agent -> the highest slot that its state has ever covered."""
        self.before_restart: dict[int, tuple[int, int]] = {}
        """Agent -> (``reached``, time) at its last start."""

    def decreed(self, agent: int, time_ns: int, slot: int, command: Any, carried_out: bool, rightly: bool) -> None:
        """Called when a decree is first applied.

        ``carried_out``: the agent executed it; ``rightly``: it should have.
        """
        if carried_out == rightly:
            return
        what = "carries out" if carried_out else "does not carry out"
        sentence = (
            f"{what} {command.f} {command.key} in slot {slot}; the command expects the membership of slot "
            f"{command.expected}, and the latest membership change was in slot {self.electorate.last_change}"
        )
        self.sink.blame("members/not-as-decreed", agent, sentence, time_ns, slot)

    def on_first_applied(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: int, value: Unused, extra: Unused
    ) -> None:
        self.applied_ns += [time_ns] * (slot - len(self.applied_ns))

    def on_applied(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: int, value: Unused, extra: Unused
    ) -> None:
        self.reached[agent] = max(slot, self.reached.get(agent, 0))

    def on_started(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.before_restart[agent] = self.reached.get(agent, 0), time_ns
        self.last_decree.pop(agent, None)
        self.asked_ns.pop(agent, None)

    def on_members(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: FirstSlot, value: Unused, extra: AgentIds
    ) -> None:
        """The replica has computed the members from ``slot`` on."""
        members = frozenset(extra)
        self.last_decree[agent] = _Change(time_ns, slot - self.electorate.window, members)
        term = self.electorate.at(slot)
        if (term.first > slot or members != frozenset(term.agents)) and self.electorate.window:
            what = (
                f"has {self._names(members)} as members from slot {slot} on; according to the log they are "
                f"{self._names(term.agents)}, since slot {term.first}"
            )
            self.sink.blame("members/not-as-decreed", agent, what, time_ns, slot)

    def _names(self, agents: Any) -> str:
        return ", ".join(self.sink.name(agent) for agent in sorted(agents))

    # -- who votes and proposes

    def on_accepted(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: int, value: Unused, extra: Unused
    ) -> None:
        self._check_is_member(agent, time_ns, ballot, slot, "votes")

    def _check_is_member(self, agent: int, time_ns: int, ballot: Ballot, slot: int, verb: str) -> None:
        members = self.electorate.at(slot)
        if not members.has(agent):
            what = f"{verb} in slot {slot} at {show(ballot)}, where only {self._names(members.agents)} are members"
            self.sink.blame("members/no-member", agent, what, time_ns, slot, ballot=ballot)

    def on_propose(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: int, value: Value, extra: Unused
    ) -> None:
        self._check_is_member(agent, time_ns, ballot, slot, "proposes")
        self.last_slot[ballot] = slot
        if self.elections is not None:
            self._check_members_known(agent, inc, time_ns, slot)
        is_deposed = ballot < max(self.promises.led, default=ballot)
        for command in value or ():
            if command.f == CHANGE and (slot, command) not in self.proposed:
                self.proposed.add((slot, command))
                if not is_deposed and int(command.expected) == self.electorate.last_change:
                    self._check_proposed_change(agent, time_ns, slot, command.key)

    def _check_members_known(self, agent: int, inc: int, time_ns: int, slot: int) -> None:
        learned = self.decisions.learned_by(agent, inc)
        window = self.electorate.window
        if learned is not None and slot > learned + window:
            what = (
                f"proposes in slot {slot} but has learned only up to slot {learned}, so it knows the members of just "
                f"the next {window} slots"
            )
            self.sink.blame("members/not-known", agent, what, time_ns, slot)

    def _check_filling(self, agent: int, time_ns: int, ballot: Ballot, commit: int) -> None:
        """Check members/not-filled at a leader's heartbeat."""
        first = self.electorate.last_change
        decree_slot = first - self.electorate.window
        change_is_waiting = decree_slot <= commit and commit + 1 < first
        nothing_in_flight = self.last_slot.get(ballot) == commit
        if not (change_is_waiting and nothing_in_flight):
            return
        idle_ns = time_ns - self.idle_since_ns.setdefault((ballot, commit), time_ns)
        if idle_ns > self.timeout_ns // 2:
            idle = f"has proposed nothing after slot {commit} for {span(idle_ns)}"
            what = f"{idle}; new members wait for slot {first}"
            self.sink.blame("members/not-filled", agent, what, time_ns, commit + 1)

    def _check_proposed_change(self, agent: int, time_ns: int, slot: int, change: str) -> None:
        """``change`` lists the nodes to add and remove, as in "+3 -1"."""
        if not self.fault_free.get(agent) or not self.timeout_ns:
            return
        added, removed = parse_change(change)
        for newcomer in added:
            self._check_caught_up(agent, time_ns, slot, newcomer)
        members = frozenset(self.electorate.latest.agents).union(added).difference(removed)
        self.pending[agent] = _Change(time_ns, slot, members)

    def _check_caught_up(self, leader: int, time_ns: int, slot: int, newcomer: int) -> None:
        cutoff_ns = time_ns - LAG_TIMEOUTS * self.timeout_ns
        required = bisect_right(self.applied_ns, cutoff_ns)  # the number of slots applied by then
        progress = self.decisions.progress(newcomer)
        applied = max(progress.slot, progress.covered)
        if newcomer in self.before_restart:
            reached_before, restarted_ns = self.before_restart[newcomer]
            if restarted_ns > cutoff_ns:  # the leader may not know of the restart yet
                applied = max(applied, reached_before)
        if applied < required:
            what = (
                f"proposes {self.sink.name(newcomer)} as a member in slot {slot}, but that node lags: it has applied "
                f"only slot {applied}, while {required} slots were already applied {LAG_TIMEOUTS} election timeouts ago"
            )
            self.sink.blame("members/lagging", leader, what, time_ns, slot, other=newcomer)

    def _check_quorum_reachable(self, agent: int, time_ns: int, heard: list[int]) -> None:
        since_ns, slot, members = self.pending.pop(agent)
        reachable = members.intersection((*heard, agent))
        if time_ns - since_ns < self.timeout_ns and len(reachable) < len(members) // 2 + 1:
            what = (
                f"proposes the membership {self._names(members)} in slot {slot}, but cannot reach a majority of it "
                f"(reachable: {self._names(reachable) or 'none'})"
            )
            self.sink.blame("members/no-quorum-left", agent, what, since_ns, slot)

    # -- removed nodes

    def on_told_heartbeat(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: CommitIndex, value: Unused, extra: ToldHeartbeat
    ) -> None:
        commit_index = slot
        _stable, heard = extra
        caught_up = (self.decisions.learned_by(agent, inc) or 0) >= commit_index
        self.fault_free[agent] = heard is not None
        if heard is not None:
            if agent in self.pending:
                self._check_quorum_reachable(agent, time_ns, [*heard, *self.heard.get(agent, ())])
            self.heard[agent] = heard
            if caught_up:
                self._check_filling(agent, time_ns, ballot, commit_index)
        if caught_up and not self.electorate.at(commit_index + 1).has(agent):
            self._check_steps_down(agent, time_ns, ballot, next_slot=commit_index + 1)

    def _check_steps_down(self, agent: int, time_ns: int, ballot: Ballot, next_slot: int) -> None:
        """The leader has sent a heartbeat, although it knows that it is not a member of the next slot."""
        since_ns = self.removed_since_ns.setdefault((agent, ballot), time_ns)
        if time_ns - since_ns > self.timeout_ns // 2:
            what = (
                f"still leads {show(ballot)}, {span(time_ns - since_ns)} after its last slot as a member was "
                f"chosen; the members are now {self._names(self.electorate.at(next_slot).agents)}"
            )
            self.sink.blame("members/goes-on", agent, what, time_ns, next_slot, ballot=ballot)

    def on_told_pre_vote(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        if not self._knows_it_is_removed(agent, inc):
            self.asked_ns.pop(agent, None)
            return
        since_ns = self.asked_ns.setdefault(agent, time_ns)
        if time_ns - since_ns > self.timeout_ns // 2:
            what = f"asks for pre-votes, though it knows that it is not a member ({show(ballot)})"
            self.sink.blame("members/disturbs", agent, what, time_ns, ballot=ballot)

    def _knows_it_is_removed(self, agent: int, inc: int) -> bool:
        """Whether the agent has applied its removal, and has learned all slots in which it was still a member."""
        decree = self.last_decree.get(agent)
        if decree is None or agent in decree.members:
            return False
        last_as_member = decree.slot + self.electorate.window - 1
        return (self.decisions.learned_by(agent, inc) or 0) >= last_as_member

    def on_heard_pre_vote(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.first_polled_ns.setdefault((agent, inc, ballot), time_ns)

    def on_told_grant(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: LeaderContact
    ) -> None:
        _, candidate = ballot
        decree = self.last_decree.get(agent)
        if self.elections is None or decree is None or candidate in decree.members:
            return
        if time_ns - decree.time_ns <= self.timeout_ns // 2:
            return
        may_be_old = extra is None
        if may_be_old and self.first_polled_ns.get((agent, inc, ballot), time_ns) < decree.time_ns:
            return
        candidate_learned = self.elections.position.get(ballot)
        if candidate_learned is not None and candidate_learned < decree.slot:
            what = (
                f"grants a pre-vote to {self.sink.name(candidate)}, a node that was removed in slot {decree.slot} and "
                f"has not learned of its removal ({show(ballot)})"
            )
            sentence = f"{self.sink.name(agent)} {what}"
            self.sink.add("members/disturbs", sentence, time_ns, tuple({agent, candidate}), ballot=ballot)
