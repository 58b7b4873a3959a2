"""Reads: a leader answers reads from its state, without using a log slot.

Rules (Ongaro's thesis, section 6.4)
* **Read index**: a read must see everything that was chosen before it arrived. The leader notes the last slot that it
  knows to be chosen, or the last slot that phase 1 found open if that is higher, because an earlier leader may have
  acknowledged it.
* **Still leading**: another leader may have been elected and chosen more values. So a quorum must answer a heartbeat,
  or vote for a proposal, that was sent after the read arrived. All waiting reads share one such round.
* **Applied**: the read is answered when the noted slot has been applied.
* A read must follow its client's earlier commands. While one of them is in progress, the read goes through the log.
* A leader that steps down refuses the waiting reads. They changed nothing, so another leader can answer them.

These reads need no session, and do not keep one alive. Reads inside a MultiOp go through the log with their command.

``Config.reads`` selects the mode. Bypassing the log needs co-located roles,
because a proposer without a learner has no state to read.
"""

from collections.abc import Callable
from dataclasses import dataclass, field

import msgspec

from paxos_impl.extensions.leader_leases import Leases
from paxos_impl.extensions.leases import BY_LEASE
from paxos_impl.messages import OK, Command
from paxos_impl.proposing.followers import Followers
from paxos_impl.proposing.leadership import Leadership
from paxos_impl.proposing.requests import Requests
from paxos_impl.proposing.slots import Slots
from paxos_impl.runtime.component import Component

IN_LOG, BY_INDEX = "log", "index"
"""Values of ``Config.reads``: a read takes a log slot, or the leader confirms that it still leads."""


class WaitingRead(msgspec.Struct, frozen=True):
    command: Command
    index: int
    """The state must contain this slot."""
    beat: int
    """The last heartbeat sent before the read arrived."""
    slot: int
    """The first slot proposed after the read arrived."""


@dataclass(eq=False, repr=False)
class Reads(Component):
    leadership: Leadership
    slots: Slots
    followers: Followers
    leases: Leases
    requests: Requests
    on_answered: Callable[[], None]
    waiting: dict[int, WaitingRead] = field(default_factory=dict, init=False)
    """Client -> its waiting read, in order of arrival."""

    def skips_log(self, command: Command) -> bool:
        """Only a plain read skips the log, and only if its client has nothing else in progress.

        It must see what that client wrote before (The Part-Time Parliament, section 3.3.4).
        """
        if self.config.reads == IN_LOG or command.f != "read":
            return False
        return self.follows_nothing(command)

    def follows_nothing(self, command: Command) -> bool:
        """Whether the command's client has no command in progress, except perhaps a read that it has given up."""
        waiting = self.waiting.get(command.client)
        latest = self.requests.in_progress.get(command.client)
        return latest is None or (waiting is not None and waiting.command.seq == latest)

    def is_full(self) -> bool:
        """The limit on waiting reads equals that on commands, queued and in flight together."""
        config = self.config
        return len(self.waiting) >= config.queue_commands + config.window * config.batch_commands

    def add(self, command: Command) -> None:
        self.requests.in_progress[command.client] = command.seq
        self.waiting.pop(command.client, None)  # its client has given up on it
        self.waiting[command.client] = WaitingRead(
            command, self.read_index(), self.followers.beat, self.slots.next_slot
        )

    def read_index(self) -> int:
        """A read must see everything chosen before it arrived.

        That is what is known here, and what phase 1 found that earlier leaders may have chosen (Ongaro's thesis,
        section 6.4, steps 1 and 2).
        """
        return max(self.slots.commit, self.slots.last_open, *self.slots.chosen_above)

    def note_beat(self, source: int, beat: int) -> None:
        """An answer to a heartbeat confirms this leader as of that heartbeat, and may grant a lease."""
        self.followers.note_answer(source, beat)
        if self.leases.enabled:
            self.leases.note_lease(source, beat)

    def has_led_since(self, read: WaitingRead) -> bool:
        """A lease holds, or a quorum has followed this ballot since the read arrived.

        Either way, no other leader had chosen anything by then (Ongaro's thesis, section 6.4, step 3).
        """
        if self.leases.holds_lease(read.index + 1):
            return True
        followers = self.followers
        confirmed_by = followers.answered_after(read.beat) | followers.voted_from(read.slot)
        return followers.is_quorum_of(read.index + 1, confirmed_by)

    def needs_heartbeat(self) -> bool:
        """No heartbeat or proposal was sent since the oldest waiting read arrived.

        As a result, no reply can confirm that read.
        """
        first = next(iter(self.waiting.values()), None)
        return first is not None and first.beat == self.followers.beat and first.slot == self.slots.next_slot

    def answer_reads(self) -> None:
        """Answer in order of arrival. Stop at the first read that must wait, because all later ones must wait too."""
        if not self.leadership.may_lead():
            return
        while self.waiting:
            read = next(iter(self.waiting.values()))
            if not self.is_applied(read.index) or not self.has_led_since(read):
                return
            del self.waiting[read.command.client]
            self.requests.finish((read.command,))
            self.answer_read(read)

    def is_applied(self, slot: int) -> bool:
        """The state contains everything up to that slot (Ongaro's thesis, section 6.4, step 4)."""
        applied, _ = self.local.progress()
        return applied >= slot

    def answer_read(self, read: WaitingRead) -> None:
        command = read.command
        details = [command.client, command.seq, self.proof_for(read), read.index]
        applied, _ = self.local.progress()
        self.trace("read", self.leadership.ballot, applied, None, details)
        self.requests.reply(command, OK, self.local.read(command))
        self.on_answered()

    def proof_for(self, read: WaitingRead) -> str:
        """How leadership was confirmed, for the trace."""
        return BY_LEASE if self.leases.holds_lease(read.index + 1) else BY_INDEX

    def refuse_waiting(self) -> None:
        """A leader that steps down refuses the waiting reads, because its state may no longer be the latest."""
        waiting, self.waiting = self.waiting, {}
        for read in waiting.values():
            self.requests.refuse(read.command)
