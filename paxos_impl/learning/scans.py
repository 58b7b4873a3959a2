"""Scans: the two slow passes over the whole state, which encode a large snapshot and compute a checksum.

Both run in pieces between other events, on entries that are frozen at one slot. The store keeps later writes separate
until the last scan has ended.
"""

from paxos_impl.learning.applier import Applier
from paxos_impl.runtime.component import Component
from paxos_impl.runtime.context import Context
from paxos_impl.state.image import ImageInPieces
from paxos_impl.state.state_sum import StateSum

PIECES_PAUSE_NS = 4_000_000
"""The pause between two pieces, which leaves the agent most of its time for other work."""


class Scans(Component):
    def __init__(self, context: Context, applier: Applier) -> None:
        super().__init__(context)
        self.applier = applier
        self.image: ImageInPieces | None = None
        """The snapshot that is being encoded."""
        self.summing: StateSum | None = None
        """The checksum that is being computed."""

    def begin_image(self, max_bytes: int) -> None:
        self.image = ImageInPieces(self.applier.machine, self.applier.applied, self.applier.outcomes, max_bytes)

    def begin_sum(self) -> None:
        applier = self.applier
        frozen = self.image.entries if self.image is not None and self.image.slot == applier.applied else None
        self.summing = StateSum(applier.machine, applier.applied, applier.outcomes, frozen)

    def thaw_if_done(self) -> None:
        if not self.reads_frozen_entries():
            self.applier.machine.store.thaw()

    def reads_frozen_entries(self) -> bool:
        """Whether the entries of an earlier slot are still being read, so that later writes must be kept separate."""
        return self.summing is not None or self.image is not None
