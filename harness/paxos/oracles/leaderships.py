"""Leaderships: phase 1 covers every undecided slot, and a leader leaves no gap below its new slots.

Rules
* phase-1/uncovered: phase 1 covers every slot that the node does not know as chosen (Paxos Made Simple 3). A replica
  may skip the slots that it has learned. A proposer that runs as a separate process may skip the slots that are stable
  (covered by durable snapshots, see ``heartbeats.py``), or that a learner has reported as applied.
* proposal/gap: a leader proposes in a new slot only if every lower slot that its phase 1 covers is chosen or has its
  proposal. A gap would block the log forever (PMS 3).

Assumptions about the events
* The ``prepare`` event carries the first slot that phase 1 covers,
  and the ``leader`` event the leader's first new slot.
* Separate proposers are checked only if snapshot reports are seen (``told_snapshot``).
* A slot that some learner knows as chosen, or in which a quorum has voted, is not a gap,
  whether the leader knows it or not.
"""

from collections.abc import Sequence

import msgspec

from harness.checkers.agreed_log import Value
from harness.paxos.oracles.acceptor_memory import AcceptorMemory
from harness.paxos.oracles.decisions import Decisions
from harness.paxos.oracles.events import FirstFreeSlot, FirstSlot, LastSlot, Unused
from harness.paxos.oracles.oracle import BaseOracle, Sink, show
from harness.paxos.oracles.votes import Votes
from harness.record.rows import Ballot


class Snapshots:
    """The slots that the learners' durable snapshots cover, from the reports in ``AcceptorMemory``."""

    def __init__(self, learners: Sequence[int], memory: AcceptorMemory) -> None:
        self.learners = learners
        self._reported = memory.snapshots
        self.announced = 0
        """The highest slot that a leader has correctly announced as stable."""

    @property
    def are_reported(self) -> bool:
        """False if the backend does not show these reports."""
        return bool(self._reported)

    def by_majority(self, learners: Sequence[int] = ()) -> int:
        """The slot up to which a majority of these learners (default: all) has reported durable snapshots."""
        among = learners or self.learners
        return sorted([self._reported.get(learner, 0) for learner in among], reverse=True)[len(among) // 2]

    def stable(self) -> int:
        """The slot up to which logs may be compacted."""
        return max(self.announced, self.by_majority())


class _Leadership(msgspec.Struct):
    ballot: Ballot
    first_new: int
    """The slot after those that phase 1 found open."""
    next_new: int
    """The slot after the highest new one in which the leader has proposed."""
    inherited: set[int] = set()
    """The slots below ``first_new`` in which it has proposed."""


class Leaderships(BaseOracle):
    """``Decisions`` and ``Votes`` handle each event first."""

    def __init__(self, sink: Sink, votes: Votes, decisions: Decisions, snapshots: Snapshots) -> None:
        super().__init__(sink)
        self.votes = votes
        self.decisions = decisions
        self.snapshots = snapshots
        self.prepared: dict[int, int] = {}
        """Agent -> first slot of its latest phase 1."""
        self.leaderships: dict[int, _Leadership] = {}
        self.applied: dict[int, int] = {}
        """Separate proposer -> the highest chosen slot that a learner has reported to it as applied."""

    def on_heard_applied(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: LastSlot, value: Unused, extra: Unused
    ) -> None:
        known = self.applied.get(agent, 0)
        while known < slot and self._is_chosen(known + 1):
            known += 1
        self.applied[agent] = known

    def on_prepare(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: FirstSlot, value: Unused, extra: Unused
    ) -> None:
        self.prepared[agent] = slot
        known = self._skippable(agent, inc)
        if known is not None and slot > known + 1:
            what = (
                f"runs phase 1 of {show(ballot)} from slot {slot} on; nothing shows that the slots after {known} are "
                "chosen"
            )
            self.sink.blame("phase-1/uncovered", agent, what, time_ns, slot, ballot=ballot, known=known)

    def _skippable(self, agent: int, inc: int) -> int | None:
        """The last slot that the agent's phase 1 may skip; None if unknown."""
        if agent not in self.snapshots.learners:
            if self.snapshots.are_reported:
                return max(self.snapshots.stable(), self.applied.get(agent, 0))
            return None
        return self.decisions.learned_by(agent, inc)

    def on_leader(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: FirstFreeSlot, value: Unused, extra: Unused
    ) -> None:
        self.leaderships[agent] = _Leadership(ballot, slot, slot)

    def on_propose(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: int, value: Value, extra: Unused
    ) -> None:
        leadership = self.leaderships.get(agent)
        if leadership is None or leadership.ballot != ballot:
            return  # ballot/not-led reports that
        if slot < leadership.first_new:
            leadership.inherited.add(slot)
            return
        is_first_new_proposal = leadership.next_new == leadership.first_new
        if is_first_new_proposal:
            unchecked_from = self.prepared.get(agent, leadership.first_new)
        elif slot == leadership.next_new:  # the usual case
            leadership.next_new = slot + 1
            return
        else:
            unchecked_from = leadership.next_new
        leadership.next_new = max(leadership.next_new, slot + 1)
        for at in range(unchecked_from, slot):
            if at not in leadership.inherited and not self._is_chosen(at):
                what = (
                    f"proposes in slot {slot} at {show(ballot)} before slot {at}, leaving a gap: that slot is neither "
                    "proposed by this leader nor known to be chosen"
                )
                self.sink.blame("proposal/gap", agent, what, time_ns, at, (value,), ballot=ballot)
                return

    def _is_chosen(self, slot: int) -> bool:
        return slot in self.decisions.chosen or self.votes.has_quorum(slot)
