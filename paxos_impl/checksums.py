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
"""A leader waits for a majority's checksums so many times as long as its own took."""
SLOTS_KEPT = 1024
"""Of so many decrees a learner remembers what it was told. One that stays further behind the others compares nothing."""


class Checksums(SnapshotTransfer):
    """The part of a learner that compares its state with those of the others."""

    def __init__(self, context: Context, machine: StateMachine, make_tally: Callable[[QuorumTest], Tally]) -> None:
        super().__init__(context, machine, make_tally)
        self.decree_slot = 0
        """The last checksum decree that was applied."""
        self.summed_at = 0
        """The slot that was applied when the last checksum was done."""
        self.sum_began_ns = 0
        self.stood_at = 0
        """The slot that was applied when the others were last asked for their checksums."""
        self.told: dict[int, dict[int, int]] = {}
        """Slot -> learner -> checksum of its state after that slot."""
        self.summing: StateSum | None = None
        self.undecided = 0
        """The last slot whose own checksum no majority has confirmed or refuted yet; 0: none."""
        self.confirmed: list[int] = []
        """The last slots after which the state was that of a majority."""
        self.unconfirmed: tuple[int, bytes, int | None] | None = None
        """A snapshot that does not count yet: (slot, content, digest)."""
        self.turns_waited = 0
        """Decrees at which a large snapshot was due, and it was the turn of another process."""
        self.extra_slot = 0
        """Slot of the last snapshot for which somebody could not wait."""
        self.damaged = 0
        """The slot after which the state was found to be damaged, until a good one goes as far."""
        self.doubted = 0
        """The slot after which others have another state and there is no majority; 0: there is no doubt."""
        self.on_timer("checksum", self.on_piece_of_sum_due)
        self.on_timer("compare", self.on_comparison_due)
        self.on_timer("slower_sums", lambda: None)
        self.on_timer("rebuild", self.on_rebuild_due)

    def is_sound(self) -> bool:
        """As far as is known here, the state is that of a majority."""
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
        """Others may wait for this checksum to end their doubt, so an earlier one is given up. A member without memory could
        not lead in their place, and so does not wait until it has heard both."""
        cannot_lead = self.context.forgot and self.node in self.judges()
        return len(set(self.told.get(slot, {}).values())) > (0 if cannot_lead else 1)

    def begin_checksum(self) -> None:
        """Of the state as it is now, between two slots. That of a large state is computed in pieces, and a decree that comes
        meanwhile is left out."""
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
        """Its own, or for a while those of slower learners. As ``last_checksum``, but by the clock: reads may take no slots."""
        return self.summing is not None or (self.undecided > 0 and "slower_sums" in self.context.timers)

    def last_checksum(self) -> int:
        """From here a leader counts the slots to the next decree. The checksum of a large state takes many slots, and learners
        that each left out other decrees would have nothing to compare. So it also waits a while for slower ones."""
        if self.summing is None and self.undecided:
            return max(self.decree_slot, self.summed_at + TIMES_SLOWER * (self.summed_at - self.undecided))
        return self.applied if self.summing is not None else max(self.decree_slot, self.summed_at)

    # -- comparing ----------------------------------------------------------------------------------------------------

    def note_checksum(self, learner: int, slot: int, checksum: int) -> None:
        """By slot and learner, for the last few slots."""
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
            self.make_up_for(message.slot)
        self.compare(message.slot)

    def make_up_for(self, slot: int) -> None:
        """Another learner waits for a checksum that was not computed here. That is possible while the state is at this slot.
        Who is in doubt may have no leader, and so learns from the question that the slot is chosen."""
        if slot == self.applied and self.summing is None and not self.damaged:
            self.begin_checksum()
        elif self.doubted and slot > max(self.known_commit, self.learned):
            self.known_commit = slot
            self.set_timer("catch_up", 0)

    def compare(self, slot: int) -> None:
        """Own checksum of a slot and those of the others. Only checksums of one slot say anything about each other."""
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
        """The checksum that a majority has: of all that are asked, not of those that have told theirs. None: there is none yet,
        and nobody guesses."""
        judges = self.judges()
        told_by_judges = Counter(checksum for learner, checksum in told.items() if learner in judges)
        return next((one for one, count in told_by_judges.items() if count > len(judges) // 2), None)

    def judges(self) -> Collection[int]:
        """Whose majority counts: that of the members. One that was removed may never come back. In the classic deployment it is
        that of the learners."""
        return self.machine.members.latest if self.config.collapsed else self.config.learners

    def on_comparison_due(self) -> None:
        """Ask those that have not told their checksum, until a majority has. If others differ meanwhile, be careful."""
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
        stands_still, self.stood_at = self.stood_at == self.applied, self.applied
        if self.doubted and stands_still and self.applied > self.undecided and self.summing is None:
            self.begin_checksum()

    def on_confirmed(self, slot: int) -> None:
        """The state after this slot was that of a majority."""
        self.confirmed = [*self.confirmed[1 - SLOTS_KEPT :], slot]
        if self.doubted and slot >= self.doubted:
            self.doubted = 0
            self.trace("state_trusted", None, slot)
        if self.unconfirmed is not None and self.unconfirmed[0] <= slot:
            snapshot, self.unconfirmed = self.unconfirmed, None
            if snapshot[0] == slot and slot >= self.snapshot_slot:  # the one for a rejoin may have overtaken it
                super().on_snapshot_taken(*snapshot)

    # -- snapshots ----------------------------------------------------------------------------------------------------

    def wants_snapshot(self, slot: int) -> bool:
        """Where a checksum is, so that the others can confirm it."""
        if not self.config.checksum_every:
            return self.is_snapshot_slot(slot)
        latest = self.snapshot_slot if self.unconfirmed is None else self.unconfirmed[0]
        due = 0 < self.config.snapshot_every <= slot - latest
        return due and self.may_be_confirmed(slot)

    def may_be_confirmed(self, slot: int) -> bool:
        """A checksum of the state after this slot is about to be computed."""
        return slot == self.decree_slot and self.summing is None and not (self.damaged or self.recovering)

    def is_worth_it(self, slot: int) -> bool:
        """Decrees are not evenly spaced, and may miss the slots of this process each time. So it waits one round at most."""
        outgrown = self.config.checksum_every and self.grown_bytes() >= len(self.snapshot_data)
        self.turns_waited = self.turns_waited + 1 if outgrown else 0
        return super().is_worth_it(slot) or self.turns_waited >= len(self.config.learners)

    def take_snapshot(self) -> None:
        self.turns_waited = 0
        super().take_snapshot()

    def is_log_too_long(self) -> bool:
        return (not self.config.checksum_every or self.may_be_confirmed(self.applied)) and super().is_log_too_long()

    def slots_apart(self) -> int:
        return max(super().slots_apart(), self.config.checksum_every + 1)

    def take_extra_snapshot(self) -> None:
        """A node that lost its memory cannot wait for a decree. Its state has just come from others."""
        if self.image is None:
            self.extra_slot = self.applied
        super().take_extra_snapshot()

    def on_snapshot_taken(self, slot: int, data: bytes, digest: int | None) -> None:
        if self.counts_at_once(slot):
            super().on_snapshot_taken(slot, data, digest)
        else:
            self.unconfirmed = (slot, data, digest)

    def counts_at_once(self, slot: int) -> bool:
        """If there are no checksums; or if it is confirmed already, since a large one takes longer than its checksum."""
        return not self.config.checksum_every or slot in (*self.confirmed, self.extra_slot)

    def may_send_snapshots(self) -> bool:
        """Not while the own state is damaged."""
        return not self.damaged

    def begin_transfer(self, target: int) -> None:
        if self.may_send_snapshots():
            super().begin_transfer(target)

    # -- repairing ----------------------------------------------------------------------------------------------------

    def on_damaged(self, slot: int, checksums: list[int]) -> None:
        """A majority has another state after this slot: throw the own one away."""
        self.damaged, self.doubted = slot, 0
        self.context.gate.withdraw_answers()
        self.trace("state_damaged", None, slot, None, checksums)
        self.set_timer("rebuild", self.config.heartbeat_ns)
        self.discard_state()

    def discard_state(self) -> None:
        """Know nothing, like a learner with an empty disk. Chosen values that are not cut stay: they are no part of the
        state."""
        self.forget_checksums()
        self.machine.clear()
        self.image = None
        self.served = {}
        self.pages_of, self.pages = (-1, 0), {}
        self.known_commit = max(self.known_commit, self.learned)
        self.applied = self.learned = self.floor = self.outcomes = 0

    def forget_checksums(self) -> None:
        """Those of a state that was replaced say nothing about the new one."""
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
        """Begin anew with the chosen values that are known here. What is missing comes as for any learner that is behind."""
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
        """While the state is learned anew, nothing of the log is cut: it is needed for that."""
        if self.damaged:
            self.durable_slot = max(self.durable_slot, slot)
        else:
            super().on_checkpoint_durable(slot)
