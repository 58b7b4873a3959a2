"""Elections: when a node may become a candidate, may grant a pre-vote, and must try again.

Rules
* election/no-pre-vote: phase 1 begins only when a quorum has granted the pre-vote of that attempt (Ongaro's thesis
  9.6). Otherwise a node that returns from a partition deposes a healthy leader.
* election/needless-takeover: with adaptive elections, a follower may skip the pre-vote to replace a leader, but only if
  that leader has been telling it for an election timeout that it is slow.
* election/granted-too-soon: no pre-vote is granted within an election timeout of hearing from the leader (also 9.6).
* election/lagging: no pre-vote is granted to a replica that lags far behind the one that grants it. If that replica
  won, all clients would have to wait until it caught up.
* election/idle: a node that hears no leader tries again before the longest possible backoff is over (Paxos Made
  Simple 2.4: some node must try). If a node never tries at all, only the liveness check detects it.

Assumptions about the events
* Nothing is checked unless sent pre-vote requests and grants are reported (``told_pre_vote``, ``told_grant``).
* A pre-vote is granted before the candidate can count it. The candidate's own grant is not seen.
* The candidate's progress is sampled when it sends the request, and the voter's when it receives it. A grant or a
  denial answers the oldest unanswered request for its ballot. "Far behind" is twice the lag limit.
* The current leader may repeat phase 1 without a pre-vote, if it lacks promises from the next membership or if it needs
  earlier slots than its phase 1 covered.
* Pre-votes are not logged. So a node may request pre-votes for the same ballot again after a restart, and late grants
  from before the restart count.
* A grant may wait for a sync before it is sent, so a heartbeat received less than half an election timeout earlier is
  ignored. ``extra`` is None if the message may be much older (after a pause, or with a slow disk), or if the node's
  clock is wrong.
"""

from collections import defaultdict, deque

from harness.paxos.oracles.decisions import Decisions
from harness.paxos.oracles.events import FirstSlot, LeaderContact, Unused
from harness.paxos.oracles.oracle import NO_BALLOT, BaseOracle, Sink, show
from harness.paxos.oracles.promises import Promises
from harness.record.rows import Ballot
from harness.text.plurals import count
from harness.text.times import span

IDLE_TIMEOUTS = 10
"""The most election timeouts that a node without a leader may wait before it campaigns.

The largest backoff is below eight.
"""
_UP_TO_DATE = 1 << 62
"""The position of a candidate whose progress is unknown, so that it never counts as lagging."""


class Elections(BaseOracle):
    """``Promises`` handles each event first."""

    def __init__(
        self, sink: Sink, promises: Promises, election_timeout_ns: int, decisions: Decisions, lag_slots: int = 0
    ) -> None:
        """``lag_slots``: how far a candidate may lag. A limit of 0 disables the rules that need it."""
        super().__init__(sink, state_trusted=self.on_act, members=self.on_act)
        self.decisions = decisions
        self.lag_slots = lag_slots
        self.position: dict[Ballot, int] = {}
        """For each ballot, the last slot that its candidate had learned when it asked for pre-votes."""
        self.voter_positions: dict[tuple[int, int, Ballot], deque[int | None]] = defaultdict(deque)
        """(voter, incarnation, ballot) -> the last slot that it had learned at each unanswered request."""
        self.promises = promises
        self.electorate = promises.electorate
        self.timeout_ns = election_timeout_ns
        self.last_asked: dict[int, Ballot] = {}
        """The ballot of each agent's latest pre-vote request."""
        self.asked: dict[int, set[Ballot]] = {}
        """The ballots of all of each agent's pre-vote requests."""
        self.asked_before_restart: dict[int, set[Ballot]] = {}
        """The ballots of each agent's pre-vote requests before its last restart."""
        self.granted: dict[Ballot, int] = {}
        """For each ballot, a bitmask of the voters that granted a pre-vote."""
        self.first_slot: dict[int, int] = {}
        """Agent -> the first slot of its latest phase 1."""
        self.leaders: set[int] = set()
        self.led_until_ns: dict[int, int] = {}
        """Agent -> when it last stepped down as leader."""
        self.acted_ns: dict[int, int] = {}
        """Agent -> when it last campaigned, led or stepped down."""
        self.slow_since_ns: dict[tuple[int, Ballot], int] = {}
        """(follower, ballot) -> when it first received that leader's pace."""
        self.took_over_ns: dict[int, int] = {}

    def on_started(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.acted_ns[agent] = time_ns
        self.asked_before_restart[agent] = set(self.asked.get(agent, ()))
        self.leaders.discard(agent)

    def on_leader(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.acted_ns[agent] = time_ns
        self.leaders.add(agent)

    def on_step_down(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.acted_ns[agent] = time_ns
        if agent in self.leaders:
            self.leaders.remove(agent)
            self.led_until_ns[agent] = time_ns

    def on_act(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        """Restart the idle time.

        The agent could not lead before, because its state was damaged or it was not a member.
        """
        self.acted_ns[agent] = time_ns

    def on_told_pre_vote(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: int | None
    ) -> None:
        """``extra``: the last time at which the agent heard a leader or could not run."""
        excused_until_ns = extra
        self.last_asked[agent] = ballot
        self.asked.setdefault(agent, set()).add(ballot)
        if self.lag_slots:
            learned = self.decisions.learned_by(agent, inc)
            self.position[ballot] = max(self.position.get(ballot, 0), _UP_TO_DATE if learned is None else learned)
        since_ns = self.acted_ns.get(agent)
        self.acted_ns[agent] = time_ns
        if excused_until_ns is None or since_ns is None or not self.timeout_ns:
            return
        waited_ns = time_ns - max(since_ns, excused_until_ns)
        if waited_ns > IDLE_TIMEOUTS * self.timeout_ns:
            what = (
                f"heard no leader and started no election for {span(waited_ns)}, "
                f"{waited_ns / self.timeout_ns:.1f} election timeouts"
            )
            self.sink.blame("election/idle", agent, what, time_ns, ballot=ballot)

    def on_heard_pre_vote(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        if self.lag_slots:
            self.voter_positions[agent, inc, ballot].append(self.decisions.learned_by(agent, inc))

    def on_told_denial(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        if positions := self.voter_positions.get((agent, inc, ballot)):
            positions.popleft()

    def on_told_grant(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: LeaderContact
    ) -> None:
        leader_contact = extra
        self.granted[ballot] = self.granted.get(ballot, 0) | 1 << agent
        positions = self.voter_positions.get((agent, inc, ballot))
        own_position = positions.popleft() if positions else None
        if leader_contact is None:
            return
        self._check_lag(agent, own_position, time_ns, ballot)
        led, heard_ns = leader_contact
        silence_ns = time_ns - heard_ns
        leader_is_current = led >= self.promises.promise.get(agent, led)
        if self.timeout_ns // 2 < silence_ns < self.timeout_ns and leader_is_current:
            _, candidate = ballot
            what = (
                f"grants {self.sink.name(candidate)} a pre-vote of {show(ballot)}, {span(silence_ns)} "
                f"after it heard the leader of {show(led)}"
            )
            self.sink.blame("election/granted-too-soon", agent, what, time_ns, other=candidate, ballot=ballot, led=led)

    def _check_lag(self, agent: int, own: int | None, time_ns: int, ballot: Ballot) -> None:
        is_member = self.electorate.latest.has(agent)  # a removed voter is no alternative as leader
        learned = self.position.get(ballot)
        if own is None or learned is None or not is_member:
            return
        knows_it_is_member = self.electorate.at(own + self.electorate.window).has(agent)
        if knows_it_is_member and own - learned > 2 * self.lag_slots:
            _, candidate = ballot
            what = (
                f"grants a pre-vote for {show(ballot)} to the lagging candidate {self.sink.name(candidate)}, which has "
                f"learned {learned} slots while the voter has learned {own}"
            )
            self.sink.blame("election/lagging", agent, what, time_ns, other=candidate, ballot=ballot)

    def on_heard_pace(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: bool
    ) -> None:
        clock_is_true = extra
        self.slow_since_ns.setdefault((agent, ballot), time_ns)
        if not clock_is_true:
            self.slow_since_ns[agent, ballot] = time_ns - self.timeout_ns

    def on_takeover(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        """``ballot``: that of the leader."""
        self.took_over_ns[agent] = time_ns
        slow_for_ns = time_ns - self.slow_since_ns.get((agent, ballot), time_ns)
        are_messages_seen = bool(self.last_asked)
        if are_messages_seen and slow_for_ns < self.timeout_ns:
            what = f"replaces the leader of {show(ballot)}, which has reported being slow for only {span(slow_for_ns)}"
            self.sink.blame("election/needless-takeover", agent, what, time_ns, ballot=ballot)

    def on_prepare(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: FirstSlot, value: Unused, extra: Unused
    ) -> None:
        self.acted_ns[agent] = time_ns
        covers_earlier_slots = slot < self.first_slot.get(agent, 0)
        self.first_slot[agent] = slot
        # A leader repeats phase 1 by stepping down and preparing at the same instant.
        leader_repeats = self.led_until_ns.get(agent) == time_ns
        members_have_changed = self.electorate.last_change > 0
        needs_no_pre_vote = leader_repeats and (members_have_changed or covers_earlier_slots)
        if not needs_no_pre_vote and self.took_over_ns.get(agent) != time_ns:
            self._check_pre_votes(agent, time_ns, ballot, slot)

    def _check_pre_votes(self, agent: int, time_ns: int, ballot: Ballot, slot: int) -> None:
        """A quorum must have granted the agent's latest request, or one from before its restart."""
        members = self.electorate.at(slot)
        requests = {self.last_asked.get(agent, NO_BALLOT), *self.asked_before_restart.get(agent, ())}
        with_own_grant = (self.granted.get(request, 0) | 1 << agent for request in requests)
        granted = max((voters & members.bits).bit_count() for voters in with_own_grant)
        if members.quorum > 1 and granted < members.quorum:
            what = f"begins phase 1 of {show(ballot)} with {count(granted, 'granted pre-vote')}; a quorum is {members.quorum}"
            self.sink.blame("election/no-pre-vote", agent, what, time_ns, ballot=ballot)
