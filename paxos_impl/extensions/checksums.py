"""Checksums: replicas compare their states after the same slot, to detect corrupted memory.

Rules (Paxos Made Live, section 6.2)
* The leader periodically proposes a **checksum decree** (``own_decrees.py``). Every learner computes the checksum of
  its state after *exactly that slot* (``state_sum.py``) and sends it to all others.
* A learner whose checksum differs from that of a **majority of the members** has a damaged state. It discards the
  state, and rebuilds it from its peers and from the uncompacted part of its log.
* If two checksums differ and neither has a majority yet, both learners are *in doubt*. They **wait for the others**.
* If all learners are in doubt, each at a different slot, no leader proposes another decree. So a learner in doubt whose
  **state has stopped advancing** computes a checksum of that state, and asks the others to do the same.
* A learner that is damaged or in doubt answers no clients and does not lead; a damaged one also sends no snapshots. It
  keeps voting, because promises and votes are not part of the state.
* Snapshots are taken at checksum slots, and are written or sent **only after a majority has confirmed the checksum**.
  Damage therefore never survives a restart. The exception is the snapshot with which a node rejoins after losing its
  disk. Damage in that one is detected at the next decree, unless a majority has fetched it by then.
* Logs therefore cannot be compacted without such a majority.
  With separate roles, tolerating a long outage of one learner takes three.

A learner is in one of four states. Each field holds the slot whose checksum has led to the state, or 0.

============  =============  ==========================================  =====================================
state         field          begins when                                 ends when
============  =============  ==========================================  =====================================
sound         (none)         a majority has the same checksum            the next checksum is computed
waiting       ``undecided``  this learner has computed a checksum        a majority has the same or another one
in doubt      ``doubted``    it has waited, and some checksums differ    a majority has the same or another one
damaged       ``damaged``    a majority has another checksum             the state is rebuilt up to that slot
============  =============  ==========================================  =====================================

With ``checksum_every`` 0, nothing is compared and snapshots are used immediately.
"""

from collections import Counter
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass

from paxos_impl.extensions.decrees import CHECKSUM
from paxos_impl.learning.applier import Applier
from paxos_impl.learning.chosen import ChosenValues
from paxos_impl.learning.scans import PIECES_PAUSE_NS, Scans
from paxos_impl.messages import StateChecksum
from paxos_impl.runtime.component import Component
from paxos_impl.state.image import PIECE_BYTES
from paxos_impl.state.state_sum import StateSum

TIMES_SLOWER = 3
"""A leader waits for a majority's checksums this many times as long as its own checksum took."""
SLOTS_KEPT = 1024
"""Checksums are kept for this many decrees. A learner that lags further compares nothing."""


@dataclass(eq=False, repr=False)
class Checksums(Component):
    """Calls ``use_snapshot`` with each slot that a majority confirms, and ``discard_state`` when it finds damage."""

    chosen: ChosenValues
    applier: Applier
    scans: Scans
    use_snapshot: Callable[[int], None]
    discard_state: Callable[[], None]

    def __post_init__(self) -> None:
        super().__post_init__()
        self.decree_slot = 0
        """The slot of the last checksum decree that was applied."""
        self.summed_at = 0
        """The applied slot when the last checksum was finished."""
        self.sum_began_ns = 0
        self.applied_when_asked = 0
        """The applied slot when the peers were last asked for their checksums."""
        self.reported: dict[int, dict[int, int]] = {}
        """Slot -> learner -> checksum of its state after that slot."""
        self.undecided = 0
        """The slot of this learner's last checksum, if no majority has confirmed or refuted it yet; otherwise 0."""
        self.confirmed: list[int] = []
        """The latest slots whose checksum a majority confirmed."""
        self.damaged = 0
        """The slot at which damage was detected; 0 once the state is rebuilt that far."""
        self.doubted = 0
        """The slot at which checksums differ without a majority; 0 if there is none."""
        self.on_timer("checksum", self.on_piece_of_sum_due)
        self.on_timer("compare", self.on_comparison_due)
        self.on_timer("slower_sums", lambda: None)  # ``awaits_checksums`` only asks whether it is still set

    def is_sound(self) -> bool:
        """The state is neither damaged nor in doubt."""
        return not self.damaged and not self.doubted

    # -- computing ----------------------------------------------------------------------------------------------------

    def note_decree(self, slot: int) -> bool:
        """Record the slot if it holds a checksum decree, and return whether it does."""
        has_decree = any(command.f == CHECKSUM for command in self.chosen.decided[slot])
        if has_decree:
            self.decree_slot = slot
        return has_decree

    def on_decree(self, slot: int) -> None:
        """Decrees are skipped during recovery, and while the last checksum of a large state is still being computed."""
        if (self.scans.summing is None or self.is_needed_for(slot)) and not self.chosen.recovering:
            self.begin_checksum()

    def is_needed_for(self, slot: int) -> bool:
        """Whether to abandon the running checksum for this one, because peers in doubt may be waiting for it.

        That takes two differing checksums, or just one if this member has lost its disk and so cannot take over as
        leader.
        """
        cannot_lead = self.context.forgot and self.node in self.checksum_voters()
        distinct_checksums = set(self.reported.get(slot, {}).values())
        if cannot_lead:
            return bool(distinct_checksums)
        return len(distinct_checksums) > 1

    def may_be_confirmed(self, slot: int) -> bool:
        """A checksum of the state after this slot is about to be computed."""
        can_compute = self.scans.summing is None and not self.damaged and not self.chosen.recovering
        return slot == self.decree_slot and can_compute

    def begin_checksum(self) -> None:
        """The checksum covers the state between two slots."""
        self.scans.begin_sum()
        self.sum_began_ns = self.context.now_ns
        self.on_piece_of_sum_due()

    def on_piece_of_sum_due(self) -> None:
        summing = self.scans.summing
        if summing is None:
            return  # the state was replaced
        is_complete = summing.step()
        if is_complete:
            self._publish_checksum(summing)
        else:
            pauses = max(1, summing.piece_bytes // PIECE_BYTES)  # an oversized piece earns a longer pause
            self.set_timer("checksum", pauses * PIECES_PAUSE_NS)

    def _publish_checksum(self, summing: StateSum) -> None:
        """Send the finished checksum to the other learners, and compare it with those that they have sent."""
        self.scans.summing = None
        self.summed_at = self.applier.applied
        took_ns = self.context.now_ns - self.sum_began_ns
        if took_ns > 0:
            self.set_timer("slower_sums", TIMES_SLOWER * took_ns)
        self.scans.thaw_if_done()
        self.trace("checksum", None, summing.slot, None, summing.total)
        self.undecided = summing.slot
        self.note_checksum(self.node, summing.slot, summing.total)
        for learner in self.config.learners:
            if learner != self.node:
                self.send(learner, StateChecksum(summing.slot, summing.total))
        self.set_timer("compare", self.config.retransmit_ns)
        self.compare(summing.slot)

    def awaits_checksums(self) -> bool:
        """Whether this or a slower learner may be computing a checksum.

        Uses a timer, since reads may not advance the log.
        """
        is_computing = self.scans.summing is not None
        others_may_be_computing = self.undecided > 0 and "slower_sums" in self.context.timers
        return is_computing or others_may_be_computing

    def last_checksum(self) -> int:
        """The slot from which a leader counts to the next decree.

        It allows for slower learners: if each skipped different decrees, they would have nothing to compare.
        """
        if self.scans.summing is not None:
            return self.applier.applied
        slots_while_summing = self.summed_at - self.undecided if self.undecided else 0
        return max(self.decree_slot, self.summed_at + TIMES_SLOWER * slots_while_summing)

    # -- comparing ----------------------------------------------------------------------------------------------------

    def note_checksum(self, learner: int, slot: int, checksum: int) -> None:
        """Store a checksum by slot and learner, for the last ``SLOTS_KEPT`` slots."""
        self.reported.setdefault(slot, {})[learner] = checksum
        while len(self.reported) > SLOTS_KEPT:
            del self.reported[min(self.reported)]

    def on_peer_checksum(self, source: int, message: StateChecksum) -> None:
        if source not in self.config.learners or not self.config.checksum_every:
            return
        self.note_checksum(source, message.slot, message.checksum)
        reported = self.reported.get(message.slot, {})
        if message.asks and self.node in reported:
            self.send(source, StateChecksum(message.slot, reported[self.node]))
        elif message.asks:
            self.compute_skipped_checksum(message.slot)
        self.compare(message.slot)

    def compute_skipped_checksum(self, slot: int) -> None:
        """A peer asks for a checksum that was skipped here: compute it if the state is still at that slot."""
        if slot == self.applier.applied and self.scans.summing is None and not self.damaged:
            self.begin_checksum()

    def compare(self, slot: int) -> None:
        """Compare this learner's checksum with the others' for the same slot."""
        reported = self.reported.get(slot, {})
        last_confirmed = self.confirmed[-1] if self.confirmed else 0
        if self.node not in reported or slot <= last_confirmed:
            return
        agreed = self.agreed_by_majority(reported)
        if agreed is None:
            return
        if slot == self.undecided:
            self.undecided = 0
        if agreed == reported[self.node]:
            self.on_confirmed(slot)
        else:
            self.on_damaged(slot, [reported[self.node], agreed])

    def agreed_by_majority(self, told: Mapping[int, int]) -> int | None:
        """The checksum of a majority of all learners, not just of those that have answered.

        None if there is none yet.
        """
        voters = self.checksum_voters()
        counts = Counter(checksum for learner, checksum in told.items() if learner in voters)
        return next((one for one, count in counts.items() if count > len(voters) // 2), None)

    def checksum_voters(self) -> Collection[int]:
        """The nodes whose checksums count.

        These are the current members (removed nodes may be gone), or all separate learners.
        """
        if self.config.collapsed:
            return self.applier.machine.members.latest
        return self.config.learners

    def on_comparison_due(self) -> None:
        """Ask the silent learners until a majority agrees. If checksums differ meanwhile, the state is in doubt."""
        reported = self.reported.get(self.undecided, {})
        if self.node not in reported:
            return
        checksums_differ = len(set(reported.values())) > 1
        if checksums_differ and not self.doubted:
            self._begin_to_doubt(reported)
        for learner in self.config.learners:
            if learner not in reported:
                self.send(learner, StateChecksum(self.undecided, reported[self.node], asks=True))
        self.set_timer("compare", self.config.election_timeout_ns)
        self._sum_stalled_state()

    def _begin_to_doubt(self, reported: Mapping[int, int]) -> None:
        self.doubted = self.undecided
        self.context.gate.withdraw_answers()
        self.trace("state_doubted", None, self.doubted, None, sorted(reported.items()))

    def _sum_stalled_state(self) -> None:
        """Learners in doubt do not lead, so no further decree may come. They then compare the state where it stopped."""
        applied = self.applier.applied
        is_stalled = self.applied_when_asked == applied
        self.applied_when_asked = applied
        is_new_state = applied > self.undecided
        if self.doubted and is_stalled and is_new_state and self.scans.summing is None:
            self.begin_checksum()

    def on_confirmed(self, slot: int) -> None:
        """A majority has confirmed the state after this slot."""
        self.confirmed = [*self.confirmed, slot][-SLOTS_KEPT:]
        if self.doubted and slot >= self.doubted:
            self.doubted = 0
            self.trace("state_trusted", None, slot)
        self.use_snapshot(slot)

    # -- repairing ----------------------------------------------------------------------------------------------------

    def on_damaged(self, slot: int, checksums: list[int]) -> None:
        """A majority has a different state after this slot: discard this one."""
        self.damaged = slot
        self.doubted = 0
        self.context.gate.withdraw_answers()
        self.trace("state_damaged", None, slot, None, checksums)
        self.set_timer("rebuild", self.config.heartbeat_ns)
        self.discard_state()

    def forget_own(self) -> None:
        self.scans.summing = None
        self.undecided = 0
        for reported in self.reported.values():
            reported.pop(self.node, None)

    def note_repair(self) -> None:
        if self.damaged and self.applier.applied >= self.damaged:
            self.damaged = 0
            self.trace("state_trusted", None, self.applier.applied)
