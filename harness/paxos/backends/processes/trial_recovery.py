"""Trial recoveries: they test whether what an agent is telling its peers would survive a power cut now.

Most missing syncs do harm only if the power fails within a few milliseconds. So when the agent sends a message that
relies on its disk, its log is sometimes recovered from a copy of what the sync ledger lists as durable. That happens
for the first message of each type after a start, after a change of a file name, and after a few seconds.
They take at most 0.5 % of an agent's time.
"""

import time
from collections.abc import Iterator

from harness.paxos.backends.processes.ledger import Listing, SyncLedger, data_end_of
from harness.paxos.backends.simulated.disk import SimulatedDisk
from nemesis.plan import MILLISECOND, SECOND
from paxos_impl.messages import NO_BALLOT, Accepted, AnyMessage, HeartbeatReply, Prepare, Promise
from paxos_impl.storage.log import AnyRecord, Checkpoint, Log, PromiseRecord, RoundRecord, StorageFault, VoteRecord
from paxos_impl.storage.marker import is_marker

RELYING_ON_DISK = frozenset({Prepare, Promise, Accepted, HeartbeatReply})
INTERVAL_NS = 5 * SECOND
DISK_BYTES_MAX = 2 << 20
"""Larger disks are not tried, because reading them would delay the agent."""
FREE_NS = 100 * MILLISECOND
TIME_SHARE = 0.005
"""Trials may take ``FREE_NS``, and this share of the agent's time."""


class _Recovered:
    """What an agent would know after recovering this log."""

    def __init__(self, checkpoint: Checkpoint, records: list[AnyRecord]) -> None:
        self.snapshot_slot = checkpoint.slot
        self.floor = max(checkpoint.floor, checkpoint.slot)
        self.round = checkpoint.round
        self.promised = checkpoint.promised
        self.votes = {slot: ballot for slot, ballot, _ in checkpoint.votes}
        for record in records:
            if isinstance(record, RoundRecord):
                self.round = max(self.round, record.round)
            if isinstance(record, PromiseRecord | VoteRecord):
                self.promised = max(self.promised, record.ballot)
            if isinstance(record, VoteRecord):
                self.votes[record.slot] = record.ballot

    def lacks(self, message: AnyMessage) -> bool:
        """Whether the message relies on something that was not recovered."""
        match message:
            case Prepare(ballot=(round_, _)):
                return self.round < round_
            case Promise(ballot=ballot):
                return self.promised < ballot
            case Accepted(ballot=ballot, slot=slot):
                return slot > self.floor and self.votes.get(slot, NO_BALLOT) < ballot
            case HeartbeatReply(durable=slot):
                return self.snapshot_slot < slot
        return False


class TrialRecoveries:
    """The trials of one incarnation. ``log_class`` is the log that the agent uses."""

    def __init__(self, ledger: SyncLedger, log_class: type[Log]) -> None:
        self._ledger = ledger
        self._log_class = log_class
        self._due = set(RELYING_ON_DISK)
        self._began_ns = time.monotonic_ns()
        self._spent_ns = 0
        self._paused_until_ns = 0
        self._all_due_ns = self._began_ns + INTERVAL_NS

    def on_name_change(self) -> None:
        self._due = set(RELYING_ON_DISK)

    def try_if_due(self, outbox: list[tuple[int, AnyMessage]]) -> str | None:
        """Returns None without a trial, "" if the messages are safe to send, and otherwise what would be lost."""
        now_ns = time.monotonic_ns()
        if now_ns < self._paused_until_ns:
            return None
        if now_ns >= self._all_due_ns:
            self._all_due_ns = now_ns + INTERVAL_NS
            self._due = set(RELYING_ON_DISK)
        due = self._due
        for _, message in outbox:
            if type(message) in due:
                break
        else:
            return None
        messages = [message for _, message in outbox if type(message) in RELYING_ON_DISK]
        due.difference_update(map(type, messages))
        began_ns = time.thread_time_ns()
        problem = self._try(messages)
        self._spent_ns += time.thread_time_ns() - began_ns
        self._paused_until_ns = self._began_ns + int((self._spent_ns - FREE_NS) / TIME_SHARE)
        return problem

    def _try(self, messages: list[AnyMessage]) -> str | None:
        """Try two outcomes of a power cut that loses all unsynced data: with the synced names, and with all names."""
        paths = self._ledger.paths()
        listings = self._ledger.listings()
        outcomes = [listings[0], listings[-1]] if len(listings) > 1 else listings
        inodes = {inode for listing in outcomes for inode in listing.values() if inode in paths}
        if sum(self._ledger.synced(inode).size for inode in inodes) > DISK_BYTES_MAX:
            return None
        contents = {inode: self._ledger.synced_content(inode, paths[inode]) for inode in inodes}
        for listing in outcomes:
            problem = self._recover(listing, contents, messages)
            if problem:
                unsynced = ", ".join(self._unsynced(listings[0], listings[-1])) or "nothing"
                return f"{problem}. Not synced: {unsynced}"
        return ""

    def _recover(self, listing: Listing, contents: dict[int, bytes], messages: list[AnyMessage]) -> str:
        disk = SimulatedDisk()
        for name, inode in listing.items():
            disk.create(name)
            disk.append(name, contents.get(inode, b""))
        try:
            recovered = _Recovered(*self._log_class(disk).recover())
        except StorageFault as error:
            damage, _, _ = str(error).partition(";")
            return f"{_describe(messages[0])}, but it could not have restarted after a power cut then ({damage})"
        for message in messages:
            if recovered.lacks(message):
                return f"{_describe(message)}, but would have forgotten that in a power cut at that moment"
        return ""

    def _unsynced(self, durable: Listing, current: Listing) -> Iterator[str]:
        for name, inode in sorted(current.items()):
            if is_marker(name):
                continue
            unsynced_bytes = data_end_of((self._ledger.directory / name).read_bytes())
            unsynced_bytes -= self._ledger.synced(inode).data_end
            if unsynced_bytes > 0:
                yield f"{unsynced_bytes:,} bytes of {name}"
            if durable.get(name) != inode:
                yield f"the directory entry of {name}"


def _describe(message: AnyMessage) -> str:
    match message:
        case Prepare(ballot=ballot):
            return f"began phase 1 with ballot {ballot}"
        case Promise(ballot=ballot):
            return f"promised ballot {ballot}"
        case Accepted(ballot=ballot, slot=slot):
            return f"reported its vote in slot {slot} at ballot {ballot}"
        case HeartbeatReply(durable=slot) if slot:
            return f"reported a durable snapshot of slot {slot}"
    return "answered a heartbeat"
