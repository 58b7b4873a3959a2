"""Compaction: a promise reports only slots that are really compacted, and a dead learner does not block compaction.

Rules (Paxos Made Live 5.5)
* promise/floor: the *floor* in a promise, up to which the leader treats all slots as chosen, never exceeds the
  acceptor's compacted log or snapshot. Otherwise the leader would wait for a value that no node has.
* stable/held-up: a leader that has lost contact with a learner declares slots stable (safe to compact) once all other
  learners have reported durable snapshots of them. Otherwise the logs of acceptors that run as separate processes grow
  for as long as that learner is unreachable.

Assumptions about the events
* Nothing is checked without the events for sent floors (``told_floor``) and received snapshot reports
  (``heard_snapshot``, whose ``extra`` is the sender).
* ``told_heartbeat`` lists the nodes that the leader heard from recently. If that list is None, this check starts over.
"""

from collections.abc import Sequence

import msgspec

from harness.paxos.oracles.events import AgentId, Floor, LastSlot, ToldHeartbeat, Unused
from harness.paxos.oracles.oracle import BaseOracle, Sink, show
from harness.record.rows import Ballot

UNREACHABLE_TIMEOUTS = 10
"""A learner counts as unreachable once the leader has not listed it as heard from for this many election timeouts."""


class _LeaderView(msgspec.Struct):
    """One leader's knowledge of the learners."""

    ballot: Ballot
    heard_ns: dict[int, int]
    """When the leader last listed each learner as heard from."""
    durable: dict[int, int] = {}
    """Learner -> the slot of its snapshot."""
    due_ns: int = 0
    due_slot: int = 0
    """The slot that must be stable from ``due_ns`` on."""


class GoneLearners(BaseOracle):
    """Checks stable/held-up. Once per election timeout, it sets the slot that must be stable one timeout later."""

    def __init__(self, sink: Sink, learners: Sequence[int], election_timeout_ns: int) -> None:
        super().__init__(sink)
        self.learners = learners
        self.timeout_ns = election_timeout_ns
        self.views: dict[int, _LeaderView] = {}

    def on_heard_snapshot(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: LastSlot, value: Unused, extra: AgentId
    ) -> None:
        if agent in self.views:
            learner = extra
            self.views[agent].durable[learner] = slot

    def on_told_heartbeat(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: ToldHeartbeat
    ) -> None:
        stable, heard = extra
        view = self.views.get(agent)
        if view is None or view.ballot != ballot or heard is None:
            self.views[agent] = _LeaderView(ballot, dict.fromkeys(self.learners, time_ns))
            return
        for learner in self.learners:
            if learner in heard:
                view.heard_ns[learner] = time_ns
        if time_ns < view.due_ns:
            return
        if stable < view.due_slot:
            what = f"reports slot {stable} as stable, but the reachable learners have snapshots of slot {view.due_slot}"
            self.sink.blame("stable/held-up", agent, what, time_ns, stable, ballot=ballot)
        view.due_ns = time_ns + self.timeout_ns
        view.due_slot = self._covered_by_reachable(view, time_ns)

    def _covered_by_reachable(self, view: _LeaderView, time_ns: int) -> int:
        """The slot that all reachable learners have snapshotted.

        It is 0 if all are reachable, or this heartbeat lists none.
        """
        since_ns = time_ns - UNREACHABLE_TIMEOUTS * self.timeout_ns
        reachable = [learner for learner, at_ns in view.heard_ns.items() if at_ns >= since_ns]
        any_heard_now = time_ns in view.heard_ns.values()
        if len(reachable) == len(self.learners) or not any_heard_now:
            return 0
        return min(view.durable.get(learner, 0) for learner in reachable)


class Floors(BaseOracle):
    """Checks promise/floor."""

    def __init__(self, sink: Sink) -> None:
        super().__init__(sink, cut=self.on_covered, snapshot=self.on_covered, installed=self.on_covered)
        self.covered: dict[int, int] = {}
        """Agent -> the highest slot that its compactions and snapshots cover."""

    def on_covered(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: LastSlot, value: Unused, extra: Unused
    ) -> None:
        self.covered[agent] = max(slot, self.covered.get(agent, 0))

    def on_told_floor(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Floor, value: Unused, extra: Unused
    ) -> None:
        covered = self.covered.get(agent, 0)
        if slot > covered:
            what = (
                f"promises {show(ballot)} and reports its log as compacted up to slot {slot}, but its compactions and "
                f"snapshots cover only slot {covered}"
            )
            self.sink.blame("promise/floor", agent, what, time_ns, slot, ballot=ballot)
