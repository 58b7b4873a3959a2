"""Snapshots: taken between two slots, installed in place of older state; the log that they cover is compacted.

Rules
* **Snapshot** = state, sessions and the slot that they cover, taken between two slots. Installing one replaces
  everything; an older one is never installed over newer state.
* The log is compacted only when the snapshot is durable.
* A **large state** is encoded and written in pieces between other events (``image.py``), only when the log since the last
  snapshot has outgrown it, and at different slots in each process: otherwise all would be slow at the same time.

Source: Paxos Made Live, section 5.5.
"""

from __future__ import annotations

from collections.abc import Callable

from paxos_impl.agent import Context
from paxos_impl.applier import Applier
from paxos_impl.image import ImageInPieces
from paxos_impl.log import Checkpoint
from paxos_impl.messages import NO_BALLOT, value_bytes
from paxos_impl.sessions import StateMachine
from paxos_impl.tally import QuorumTest, Tally

LARGE_BYTES = 1 << 18
"""A state that may exceed this is written in pieces. Smaller ones take a few milliseconds, and are written at the same
slots in every process, so that their checksums can be compared."""
LONGEST_LOG_BYTES = 16 << 20
"""Take a snapshot when the log exceeds this plus three times the last snapshot, because a restart reads all of it."""
PIECES_PAUSE_NS = 4_000_000
"""The pause between two pieces, which leaves the agent most of its time for other work."""


class Snapshots(Applier):
    __slots__ = (
        "applied_bytes", "checkpoint_wanted", "durable_slot", "floor", "image", "installed_over", "installed_slot",
        "learned", "logged_before", "recovering", "snapshot_data", "snapshot_slot", "taken_bytes", "tally",
    )  # fmt: skip

    def __init__(self, context: Context, machine: StateMachine, make_tally: Callable[[QuorumTest], Tally]) -> None:
        super().__init__(context, machine)
        self.tally = make_tally(self.is_quorum)
        self.floor = 0
        """Slots up to this are compacted: a snapshot covers them."""
        self.learned = 0
        """Every slot up to this is known to be chosen, with its value, or is covered by a snapshot."""
        self.snapshot_slot = 0
        self.snapshot_data = b""
        """The latest snapshot, durable or not, for peers that need compacted slots."""
        self.durable_slot = 0
        """Slots up to this are covered by a checkpoint that survives a power cut."""
        self.installed_slot = 0
        """The slot of the last snapshot from a peer. ``installed_over`` is what was learned before it."""
        self.installed_over = 0
        self.checkpoint_wanted = False
        self.image: ImageInPieces | None = None
        """The snapshot of a large state that is being encoded."""
        self.logged_before = 0
        """``logged_bytes`` when the last snapshot was taken."""
        self.taken_bytes = 0
        """The size of the last large snapshot, even if it is not confirmed yet."""
        self.recovering = False
        self.applied_bytes = 0
        """The total size of applied values, in the classic deployment."""
        self.on_timer("snapshot", self.on_piece_due)

    def on_applied(self, slot: int) -> None:
        self.take_snapshot_if_due(slot)

    def take_snapshot_if_due(self, slot: int) -> None:
        if not self.config.collapsed:
            self.applied_bytes += value_bytes(self.decided[slot])
        if self.recovering and self.is_large():
            return  # its checkpoint would hold the rest of the log that is being read
        due = self.wants_snapshot(slot) and (not self.is_large() or self.is_large_snapshot_due(slot))
        if self.image is None and (due or (self.logged_bytes() >= LONGEST_LOG_BYTES and self.is_log_too_long())):
            self.take_snapshot()

    def logged_bytes(self) -> int:
        """The bytes chosen so far. A classic learner has no log, so it counts what it applied."""
        return self.context.log.end if self.config.collapsed else self.applied_bytes

    def grown_bytes(self) -> int:
        return self.logged_bytes() - self.logged_before

    def most_state_bytes(self) -> int:
        """An upper bound: the state has grown by no more than the log since the last snapshot."""
        return max(len(self.snapshot_data), self.taken_bytes) + self.grown_bytes()

    def is_large(self) -> bool:
        """Whether the state may be too large to encode in one step."""
        return self.most_state_bytes() > LARGE_BYTES

    def is_large_snapshot_due(self, slot: int) -> bool:
        """Snapshot a large state when the log has outgrown the last snapshot. The processes take turns by slot."""
        grown = self.grown_bytes()
        turn = slot // self.slots_apart() % len(self.config.learners)
        return grown >= len(self.snapshot_data) and turn == self.config.learners.index(self.node)

    def is_log_too_long(self) -> bool:
        """Large values can fill the log between two snapshot slots. The limit differs between processes."""
        if not self.config.snapshot_every:
            return False
        place = 1 + self.config.learners.index(self.node) / len(self.config.learners)
        return self.grown_bytes() >= place * (LONGEST_LOG_BYTES + 3 * len(self.snapshot_data))

    def slots_apart(self) -> int:
        """The approximate distance between two snapshot slots."""
        return self.config.snapshot_every

    def wants_snapshot(self, slot: int) -> bool:
        """Snapshots are taken at the same slots in every process, so that their checksums can be compared."""
        return self.is_snapshot_slot(slot)

    def is_snapshot_slot(self, slot: int) -> bool:
        return self.config.snapshot_every > 0 and slot % self.config.snapshot_every == 0

    def take_extra_snapshot(self) -> None:
        """Take a snapshot outside the regular slots, unless one is already in progress."""
        if self.image is None and not self.checkpoint_wanted and not self.context.log.checkpointing:
            self.take_snapshot()

    def take_snapshot(self) -> None:
        """Taken between two slots. The log is compacted only when the checkpoint is durable."""
        if self.is_large():
            self.taken_bytes = self.most_state_bytes()
            self.logged_before = self.logged_bytes()
            self.image = ImageInPieces(self.machine, self.applied, self.outcomes, self.taken_bytes)
            self.set_timer("snapshot", 0)
            return
        self.logged_before = self.logged_bytes()
        self.on_snapshot_taken(self.applied, self.snapshot_content(), self.state_digest())

    def on_snapshot_taken(self, slot: int, data: bytes, digest: int | None) -> None:
        """The snapshot is complete, and may be written to disk and sent to peers."""
        self.snapshot_slot, self.snapshot_data = slot, data
        self.trace("snapshot", None, slot, None, digest)
        self.checkpoint_wanted = True

    def on_piece_due(self) -> None:
        """Encode the next piece of a large snapshot."""
        image = self.image
        if image is None or image.slot <= self.snapshot_slot:
            self.image = None  # a newer one came from a peer
        elif image.go_on():
            self.image, self.taken_bytes = None, len(image.content)
            self.on_snapshot_taken(image.slot, image.content, None)
        else:
            self.set_timer("snapshot", PIECES_PAUSE_NS)
        if not self.reads_frozen_entries():
            self.machine.store.thaw()

    def reads_frozen_entries(self) -> bool:
        """Whether the entries of an earlier slot are still being read, so that later writes must be kept separate."""
        return self.image is not None

    def snapshot_content(self) -> bytes:
        """State and sessions after exactly the slots <= ``applied``."""
        return self.machine.image(self.applied, self.outcomes)

    def may_install(self, slot: int) -> bool:
        """Only a snapshot that covers more than what is learned. An older one would undo applied slots."""
        return slot > self.learned

    def install(self, data: bytes) -> None:
        """Replace the state by that of the snapshot. Values that it covers are no longer needed."""
        self.installed_over = self.chosen_in_log()
        self.restore(data)
        self.installed_slot = self.snapshot_slot
        self.snapshot_data = data
        self.logged_before = self.logged_bytes()
        self.trace("installed", None, self.applied, None, self.digest_of_small())
        self.cut(self.applied)
        self.checkpoint_wanted = (
            self.applied > self.durable_slot
        )  # after a discarded state, the checkpoint on disk may be newer
        self.apply_ready()

    def digest_of_small(self) -> int | None:
        """The state's checksum; None for a large state, where it is slow and no peer has one of the same slot."""
        return None if len(self.snapshot_data) > LARGE_BYTES else self.state_digest()

    def restore(self, data: bytes) -> None:
        """Take over state, checksum and slot of the snapshot."""
        image = self.machine.restore(data)
        self.applied = self.snapshot_slot = image.slot
        self.outcomes = image.outcomes
        self.learned = image.slot
        while self.learned + 1 in self.decided:
            self.learned += 1

    def cut(self, floor: int) -> None:
        """Delete chosen values of slots up to ``floor``: a snapshot covers them."""
        if floor <= self.floor:
            return
        self.floor = floor
        self.context.discard(self.decided, floor)
        self.tally.forget(floor)
        self.trace("cut", None, floor)

    def cut_slot(self) -> int:
        """Values a little below the snapshot are kept, for peers that are a little behind."""
        return max(0, self.snapshot_slot - self.config.keep_slots)

    def flush(self) -> None:
        if self.checkpoint_wanted and not self.context.log.checkpointing:
            self.checkpoint_wanted = False
            self.write_checkpoint()

    def write_checkpoint(self) -> None:
        """A classic learner logs only checkpoints. After a restart it asks the others for what came later."""
        self.context.log.start_checkpoint(
            Checkpoint(
                self.snapshot_slot, self.snapshot_data, NO_BALLOT, 0, self.snapshot_slot, (), (), self.snapshot_slot, 0
            )
        )

    def on_checkpoint_durable(self, slot: int) -> None:
        """The log is cut only after the snapshot is durable (Paxos Made Live, section 5.5)."""
        self.durable_slot = max(self.durable_slot, slot)
        self.cut(min(self.cut_slot(), self.durable_slot))

    def chosen_in_log(self) -> int:
        """Every slot up to this is chosen, and the log of this process has its value. After a snapshot was installed
        the log lacks the slots it covers, until its checkpoint is durable."""
        return self.learned if self.durable_slot >= self.installed_slot else self.installed_over
