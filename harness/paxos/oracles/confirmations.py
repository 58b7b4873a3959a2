"""Confirmations: an acceptor confirms a leader (answers its heartbeat) only if it knows of no later leader.

Reads and check-quorum rely on that.

Rules
* leader/confirmed-deposed: an acceptor that has sent a higher promise or vote confirms no leader of a lower ballot
  (Ongaro's thesis 6.4).
* leader/confirmed-by-new: a node that was readmitted after losing its disk confirms a leader only once that leader has
  reached the node's first slot as a member. The node may have forgotten promises for earlier slots (Paxos Made Live
  5.1).

Assumptions about the events
* Nothing is checked unless answers to heartbeats are reported (``told_confirmation``).
* Promises, votes and confirmations leave a node in the order in which it decided on them.
"""

from harness.paxos.oracles.acceptor_memory import AcceptorMemory
from harness.paxos.oracles.events import Beat, CommitIndex, FirstSlot, Unused
from harness.paxos.oracles.oracle import BaseOracle, Sink, show
from harness.record.rows import Ballot


class Confirmations(BaseOracle):
    def __init__(self, sink: Sink, memory: AcceptorMemory) -> None:
        super().__init__(sink)
        self.memory = memory
        self.commit: dict[tuple[Ballot, int], int] = {}
        """(ballot, heartbeat number) -> commit index."""
        self.votes_from: dict[int, int] = {}
        """For each readmitted node, the first slot in which it votes again."""

    def on_rejoined(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: FirstSlot, value: Unused, extra: Unused
    ) -> None:
        self.votes_from[agent] = slot

    def on_told_heartbeat(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: CommitIndex, value: Beat, extra: Unused
    ) -> None:
        beat = value
        commit_index = slot
        self.commit[ballot, beat] = commit_index

    def on_told_confirmation(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Beat, extra: Unused
    ) -> None:
        beat = value
        promised = self.memory.promises.get(agent, ballot)
        if promised > ballot:
            rule = "leader/confirmed-deposed"
            why = f"though it has promised {show(promised)}"
        elif agent in self.votes_from and self._is_before(ballot, beat, self.votes_from[agent]):
            rule = "leader/confirmed-by-new"
            why = f"which has not reached its first slot as a member, {self.votes_from[agent]}"
        else:
            return
        what = f"confirms the leader of {show(ballot)}, {why}"
        _, leader = ballot
        self.sink.blame(rule, agent, what, time_ns, other=leader, ballot=ballot)

    def _is_before(self, ballot: Ballot, beat: int, slot: int) -> bool:
        """Whether the leader still had an open slot below ``slot`` when it sent this heartbeat."""
        commit = self.commit.get((ballot, beat))
        return commit is not None and commit + 1 < slot
