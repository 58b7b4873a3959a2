"""LibraryReplica: connects the library's learner and proposer.

Rules
* A node without a faithful snapshot **rejoins** with its log instead.
* A node that rejoins with other code than the members votes only once it has shown **the same state** as one of them.
"""

from typing import Any

from paxos_impl.acceptor import Acceptor
from paxos_impl.extensions.members import Membership
from paxos_impl.extensions.reads import WaitingRead
from paxos_impl.learner import Learner
from paxos_impl.library.calls import CallReads
from paxos_impl.library.safety.learners import LibraryLearner
from paxos_impl.library.safety.versions import UpgradingProposer
from paxos_impl.messages import StateChecksum
from paxos_impl.proposer import Proposer
from paxos_impl.replica import Replica
from paxos_impl.runtime.context import Context
from paxos_impl.storage.log import CommitRecord


class LibraryReplica(Replica):
    learner: LibraryLearner
    proposer: UpgradingProposer

    def __init__(self, context: Context, acceptor: Acceptor, proposer: Proposer, learner: Learner) -> None:
        super().__init__(context, acceptor, proposer, learner)
        self.proposer.replicated = self.learner.machine
        self._commit_offset: int | None = None
        """Where the log records that the slots before this node's readmission are chosen."""
        self._noted_members: Membership | None = None
        self.handlers[StateChecksum] = self.on_state_checksum

    def note_members(self) -> None:
        """It is called after every batch. A membership is never changed in place, so its identity is enough."""
        latest = self.learner.machine.members.latest
        if latest is not self._noted_members:
            self._noted_members = latest
            super().note_members()

    def on_state_checksum(self, source: int, message: StateChecksum) -> None:
        if message.slot > 0:
            self.learner.on_state_checksum(source, message)
        else:
            self.proposer.on_notice(source, message)

    def rejoin(self) -> None:
        marker = self.context.marker
        slot = self.members().first_slot_of(self.node, marker.since) if marker else None
        if slot is not None and self.learner.is_confirmed(slot - self.config.window):  # the slot of the decree
            super().rejoin()

    def knows_all_before(self, slot: int) -> bool:
        if super().knows_all_before(slot):
            return True
        self.learner.finish_slot()  # the caller is about to take a snapshot
        log = self.context.log
        if self._commit_offset is None and self.learner.snapshot_fault() and self.chosen_in_log() >= slot - 1:
            log.append(CommitRecord(self.chosen_in_log()))
            self._commit_offset = log.end
        return self._commit_offset is not None and log.durable >= self._commit_offset


class WatchedReads(CallReads):
    def answer_read(self, read: WaitingRead) -> None:
        super().answer_read(read)
        replica: Any = self.local
        replica.learner.note_read(read.command.key)
