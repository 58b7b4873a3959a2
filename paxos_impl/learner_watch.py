"""Learner watch: what a proposer knows of the learners and keeps for them.

It matters in the classic deployment, where learners are separate processes that store only snapshots.

Rules (Paxos Made Simple, sections 2.3 and 3; Paxos Made Live, section 5.5)
* Slots are **stable** when a majority of the reachable learners has them in durable snapshots. The leader keeps all later
  values for learners that miss them. If one learner is left, its disk alone has these slots until another one is back.
* Snapshots of a large state are rare, and a new leader would fetch and propose again all that was chosen since. So its phase
  1 **leaves out what a learner has applied**, if that learner has just said so.
* That learner may restart, or be gone. If a learner **cannot get such a slot from any peer**, the leader begins phase 1
  again, for all slots that are not stable.
"""

from __future__ import annotations

from paxos_impl.agent import Context
from paxos_impl.election import LEADING
from paxos_impl.messages import Applied, CatchUp, HeartbeatReply, Learn, Value, page_of_values
from paxos_impl.own_decrees import OwnDecrees
from paxos_impl.promises import PromiseBook
from paxos_impl.reads import IN_LOG

GONE_TIMEOUTS = 10
"""A learner that is silent for this many election timeouts counts as gone."""


class LearnerWatch(OwnDecrees):
    __slots__ = ("learner_applied", "learner_heard_ns", "missed", "summing")

    def __init__(self, context: Context, promises: PromiseBook) -> None:
        super().__init__(context, promises)
        self.stable = 0
        self.learner_durable: dict[int, int] = {}
        self.learner_heard_ns: dict[int, int] = {}
        """Learner -> when it was heard last, or when this leadership began. Classic deployment only."""
        self.learner_applied: dict[int, tuple[int, int]] = {}
        """Learner with a large state -> (applied slot, time of the report)."""
        self.summing: set[int] = set()
        """The learners that were computing a checksum at their last report."""
        self.missed: dict[int, tuple[int, int]] = {}
        """Learner -> (a slot that phase 1 skipped, when the learner first requested it)."""
        self.decided: dict[int, Value] = {}
        """Classic deployment: chosen values that are not in durable snapshots yet, for learners that miss them."""
        if not self.config.collapsed:
            self.handlers[CatchUp] = self.on_catch_up
            self.handlers[Applied] = self.on_applied

    def on_leading(self) -> None:
        super().on_leading()
        self.missed = {}

    def on_clock_set_back(self, by_ns: int) -> None:
        super().on_clock_set_back(by_ns)
        self.missed = {}
        self.learner_heard_ns = {one: heard_ns - by_ns for one, heard_ns in self.learner_heard_ns.items()}
        self.learner_applied = {one: (slot, at_ns - by_ns) for one, (slot, at_ns) in self.learner_applied.items()}

    # -- stable slots -------------------------------------------------------------------------------------------------

    def on_heartbeat_reply(self, source: int, message: HeartbeatReply) -> None:
        super().on_heartbeat_reply(source, message)
        if self.config.reads != IN_LOG or self.config.by_decree:
            self.confirm_reads(source, message)
        if self.config.by_decree:
            self.note_position(source, message)
        self.learner_heard_ns[source] = self.context.now_ns
        if message.durable != self.learner_durable.get(source, 0) and source in self.config.learners:
            self.learner_durable[source] = message.durable  # it decreases if the learner has lost its disk
            self.count_stable(self.stable_slot())

    def count_stable(self, stable: int) -> None:
        """Durable snapshots cover the slots up to ``stable``. Their values are no longer kept for learners."""
        self.stable = max(self.stable, stable)
        if self.state == LEADING and self.stable > self.commit and self.local.learned() is None:
            self.pass_over(self.stable)
        self.context.discard(self.decided, self.stable)

    def stable_slot(self) -> int:
        """The slot up to which a majority of the learners has durable snapshots."""
        durable = sorted((self.learner_durable.get(learner, 0) for learner in self.config.learners), reverse=True)
        return durable[len(self.config.learners) // 2]

    def count_stable_of_reachable(self) -> None:
        """Called with each heartbeat. ``count_stable`` scans all kept values, so it is skipped if nothing would change."""
        stable = self.stable_without_the_gone()
        if stable > self.stable or self.stable > self.commit:
            self.count_stable(stable)

    def stable_without_the_gone(self) -> int:
        """The stable slot of a majority of the reachable learners. Waiting for an absent learner would let the log grow
        without bound; it fetches a snapshot when it returns. If all learners are silent, nothing becomes stable."""
        if not self.learner_durable or max(self.learner_durable.values()) <= self.stable:
            return self.stable
        since_ns = self.context.now_ns - GONE_TIMEOUTS * self.config.election_timeout_ns
        there = [one for one in self.config.learners if self.learner_heard_ns.get(one, since_ns) > since_ns]
        durable = sorted([self.learner_durable.get(one, 0) for one in there], reverse=True)
        lately_ns = since_ns + GONE_TIMEOUTS * self.config.election_timeout_ns // 2
        is_any_heard = any(self.learner_heard_ns[one] > lately_ns for one in there)
        return durable[len(there) // 2] if is_any_heard else 0

    def note_stable(self, stable: int) -> None:
        """Adopt the stable slot that another leader has counted."""
        if stable > self.stable:
            self.stable = stable

    def pass_over(self, floor: int) -> None:
        raise AssertionError("the proposer says how")

    # -- applied slots ------------------------------------------------------------------------------------------------

    def on_applied(self, source: int, message: Applied) -> None:
        self.learner_applied[source] = (message.slot, self.context.now_ns)
        self.summing = self.summing | {source} if message.summing else self.summing - {source}
        if source in self.missed and self.missed[source][0] <= message.slot:
            del self.missed[source]

    def is_checksum_due(self, slot: int) -> bool:
        """No decree is due while a learner is busy with the last one, or learners would skip different decrees."""
        since_ns = self.context.now_ns - self.config.election_timeout_ns
        busy = any(one in self.summing and at_ns >= since_ns for one, (_, at_ns) in self.learner_applied.items())
        return not busy and super().is_checksum_due(slot)

    def applied_by_a_learner(self) -> int:
        """The highest slot that a learner has reported within an election timeout. Its peers can fetch it."""
        since_ns = self.context.now_ns - self.config.election_timeout_ns
        return max((slot for slot, at_ns in self.learner_applied.values() if at_ns >= since_ns), default=0)

    def left_out_too_much(self, learner: int, slot: int) -> bool:
        """Phase 1 skipped this slot, and no peer has supplied it for an election timeout. The acceptors still have it."""
        if not self.stable < slot < self.first_slot:
            return False
        if self.missed.get(learner, (0, 0))[0] != slot:
            self.missed[learner] = (slot, self.context.now_ns)
        return self.context.now_ns - self.missed[learner][1] >= self.config.election_timeout_ns

    # -- catch-up -----------------------------------------------------------------------------------------------------

    def on_catch_up(self, source: int, message: CatchUp) -> None:
        """Send a lagging learner the values chosen under this leader, in as many pages as another learner would."""
        if self.state != LEADING:
            return
        slot = message.slot
        if self.left_out_too_much(source, slot):
            self.step_down(f"no learner has slot {slot}, which phase 1 left out")
            self.learner_applied = {}
            self.begin_phase_1()
            return
        for _ in range(self.config.pages_at_once):
            values = page_of_values(self.decided, slot, self.config.page_bytes)
            if not values:
                break
            self.send(source, Learn(slot, values, self.commit))
            slot += len(values)
