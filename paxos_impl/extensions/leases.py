"""Leases: for a short time no other node can become leader, so the leader can answer reads immediately.

Rules (Paxos Made Live, section 5.2)
* An acceptor that answers a heartbeat **grants a lease** for one election timeout, by its own clock. Until then it
  refuses the pre-votes and Prepares of all other nodes. It may grant leases to an old and a new leader at once; then
  neither gets a promise for a new ballot until the other's lease ends.
* **Restart**: leases are not logged, so after each start an acceptor makes no new promise for one lease period.
* With the leases of a quorum, the leader answers reads immediately (``leader_leases.py``).
* A node that has just promised another node's ballot does not start phase 1. It would depose that leader and then have
  to wait for its lease.

**Clock assumptions.** During a lease, no clock may jump, or drift by more than ``Config.clock_drift``. Otherwise a new
leader may choose values while the old one still serves reads, which are then stale. Nothing else is at risk, because
votes and promises do not depend on clocks. Real processes use the monotonic clock. Read-index reads need no clock
assumptions.
"""

from paxos_impl.messages import Ballot
from paxos_impl.runtime.agent import Agent
from paxos_impl.runtime.context import Context

BY_LEASE = "lease"
"""The value of ``Config.reads`` that selects lease-based reads."""
UNKNOWN = -1
"""Stands for the unknown holder of a lease that this node may have granted before it restarted."""


class Grants(Agent):
    """The acceptor's side of leases."""

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.leased_until_ns: dict[int, int] = {}
        """Node -> when its lease ends, on this node's clock."""

    def grant_lease(self, ballot: Ballot) -> None:
        """Called before a heartbeat of this ballot's leader is answered."""
        if self.config.reads == BY_LEASE:
            _, leader = ballot
            self.leased_until_ns[leader] = self.lease_end_ns()
            self.trace("leased", ballot)

    def lease_end_ns(self) -> int:
        """Candidates wait for an election timeout anyway, so a lease of that length delays no election."""
        return self.context.now_ns + self.config.election_timeout_ns

    def is_leased_to_others(self, ballot: Ballot) -> bool:
        """Whether a lease forbids promising this ballot.

        Its proposer's own lease does not: that node has stepped down.
        """
        now_ns = self.context.now_ns
        _, proposer = ballot
        return any(now_ns < end_ns and node != proposer for node, end_ns in self.leased_until_ns.items())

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
