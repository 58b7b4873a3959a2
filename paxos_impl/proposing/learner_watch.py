"""Learner watch: the progress of each learner, and the chosen values that a proposer keeps for them.

It is needed with separate roles (the ``classic`` deployment), where learners are processes of their own.

Rules (Paxos Made Simple, sections 2.3 and 3; Paxos Made Live, section 5.5)
* Slots are **stable** when a majority of the reachable learners has them in durable snapshots. The leader keeps all
  later values for learners that miss them. If one learner is left, its disk alone has these slots until another one is
  back.
* Snapshots of a large state are rare, and a new leader would fetch and propose again everything chosen since the last
  one. So its phase 1 **skips the slots that a learner has applied**, if that learner has just reported them.
  With ``Config.learners_report_progress``, that holds for any state, and for the latest report however old, because
  an outage blocks new ones.
* That learner may restart, or be gone. If a learner **cannot get such a slot from any peer**, the leader begins phase 1
  again, for all slots that are not stable, or with that feature from that slot on.
"""

from typing import NamedTuple

from paxos_impl.messages import Applied, Ballot, Learn, Probe, Value, page_of_values
from paxos_impl.proposing.promises import AFTER_ALL_SLOTS
from paxos_impl.proposing.slots import Slots
from paxos_impl.runtime.component import Component
from paxos_impl.runtime.context import Context

GONE_TIMEOUTS = 10
"""A learner that is silent for this many election timeouts counts as gone."""


class TimedSlot(NamedTuple):
    slot: int
    at_ns: int


class LearnerWatch(Component):
    def __init__(self, context: Context, slots: Slots) -> None:
        super().__init__(context)
        self.slots = slots
        self.stable = 0
        """The highest slot known to be stable. It never decreases."""
        self.durable: dict[int, int] = {}
        """Learner -> the slot that its durable snapshot covers."""
        self.heard_ns: dict[int, int] = {}
        """Learner -> when it was heard last, or when this leadership began."""
        self.are_cut_off = False
        """This proposer has given up leading because it heard no learner, and none has reported to it since."""
        self.applied: dict[int, TimedSlot] = {}
        """Learner -> (applied slot, time of the report)."""
        self.summing: set[int] = set()
        """The learners that were computing a checksum at their last report."""
        self.missed: dict[int, TimedSlot] = {}
        """Learner -> (a slot that phase 1 skipped, when the learner first requested it)."""
        self.decided: dict[int, Value] = {}
        """Chosen values that are not in durable snapshots yet, for learners that miss them."""

    def on_leading(self) -> None:
        self.heard_ns = dict.fromkeys(self.config.learners, self.context.now_ns)
        self.missed = {}

    def on_clock_set_back(self, by_ns: int) -> None:
        self.missed = {}
        self.heard_ns = {one: heard_ns - by_ns for one, heard_ns in self.heard_ns.items()}
        self.applied = {one: TimedSlot(slot, at_ns - by_ns) for one, (slot, at_ns) in self.applied.items()}

    def note_pause(self, length_ns: int) -> None:
        """A pause of this leader is no silence of the learners."""
        now_ns = self.context.now_ns
        self.heard_ns = {one: min(now_ns, heard_ns + length_ns) for one, heard_ns in self.heard_ns.items()}

    def known_prefix(self) -> int:
        """Slots up to this need no phase 1: this node has learned them or, with separate roles, a learner has."""
        learned = self.local.learned()
        return max(self.stable, self.applied_by_a_learner()) if learned is None else learned

    def last_heard_ns(self) -> int:
        return max(self.heard_ns[one] for one in self.config.learners)

    def are_all_gone(self) -> bool:
        return self.context.now_ns - self.last_heard_ns() >= GONE_TIMEOUTS * self.config.election_timeout_ns

    # -- stable slots -------------------------------------------------------------------------------------------------

    # The proposer raises ``stable`` from two counts. ``stable_slot`` counts all learners, whenever one reports a new
    # snapshot. ``stable_slot_of_reachable`` leaves out those that are gone; silence causes no event, so it is counted
    # at every heartbeat.

    def note_durable(self, source: int, slot: int) -> bool:
        """Record a heartbeat reply. Returns whether a learner's durable slot has changed; a lost disk lowers it."""
        self.heard_ns[source] = self.context.now_ns
        if slot == self.durable.get(source, 0) or source not in self.config.learners:
            return False
        self.durable[source] = slot
        return True

    def stable_slot(self) -> int:
        """The slot up to which a majority of the learners has durable snapshots."""
        durable = sorted((self.durable.get(learner, 0) for learner in self.config.learners), reverse=True)
        return durable[len(self.config.learners) // 2]

    def stable_slot_of_reachable(self) -> int:
        """The stable slot of a majority of the reachable learners.

        Waiting for an absent learner would let the log grow without bound; it fetches a snapshot when it returns. If
        all learners are silent, nothing becomes stable.
        """
        if not self.durable or max(self.durable.values()) <= self.stable:
            return self.stable
        window_ns = GONE_TIMEOUTS * self.config.election_timeout_ns
        since_ns = self.context.now_ns - window_ns
        reachable = [one for one in self.config.learners if self.heard_ns.get(one, since_ns) > since_ns]
        durable = sorted([self.durable.get(one, 0) for one in reachable], reverse=True)
        # Learners that fail together leave the window one by one, so the last would briefly be a majority by itself.
        # A reply in the newer half of the window shows that some learner has really outlived the others.
        lately_ns = since_ns + window_ns // 2
        is_any_heard = any(self.heard_ns[one] > lately_ns for one in reachable)
        return durable[len(reachable) // 2] if is_any_heard else 0

    def note_stable(self, stable: int) -> None:
        """Adopt the stable slot that another leader has counted."""
        self.stable = max(self.stable, stable)

    def raise_stable(self, stable: int) -> None:
        """Durable snapshots cover the slots up to ``stable``, so their values are no longer kept."""
        self.stable = max(self.stable, stable)
        self.context.discard(self.decided, self.stable)

    def on_floor(self, source: int, floor: int) -> None:
        """Node ``source`` has compacted its log above what is known here. With separate roles, that slot is stable."""
        if not self.config.collapsed:
            self.stable = max(self.stable, floor)
        self.local.on_peer_compacted(source, floor)

    # -- applied slots ------------------------------------------------------------------------------------------------

    def ask_for_positions(self) -> None:
        """A proposer that has just started has no reports yet."""
        if self.config.learners_report_progress:
            for learner in self.config.learners:
                self.send(learner, Probe(0))

    def on_applied(self, source: int, message: Applied) -> None:
        self.are_cut_off = False
        self.applied[source] = TimedSlot(message.slot, self.context.now_ns)
        self.summing = self.summing | {source} if message.summing else self.summing - {source}
        if source in self.missed and self.missed[source].slot <= message.slot:
            del self.missed[source]

    def is_any_summing(self) -> bool:
        since_ns = self.context.now_ns - self.config.election_timeout_ns
        return any(self.applied[one].at_ns >= since_ns for one in self.summing if one in self.applied)

    def applied_by_a_learner(self) -> int:
        """The highest slot that a learner has reported lately. Its peers can fetch it."""
        since_ns = self.context.now_ns - self.config.election_timeout_ns
        keeps_reports = self.config.learners_report_progress
        reported = [slot for slot, at_ns in self.applied.values() if at_ns >= since_ns or keeps_reports]
        return max(reported, default=0)

    def note_request(self, learner: int, slot: int) -> None:
        earlier = self.missed.get(learner)
        is_repeated = earlier is not None and earlier.slot == slot
        if self.was_skipped(slot) and not is_repeated:
            self.missed[learner] = TimedSlot(slot, self.context.now_ns)

    def was_skipped(self, slot: int) -> bool:
        return self.stable < slot < self.slots.first_slot

    def needs_skipped_slot(self, learner: int, slot: int) -> bool:
        """Phase 1 skipped this slot, and no peer has supplied it for an election timeout.

        The acceptors still have it.
        """
        request = self.missed.get(learner)
        if request is None or request.slot != slot:
            return False
        is_overdue = self.context.now_ns - request.at_ns >= self.config.election_timeout_ns
        return is_overdue and self.was_skipped(slot)

    def forget_applied(self, slot: int = 1) -> None:
        """Make the next phase 1 cover the slots from this one on, unless they are stable."""
        if self.config.learners_report_progress:
            self.applied = {one: TimedSlot(min(last, slot - 1), at_ns) for one, (last, at_ns) in self.applied.items()}
        else:
            self.applied = {}

    # -- chosen values ------------------------------------------------------------------------------------------------

    def deliver(self, slot: int, ballot: Ballot, value: Value) -> None:
        if not self.context.local.learn(slot, ballot, value):
            self.decided[slot] = value

    def send_values(self, learner: int, slot: int) -> None:
        """Send a lagging learner the values chosen under this leader, in as many pages as another learner would."""
        for _ in range(self.config.pages_at_once):
            values = page_of_values(self.decided, slot, self.config.page_bytes)
            if not values:
                break
            self.send(learner, Learn(slot, values, self.slots.commit))
            slot += len(values)

    def drop_values(self) -> None:
        self.context.discard(self.decided, AFTER_ALL_SLOTS)
