"""BackupServer: sends an operator the contents of a backup, in pages.

Rules
* A backup is like a **read**: it begins when a quorum has confirmed this leader after the operator's first request, and
  the leader has applied what it inherited. It therefore holds every command that was acknowledged before.
* Snapshots and values never change, so a transfer only refers to them. It can finish after a change of leader.
"""

from dataclasses import dataclass
from typing import Any

import msgspec

from paxos_impl.library.admin.contents import Contents
from paxos_impl.library.safety.replica import LibraryReplica
from paxos_impl.messages import BUSY, EXPIRED, NOT_LEADER, OK, Ballot, Command, Value, page_of_values
from paxos_impl.proposing.states import LEADING
from paxos_impl.runtime.component import Component

PAGE_BYTES = 1 << 18
TRANSFERS_MAX = 8
PATIENCE_NS = 30_000_000_000
"""Unfinished transfers are dropped after this time without a request."""


class Page(msgspec.Struct, frozen=True):
    """The next part of the snapshot, or of the values. A page with neither is the last."""

    snapshot: bytes = b""
    values: tuple[Value, ...] = ()


@dataclass
class _Transfer:
    ballot: Ballot
    beat: int
    """The last heartbeat before the first request."""
    snapshot: memoryview | None = None
    """What is left to send; None until the leader is confirmed."""
    values: dict[int, Value] | None = None
    next_slot: int = 0


class BackupServer(Component):
    def __init__(self, replica: LibraryReplica) -> None:
        super().__init__(replica.context)
        self.proposer = replica.proposer
        self.learner = replica.learner
        self.transfers: dict[int, _Transfer] = {}
        self.on_timer("backups", self.transfers.clear)

    def begin(self, command: Command) -> tuple[str, Any]:
        """The operator repeats this request while the answer is ``busy``. The result lacks snapshot and values."""
        leadership = self.proposer.leadership
        if leadership.state != LEADING or not self.local.is_sound():
            return NOT_LEADER, "it is not the leader"
        transfer = self.transfers.get(command.client)
        if transfer is None or transfer.ballot != leadership.ballot:
            transfer = self.transfers[command.client] = _Transfer(leadership.ballot, self.proposer.followers.beat)
            if len(self.transfers) > TRANSFERS_MAX:
                del self.transfers[next(iter(self.transfers))]
        self.set_timer("backups", PATIENCE_NS)
        if not self.is_confirmed_after(transfer.beat):
            return BUSY, "no majority has confirmed the leader"
        snapshots = self.learner.snapshots
        decided = self.learner.chosen.decided
        transfer.snapshot = memoryview(snapshots.data)
        transfer.next_slot = snapshots.slot + 1
        transfer.values = {slot: decided[slot] for slot in range(transfer.next_slot, self.learner.applied_slot() + 1)}
        history = self.learner.history.excerpt(self.learner.applied_slot())
        return OK, Contents(len(self.config.acceptors), snapshots.slot, b"", [], history)

    def is_confirmed_after(self, beat: int) -> bool:
        followers = self.proposer.followers
        if self.learner.applied_slot() < self.proposer.slots.last_open:
            return False
        return followers.is_quorum_of(self.proposer.slots.commit + 1, followers.answered_after(beat))

    def next_page(self, command: Command) -> tuple[str, Any]:
        """Each page is sent once. An operator that misses one begins again."""
        transfer = self.transfers.get(command.client)
        if transfer is None or transfer.values is None:
            return EXPIRED, "the node has dropped the transfer"
        self.set_timer("backups", PATIENCE_NS)
        if transfer.snapshot:
            piece = bytes(transfer.snapshot[:PAGE_BYTES])
            transfer.snapshot = transfer.snapshot[PAGE_BYTES:]
            return OK, Page(snapshot=piece)
        values = page_of_values(transfer.values, transfer.next_slot, PAGE_BYTES)
        transfer.next_slot += len(values)
        if not values:
            del self.transfers[command.client]
        return OK, Page(values=values)
