"""Snapshot schedule: at which slots a learner takes a snapshot.

Rules (Paxos Made Live, section 5.5)
* A small state is saved every ``snapshot_every`` slots, at the same slots in every process.
* A **large state** is saved only when the log has outgrown the last snapshot, and at different slots in each process:
  otherwise all would be slow at the same time.
* With checksums, snapshots are taken only at checksum slots, so that the peers can confirm them.
"""

from paxos_impl.extensions.checksums import Checksums
from paxos_impl.learning.applier import Applier
from paxos_impl.learning.chosen import ChosenValues
from paxos_impl.learning.snapshots import Snapshots
from paxos_impl.messages import value_bytes
from paxos_impl.runtime.component import Component
from paxos_impl.runtime.context import Context

LONGEST_LOG_BYTES = 16 << 20
"""Take a snapshot when the log exceeds this plus three times the last snapshot, because a restart reads all of it."""


class SnapshotSchedule(Component):
    def __init__(
        self, context: Context, chosen: ChosenValues, applier: Applier, checksums: Checksums, snapshots: Snapshots
    ) -> None:
        super().__init__(context)
        self.chosen = chosen
        self.applier = applier
        self.checksums = checksums
        self.snapshots = snapshots
        self.turns_waited = 0
        """How many checksum decrees in a row this process has let pass.

        It is waiting for its turn to take a large snapshot.
        """

    def take_snapshot_if_due(self, slot: int) -> None:
        """Called after each applied slot. A snapshot is due at its regular slots, or when the log is too long."""
        snapshots = self.snapshots
        if not self.config.collapsed:
            snapshots.applied_bytes += value_bytes(self.chosen.decided[slot])
        due = self.wants_snapshot(slot)
        if due or snapshots.logged_bytes() >= LONGEST_LOG_BYTES:
            self._consider_snapshot(slot, due)

    def _consider_snapshot(self, slot: int, due: bool) -> None:
        snapshots = self.snapshots
        if self.chosen.recovering and snapshots.is_large():
            return  # a checkpoint taken now would have to include the rest of the log being replayed
        if due and snapshots.is_large():
            if self.config.checksum_every and self.is_outgrown():
                self.turns_waited += 1
            else:
                self.turns_waited = 0
            due = self.is_large_snapshot_due(slot)
        if not due and snapshots.logged_bytes() >= LONGEST_LOG_BYTES:
            due = self.is_log_too_long()
        if due and not snapshots.is_encoding():
            self.turns_waited = 0
            snapshots.take_snapshot()

    def take_extra_snapshot(self) -> None:
        """A node that rejoins after losing its disk cannot wait for a regular slot, or for a checksum decree."""
        if self.snapshots.is_encoding():
            return
        self.snapshots.extra_slot = self.applier.applied
        if not self.snapshots.checkpoint_wanted and not self.context.log.checkpointing:
            self.turns_waited = 0
            self.snapshots.take_snapshot()

    def wants_snapshot(self, slot: int) -> bool:
        """Snapshots are taken at the same slots in every process, so that their checksums can be compared."""
        if not self.config.checksum_every:
            return self.is_snapshot_slot(slot)
        due = 0 < self.config.snapshot_every <= slot - self.snapshots.last_taken()
        return due and self.checksums.may_be_confirmed(slot)

    def is_snapshot_slot(self, slot: int) -> bool:
        return self.config.snapshot_every > 0 and slot % self.config.snapshot_every == 0

    def is_outgrown(self) -> bool:
        return self.snapshots.grown_bytes() >= len(self.snapshots.data)

    def is_large_snapshot_due(self, slot: int) -> bool:
        """Save a large state when the log has outgrown the last snapshot.

        The processes take turns by slot. Checksum decrees are unevenly spaced and may always miss this process's turn,
        so it waits for at most one round.
        """
        learners = self.config.learners
        turn = slot // self.slots_apart()
        has_turn = turn % len(learners) == learners.index(self.node)
        return (has_turn and self.is_outgrown()) or self.turns_waited >= len(learners)

    def slots_apart(self) -> int:
        """The approximate distance between two snapshot slots."""
        return max(self.config.snapshot_every, self.config.checksum_every + 1)

    def is_log_too_long(self) -> bool:
        """Large values can fill the log between two snapshot slots. The limit differs between processes."""
        config = self.config
        if not config.snapshot_every:
            return False
        if config.checksum_every and not self.checksums.may_be_confirmed(self.applier.applied):
            return False
        factor = 1 + config.learners.index(self.node) / len(config.learners)
        return self.snapshots.grown_bytes() >= factor * (LONGEST_LOG_BYTES + 3 * len(self.snapshots.data))
