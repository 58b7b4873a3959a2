"""Election: the part of a proposer that decides when to campaign, when to wait and when to step down.

Rules
* Campaign only after an election timeout without a leader. Each timeout is random, or two candidates could disrupt each other
  forever.
* **Pre-vote**: ask a quorum whether it would promise before raising the round, so that a node that returns from a partition
  does not depose a healthy leader.
* **Caught up**: deny the pre-vote of a replica that lacks slots which the others have compacted. Otherwise all clients would
  wait until it has fetched a snapshot.
* **Backoff**: wait longer, at random, after each lost election (Paxos Made Simple, section 2.4). A failed pre-vote does not
  count: it disrupts nobody, and a node that was partitioned should retry soon after the heal.
* **Next ballot**: a round above every round seen, with this node's id. The round is durable before its Prepare is sent
  (lastTried).
* **Check-quorum**: a leader that does not hear from a quorum for an election timeout steps down.
* A leader or candidate that sees a higher ballot steps down. It never uses another node's ballot.
* A node that may have forgotten which ballots it used (``marker.py``) does not campaign.

States: following -> polling (pre-vote) -> preparing (phase 1) -> leading -> following.
"""

from __future__ import annotations

from collections.abc import Collection

from paxos_impl.agent import Agent, Context
from paxos_impl.log import RoundRecord
from paxos_impl.messages import NO_BALLOT, NO_BEAT, Ballot, Heartbeat, HeartbeatReply, Nack, PreVote, PreVoteReply

FOLLOWING, POLLING, PREPARING, LEADING = "following", "polling", "preparing", "leading"
MAX_BACKOFF = 4
"""A wait is below twice this many election timeouts, so ten timeouts without faults suffice to elect a leader."""


ROUNDS_APART = 1000
"""A readmitted member starts this many rounds above the highest that it has seen."""


class Election(Agent):
    """Timers, pre-vote, backoff and check-quorum. ``Proposer`` adds phases 1 and 2."""

    __slots__ = (
        "ballot", "beat", "failures", "heard_ns", "leader", "leader_ballot", "must_hear", "polled", "pre_votes", "round",
        "state", "wait_ns",
    )  # fmt: skip

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.state = FOLLOWING
        self.ballot: Ballot = NO_BALLOT
        """This node's ballot in its latest attempt."""
        self.round = 0
        """The highest known round, from this node's attempts (which are durable) or from other nodes."""
        self.leader: int = -1
        self.leader_ballot: Ballot = NO_BALLOT
        self.polled: Ballot = NO_BALLOT
        """The ballot that the latest pre-vote asked about."""
        self.pre_votes: set[int] = set()
        self.failures = 0
        self.wait_ns = 0
        """The current random election timeout. It restarts whenever the leader is heard."""
        self.beat = 0
        self.heard_ns: dict[int, int] = {}
        self.must_hear: Collection[int] = self.config.acceptors
        """The voters when the last heartbeat was due."""
        self.handlers.update(
            {
                PreVoteReply: self.on_pre_vote_reply,
                Nack: self.on_nack,
                Heartbeat: self.on_heartbeat,
                HeartbeatReply: self.on_heartbeat_reply,
            }
        )
        self.on_timer("election", self.on_election_timeout)
        self.on_timer("heartbeat", self.on_heartbeat_due)

    def start(self) -> None:
        self.await_leader()

    # -- following ----------------------------------------------------------------------------------------------------

    def await_leader(self) -> None:
        self.wait_ns = self.election_wait_ns()
        self.set_timer("election", self.wait_ns)

    def election_wait_ns(self) -> int:
        """The timeout is random, and longer after each failed election."""
        return self.randomised_ns(self.config.election_timeout_ns) * self.backoff_factor()

    def backoff_factor(self) -> int:
        """After failed elections, wait longer, for a random but bounded time (Paxos Made Simple, section 2.4)."""
        if self.failures == 0:
            return 1
        return 1 + int(self.context.draw() * min(MAX_BACKOFF, 1 << min(self.failures, MAX_BACKOFF)))

    def on_heartbeat(self, source: int, message: Heartbeat) -> None:
        self.follow(message.ballot)

    def follow(self, ballot: Ballot) -> None:
        """The leader of ``ballot`` was heard. Called for every Heartbeat, and in a collapsed replica for every Accept."""
        if ballot == self.leader_ballot:
            if self.state == FOLLOWING:
                self.set_timer("election", self.wait_ns)
            elif self.state == POLLING:
                self.step_down("the leader lives")
            return
        if self.precedes(ballot, self.leader_ballot):
            return
        if self.state != FOLLOWING and ballot[1] != self.node:
            if self.precedes(ballot, self.ballot) and self.state != POLLING:
                return
            self.step_down(f"ballot {ballot} leads")
        self.note_round(ballot)
        self.leader_ballot = ballot
        self.leader = ballot[1]
        if self.state == FOLLOWING:
            self.failures = 0
            self.await_leader()

    def note_round(self, ballot: Ballot) -> None:
        """The next ballot must be above every round seen."""
        if ballot[0] > self.round:
            self.round = ballot[0]

    # -- pre-vote -----------------------------------------------------------------------------------------------------

    def on_election_timeout(self) -> None:
        if self.state == LEADING:
            return
        if self.state == PREPARING:
            self.on_phase_1_timeout()
            return
        if self.context.forgot and not self.may_stand():
            self.await_leader()
            return
        if not self.may_try():
            self.local.ask_for_news()
            self.await_leader()
            return
        self.ask_for_pre_votes()

    def may_try(self) -> bool:
        """Whether this node may become leader."""
        return True

    def may_stand(self) -> bool:
        """A node that lost its disk must not campaign: it could reuse a ballot (PTP section 2.3, lastTried)."""
        return False

    def on_phase_1_timeout(self) -> None:
        """Give up this ballot. The next try takes a higher one."""
        self.step_down("phase 1 took an election timeout")

    def ask_for_pre_votes(self) -> None:
        """A node that was away must not raise its round before a quorum would promise (Ongaro's thesis, section 9.6)."""
        self.state = POLLING
        self.pre_votes = set()
        self.polled = self.next_ballot()
        for acceptor in self.electors():
            self.send(acceptor, PreVote(self.polled, self.position()))
        self.await_leader()

    def electors(self) -> Collection[int]:
        """The nodes whose pre-votes and promises a candidate needs."""
        return self.config.acceptors

    def position(self) -> int:
        """The last slot learned here, which lets acceptors refuse a lagging candidate; -1 for a proposer without a learner."""
        learned = self.local.learned()
        return -1 if learned is None else learned

    def on_pre_vote_reply(self, source: int, message: PreVoteReply) -> None:
        """A granted pre-vote counts although it names a higher round: phase 1 then takes a round above that one."""
        self.note_round(message.promised)
        if not self.counts_pre_vote(message):
            return
        self.pre_votes.add(source)
        if self.has_pre_votes():
            self.begin_phase_1()

    def has_pre_votes(self) -> bool:
        """A quorum would promise."""
        return self.is_quorum(self.pre_votes)

    def counts_pre_vote(self, message: PreVoteReply) -> bool:
        """A pre-vote counts only if it is granted for the current ballot. The answer to an earlier request may be stale."""
        return self.state == POLLING and message.granted and message.ballot == self.polled

    def next_ballot(self) -> Ballot:
        """This node's id, with a round above every round that it has seen or tried (PTP section 2.3, lastTried)."""
        return (self.round + 1, self.node)

    def log_round(self, ballot: Ballot) -> None:
        """The round is durable before its Prepare is sent, or a restart could reuse the ballot for another value."""
        self.context.log.append(RoundRecord(ballot[0]))

    def begin_phase_1(self) -> None:
        raise AssertionError("the proposer says how")

    # -- leading ------------------------------------------------------------------------------------------------------

    def on_heartbeat_due(self) -> None:
        if self.state != LEADING:
            return
        self.must_hear = self.voters()
        if not self.hears_quorum():
            self.step_down("no quorum heard for an election timeout")
            return
        self.send_heartbeat()

    def send_heartbeat(self) -> None:
        raise AssertionError("the proposer says what")

    def on_leading(self) -> None:
        """Initialise the leader's state, after phase 1 has ended and every open slot has been taken over."""

    def begin_beat(self) -> None:
        """Each heartbeat has its own number, so that each reply identifies its heartbeat."""
        self.beat += 1

    def hears_quorum(self) -> bool:
        """Check-quorum: a leader that can send but not hear must step down."""
        since_ns = self.context.now_ns - self.config.election_timeout_ns
        return self.is_quorum(
            [node for node, heard_ns in self.heard_ns.items() if heard_ns >= since_ns and node in self.must_hear]
        )

    def voters(self) -> Collection[int]:
        """The nodes that count towards the quorum that a leader must hear from."""
        return self.config.acceptors

    def on_clock_set_back(self, by_ns: int) -> None:
        """Otherwise a node heard "in the future" would count as alive until then, although it may be dead."""
        self.heard_ns = {node: heard_ns - by_ns for node, heard_ns in self.heard_ns.items()}

    def hear(self, source: int) -> None:
        self.heard_ns[source] = self.context.now_ns

    def on_heartbeat_reply(self, source: int, message: HeartbeatReply) -> None:
        if self.is_sign_of_life(source, message):
            self.hear(source)

    def is_sign_of_life(self, source: int, message: HeartbeatReply) -> bool:
        """Check-quorum counts only acceptors that follow this very ballot. (Learners answer heartbeats too.)"""
        follows = message.ballot == self.ballot and message.beat != NO_BEAT
        return self.state == LEADING and follows and source in self.voters()

    def on_nack(self, source: int, message: Nack) -> None:
        self.note_round(message.promised)
        if self.is_refused(message) and self.must_yield(message.promised):
            self.step_down(f"node {source} promised {message.promised}")

    def is_refused(self, message: Nack) -> bool:
        """The refusal is about this node's current ballot, not an earlier one."""
        return self.state in (PREPARING, LEADING) and message.ballot == self.ballot

    def must_yield(self, promised: Ballot) -> bool:
        """There is a higher ballot, so this one cannot succeed any more."""
        return self.precedes(self.ballot, promised)

    def step_down(self, reason: str) -> None:
        """Stop leading or preparing. The more tries have failed, the longer the wait before the next one."""
        was = self.state
        self.state = FOLLOWING
        if was in (PREPARING, LEADING):
            self.trace("step_down", self.ballot, 0, None, reason)
            self.failures = min(self.failures + 1, 6)
            self.clear_timer("heartbeat")
            self.clear_timer("retransmit")
            self.on_stepped_down()
        if self.leader == self.node:
            self.leader = -1
        self.await_leader()

    def on_stepped_down(self) -> None:
        """Clear the state of a leader or candidate."""

    # -- recovery -----------------------------------------------------------------------------------------------------

    def begin_as_new_member(self) -> None:
        """Start well above all rounds seen. Reusing a ballot would be safe in other slots, but would confuse the record."""
        self.round += ROUNDS_APART
        self.trace("recovered_round", (self.round, self.node))

    def recover_round(self, round_: int) -> None:
        """Rounds tried before the restart count too (PTP section 2.3, lastTried)."""
        self.round = max(self.round, round_)
