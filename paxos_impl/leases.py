"""Leases: for a short time no other node can become leader, so the leader can answer reads immediately.

Rules (Paxos Made Live, section 5.2)
* An acceptor that answers a heartbeat **grants a lease** for one election timeout, by its own clock. Until then it refuses
  the pre-votes and Prepares of all other nodes. It may grant leases to an old and a new leader at once; then neither gets a
  promise for a new ballot until the other's lease ends.
* **Restart**: leases are not logged, so after each start an acceptor makes no new promise for one lease period.
* The leader **counts a lease from when it sent the heartbeat**, which is before the acceptor began to count, and shortens it
  by the allowed clock drift. With the leases of a quorum it answers reads immediately; otherwise it uses ``reads.py``.
* A leader that steps down gives up its leases.
* A node that has just promised another node's ballot does not start phase 1. It would depose that leader and then have to
  wait for its lease.

**Clock assumptions.** During a lease, no clock may jump, or drift by more than ``Config.clock_drift``. Otherwise a new
leader may choose values while the old one still serves reads, which are then stale. Nothing else is at risk, because votes
and promises do not depend on clocks. Real processes use the monotonic clock. Read-index reads need no clock assumptions.
"""

from __future__ import annotations

from paxos_impl.agent import Agent, Context
from paxos_impl.messages import Ballot
from paxos_impl.promises import PromiseBook
from paxos_impl.reads import Reads, WaitingRead

BY_LEASE = "lease"
"""The third value of ``Config.reads``."""
UNKNOWN = -1
"""The holder of a lease that an earlier incarnation may have granted."""


class Grants(Agent):
    """The acceptor's side of leases."""

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.leased_until_ns: dict[int, int] = {}
        """Node -> when its lease ends, on this node's clock."""

    def grant_lease(self, ballot: Ballot) -> None:
        """Called before a heartbeat of this ballot's leader is answered."""
        if self.config.reads == BY_LEASE:
            self.leased_until_ns[ballot[1]] = self.lease_end_ns()
            self.trace("leased", ballot)

    def lease_end_ns(self) -> int:
        """Candidates wait for an election timeout anyway, so a lease of that length delays no election."""
        return self.context.now_ns + self.config.election_timeout_ns

    def is_leased_to_others(self, ballot: Ballot) -> bool:
        """Whether a lease forbids promising this ballot. Its own node's lease does not: that node has stepped down."""
        now_ns = self.context.now_ns
        return any(now_ns < end_ns and node != ballot[1] for node, end_ns in self.leased_until_ns.items())

    def must_wait_for_leases(self, ballot: Ballot) -> bool:
        """A lease also blocks the Prepare, because a candidate may have collected its pre-votes earlier."""
        return self.is_leased_to_others(ballot)

    def recover_leases(self) -> None:
        """This node may have granted a lease just before it restarted."""
        if self.config.reads == BY_LEASE:
            self.leased_until_ns = {UNKNOWN: self.lease_end_ns()}

    def on_clock_set_back(self, by_ns: int) -> None:
        """Move the expiry times, or a lease would last until the clock caught up."""
        self.leased_until_ns = {node: end_ns - by_ns for node, end_ns in self.leased_until_ns.items()}


class Leases(Reads):
    """The leader's side of leases."""

    def __init__(self, context: Context, promises: PromiseBook) -> None:
        super().__init__(context, promises)
        self.beat_sent_ns: dict[int, int] = {}
        """Heartbeat number -> when it was sent, for heartbeats younger than a lease."""
        self.leased_from_ns: dict[int, int] = {}
        """Acceptor -> the send time of the heartbeat for which it granted its latest lease."""

    def has_pre_votes(self) -> bool:
        """A quorum would promise, and is not about to grant a lease to the candidate that this node has just backed."""
        return super().has_pre_votes() and not (self.config.reads == BY_LEASE and self.local.backs_another())

    def begin_beat(self) -> None:
        super().begin_beat()
        if self.config.reads == BY_LEASE:
            now_ns = self.context.now_ns
            since_ns = now_ns - self.lease_ns()
            self.beat_sent_ns = {beat: at_ns for beat, at_ns in self.beat_sent_ns.items() if at_ns > since_ns}
            self.beat_sent_ns[self.beat] = now_ns

    def note_beat(self, source: int, beat: int) -> None:
        super().note_beat(source, beat)
        if self.config.reads == BY_LEASE:
            self.note_lease(source, beat)

    def note_lease(self, source: int, beat: int) -> None:
        """Count the lease from when the heartbeat was sent. The acceptor granted it later, but perhaps long before now."""
        sent_ns = self.beat_sent_ns.get(beat)
        if sent_ns is not None:
            self.leased_from_ns[source] = max(sent_ns, self.leased_from_ns.get(source, sent_ns))

    def lease_ns(self) -> int:
        """How long to rely on a lease, allowing for a slow clock here and a fast one at the acceptor."""
        drift = self.config.clock_drift
        return int(self.config.election_timeout_ns * (1 - drift) / (1 + drift))

    def holds_lease(self, slot: int) -> bool:
        """A quorum of that slot's members currently refuses the ballots of other nodes."""
        since_ns = self.context.now_ns - self.lease_ns()
        return self.is_quorum_of(slot, [one for one, from_ns in self.leased_from_ns.items() if from_ns > since_ns])

    def has_led_since(self, read: WaitingRead) -> bool:
        """While the lease holds, no other node can have led."""
        return self.holds_lease(read.index + 1) or super().has_led_since(read)

    def proof_for(self, read: WaitingRead) -> str:
        return BY_LEASE if self.holds_lease(read.index + 1) else super().proof_for(read)

    def on_leading(self) -> None:
        super().on_leading()
        self.give_up_leases()

    def on_stepped_down(self) -> None:
        super().on_stepped_down()
        self.give_up_leases()

    def give_up_leases(self) -> None:
        """Leases granted for an earlier ballot still block other nodes, but prove nothing about this ballot."""
        self.beat_sent_ns, self.leased_from_ns = {}, {}

    def on_clock_set_back(self, by_ns: int) -> None:
        """The send times of the heartbeats are no longer meaningful."""
        super().on_clock_set_back(by_ns)
        self.give_up_leases()
