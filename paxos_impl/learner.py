"""Learner: learns the chosen values, and fetches missing ones from its peers.

Rules
* **A chosen value never changes**: a second, different value for a slot stops the agent. It is never overwritten.
* A learner considers a value chosen (a) from a quorum of votes in one ballot, (b) from a leader's commit index together
  with its own vote *of that leader's ballot*, (c) from another learner that has learned it. Never from an accepted
  value alone.
* **The last value**: heartbeats carry the commit index, so a learner notices missing values. It requests them at a
  limited rate, one peer after the other.

``applier.py`` applies the values; ``snapshots.py`` and ``snapshot_transfer.py`` replace compacted slots; states are
compared in ``checksums.py``.

Sources: Paxos Made Simple, sections 2.3 and 3; Paxos Made Live, section 4.2 (catch-up).
"""

from __future__ import annotations

from collections.abc import Callable

from paxos_impl.agent import Context, ProtocolViolation
from paxos_impl.checksums import Checksums
from paxos_impl.log import AnyRecord, Checkpoint, ChosenRecord, CommitRecord, VoteRecord
from paxos_impl.messages import (
    Applied,
    Ballot,
    CatchUp,
    FetchPage,
    Heartbeat,
    HeartbeatReply,
    Learn,
    LocalRead,
    SnapshotPage,
    StateChecksum,
    Value,
    Vote,
    client_name,
    page_of_values,
)
from paxos_impl.sessions import StateMachine
from paxos_impl.snapshot_transfer import FETCH_TRIES
from paxos_impl.tally import QuorumTest, Tally

SCAN_SLOTS = 256
"""How many slots after the first missing one are compared with this node's votes in one step."""


class Learner(Checksums):
    role = "learner"

    __slots__ = (
        "asked", "commit_source", "learned_when_asked", "pages_came", "votes",
    )  # fmt: skip

    def __init__(self, context: Context, machine: StateMachine, make_tally: Callable[[QuorumTest], Tally]) -> None:
        super().__init__(context, machine, make_tally)
        self.votes: dict[int, tuple[Ballot, Value]] = {}
        """Own votes. In a collapsed replica this is its acceptor's dictionary."""
        self.commit_source = -1
        self.asked = self.learned_when_asked = 0
        self.pages_came = 0
        """Pages of chosen values received since the last request."""
        self.handlers = {
            Vote: self.on_vote,
            Heartbeat: self.on_heartbeat,
            CatchUp: self.on_catch_up,
            LocalRead: self.on_local_read,
            Learn: self.on_learn,
            FetchPage: self.on_fetch_page,
            SnapshotPage: self.on_snapshot_page,
            StateChecksum: self.on_state_checksum,
        }
        self.on_timer("catch_up", self.on_catch_up_due)
        self.on_timer("position", self.report_position)

    # -- learning -----------------------------------------------------------------------------------------------------

    def on_vote(self, source: int, message: Vote) -> None:
        if message.slot <= self.learned:
            return
        value = self.tally.add(source, message.ballot, message.slot, message.value)
        if value is not None:
            self.learn(message.slot, message.ballot, value)

    def on_heartbeat(self, source: int, message: Heartbeat) -> None:
        self.note_commit(source, message.ballot, message.commit)
        if not self.config.collapsed:
            self.send(source, HeartbeatReply(message.ballot, message.beat, self.applied, self.durable_slot))
            if "position" not in self.context.timers:
                self.report_position()

    def report_position(self) -> None:
        """With separate roles and a large state, report the applied slot, so that the next phase 1 can skip up to it."""
        if self.is_large():
            for proposer in self.config.proposers:
                self.send(proposer, Applied(self.applied, self.summing is not None))
            self.set_timer("position", self.config.heartbeat_ns)

    def note_commit(self, source: int, ballot: Ballot, commit: int) -> None:
        """The leader of ``ballot`` says that all slots up to ``commit`` are chosen."""
        if commit > self.known_commit:
            self.known_commit = commit
            self.commit_source = source
        if commit <= self.learned:
            return
        furthest = self.learned + SCAN_SLOTS
        for slot in range(self.learned + 1, (commit if commit < furthest else furthest) + 1):
            vote = self.votes.get(slot)
            if vote is not None and self.is_chosen_vote(vote, ballot):
                self.learn(slot, ballot, vote[1])
        if self.learned < self.known_commit and "catch_up" not in self.context.timers:
            self.set_timer("catch_up", self.config.heartbeat_ns)

    def hear_commit(self, source: int, commit: int) -> None:
        """Node ``source`` has a snapshot that covers ``commit``: ask it first."""
        if commit > self.learned:
            self.known_commit, self.commit_source = max(self.known_commit, commit), source
            self.asked = 0
            self.news_ns = self.context.now_ns
            self.set_timer("catch_up", 0)

    def on_state_checksum(self, source: int, message: StateChecksum) -> None:
        """A node that requests the checksum after a slot has applied that slot."""
        if message.asks:
            self.hear_commit(source, message.slot)
        super().on_state_checksum(source, message)

    def is_chosen_vote(self, vote: tuple[Ballot, Value], ballot: Ballot) -> bool:
        """This node's vote is the chosen value only if it was cast in the ballot whose leader reports the slot as chosen."""
        return vote[0] == ballot

    def learn(self, slot: int, ballot: Ballot | None, value: Value) -> None:
        """``value`` is chosen in ``slot``. Raises ProtocolViolation if another one was."""
        if slot <= self.floor:
            return
        known = self.decided.get(slot)
        if known is not None:
            if known is not value and known != value:
                self.on_second_value(slot, known, value)
            return
        self.decided[slot] = value
        self.trace("chosen", ballot, slot, value)
        self.log_chosen(slot, value)
        if slot == self.learned + 1:
            self.learned = slot
            while self.learned + 1 in self.decided:
                self.learned += 1
        self.apply_ready()

    def on_second_value(self, slot: int, known: Value, value: Value) -> None:
        """At most one value is chosen in a slot (PMS section 2.1). An agent that sees two stops."""
        raise ProtocolViolation(f"slot {slot}: {_brief(known)} is chosen, and now {_brief(value)} too")

    def log_chosen(self, slot: int, value: Value) -> None:
        """Log the chosen value if the log has another value for this slot, or none. Classic learners keep no log."""
        if not self.config.collapsed or self.recovering:
            return
        vote = self.votes.get(slot)
        if vote is None or (vote[1] is not value and vote[1] != value):
            self.context.log.append(ChosenRecord(slot, value))

    # -- catching up --------------------------------------------------------------------------------------------------

    def on_catch_up_due(self) -> None:
        """Ask one peer after the other, once a retransmission interval, until nothing is missing."""
        if self.learned >= self.known_commit:
            return
        if self.pages and self.may_install(self.pages_of[1]) and self.fetch_tries < FETCH_TRIES:
            self.fetch_tries += 1
            self.fetch_pages()
            return
        self.ask_next_peer()

    def ask_next_peer(self) -> None:
        """Non-members get no Accepts, and must fetch every value. In strict rotation they would mostly ask each other, so
        they return to the leader as long as they make progress.
        """
        if (
            self.learned > self.learned_when_asked
            and self.config.collapsed
            and self.node not in self.machine.members.latest
        ):
            self.asked = 0
        self.learned_when_asked = self.learned
        self.asked += 1
        self.ask_for_values(self.catch_up_peer())

    def ask_for_values(self, peer: int) -> None:
        self.pages_came = 0
        self.send(peer, CatchUp(self.learned + 1))
        self.set_timer("catch_up", self.config.retransmit_ns)

    def catch_up_peer(self) -> int:
        """First the peer that sent the commit index, then all other learners in turn."""
        peers = [peer for peer in self.config.learners if peer != self.node]
        if self.commit_source in peers:
            peers.remove(self.commit_source)
        if self.commit_source not in (-1, self.node):
            peers.insert(0, self.commit_source)
        return peers[(self.asked - 1) % len(peers)] if peers else self.node

    def on_catch_up(self, source: int, message: CatchUp) -> None:
        """Send chosen values, in order; or a snapshot, if they have been compacted."""
        if self.is_cut(message.slot):
            self.begin_transfer(source)
            return
        self.served.pop(source, None)
        slot = message.slot
        for _ in range(self.config.pages_at_once):
            values = self.values_to_serve(slot)
            if not values:
                break
            self.send(source, Learn(slot, values, self.learned))
            slot += len(values)
        if slot <= self.learned:
            self.keep_for(source, message.slot - 1)
        else:
            self.catching_up.pop(source, None)

    def is_cut(self, slot: int) -> bool:
        """Values of slots up to ``floor`` are not kept any more."""
        return slot <= self.floor

    def values_to_serve(self, slot: int) -> tuple[Value, ...]:
        """The chosen values from ``slot`` on, without a gap, as many as fit into a page."""
        return page_of_values(self.decided, slot, self.config.page_bytes)

    def on_learn(self, source: int, message: Learn) -> None:
        before = self.learned
        if message.slot > before + 1 and message.slot not in self.decided:
            self.pages_came += 1  # a page that arrived out of order
        for slot, value in enumerate(message.values, message.slot):
            self.learn(slot, None, value)
        if message.commit > self.known_commit:
            self.known_commit, self.commit_source = message.commit, source
        if self.learned > before:
            self.news_ns = self.context.now_ns
            if self.learned < self.known_commit:
                self.request_more_values(source, message)

    def request_more_values(self, source: int, message: Learn) -> None:
        """Send the next request once all pages of this one have arrived. A lost page is requested again after a timeout."""
        self.pages_came += 1
        if self.pages_came >= self.config.pages_at_once or message.slot + len(message.values) > message.commit:
            self.ask_for_values(source)
        else:
            self.set_timer("catch_up", self.config.retransmit_ns)

    # -- recovery -----------------------------------------------------------------------------------------------------

    def recover(self, checkpoint: Checkpoint, records: list[AnyRecord]) -> None:
        self.recovering = True
        self.logged_before = checkpoint.offset
        if checkpoint.slot:
            self.restore(checkpoint.state)
            self.snapshot_data = checkpoint.state
            self.trace("restored", None, self.applied, None, self.digest_of_small())
            self.floor = self.durable_slot = self.snapshot_slot
        commit, values = self.recover_chosen(checkpoint, records)
        for slot in range(self.applied + 1, commit + 1):
            if slot not in values:
                break
            self.learn(slot, None, values[slot])
        self.recovering = False
        self.known_commit = max(commit, self.learned)

    def recover_chosen(self, checkpoint: Checkpoint, records: list[AnyRecord]) -> tuple[int, dict[int, Value]]:
        """Read (commit index, value by slot) from the log. A slot's value is that of its ChosenRecord, or else the last
        vote before a commit index first covered the slot. A later vote may be a late Accept for another value."""
        commit = checkpoint.slot
        values = {slot: value for slot, _, value in checkpoint.votes}
        chosen = dict(checkpoint.chosen)

        def confirm(known: int) -> int:
            for slot in range(commit + 1, known + 1):
                if slot not in chosen and slot in values:
                    chosen[slot] = values[slot]
            return max(commit, known)

        commit = confirm(checkpoint.commit)
        for record in records:
            if isinstance(record, VoteRecord):
                if record.commit > commit:
                    commit = confirm(record.commit)
                values[record.slot] = record.value
            elif isinstance(record, ChosenRecord):
                chosen[record.slot] = record.value
            elif isinstance(record, CommitRecord):
                commit = confirm(record.commit)
        return commit, values | chosen


def _brief(value: Value) -> str:
    if not value:
        return "a no-op"
    first = value[0]
    more = f" and {len(value) - 1} more" if len(value) > 1 else ""
    return f"{first.f} {first.key} (client {client_name(first.client)}, operation {first.seq}){more}"
