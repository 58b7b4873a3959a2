"""Checksums: replicas compare their states after the same slot, to detect corrupted memory.

Rules (Paxos Made Live, section 6.2)
* The leader periodically proposes a **checksum decree** (``own_decrees.py``). Every learner computes the checksum of its
  state after *exactly that slot* (``state_sum.py``) and sends it to all others.
* A learner whose checksum differs from that of a **majority of the members** has a damaged state. It discards the state, and
  rebuilds it from its peers and from the uncompacted part of its log.
* If two checksums differ and neither has a majority yet, both learners are *in doubt*. They **wait for the others**.
* If all learners are in doubt, each at a different slot, no leader proposes another decree. So a learner in doubt whose
  **state has stopped advancing** computes a checksum of that state, and asks the others to do the same.
* A learner that is damaged or in doubt answers no clients and does not lead; a damaged one also sends no snapshots. It keeps
  voting, because promises and votes are not part of the state.
* Snapshots are taken at checksum slots, and are written or sent **only after a majority has confirmed the checksum**. Damage
  therefore never survives a restart. The exception is the snapshot with which a node rejoins after losing its disk. Damage
  in that one is detected at the next decree, unless a majority has fetched it by then.
* Logs therefore cannot be compacted without such a majority. A classic cluster needs three learners to tolerate a long
  outage of one.

With ``checksum_every`` 0, nothing is compared and snapshots are used immediately.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Mapping

from paxos_impl.agent import Context
from paxos_impl.decrees import CHECKSUM
from paxos_impl.image import PIECE_BYTES
from paxos_impl.messages import StateChecksum
from paxos_impl.sessions import StateMachine
from paxos_impl.snapshot_transfer import SnapshotTransfer
from paxos_impl.snapshots import PIECES_PAUSE_NS
from paxos_impl.state_sum import StateSum
from paxos_impl.tally import QuorumTest, Tally

TIMES_SLOWER = 3
"""A leader waits for a majority's checksums this many times as long as its own checksum took."""
SLOTS_KEPT = 1024
"""Checksums are kept for this many decrees. A learner that lags further compares nothing."""


class Checksums(SnapshotTransfer):
    def __init__(self, context: Context, machine: StateMachine, make_tally: Callable[[QuorumTest], Tally]) -> None:
        super().__init__(context, machine, make_tally)
        self.decree_slot = 0
        self.summed_at = 0
        """The applied slot when the last checksum was finished."""
        self.sum_began_ns = 0
        self.applied_when_asked = 0
        """The applied slot when the peers were last asked for their checksums."""
        self.told: dict[int, dict[int, int]] = {}
        """Slot -> learner -> checksum of its state after that slot."""
        self.summing: StateSum | None = None
        self.undecided = 0
        """The last slot whose own checksum no majority has confirmed or refuted yet; 0: none."""
        self.confirmed: list[int] = []
        """The latest slots whose checksum a majority confirmed."""
        self.unconfirmed: tuple[int, bytes, int | None] | None = None
        """(slot, content, digest) of a snapshot that waits for its checksum to be confirmed."""
        self.turns_waited = 0
        """How many decrees have passed at which a large snapshot was due but it was another process's turn."""
        self.extra_slot = 0
        """The slot of the last snapshot that was taken outside the regular slots."""
        self.damaged = 0
        """The slot at which damage was detected; 0 once the state is rebuilt that far."""
        self.doubted = 0
        """The slot at which checksums differ without a majority; 0 if there is none."""
        self.on_timer("checksum", self.on_piece_of_sum_due)
        self.on_timer("compare", self.on_comparison_due)
        self.on_timer("slower_sums", lambda: None)
        self.on_timer("rebuild", self.on_rebuild_due)

    def is_sound(self) -> bool:
        """The state is neither damaged nor in doubt."""
        return not self.damaged and not self.doubted

    def answers_clients(self) -> bool:
        return self.local.answers_clients() and self.is_sound()

    def may_read_locally(self, at_least: int) -> bool:
        return self.is_sound() and super().may_read_locally(at_least)

    # -- computing ----------------------------------------------------------------------------------------------------

    def on_applied(self, slot: int) -> None:
        asked = self.config.checksum_every and any(command.f == CHECKSUM for command in self.decided[slot])
        if asked:
            self.decree_slot = slot
        self.take_snapshot_if_due(slot)
        if asked and (self.summing is None or self.is_needed_for(slot)) and not self.recovering:
            self.begin_checksum()
        if self.damaged:
            self.note_repair()

    def is_needed_for(self, slot: int) -> bool:
        """Whether to abandon the running checksum for this one, because peers in doubt may be waiting for it. A member that
        has lost its memory could not lead in their place, so it does not wait for two differing checksums."""
        cannot_lead = self.context.forgot and self.node in self.checksum_voters()
        return len(set(self.told.get(slot, {}).values())) > (0 if cannot_lead else 1)

    def begin_checksum(self) -> None:
        """Checksum the state between two slots. Decrees are skipped while a large one is processed in pieces."""
        frozen = self.image.entries if self.image is not None and self.image.slot == self.applied else None
        self.summing = StateSum(self.machine, self.applied, self.outcomes, frozen)
        self.sum_began_ns = self.context.now_ns
        self.on_piece_of_sum_due()

    def on_piece_of_sum_due(self) -> None:
        summing = self.summing
        if summing is None:
            return  # the state was replaced
        if not summing.go_on():
            self.set_timer("checksum", PIECES_PAUSE_NS * max(1, summing.piece_bytes // PIECE_BYTES))
            return
        self.summing, self.summed_at = None, self.applied
        if self.context.now_ns > self.sum_began_ns:
            self.set_timer("slower_sums", TIMES_SLOWER * (self.context.now_ns - self.sum_began_ns))
        if not self.reads_frozen_entries():
            self.machine.store.thaw()
        self.trace("checksum", None, summing.slot, None, summing.total)
        self.undecided = summing.slot
        self.note_checksum(self.node, summing.slot, summing.total)
        for learner in self.config.learners:
            if learner != self.node:
                self.send(learner, StateChecksum(summing.slot, summing.total))
        self.set_timer("compare", self.config.retransmit_ns)
        self.compare(summing.slot)

    def reads_frozen_entries(self) -> bool:
        return self.summing is not None or super().reads_frozen_entries()

    def awaits_checksums(self) -> bool:
        """Whether this or a slower learner may be computing a checksum. It uses time, since reads may take no slots."""
        return self.summing is not None or (self.undecided > 0 and "slower_sums" in self.context.timers)

    def last_checksum(self) -> int:
        """The slot from which a leader counts to the next decree. It allows for slower learners: if each skipped different
        decrees, they would have nothing to compare."""
        if self.summing is None and self.undecided:
            return max(self.decree_slot, self.summed_at + TIMES_SLOWER * (self.summed_at - self.undecided))
        return self.applied if self.summing is not None else max(self.decree_slot, self.summed_at)

    # -- comparing ----------------------------------------------------------------------------------------------------

    def note_checksum(self, learner: int, slot: int, checksum: int) -> None:
        """Store a checksum by slot and learner, for the last ``SLOTS_KEPT`` slots."""
        self.told.setdefault(slot, {})[learner] = checksum
        while len(self.told) > SLOTS_KEPT:
            del self.told[min(self.told)]

    def on_state_checksum(self, source: int, message: StateChecksum) -> None:
        if source not in self.config.learners or not self.config.checksum_every:
            return
        self.note_checksum(source, message.slot, message.checksum)
        told = self.told.get(message.slot, {})
        if message.asks and self.node in told:
            self.send(source, StateChecksum(message.slot, told[self.node]))
        elif message.asks:
            self.compute_skipped_checksum(message.slot)
        self.compare(message.slot)

    def compute_skipped_checksum(self, slot: int) -> None:
        """A peer asks for a checksum that was skipped here: compute it if the state is still at that slot. A learner in
        doubt may have no leader, so it also learns from the request that the slot is chosen."""
        if slot == self.applied and self.summing is None and not self.damaged:
            self.begin_checksum()
        elif self.doubted and slot > max(self.known_commit, self.learned):
            self.known_commit = slot
            self.set_timer("catch_up", 0)

    def compare(self, slot: int) -> None:
        """Compare this learner's checksum with the others' for the same slot."""
        told = self.told.get(slot, {})
        if self.node not in told or slot <= (self.confirmed[-1] if self.confirmed else 0):
            return
        agreed = self.agreed_by_majority(told)
        if agreed is None:
            return
        if slot == self.undecided:
            self.undecided = 0
        if agreed == told[self.node]:
            self.on_confirmed(slot)
        else:
            self.on_damaged(slot, [told[self.node], agreed])

    def agreed_by_majority(self, told: Mapping[int, int]) -> int | None:
        """The checksum of a majority of all learners, not just of those that have answered; None if there is none yet."""
        voters = self.checksum_voters()
        counts = Counter(checksum for learner, checksum in told.items() if learner in voters)
        return next((one for one, count in counts.items() if count > len(voters) // 2), None)

    def checksum_voters(self) -> Collection[int]:
        """Whose majority counts: the current members, since a removed node may never return, or all classic learners."""
        return self.machine.members.latest if self.config.collapsed else self.config.learners

    def on_comparison_due(self) -> None:
        """Ask the silent learners until a majority agrees. If checksums differ meanwhile, the state is in doubt."""
        told = self.told.get(self.undecided, {})
        if self.node not in told:
            return
        if len(set(told.values())) > 1 and not self.doubted:
            self.doubted = self.undecided
            self.context.gate.withdraw_answers()
            self.trace("state_doubted", None, self.doubted, None, sorted(told.items()))
        for learner in self.config.learners:
            if learner not in told:
                self.send(learner, StateChecksum(self.undecided, told[self.node], asks=True))
        self.set_timer("compare", self.config.election_timeout_ns)
        stands_still, self.applied_when_asked = self.applied_when_asked == self.applied, self.applied
        if self.doubted and stands_still and self.applied > self.undecided and self.summing is None:
            self.begin_checksum()

    def on_confirmed(self, slot: int) -> None:
        """A majority has confirmed the state after this slot."""
        self.confirmed = [*self.confirmed[1 - SLOTS_KEPT :], slot]
        if self.doubted and slot >= self.doubted:
            self.doubted = 0
            self.trace("state_trusted", None, slot)
        if self.unconfirmed is not None and self.unconfirmed[0] <= slot:
            snapshot, self.unconfirmed = self.unconfirmed, None
            if snapshot[0] == slot and slot >= self.snapshot_slot:  # the snapshot for a rejoin may be newer
                super().on_snapshot_taken(*snapshot)

    # -- snapshots ----------------------------------------------------------------------------------------------------

    def wants_snapshot(self, slot: int) -> bool:
        """Snapshots are taken at checksum slots, so that the peers can confirm them."""
        if not self.config.checksum_every:
            return self.is_snapshot_slot(slot)
        latest = self.snapshot_slot if self.unconfirmed is None else self.unconfirmed[0]
        due = 0 < self.config.snapshot_every <= slot - latest
        return due and self.may_be_confirmed(slot)

    def may_be_confirmed(self, slot: int) -> bool:
        """A checksum of the state after this slot is about to be computed."""
        return slot == self.decree_slot and self.summing is None and not (self.damaged or self.recovering)

    def is_large_snapshot_due(self, slot: int) -> bool:
        """Decrees are unevenly spaced and may always miss this process's turn, so it waits at most one round."""
        outgrown = self.config.checksum_every and self.grown_bytes() >= len(self.snapshot_data)
        self.turns_waited = self.turns_waited + 1 if outgrown else 0
        return super().is_large_snapshot_due(slot) or self.turns_waited >= len(self.config.learners)

    def take_snapshot(self) -> None:
        self.turns_waited = 0
        super().take_snapshot()

    def is_log_too_long(self) -> bool:
        return (not self.config.checksum_every or self.may_be_confirmed(self.applied)) and super().is_log_too_long()

    def slots_apart(self) -> int:
        return max(super().slots_apart(), self.config.checksum_every + 1)

    def take_extra_snapshot(self) -> None:
        """A node that lost its memory cannot wait for a decree. Its state has just been fetched from peers."""
        if self.image is None:
            self.extra_slot = self.applied
        super().take_extra_snapshot()

    def on_snapshot_taken(self, slot: int, data: bytes, digest: int | None) -> None:
        if self.counts_at_once(slot):
            super().on_snapshot_taken(slot, data, digest)
        else:
            self.unconfirmed = (slot, data, digest)

    def counts_at_once(self, slot: int) -> bool:
        """A snapshot is usable at once without checksums, or if its checksum was confirmed while it was encoded."""
        return not self.config.checksum_every or slot in (*self.confirmed, self.extra_slot)

    def may_send_snapshots(self) -> bool:
        """A damaged state is never sent."""
        return not self.damaged

    def begin_transfer(self, target: int) -> None:
        if self.may_send_snapshots():
            super().begin_transfer(target)

    # -- repairing ----------------------------------------------------------------------------------------------------

    def on_damaged(self, slot: int, checksums: list[int]) -> None:
        """A majority has a different state after this slot: discard this one."""
        self.damaged, self.doubted = slot, 0
        self.context.gate.withdraw_answers()
        self.trace("state_damaged", None, slot, None, checksums)
        self.set_timer("rebuild", self.config.heartbeat_ns)
        self.discard_state()

    def discard_state(self) -> None:
        """Reset to an empty state. Uncompacted chosen values are kept, because they are not part of the state."""
        self.forget_checksums()
        self.machine.clear()
        self.image = None
        self.served = {}
        self.pages_of, self.pages = (-1, 0), {}
        self.known_commit = max(self.known_commit, self.learned)
        self.applied = self.learned = self.floor = self.outcomes = 0

    def forget_checksums(self) -> None:
        """The checksums of a replaced state say nothing about the new one."""
        self.summing = self.unconfirmed = None
        self.undecided = 0
        for told in self.told.values():
            told.pop(self.node, None)

    def restore(self, data: bytes) -> None:
        super().restore(data)
        self.forget_checksums()
        self.note_repair()

    def may_apply(self, slot: int) -> bool:
        return slot in self.decided and not (self.damaged and "rebuild" in self.context.timers)

    def on_rebuild_due(self) -> None:
        """Reapply the chosen values known here, and fetch the rest like any lagging learner."""
        while self.learned + 1 in self.decided:
            self.learned += 1
        self.apply_ready()
        if self.learned < self.known_commit:
            self.set_timer("catch_up", 0)

    def note_repair(self) -> None:
        if self.damaged and self.applied >= self.damaged:
            self.damaged = 0
            self.trace("state_trusted", None, self.applied)

    def on_checkpoint_durable(self, slot: int) -> None:
        """The log is not compacted while the state is being rebuilt from it."""
        if self.damaged:
            self.durable_slot = max(self.durable_slot, slot)
        else:
            super().on_checkpoint_durable(slot)
