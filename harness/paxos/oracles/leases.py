"""Leases: nobody else can become leader while a leader relies on its lease.

Rules
* lease/broken: an acceptor that has granted a lease promises no ballot to any node but the holder until the lease has
  certainly expired (Paxos Made Live 5.2), even if it has restarted since.
* lease/after-restart: leases are not logged, so a restarted acceptor does not know who holds one. For one lease period
  it promises nothing new to anybody.
* lease/not-granted: a leader answers a read by lease only while it holds the leases of a quorum.

Assumptions about the events
* ``leased`` means that an acceptor grants a lease while handling a heartbeat. On the fastest allowed clock it lasts
  ``lease_ns``. If a clock jumps or drifts further, correct nodes break these rules too.
"""

from harness.paxos.oracles.electorate import Electorate
from harness.paxos.oracles.events import AnsweredRead, LastSlot, Unused
from harness.paxos.oracles.oracle import BaseOracle, Sink, show
from harness.record.rows import Ballot, client_name
from harness.text.times import span

ROUNDING_NS = 1000
"""Allows for the rounding of drifting clocks."""


class Leases(BaseOracle):
    def __init__(self, sink: Sink, electorate: Electorate, lease_ns: int) -> None:
        """``lease_ns``: the shortest time that a lease lasts, in the simulation's true time."""
        super().__init__(sink)
        self.electorate = electorate
        self.lease_ns = lease_ns
        self.granted: dict[int, dict[int, tuple[Ballot, int]]] = {}
        """(ballot, time) of the latest lease granted, keyed by acceptor and then by lease holder."""
        self.restarted_ns: dict[int, int] = {}
        """Acceptor -> when it last restarted after having granted a lease."""

    def on_started(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        if agent in self.granted:
            self.restarted_ns[agent] = time_ns

    def on_leased(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        _, holder = ballot
        self.granted.setdefault(agent, {})[holder] = (ballot, time_ns)

    def on_promised(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        _, candidate = ballot
        for node, (led, since_ns) in self.granted.get(agent, {}).items():
            if node != candidate and time_ns - since_ns < self.lease_ns - ROUNDING_NS:
                what = (
                    f"promises {show(ballot)} only {span(time_ns - since_ns)} after it granted the leader of "
                    f"{show(led)} a lease, which lasts at least {span(self.lease_ns)} on a correct clock"
                )
                self.sink.blame("lease/broken", agent, what, time_ns, other=node, ballot=ballot)
                return
        if agent not in self.restarted_ns:
            return
        up_ns = time_ns - self.restarted_ns[agent]
        if up_ns < self.lease_ns - ROUNDING_NS:
            what = (
                f"promises {show(ballot)} {span(up_ns)} after its restart, when another node may still hold its lease"
            )
            self.sink.blame("lease/after-restart", agent, what, time_ns, ballot=ballot)

    def on_read(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: LastSlot, value: Unused, extra: AnsweredRead
    ) -> None:
        client, seq, method, read_index = extra
        if method != "lease":
            return
        since_ns = time_ns - self.lease_ns - ROUNDING_NS
        grantors = 0  # a bit for each acceptor
        for acceptor, leases in self.granted.items():
            if agent in leases:
                _, granted_ns = leases[agent]
                if granted_ns > since_ns:
                    grantors |= 1 << acceptor
        if not self.electorate.is_quorum(max(read_index, slot) + 1, grantors):
            what = (
                f"answers read {seq} of client {client_name(client)} at {show(ballot)} by lease, "
                f"but only {grantors.bit_count()} acceptors (fewer than a quorum) have granted a lease "
                "that is still valid on a correct clock"
            )
            self.sink.blame("lease/not-granted", agent, what, time_ns, slot, ballot=ballot)
