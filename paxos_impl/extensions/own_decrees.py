"""The commands ("decrees") that a leader proposes by itself: to compare state checksums, and to begin its epoch.

Rules
* When ``checksum_every`` slots have passed since the last **checksum decree** that is known here, the next one goes
  before the commands of a batch (Paxos Made Live, section 6.2). An idle cluster has none.
* Reads may bypass the log. So the next decree is also due after ``checksum_every`` heartbeat intervals with such reads,
  counted from when the last comparison finished or timed out. Local reads do not reach the leader, and do not count.
* The first new value that a leader proposes contains the decree that begins its **epoch** (Paxos Made Live,
  section 5.3).
"""

from collections.abc import Callable
from dataclasses import dataclass

from paxos_impl.extensions.decrees import CHECKSUM, CHECKSUMS, EPOCH, EPOCHS
from paxos_impl.messages import BUSY, OK, Command, Value
from paxos_impl.proposing.leadership import Leadership
from paxos_impl.proposing.requests import Requests
from paxos_impl.proposing.slots import Slots
from paxos_impl.proposing.states import LEADING
from paxos_impl.runtime.component import Component


@dataclass(eq=False, repr=False)
class OwnDecrees(Component):
    """``learners_busy`` says whether a learner in another process is still computing the last checksum."""

    leadership: Leadership
    slots: Slots
    requests: Requests
    learners_busy: Callable[[], bool]

    def __post_init__(self) -> None:
        super().__post_init__()
        self.checksum_asked = 0
        """The slot of the last checksum decree that this leader proposed."""
        self.read_intervals: set[int] = set()
        """The heartbeat intervals since that decree in which a read bypassed the log."""
        self.epoch = 0
        """This leader's epoch; 0 if it has none."""

    def on_leading(self) -> None:
        self.checksum_asked = 0
        if self.config.epochs:
            self.begin_epoch()

    # -- epochs -------------------------------------------------------------------------------------------------------

    def begin_epoch(self) -> None:
        """The epoch decree goes into the leader's first new slot.

        It precedes any client command (Paxos Made Live, section 5.3).
        """
        self.epoch = self.slots.next_slot
        round_, _ = self.leadership.ballot
        seq = round_ << 8 | self.node  # the ballot as one number, so that each leader's decree is unique
        self.requests.queue.appendleft(Command(client=EPOCHS, seq=seq, session=0, f=EPOCH, key=""))

    def epoch_has_begun(self) -> bool:
        """The epoch begins when its decree is chosen."""
        return self.slots.commit >= self.epoch

    def answer_epoch_query(self, command: Command) -> None:
        if self.leadership.state != LEADING:
            self.requests.refuse(command)
        elif self.epoch_has_begun():
            self.requests.reply(command, OK, self.epoch)
        else:
            self.requests.reply(command, BUSY)

    # -- checksums ----------------------------------------------------------------------------------------------------

    def next_batch(self) -> Value:
        """The value for the newly allocated slot.

        It is a batch of waiting commands, preceded by a checksum decree if one is due.
        """
        slot = self.slots.next_slot - 1
        if self.config.checksum_every and self.is_checksum_due(slot):
            self.ask_for_checksum(slot)
        return self.requests.take_batch()

    def is_checksum_due(self, slot: int) -> bool:
        """``checksum_every`` slots have passed since the last decree.

        An earlier leader's decree counts only once applied, since it may be lost. No decree is due while a learner is
        computing a checksum, or learners would skip different decrees.
        """
        last = max(self.checksum_asked, self.local.last_checksum())
        return slot != self.epoch and slot > last + self.config.checksum_every and not self.learners_busy()

    def ask_for_checksum(self, slot: int) -> None:
        self.checksum_asked, self.read_intervals = slot, set()
        self.requests.queue.appendleft(Command(client=CHECKSUMS, seq=slot, session=0, f=CHECKSUM, key=""))

    def note_read(self) -> None:
        if self.config.checksum_every and not self.local.awaits_checksums():
            self.read_intervals.add(self.context.now_ns // self.config.heartbeat_ns)
            if len(self.read_intervals) > self.config.checksum_every and not self.requests.queue:
                self.ask_for_checksum(self.slots.next_slot)
