"""Durable promises: promises and ballots are synced to disk before they are sent.

Rules (Part-Time Parliament 2.3, nextBal and lastTried)
* promise/not-durable: an acceptor sends a promise, and a leader counts its own promise,
  only after that promise or a higher one is synced.
* ballot/not-durable: a proposer sends a Prepare only after the ballot's round is synced.

Sending either message before the sync is a violation even if the power does not fail.

Assumptions about the events
* Nothing is checked unless syncs and sent messages (``told_promise``, ``told_prepare``) are reported.
* A sync covers what the node had ``promised``, voted for or announced with ``prepare`` before the sync began.
* State that a node recovers after a kill may be in the page cache only, until the next sync. State that it recovers
  after a power cut (``power_lost``) is durable.
* ``Promises`` and ``Votes`` handle every event first: they track each acceptor's promise,
  including one implied by a vote.
"""

from harness.paxos.oracles.events import AgentIds, Unused
from harness.paxos.oracles.oracle import NO_BALLOT, BaseOracle, Sink, show, show_promise
from harness.paxos.oracles.promises import Promises
from harness.record.rows import Ballot

ABOVE_ALL: Ballot = (1 << 62, 0)
"""Higher than every ballot that will be recovered."""


class DurablePromises(BaseOracle):
    def __init__(self, sink: Sink, promises: Promises) -> None:
        super().__init__(sink)
        self.promise = promises.promise
        self.syncing: dict[int, Ballot] = {}
        """Agent -> what it had promised when its last sync began."""
        self.durable: dict[int, Ballot] = {}
        """Agent -> what it had promised when its last finished sync began."""
        self.tried: dict[int, Ballot] = {}
        """Agent -> its last prepared ballot. It moves to ``syncing_tried`` and ``durable_tried`` with the next sync."""
        self.syncing_tried: dict[int, Ballot] = {}
        self.durable_tried: dict[int, Ballot] = {}

    def on_prepare(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.tried[agent] = ballot

    def on_sync_begun(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.syncing[agent] = self.promise.get(agent, NO_BALLOT)
        if agent in self.tried:
            self.syncing_tried[agent] = self.tried.pop(agent)

    def on_sync_ended(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.durable[agent] = self.syncing.get(agent, NO_BALLOT)
        if agent in self.syncing_tried:
            self.durable_tried[agent] = self.syncing_tried.pop(agent)

    def on_power_lost(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        """Whatever survives a power cut is durable. ``on_recovered`` lowers this to the promise that did."""
        self.durable[agent] = ABOVE_ALL

    def on_recovered(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot | None, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.syncing[agent] = NO_BALLOT
        self.durable[agent] = min(self.durable.get(agent, NO_BALLOT), ballot or NO_BALLOT)

    def on_recovered_round(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        for tried in (self.tried, self.syncing_tried, self.durable_tried):
            tried.pop(agent, None)

    def on_told_promise(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        if self.durable.get(agent, NO_BALLOT) < ballot:
            self._not_durable(agent, time_ns, ballot, f"promises {show(ballot)} before")

    def on_leader(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: AgentIds | None
    ) -> None:
        counted_acceptors = extra or ()
        if agent in counted_acceptors and self.durable.get(agent, NO_BALLOT) < ballot:
            self._not_durable(agent, time_ns, ballot, f"leads {show(ballot)} and counts its own promise before")

    def _not_durable(self, agent: int, time_ns: int, ballot: Ballot, what: str) -> None:
        sentence = f"{what} a sync has covered it; it has synced {show_promise(self.durable.get(agent))}"
        self.sink.blame("promise/not-durable", agent, sentence, time_ns, ballot=ballot)

    def on_told_prepare(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        durable = self.durable_tried.get(agent, NO_BALLOT)
        if durable < ballot:
            what = f"prepares {show(ballot)} before its round is synced; it has synced {show(durable)}"
            self.sink.blame("ballot/not-durable", agent, what, time_ns, ballot=ballot)
