"""Ballots: each belongs to one node, is not used again after a restart, and needs phase 1 before any proposal.

Rules
* ballot/not-owner: only the node that owns a ballot prepares, leads or proposes in it (Part-Time Parliament 2.1, B1).
* ballot/reused: a ballot that others have seen is not used again after a restart. (A ballot may be reused if its
  Prepare was never sent, because its round was not durable yet.)
* ballot/not-led, ballot/below-phase-1: a proposal needs a finished phase 1 of its ballot that covers its slot (Paxos
  Made Simple 3).
* ballot/forgotten: after a restart, a proposer remembers a round at least as high as any of its ballots that other
  nodes have seen (PTP 2.3, lastTried).

Assumptions about the events
* A ballot counts as seen once another node has promised it or voted in it (``Promises`` reports that),
  or its owner leads it.
* The ``prepare`` event carries the first slot that phase 1 covers.

Whether phase 1 was finished correctly is checked by ``Promises``.
"""

from harness.checkers.agreed_log import Value, brief
from harness.paxos.oracles.events import FirstSlot, Unused
from harness.paxos.oracles.oracle import BaseOracle, Sink, show
from harness.record.rows import Ballot


class Ballots(BaseOracle):
    def __init__(self, sink: Sink) -> None:
        super().__init__(sink)
        self.seen_by_others: set[Ballot] = set()
        self.highest_seen: dict[int, int] = {}
        """For each node, the highest round among its ballots that other nodes have seen."""
        self.used_by: dict[Ballot, tuple[int, int]] = {}
        """The (node, incarnation) that last used each ballot."""
        self.first_slot: dict[Ballot, int] = {}
        self.led: dict[Ballot, tuple[int, int]] = {}
        """The (node, incarnation) that finished phase 1 of each ballot."""

    def mark_seen(self, ballot: Ballot) -> None:
        """Record that another node has promised this ballot or voted in it."""
        if ballot not in self.seen_by_others:
            self.seen_by_others.add(ballot)
            round_, owner = ballot
            self.highest_seen[owner] = max(round_, self.highest_seen.get(owner, -1))

    def readmit(self, agent: int) -> None:
        """The agent has rejoined after losing its disk, and need not remember which rounds it had tried."""
        self.highest_seen.pop(agent, None)

    def on_recovered_round(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        highest = self.highest_seen.get(agent, -1)
        recovered, _ = ballot
        if recovered < highest:
            what = (
                f"(incarnation {inc}) restarts as if it had tried no round above {recovered}, although other nodes "
                f"have seen its {show((highest, agent))}"
            )
            self.sink.blame("ballot/forgotten", agent, what, time_ns, ballot=(highest, agent), recovered=recovered)

    def _check_use(self, agent: int, incarnation: int, time_ns: int, ballot: Ballot, verb: str) -> None:
        _, owner = ballot
        if agent != owner:
            sentence = f"{verb} {show(ballot)}, which belongs to {self.sink.name(owner)}"
            self.sink.blame("ballot/not-owner", agent, sentence, time_ns, other=owner, ballot=ballot)
        last_agent, last_incarnation = self.used_by.get(ballot, (agent, incarnation))
        restarted = last_agent == agent and last_incarnation != incarnation
        if restarted and ballot in self.seen_by_others:
            sentence = (
                f"(incarnation {incarnation}) {verb} {show(ballot)}, which its incarnation {last_incarnation} used "
                "before it restarted"
            )
            self.sink.blame("ballot/reused", agent, sentence, time_ns, ballot=ballot)
        self.used_by[ballot] = (agent, incarnation)

    def on_prepare(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: FirstSlot, value: Unused, extra: Unused
    ) -> None:
        self._check_use(agent, inc, time_ns, ballot, "prepares")
        self.first_slot[ballot] = slot

    def on_leader(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self._check_use(agent, inc, time_ns, ballot, "leads")
        self.led[ballot] = (agent, inc)
        self.mark_seen(ballot)

    def on_propose(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: int, value: Value, extra: Unused
    ) -> None:
        if self.led.get(ballot) != (agent, inc):
            self._check_use(agent, inc, time_ns, ballot, "proposes in")
            what = f"proposes {brief(value)} in slot {slot} at {show(ballot)} without having completed phase 1"
            self.sink.blame("ballot/not-led", agent, what, time_ns, slot, (value,), ballot=ballot)
        elif slot < self.first_slot.get(ballot, slot):
            what = (
                f"proposes {brief(value)} in slot {slot} at {show(ballot)}, whose phase 1 covers slots from "
                f"{self.first_slot[ballot]} on"
            )
            self.sink.blame("ballot/below-phase-1", agent, what, time_ns, slot, (value,), ballot=ballot)
