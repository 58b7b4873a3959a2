"""Retransmissions: a leader resends messages that were not answered.

Rule
* proposal/not-repeated: a leader repeats its Accept of the lowest open slot to every acceptor that has not answered, as
  long as it leads (Paxos Made Simple 2.2: messages may be lost, so progress requires resending them). Skipping an
  acceptor is wrong, since the others may be down permanently. All later slots wait for the lowest one.
  With adaptive timeouts, the time counts from when the leader can know of the loss: the acceptor has answered a later
  heartbeat. Until then the Accept may be waiting in a full link.

Assumptions about the events
* Nothing is checked unless sent heartbeats and Accepts (``told_*``) and received votes (``heard_vote``) are reported.
  ``told_accept`` is reported only after this oracle has added it to the set ``wanted``.
* ``told_heartbeat`` carries the commit index and the reachable acceptors. The latter is None if a clock fault, a pause
  or a slow disk may delay the leader; such periods do not count.
* ``heard_confirmation`` is the answer to a heartbeat.
* Once per retransmission interval, a leader resends the Accepts that are at least an interval old.
  A pending sync postpones the resend.
* ``CountedVotes`` and ``Decisions`` handle each event before this oracle does.
"""

import msgspec

from harness.paxos.oracles.counted_votes import CountedVotes
from harness.paxos.oracles.decisions import Decisions
from harness.paxos.oracles.events import AgentId, Beat, CommitIndex, ToldAccept, ToldHeartbeat, Unused
from harness.paxos.oracles.oracle import BaseOracle, Sink, show
from harness.record.rows import Ballot
from harness.text.times import span

RESEND_INTERVALS = 3
"""An Accept is repeated within this many intervals: two, plus one for messages in flight.

A leader that resends to one acceptor at a time may take one more interval per acceptor.
"""


class _OpenSlot(msgspec.Struct):
    """A leader's lowest open slot, which is overdue."""

    slot: int
    since_ns: int
    """When the oracle began to watch it."""
    sent_ns: dict[int, int] = {}
    """Acceptor -> when the Accept was last sent to it."""
    later_beat: dict[int, int] = {}
    """Acceptor -> the first heartbeat that left clearly after that."""
    lost_ns: dict[int, int] = {}
    """Acceptor -> when the leader first got its answer to such a heartbeat."""


class Retransmissions(BaseOracle):
    def __init__(
        self,
        sink: Sink,
        counted: CountedVotes,
        decisions: Decisions,
        retransmit_ns: int,
        blocked_ns: int,
        wanted: set[str],
        adaptive: bool = False,
    ) -> None:
        """``retransmit_ns``: 0 disables the check.

        ``blocked_ns``: the longest wait for an ordinary sync; 0 if syncs do not block. ``wanted``: the kinds of event
        to report.
        """
        super().__init__(sink, step_down=self.on_end, started=self.on_end)
        self.counted = counted
        self.votes = counted.votes
        self.decisions = decisions
        self.deadline_ns = RESEND_INTERVALS * retransmit_ns + blocked_ns if retransmit_ns else 0
        self.turns_ns = len(self.votes.voters) * retransmit_ns
        """The further time that a leader needs if it resends to one acceptor per interval."""
        self.wanted = wanted
        self.adaptive = adaptive
        self.held_ns = retransmit_ns + blocked_ns
        """A heartbeat that leaves this soon after an Accept may be older, because only heartbeats wait for syncs."""
        self.ballots: dict[int, Ballot] = {}
        self.open: dict[int, dict[int, int]] = {}
        """Leader -> slot -> when it was proposed. Chosen slots are removed lazily."""
        self.watched: dict[int, _OpenSlot] = {}
        """Leader -> its lowest open slot, once that is overdue. Only then are its Accepts tracked."""

    def on_leader(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.open[agent] = {}
        self.ballots[agent] = ballot
        self.watched.pop(agent, None)

    def on_propose(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: int, value: Unused, extra: Unused
    ) -> None:
        if agent in self.open:
            self.open[agent][slot] = time_ns

    def on_end(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.open.pop(agent, None)
        self.watched.pop(agent, None)

    def on_told_accept(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: int, value: Unused, extra: ToldAccept
    ) -> None:
        watched = self.watched.get(agent)
        if watched is not None and watched.slot == slot:
            acceptor, _commit_index = extra
            watched.sent_ns[acceptor] = time_ns
            watched.later_beat.pop(acceptor, None)
            watched.lost_ns.pop(acceptor, None)

    def on_heard_confirmation(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: Unused, value: Beat, extra: AgentId
    ) -> None:
        watched = self.watched.get(agent)
        if watched is None or ballot != self.ballots[agent]:
            return
        beat, acceptor = value, extra
        if acceptor in watched.later_beat and beat >= watched.later_beat[acceptor]:
            watched.lost_ns.setdefault(acceptor, time_ns)

    def on_told_heartbeat(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: CommitIndex, value: Beat, extra: ToldHeartbeat
    ) -> None:
        """At each heartbeat, start, continue or stop watching the leader's lowest open slot."""
        commit_index = slot
        open_slots = self.open.get(agent)
        if not open_slots or not self.deadline_ns:
            return
        self._drop_chosen_prefix(agent, ballot, commit_index, open_slots)
        overdue_slot = self._overdue_slot(agent, time_ns, ballot, open_slots)
        watched = self.watched.get(agent)
        _, reachable = extra
        leader_may_be_delayed = reachable is None
        if leader_may_be_delayed or overdue_slot is None:
            self.watched.pop(agent, None)
        elif watched is None or watched.slot != overdue_slot:
            self.watched[agent] = _OpenSlot(overdue_slot, time_ns)
            self.wanted.add("told_accept")
        elif self.adaptive:
            self._check_losses_repeated(agent, time_ns, ballot, watched, beat=value)
        else:
            self._check_repeated(agent, time_ns, ballot, watched)

    def _drop_chosen_prefix(self, agent: int, ballot: Ballot, commit_index: int, open_slots: dict[int, int]) -> None:
        """Forget the lowest open slots, up to the first that the leader cannot know to be chosen."""
        for slot in sorted(open_slots):
            if slot > commit_index and not self._is_chosen(agent, ballot, slot):
                return
            del open_slots[slot]

    def _overdue_slot(self, agent: int, time_ns: int, ballot: Ballot, open_slots: dict[int, int]) -> int | None:
        """The lowest open slot, if it has waited longer than the deadline for another acceptor's vote."""
        if not open_slots:
            return None
        slot = min(open_slots)
        is_overdue = time_ns - open_slots[slot] > self.deadline_ns
        return slot if is_overdue and self._silent(agent, ballot, slot) else None

    def _check_repeated(self, agent: int, time_ns: int, ballot: Ballot, watched: _OpenSlot) -> None:
        """The Accept must go to some acceptor within the deadline, and to every silent one in its turn."""
        slot = watched.slot
        last_ns = max(watched.sent_ns.values(), default=watched.since_ns)
        if time_ns - last_ns > self.deadline_ns:
            self._not_repeated(agent, time_ns, ballot, slot, last_ns, "an acceptor", "acceptors have not answered")
            return
        for acceptor in self._silent(agent, ballot, slot):
            sent_ns = watched.sent_ns.get(acceptor, watched.since_ns)
            if time_ns - sent_ns > self.deadline_ns + self.turns_ns:
                who = self.sink.name(acceptor)
                self._not_repeated(agent, time_ns, ballot, slot, sent_ns, who, f"{who} has not answered")
                return

    def _check_losses_repeated(self, agent: int, time_ns: int, ballot: Ballot, watched: _OpenSlot, beat: int) -> None:
        for acceptor in self._silent(agent, ballot, watched.slot):
            sent_ns = watched.sent_ns.get(acceptor, watched.since_ns)
            if time_ns - sent_ns > self.held_ns:
                watched.later_beat.setdefault(acceptor, beat)
            has_resent_any = bool(watched.sent_ns)
            allowed_ns = self.deadline_ns + (self.turns_ns if has_resent_any else 0)
            if time_ns - watched.lost_ns.get(acceptor, time_ns) > allowed_ns:
                who = self.sink.name(acceptor)
                why = f"{who} has answered a later heartbeat without voting"
                self._not_repeated(agent, time_ns, ballot, watched.slot, sent_ns, who, why)
                return

    def _is_chosen(self, agent: int, ballot: Ballot, slot: int) -> bool:
        """Whether the leader can know that the slot is chosen."""
        voted = self._votes_received(agent, ballot, slot)
        return self.decisions.progress(agent).has(slot) or self.votes.electorate.is_quorum(slot, voted)

    def _silent(self, agent: int, ballot: Ballot, slot: int) -> list[int]:
        """The other acceptors whose vote the leader has not received."""
        voted = self._votes_received(agent, ballot, slot)
        voters = self.votes.electorate.at(slot).agents
        return [voter for voter in voters if voter != agent and not voted & (1 << voter)]

    def _votes_received(self, agent: int, ballot: Ballot, slot: int) -> int:
        """A bitmask of the acceptors whose vote the leader has received."""
        return self.counted.heard.get(agent, {}).get((ballot, slot), 0)

    def _not_repeated(
        self, agent: int, time_ns: int, ballot: Ballot, slot: int, since_ns: int, whom: str, why: str
    ) -> None:
        what = (
            f"leads {show(ballot)} and has not resent its Accept to {whom} for slot {slot} for "
            f"{span(time_ns - since_ns)}, though {why}"
        )
        self.sink.blame("proposal/not-repeated", agent, what, time_ns, slot, ballot=ballot)
        self.watched[agent] = _OpenSlot(slot, time_ns)  # start over, so that not every heartbeat is reported
