"""Reads that bypass the log: the leader answers them from a sufficiently recent state.

Rules
* read/old: a read is answered from a state with every slot that any node had applied when the read reached the leader
  (Ongaro's thesis 6.4). A node that had applied such a slot may have answered its client before the read began.
* read/inherited: a new leader answers a read only after it has applied every slot that its phase 1 found open. An
  earlier leader may have acknowledged them.
* read/not-confirmed: without a lease, a quorum has answered a heartbeat or voted at the leader's ballot after the read
  arrived. A node that lost its disk does not count, except for slots from its readmission on.

Assumptions about the events
* ``request`` reports each command that reaches a node, ``read`` each read that a leader answers from its state. A
  read that is retried while it waits is checked against the arrival of its first copy. All messages of a batch are
  reported before any is handled, so a copy that arrives at the same instant as the answer may get an answer of its own.
* ``told_snapshot`` reports each answer to a heartbeat that leaves a node.
  The leader's messages to itself are not seen.
"""

from typing import NamedTuple

from harness.paxos.oracles.answers import Answers, Key
from harness.paxos.oracles.decisions import Decisions
from harness.paxos.oracles.events import AnsweredRead, FirstFreeSlot, LastSlot, RequestId, Unused
from harness.paxos.oracles.memberships import Memberships
from harness.paxos.oracles.oracle import BaseOracle, Sink, show
from harness.record.rows import Ballot, client_name


class _Arrival(NamedTuple):
    """The moment at which a copy of a request reached a leader."""

    applied: int
    """The highest slot that any agent had applied by then."""
    time_ns: int


_NOT_SEEN = _Arrival(applied=0, time_ns=0)
"""Stands in for an unknown arrival. It is so early that it causes no violation."""


class Reads(BaseOracle):
    """Checks the read/* rules. ``Decisions`` must handle each event before this oracle does."""

    def __init__(self, sink: Sink, decisions: Decisions, answers: Answers, members: Memberships) -> None:
        super().__init__(sink, told_snapshot=self.on_followed, told_vote=self.on_followed)
        self.members = members
        self.decisions = decisions
        self.answers = answers
        self.applied = 0
        """Some agent has applied every slot up to this one."""
        self.first_copy: dict[int, dict[Key, _Arrival]] = {}
        """Leader -> unanswered command -> the arrival of its first copy."""
        self.latest_copy: dict[tuple[int, Key], _Arrival] = {}
        """(leader, unanswered command) -> the arrival of its latest copy."""
        self.first_new: dict[int, int] = {}
        """Leader -> the slot after those that its phase 1 found open."""
        self.confirmed: dict[Ballot, dict[tuple[int, int], int]] = {}
        """Ballot -> (acceptor, the first slot in which it may vote) -> when it last confirmed the ballot."""

    def on_leader(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: FirstFreeSlot, value: Unused, extra: Unused
    ) -> None:
        """Earlier requests were refused, but those in the batch of the last promise may not be handled yet."""
        self.first_copy[agent] = {
            key: arrival
            for (receiver, key), arrival in self.latest_copy.items()
            if receiver == agent and arrival.time_ns == time_ns
        }
        self.first_new[agent] = slot

    def on_followed(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        """The agent sends a vote or answers a heartbeat, which confirms the leader of this ballot."""
        if not self.members.lost.must_abstain(agent):
            votes_from = self.members.votes_from.get(agent, 0)
            self.confirmed.setdefault(ballot, {})[agent, votes_from] = time_ns

    def on_request(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: RequestId
    ) -> None:
        key = extra
        self.applied = max(self.applied, *(progress.slot for progress in self.decisions.progress_of.values()))
        arrival = _Arrival(self.applied, time_ns)
        self.first_copy.setdefault(agent, {}).setdefault(key, arrival)
        self.latest_copy[agent, key] = arrival

    def _take_arrival(self, leader: int, key: Key, now_ns: int) -> _Arrival:
        """Remove and return the first arrival of a read that is answered now."""
        first = self.first_copy.get(leader, {}).pop(key, _NOT_SEEN)
        latest = self.latest_copy.pop((leader, key), _NOT_SEEN)
        if latest.time_ns == now_ns and first.time_ns < now_ns:  # this copy may get an answer of its own
            self.first_copy[leader][key] = latest
        return first

    def on_read(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: LastSlot, value: Unused, extra: AnsweredRead
    ) -> None:
        client, seq, proof, index = extra
        self.answers.note_read((client, seq))
        applied, arrived_ns = self._take_arrival(agent, (client, seq), time_ns)
        next_slot = max(index, slot) + 1  # its members are the ones that could elect another leader
        last_open = self.first_new.get(agent, 1) - 1
        if slot < applied:
            rule = "read/old"
            why = f"when the read arrived, slot {applied} had already been applied"
        elif slot < last_open:
            rule = "read/inherited"
            why = f"its phase 1 found slots up to {last_open}"
        elif proof != "lease" and not self._is_confirmed(agent, ballot, next_slot, arrived_ns):
            rule = "read/not-confirmed"
            why = "no quorum has confirmed that ballot since the read arrived"
        else:
            return
        what = f"answers read {seq} of client {client_name(client)} at {show(ballot)} from its state after slot {slot}; {why}"
        self.sink.blame(rule, agent, what, time_ns, max(applied, last_open), ballot=ballot)

    def _is_confirmed(self, leader: int, ballot: Ballot, slot: int, since_ns: int) -> bool:
        confirmed = self.confirmed.get(ballot, {}).items()
        followers = {acceptor for (acceptor, first), at_ns in confirmed if at_ns >= since_ns and first <= slot}
        return self.members.electorate.is_quorum(slot, sum(1 << agent for agent in followers | {leader}))
