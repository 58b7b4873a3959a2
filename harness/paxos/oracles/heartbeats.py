"""Heartbeats: what a leader says about the log is true, and a leader without a quorum steps down.

Rules
* commit/not-chosen: every slot up to the commit index that a leader sends is chosen (Paxos Made Simple 3);
  learners rely on it.
* stable/not-durable: the slots that a leader announces as stable (safe to compact) are in durable snapshots of a
  majority of the learners, or of those learners that it has heard from recently (Paxos Made Live 5.5: a log is
  compacted only after a snapshot). Checked where the roles are separate processes, since acceptors then compact their
  logs on that announcement.
* cut/not-stable: acceptors that run as separate processes compact only slots that are stable, which means covered by
  the learners' durable snapshots.
* leader/overtaken: a leader that hears that an acceptor has compacted slots above its commit index stops proposing
  there or steps down, since these slots are chosen (Paxos Made Live 5.5). Only a new phase 1 above them is safe.
* leader/deaf: a leader steps down after two election timeouts without contact with a quorum (check-quorum;
  Ongaro's thesis 6.2). With adaptive timeouts, it has longer if injected faults slow down its links or disks.

Assumptions about the events
* Nothing is checked without the events for sent heartbeats and snapshot reports (``told_heartbeat``,
  ``told_snapshot``).
* ``heard_cut`` means that a leader learns of a compaction above its commit index. ``extra`` of ``told_accept`` is (the
  recipient, the commit index in the Accept, or None if the message may have been delayed). ``told_accept`` is reported
  only after a check has added it to the set ``wanted``.
* A slot is chosen when a quorum has voted for it, or a learner has it.
* ``told_heartbeat`` names the nodes from which the leader handled any message within ``DEAF_TIMEOUTS`` election
  timeouts. That list is None if a clock fault, a pause or a slow disk may have delayed a heartbeat or changed the
  leader's clock.
"""

from typing import NamedTuple

from harness.paxos.oracles.decisions import Decisions
from harness.paxos.oracles.events import CommitIndex, Floor, ToldAccept, ToldHeartbeat, Unused
from harness.paxos.oracles.leaderships import Snapshots
from harness.paxos.oracles.oracle import BaseOracle, Sink, show
from harness.paxos.oracles.votes import Votes
from harness.record.rows import Ballot
from harness.text.times import planned_span, span

DEAF_TIMEOUTS = 2
"""Election timeouts that a leader may go without a quorum: one, plus a margin for messages in flight."""


UNREACHABLE_TIMEOUTS = 6
"""The stable slot may ignore a learner that has been silent for this many election timeouts.

The nodes wait for ten; the margin allows for heartbeat events that lack the list of agents heard from.
"""


class _Compaction(NamedTuple):
    ballot: Ballot
    """The ballot of the leader that heard of it."""
    slot: int
    heard_ns: int


class Heartbeats(BaseOracle):
    """``Votes``, ``Decisions`` and ``AcceptorMemory`` handle each event first."""

    def __init__(
        self,
        sink: Sink,
        votes: Votes,
        decisions: Decisions,
        snapshots: Snapshots,
        election_timeout_ns: int,
        wanted: set[str],
    ) -> None:
        """``election_timeout_ns``: 0 disables leader/deaf. ``wanted``: the high-volume event kinds that checks need."""
        super().__init__(sink)
        self.wanted = wanted
        self.votes = votes
        self.decisions = decisions
        self.snapshots = snapshots
        self.deaf_ns = DEAF_TIMEOUTS * election_timeout_ns
        self.chosen_up_to = 0
        """Every slot up to this is chosen."""
        self.overtaken: dict[int, _Compaction] = {}
        """The leaders that have heard of a compaction above their commit index."""
        self.leader_since: dict[int, tuple[Ballot, int]] = {}
        """Agent -> the ballot and the time at which it last became leader."""
        self.unreachable_ns = UNREACHABLE_TIMEOUTS * election_timeout_ns
        self.heard_ns: dict[tuple[int, int], int] = {}
        """(leader, learner) -> when the leader last listed that learner as heard."""

    def on_leader(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.leader_since[agent] = (ballot, time_ns)

    def on_told_heartbeat(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: CommitIndex, value: Unused, extra: ToldHeartbeat
    ) -> None:
        commit_index = slot
        stable, heard = extra
        if commit_index > self.chosen_up_to:
            self._check_commit(agent, time_ns, ballot, commit_index)
        if agent not in self.snapshots.learners:
            self._check_stable(agent, time_ns, ballot, stable, heard)
        if heard is not None and self.deaf_ns:
            self._check_quorum_contact(agent, time_ns, ballot, commit_index + 1, heard)

    def _check_stable(self, agent: int, time_ns: int, ballot: Ballot, stable: int, heard: list[int] | None) -> None:
        """Check a stable slot that the leader announces. If it is justified, acceptors may compact up to it."""
        snapshots = self.snapshots
        for learner in heard or ():
            self.heard_ns[agent, learner] = time_ns
        if stable <= snapshots.stable():
            return
        _, since_ns = self.leader_since.get(agent, (ballot, time_ns))
        reachable = []
        for learner in snapshots.learners:
            heard_ns = max(self.heard_ns.get((agent, learner), since_ns), since_ns)
            if time_ns - heard_ns < self.unreachable_ns:
                reachable.append(learner)
        if reachable and stable <= snapshots.by_majority(reachable):
            snapshots.announced = stable
        else:
            what = (
                f"says that a majority of the learners has durable snapshots up to slot {stable}; they have reported "
                f"slot {snapshots.by_majority()}"
            )
            self.sink.blame("stable/not-durable", agent, what, time_ns, stable, ballot=ballot)

    def _check_commit(self, agent: int, time_ns: int, ballot: Ballot, commit: int) -> None:
        while self.chosen_up_to < commit:
            slot = self.chosen_up_to + 1
            if slot not in self.decisions.chosen and not self.votes.has_quorum(slot):
                what = (
                    f"says at {show(ballot)} that all slots up to {commit} are chosen, but slot {slot} is not: no "
                    "quorum voted for one value in one ballot"
                )
                self.sink.blame("commit/not-chosen", agent, what, time_ns, slot, ballot=ballot, commit=commit)
                return
            self.chosen_up_to = slot

    def on_heard_cut(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Floor, value: Unused, extra: Unused
    ) -> None:
        known = self.overtaken.get(agent)
        if known is None or known.ballot != ballot or slot > known.slot:
            self.overtaken[agent] = _Compaction(ballot, slot, time_ns)
            self.wanted.add("told_accept")

    def on_told_accept(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: ToldAccept
    ) -> None:
        _recipient, commit = extra
        if commit is None or agent not in self.overtaken:
            return
        led, floor, since_ns = self.overtaken[agent]
        if led != ballot or commit >= floor:
            del self.overtaken[agent]
        elif time_ns > since_ns:
            what = (
                f"still leads {show(ballot)} with commit index {commit}, {span(time_ns - since_ns)} after it "
                f"learned that all slots up to {floor} are compacted"
            )
            self.sink.blame("leader/overtaken", agent, what, time_ns, floor, ballot=ballot)

    def _check_quorum_contact(self, agent: int, time_ns: int, ballot: Ballot, open_slot: int, heard: list[int]) -> None:
        led, since_ns = self.leader_since.get(agent, (ballot, time_ns))
        if led != ballot or time_ns - since_ns <= self.deaf_ns:
            return
        members = self.votes.electorate.at(open_slot)
        members_have_changed = members.first > 0
        if members_have_changed and not members.has(agent):
            return  # the leader was removed from the membership; the rule members/goes-on covers that case
        reached = {node for node in (*heard, agent) if members.has(node)}
        if len(reached) < members.quorum:
            what = (
                f"still leads {show(ballot)}, though for {planned_span(self.deaf_ns)} it has reached only {len(reached)} "
                f"of the {members.quorum} acceptors that make a quorum"
            )
            self.sink.blame("leader/deaf", agent, what, time_ns, ballot=ballot, heard=sorted(reached))

    def on_cut(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Floor, value: Unused, extra: Unused
    ) -> None:
        snapshots = self.snapshots
        if snapshots.are_reported and agent not in snapshots.learners and slot > snapshots.stable():
            what = (
                f"compacts its log up to slot {slot}, but the learners' durable snapshots allow compaction only up to "
                f"slot {snapshots.stable()}"
            )
            self.sink.blame("cut/not-stable", agent, what, time_ns, slot)
