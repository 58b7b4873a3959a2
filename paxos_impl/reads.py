"""Reads: the part of a leader that answers reads from its state, without using a log slot.

Rules (Ongaro's thesis, section 6.4)
* **Read index**: a read must see everything that was chosen before it arrived. The leader notes the last slot that it knows
  to be chosen, or the last slot that phase 1 found open if that is higher, because an earlier leader may have acknowledged
  it.
* **Still leading**: another leader may have been elected and chosen more values. So a quorum must answer a heartbeat, or
  vote for a proposal, that was sent after the read arrived. All waiting reads share one such round.
* **Applied**: the read is answered when the noted slot has been applied.
* A read must follow its client's earlier commands. While one of them is in progress, the read goes through the log.
* A leader that steps down refuses the waiting reads. They changed nothing, so another leader can answer them.

These reads need no session, and do not keep one alive. Reads inside a MultiOp go through the log with their command.

``Config.reads`` selects the mode. It needs the collapsed deployment, because a proposer without a learner has no state to
read.
"""

from __future__ import annotations

from collections.abc import Collection

import msgspec

from paxos_impl.agent import Context
from paxos_impl.election import LEADING
from paxos_impl.messages import OK, Accepted, Command, HeartbeatReply, Reply, client_address
from paxos_impl.promises import PromiseBook
from paxos_impl.requests import Requests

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


class Reads(Requests):
    next_slot: int
    """The first slot in which this leader has proposed nothing."""
    commit: int
    chosen_above: set[int]

    def __init__(self, context: Context, promises: PromiseBook) -> None:
        super().__init__(context, promises)
        self.reads: dict[int, WaitingRead] = {}
        """Client -> its waiting read, in order of arrival."""
        self.last_open = 0
        """The last slot that phase 1 found open."""
        self.beat_answered: dict[int, int] = {}
        """Acceptor -> the latest heartbeat of this ballot that it has answered."""
        self.slot_voted: dict[int, int] = {}
        """Acceptor -> the highest slot in which it has voted at this ballot."""
        self.answered_in: dict[int, int] = {}
        """Acceptor -> the incarnation that sent its latest answer or vote."""

    # -- a read comes -------------------------------------------------------------------------------------------------

    def take(self, command: Command) -> None:
        if not self.skips_log(command):
            super().take(command)
            return
        self.in_progress[command.client] = command.seq
        self.reads.pop(command.client, None)  # its client has given up on it
        self.reads[command.client] = WaitingRead(command, self.read_index(), self.beat, self.next_slot)

    def skips_log(self, command: Command) -> bool:
        """Only a plain read, and only if its client has nothing else in progress: it must see what that client wrote before
        (The Part-Time Parliament, section 3.3.4)."""
        if self.config.reads == IN_LOG or command.f != "read":
            return False
        waiting = self.reads.get(command.client)
        latest = self.in_progress.get(command.client)
        return latest is None or (waiting is not None and waiting.command.seq == latest)

    def read_index(self) -> int:
        """Everything chosen before the read arrived: what is known here, and what phase 1 found that earlier leaders may
        have chosen (Ongaro's thesis, section 6.4, steps 1 and 2)."""
        return max(self.commit, self.last_open, *self.chosen_above)

    def is_full(self) -> bool:
        """The limit on waiting reads equals that on commands, queued and in flight together."""
        config = self.config
        most_reads = config.queue_commands + config.window * config.batch_commands
        return super().is_full() or len(self.reads) >= most_reads

    # -- does this node still lead? -----------------------------------------------------------------------------------

    def on_leading(self) -> None:
        super().on_leading()
        self.last_open = self.next_slot - 1
        self.beat_answered, self.slot_voted = {}, {}

    def confirm_reads(self, source: int, message: HeartbeatReply) -> None:
        if self.is_sign_of_life(source, message):
            self.note_beat(source, message.beat)
            self.answer_reads()

    def note_beat(self, source: int, beat: int) -> None:
        """An answer proves that the acceptor had promised no higher ballot when that heartbeat was sent."""
        self.beat_answered[source] = max(beat, self.beat_answered.get(source, 0))
        self.answered_in[source] = self.local.incarnation_of(source)

    def note_vote(self, source: int, message: Accepted) -> None:
        """A vote in this ballot counts like the answer to a heartbeat sent with the proposal."""
        self.slot_voted[source] = max(message.slot, self.slot_voted.get(source, 0))
        self.answered_in[source] = self.local.incarnation_of(source)

    def has_led_since(self, read: WaitingRead) -> bool:
        """A quorum has followed this ballot since the read arrived, so no other leader had chosen anything by then
        (Ongaro's thesis, section 6.4, step 3)."""
        return self.is_quorum_of(
            read.index + 1,
            [
                one
                for one in {*self.beat_answered, *self.slot_voted}
                if self.beat_answered.get(one, 0) > read.beat or self.slot_voted.get(one, 0) >= read.slot
            ],
        )

    def is_quorum_of(self, slot: int, nodes: Collection[int]) -> bool:
        """Whether ``nodes`` is a quorum of the members of ``slot``, the latest at which another leader would have begun. If
        that slot is already applied, the next unapplied one counts, because old members may never answer again. These
        members must also have promised, or an earlier leader may have chosen more among them."""
        if not self.config.by_decree:
            return self.is_quorum(nodes)
        members = self.local.members().at(max(slot, self.local.progress()[0] + 1))
        if not self.promised_by(members):
            return False
        return self.is_quorum_among(
            members, [one for one in nodes if self.is_member(one, self.answered_in[one], members)]
        )

    # -- answers ------------------------------------------------------------------------------------------------------

    def flush(self) -> None:
        """Answer the reads that are ready. If nothing in flight can confirm the oldest remaining read, send a heartbeat."""
        if self.state != LEADING or not self.reads:
            return
        self.answer_reads()
        first = next(iter(self.reads.values()), None)
        if first is not None and first.beat == self.beat and first.slot == self.next_slot:
            self.send_heartbeat()

    def answer_reads(self) -> None:
        """Answer in order of arrival. A later read never needs less, so stop at the first that must wait."""
        while self.reads:
            read = next(iter(self.reads.values()))
            if not self.is_applied(read.index) or not self.has_led_since(read):
                return
            del self.reads[read.command.client]
            self.release((read.command,))
            self.answer_read(read)

    def is_applied(self, slot: int) -> bool:
        """The state contains everything up to that slot (Ongaro's thesis, section 6.4, step 4)."""
        return self.local.progress()[0] >= slot

    def answer_read(self, read: WaitingRead) -> None:
        client, seq = read.command.client, read.command.seq
        self.trace("read", self.ballot, self.local.progress()[0], None, [client, seq, self.proof_for(read), read.index])
        self.send(client_address(client), Reply(client, seq, OK, self.local.read(read.command), self.node))

    def proof_for(self, read: WaitingRead) -> str:
        """How leadership was confirmed, for the trace."""
        return BY_INDEX

    def on_stepped_down(self) -> None:
        """Refuse the waiting reads, because the state may no longer be the latest."""
        super().on_stepped_down()
        waiting, self.reads = self.reads, {}
        for read in waiting.values():
            self.refuse(read.command)
