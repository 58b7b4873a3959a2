"""Journal: a separate learner logs the values since its last snapshot. See ``Config.learners_keep_journal``.

Otherwise a restart would have to fetch them all again, which on busy links takes far longer than the restart itself.
The acceptors have these values too, so no reply depends on the journal, and it may lag.

Rules
* Values are logged in batches, each with one sync. A few are cheaper to fetch again than to sync.
* A sync holds up the replies to clients, so the timing says when there is room for one.
"""

from paxos_impl.learning.chosen import ChosenValues
from paxos_impl.runtime.component import Component
from paxos_impl.runtime.context import Context
from paxos_impl.storage.log import ChosenRecord, CommitRecord

BATCH_BYTES = 1 << 13


class Journal(Component):
    def __init__(self, context: Context, chosen: ChosenValues) -> None:
        super().__init__(context)
        self.chosen = chosen
        self.slot = 0
        """The log or its checkpoint has every slot up to this."""
        self.applied_bytes = 0
        """The size of all values that had been applied at the last batch or checkpoint."""

    def continue_after(self, slot: int, applied_bytes: int) -> None:
        self.slot = slot
        self.applied_bytes = applied_bytes

    def write_if_due(self, applied_bytes: int) -> None:
        if applied_bytes - self.applied_bytes < BATCH_BYTES:
            return
        if self.context.log.syncing or not self.context.timing.has_spare_sync():
            return
        chosen = self.chosen
        for slot in range(self.slot + 1, chosen.learned + 1):
            if slot in chosen.decided:  # else a peer's snapshot covers it
                self.context.log.append(ChosenRecord(slot, chosen.decided[slot]))
        self.context.log.append(CommitRecord(chosen.learned))
        self.continue_after(chosen.learned, applied_bytes)
