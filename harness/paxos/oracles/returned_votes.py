"""Returned votes: a vote that was missing after one restart does not reappear after a later one.

Rule
* vote/returned: every vote or promise that an acceptor recovers is one that it had after its previous restart, or made
  since.

An acceptor's state is its recovered log plus what it has done since (Part-Time Parliament 2.2; Paxos Made Live 5.1). A
record that was truncated during a restart was never reported to a peer. If it reappears after newer records were
written in its place, the log contradicts itself: an old vote follows a new one, or a commit index confirms votes that
are gone.

Assumptions about the events
* Nothing is checked without ``sync_begun``: only backends that report syncs also report every vote and promise before a
  crash.
* ``Promises`` and ``Votes`` handle ``recovered`` after this oracle,
  so they still hold the state from before the restart.
* An *older* vote or promise may come back if the newer one was not durable, and a vote in a compacted slot may come
  back if the checkpoint was not durable.
* What an incarnation has recovered may come back until a later sync has ended, because its removal is not durable before.
"""

from harness.paxos.oracles.durable_votes import DurableVotes
from harness.paxos.oracles.events import RecoveredVotes, Unused, recovered_votes
from harness.paxos.oracles.oracle import BaseOracle, Sink, show
from harness.paxos.oracles.promises import Promises
from harness.paxos.oracles.votes import Votes
from harness.record.rows import Ballot


class ReturnedVotes(BaseOracle):
    def __init__(self, sink: Sink, promises: Promises, votes: Votes, durable: DurableVotes) -> None:
        super().__init__(sink)
        self.promises = promises
        self.votes = votes
        self.durable = durable
        self.recovered: set[int] = set()
        """Acceptors that have restarted at least once."""
        self.unsynced: dict[int, set[tuple[int | None, Ballot | None]]] = {}
        """Acceptor -> the (slot, ballot) of what it has recovered since its last sync ended. A promise has no slot."""

    def on_sync_ended(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.unsynced.pop(agent, None)

    def on_recovered(
        self,
        agent: int,
        inc: int,
        time_ns: int,
        ballot: Ballot | None,
        slot: Unused,
        value: Unused,
        extra: RecoveredVotes,
    ) -> None:
        first = agent not in self.recovered
        self.recovered.add(agent)
        may_return = self.unsynced.get(agent, set())
        self.unsynced[agent] = {*may_return, *recovered_votes(extra), (None, ballot)}
        if first or not self.durable.sees_syncs or agent not in self.votes.voters:
            return
        promised = self.promises.promise.get(agent)
        if promised is not None and ballot is not None and ballot > promised and (None, ballot) not in may_return:
            self._returned(agent, time_ns, ballot, None, f"a promise of {show(ballot)}")
            return
        previous = self.votes.latest[agent]
        floor = self.votes.floor[agent]
        for at, vote in recovered_votes(extra):
            if at > floor and (at not in previous or previous[at] < vote) and (at, vote) not in may_return:
                self._returned(agent, time_ns, vote, at, f"a vote at {show(vote)} in slot {at}")
                return

    def _returned(self, agent: int, time_ns: int, ballot: Ballot, slot: int | None, what: str) -> None:
        what = f"restarts with {what}, but it did not have that after its previous restart and has not made it since"
        self.sink.blame("vote/returned", agent, what, time_ns, slot, ballot=ballot)
