"""The leader's side of leases: while a quorum has granted one, it can answer reads immediately.

Rules (Paxos Made Live, section 5.2)
* The leader **counts a lease from when it sent the heartbeat**, which is before the acceptor began to count, and
  shortens it by the allowed clock drift.
* A leader that steps down gives up its leases.

``paxos_impl/extensions/leases.py`` has the acceptor's side and the assumptions about clocks.
"""

from paxos_impl.extensions.leases import BY_LEASE
from paxos_impl.proposing.followers import Followers
from paxos_impl.runtime.component import Component
from paxos_impl.runtime.context import Context


class Leases(Component):
    def __init__(self, context: Context, followers: Followers) -> None:
        super().__init__(context)
        self.followers = followers
        self.enabled = self.config.reads == BY_LEASE
        self.beat_sent_ns: dict[int, int] = {}
        """Heartbeat number -> when it was sent, for heartbeats younger than a lease."""
        self.leased_from_ns: dict[int, int] = {}
        """Acceptor -> the send time of the heartbeat for which it granted its latest lease."""

    def note_heartbeat_sent(self, beat: int) -> None:
        now_ns = self.context.now_ns
        since_ns = now_ns - self.lease_ns()
        self.beat_sent_ns = {earlier: at_ns for earlier, at_ns in self.beat_sent_ns.items() if at_ns > since_ns}
        self.beat_sent_ns[beat] = now_ns

    def note_lease(self, source: int, beat: int) -> None:
        """Count the lease from when the heartbeat was sent.

        The acceptor granted it later, but perhaps long before now.
        """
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
        granted = [node for node, from_ns in self.leased_from_ns.items() if from_ns > since_ns]
        return self.followers.is_quorum_of(slot, granted)

    def give_up_leases(self) -> None:
        """Leases granted for an earlier ballot still block other nodes, but prove nothing about this ballot."""
        self.beat_sent_ns, self.leased_from_ns = {}, {}
