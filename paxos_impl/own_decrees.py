"""The decrees that a leader proposes on its own initiative: checksums and epochs.

Rules
* When ``checksum_every`` slots have passed since the last **checksum decree** that is known here, the next one goes before
  the commands of a batch (Paxos Made Live, section 6.2). An idle cluster has none.
* Reads may bypass the log. So the next decree is also due after ``checksum_every`` heartbeat intervals with such reads,
  counted from when the last checksums are compared or overdue. Local reads do not reach the leader, and do not count.
* The first new value that a leader proposes contains the decree that begins its **epoch** (Paxos Made Live, section 5.3).
* A leader whose state is damaged or in doubt (``checksums.py``) steps down, and does not campaign until its state is
  verified.
"""

from __future__ import annotations

from paxos_impl.agent import Context
from paxos_impl.changes import Changes
from paxos_impl.decrees import CHECKSUM, CHECKSUMS, EPOCH, EPOCHS
from paxos_impl.election import FOLLOWING, LEADING
from paxos_impl.epochs import WHICH_EPOCH, writes_epoch
from paxos_impl.messages import BUSY, OK, Command, Reply, Request, Value, client_address, is_client
from paxos_impl.promises import PromiseBook
from paxos_impl.reads import WaitingRead


class OwnDecrees(Changes):
    __slots__ = ("checksum_asked", "epoch", "read_in")

    def __init__(self, context: Context, promises: PromiseBook) -> None:
        super().__init__(context, promises)
        self.checksum_asked = 0
        """Slot of the last checksum decree that this leader proposed."""
        self.read_in: set[int] = set()
        """The heartbeat intervals since then in which a read bypassed the log."""
        self.epoch = 0
        """This leader's epoch; 0 if it has none."""

    def on_leading(self) -> None:
        super().on_leading()
        self.checksum_asked = 0
        if self.config.epochs:
            self.begin_epoch()

    def begin_epoch(self) -> None:
        """The epoch decree goes into the leader's first new slot, before any client command (Paxos Made Live, section 5.3)."""
        self.epoch = self.next_slot
        self.queue.appendleft(Command(EPOCHS, self.ballot[0] << 8 | self.node, 0, EPOCH, ""))

    def on_request(self, source: int, message: Request) -> None:
        command = message.command
        if command.f != WHICH_EPOCH or not self.config.epochs or not is_client(command.client):
            super().on_request(source, message)
        elif self.state != LEADING:
            self.refuse(command)
        else:
            status, epoch = (OK, self.epoch) if self.epoch_has_begun() else (BUSY, None)
            self.send(client_address(command.client), Reply(command.client, command.seq, status, epoch, self.node))

    def epoch_has_begun(self) -> bool:
        """The epoch begins when its decree is chosen."""
        return self.commit >= self.epoch

    def problem_with(self, command: Command) -> str | None:
        """Only decrees change the epoch."""
        problem = super().problem_with(command)
        if problem is None and self.config.epochs and writes_epoch(command):
            return "only a new leader changes the epoch"
        return problem

    def next_batch(self) -> Value:
        slot = self.next_slot - 1
        if self.config.checksum_every and self.is_checksum_due(slot):
            self.ask_for_checksum(slot)
        return super().next_batch()

    def ask_for_checksum(self, slot: int) -> None:
        self.checksum_asked, self.read_in = slot, set()
        self.queue.appendleft(Command(CHECKSUMS, slot, 0, CHECKSUM, ""))

    def answer_read(self, read: WaitingRead) -> None:
        super().answer_read(read)
        if self.config.checksum_every and not self.local.awaits_checksums():
            self.read_in.add(self.context.now_ns // self.config.heartbeat_ns)
            if len(self.read_in) > self.config.checksum_every and not self.queue:
                self.ask_for_checksum(self.next_slot)

    def is_checksum_due(self, slot: int) -> bool:
        """``checksum_every`` slots have passed since the last decree. An earlier leader's decree counts only once applied,
        since it may be lost."""
        return (
            slot != self.epoch
            and slot > max(self.checksum_asked, self.local.last_checksum()) + self.config.checksum_every
        )

    def on_election_timeout(self) -> None:
        if self.state == FOLLOWING and not self.may_lead():
            self.await_leader()
        else:
            super().on_election_timeout()

    def may_lead(self) -> bool:
        """A leader needs a sound state, because it answers clients from it."""
        return self.local.is_sound()

    def answer_reads(self) -> None:
        if self.may_lead():
            super().answer_reads()

    def step_down_if_unsound(self) -> None:
        """Step down if the state has been found damaged or is in doubt."""
        if self.state != FOLLOWING and not self.may_lead():
            self.step_down("its state is damaged, or may be")
