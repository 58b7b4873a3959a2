"""Counted votes: a node needs evidence to consider a value chosen.

It must have got a quorum's votes, or have voted for the value in the leader's ballot.

Rules (Paxos Made Simple 2.2 and 2.3)
* decision/not-heard: a leader, and a learner that runs as a separate process, considers a value chosen only when it has
  received votes of a quorum for this ballot and slot. Its own vote counts when it is durable.
* decision/not-voted: when the leader announces that a slot is chosen, a follower uses its own vote as the chosen value
  only if it cast that vote in the leader's ballot.

It is not enough that a quorum did vote, which ``Votes`` checks: a node that counts wrongly will sometimes see a quorum
where there is none.

Assumptions about the events
* Nothing is checked unless received votes are reported (``heard_vote``). A node's vote to itself is not reported.
* The ``chosen`` event carries a ballot unless the value came from another learner, a promise or the log.
* ``Votes`` and ``DurableVotes`` handle every event first.
"""

from harness.checkers.agreed_log import Value, brief
from harness.paxos.oracles.events import AgentId, Unused
from harness.paxos.oracles.oracle import NO_BALLOT, BaseOracle, Sink, show
from harness.paxos.oracles.votes import Votes
from harness.record.rows import Ballot
from harness.text.plurals import count


class CountedVotes(BaseOracle):
    def __init__(self, sink: Sink, votes: Votes) -> None:
        super().__init__(sink)
        self.votes = votes
        self.sees_votes = False
        self.heard: dict[int, dict[tuple[Ballot, int], int]] = {}
        """The acceptors whose votes this incarnation received.

        There is a bitmask for each agent and undecided (ballot, slot).
        """

    def on_started(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.heard[agent] = {}

    def on_heard_vote(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: int, value: Unused, extra: AgentId
    ) -> None:
        acceptor = extra
        self.sees_votes = True
        received = self.heard[agent]
        vote = (ballot, slot)
        received[vote] = received.get(vote, 0) | (1 << acceptor)

    def on_chosen(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot | None, slot: int, value: Value, extra: Unused
    ) -> None:
        if ballot is None or ballot == NO_BALLOT or not self.sees_votes:
            return
        tally = self.votes.slots.get(slot, {}).get(ballot)
        own_bit = 1 << agent
        _, leader = ballot
        counts_votes = agent == leader or agent not in self.votes.voters  # a follower relies on the leader instead
        if counts_votes:
            received = self.heard[agent].pop((ballot, slot), 0)
            if tally is not None:
                received |= tally.durable & own_bit
            if self.votes.electorate.is_quorum(slot, received):
                return
            votes = count(received.bit_count(), "vote")
            quorum = self.votes.electorate.at(slot).quorum
            rule = "decision/not-heard"
            why = f"has received {votes} for it; a quorum is {quorum}"
        elif tally is None or not tally.ever & own_bit or (tally.value is not value and tally.value != value):
            rule = "decision/not-voted"
            why = "did not vote for it in that ballot"
        else:
            return
        what = f"considers {brief(value)} chosen in slot {slot} at {show(ballot)}, but {why}"
        self.sink.blame(rule, agent, what, time_ns, slot, (value,), ballot=ballot)
