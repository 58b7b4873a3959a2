"""Catch-ups: a learner that is asked for a chosen value sends it, and one that gets no answer asks another peer.

Rules
* catch-up/unanswered: a learner that has a slot's value and is asked repeatedly for the values from that slot on sends
  either the value or pages of a snapshot that covers the slot (Paxos Made Live 4.2, 5.5).
* catch-up/one-peer: a learner that lacks a value or a page of a snapshot and gets no answer tries another peer, since
  the first may be down permanently.

Assumptions about the events
* Nothing is checked unless received (``heard_*``) and sent (``told_*``) messages are reported.
* ``extra`` of ``heard_catch_up`` is (the requester, whether the node can answer at once). The node cannot if it was
  paused recently or its disk is slow.
* ``extra`` of ``told_catch_up`` is (the recipient, how often the requester's *commit source* has changed). The commit
  source is the peer that last announced chosen slots, and is asked first. The rotation through the peers restarts when
  it changes, and when the requester starts or stops leading.
* A slot that the node has compacted is answered with a snapshot, and not checked.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

from harness.paxos.oracles.decisions import Decisions
from harness.paxos.oracles.events import (
    AgentId,
    FirstSlot,
    Floor,
    HeardCatchUp,
    LastSlot,
    Started,
    ToldCatchUp,
    ToldFetch,
    Unused,
    recovered_commit,
)
from harness.paxos.oracles.oracle import BaseOracle, Sink
from harness.text.times import span

Request = tuple[int, int]
"""(requester, first slot)"""

MAX_IN_A_ROW = 6
"""This many requests in a row to one peer for one slot are a violation.

Fewer are allowed, as replies may be in flight.
"""


@dataclass
class _Streak:
    """A learner's consecutive equal requests."""

    request: tuple[int, int, int]
    """(slot, peer, changes of commit source)"""
    since_ns: int
    length: int = 0


class CatchUps(BaseOracle):
    """``Decisions`` handles each event first."""

    def __init__(self, sink: Sink, decisions: Decisions, learners: Sequence[int], election_timeout_ns: int) -> None:
        """``election_timeout_ns``: an answer must be sent within half of this; 0: not checked."""
        super().__init__(
            sink, leader=self.on_new_role, step_down=self.on_new_role, installed=self.on_floor, cut=self.on_floor
        )
        self.learners = learners
        self.decisions = decisions
        self.deadline_ns = election_timeout_ns // 2
        self.floor: dict[int, int] = {}
        """For each agent, the last slot that it may have compacted."""
        self.unanswered: dict[int, dict[Request, int]] = {}
        """For each agent, its unanswered requests and when each one first arrived."""
        self.in_a_row: dict[int, _Streak] = {}
        self.fetched: dict[int, Counter[tuple[int, int]]] = {}
        """For each learner, request counts by (peer, page).

        They are reset when a page arrives or it asks for values.
        """

    def on_started(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Started
    ) -> None:
        self.unanswered.pop(agent, None)
        self.in_a_row.pop(agent, None)
        self._raise_floor(agent, recovered_commit(extra) or 0)

    def on_new_role(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        """Reset the count when the agent starts or stops leading.

        A leader first asks the peer that compacted the slots.
        """
        self.in_a_row.pop(agent, None)

    def on_floor(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Floor, value: Unused, extra: Unused
    ) -> None:
        self._raise_floor(agent, slot)

    def _raise_floor(self, agent: int, slot: int) -> None:
        self.floor[agent] = max(slot, self.floor.get(agent, 0))

    def on_told_learn(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: FirstSlot, value: Unused, extra: Unused
    ) -> None:
        """The agent sends the chosen values from ``slot`` on."""
        waiting = self.unanswered.get(agent, {})
        for requester, first_slot in list(waiting):
            if first_slot == slot:
                del waiting[requester, first_slot]

    def on_told_page(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: LastSlot, value: Unused, extra: AgentId
    ) -> None:
        """The agent sends a page of its snapshot of ``slot``."""
        recipient = extra
        waiting = self.unanswered.get(agent, {})
        for requester, first_slot in list(waiting):
            if requester == recipient and first_slot <= slot:
                del waiting[requester, first_slot]

    def on_told_catch_up(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: FirstSlot, value: Unused, extra: ToldCatchUp
    ) -> None:
        self.fetched.pop(agent, None)
        peer, peer_changes = extra
        request = (slot, peer, peer_changes)
        streak = self.in_a_row.get(agent)
        if streak is None or streak.request != request:
            streak = self.in_a_row[agent] = _Streak(request, since_ns=time_ns)
        streak.length += 1
        has_other_peers = any(learner not in (agent, peer) for learner in self.learners)
        if streak.length == MAX_IN_A_ROW and has_other_peers:
            what = (
                f"has asked {self.sink.name(peer)} {streak.length} times for the values chosen from slot {slot} on, "
                f"and no other peer for {span(time_ns - streak.since_ns)}"
            )
            self.sink.blame("catch-up/one-peer", agent, what, time_ns, slot, other=peer)

    def on_heard_page(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.fetched.pop(agent, None)

    def on_told_fetch(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: LastSlot, value: Unused, extra: ToldFetch
    ) -> None:
        """``extra``: (peer, page), or None if the request may have waited for a sync while pages arrived."""
        if extra is None:
            return
        peer, page = extra
        asked = self.fetched.setdefault(agent, Counter())
        asked[peer, page] += 1
        if asked[peer, page] == MAX_IN_A_ROW:
            what = f"has asked {self.sink.name(peer)} {MAX_IN_A_ROW} times for page {page}, and no other peer"
            self.sink.blame("catch-up/one-peer", agent, what, time_ns, slot, other=peer)

    def on_heard_catch_up(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: FirstSlot, value: Unused, extra: HeardCatchUp
    ) -> None:
        requester, can_answer = extra
        waiting = self.unanswered.setdefault(agent, {})
        request = (requester, slot)
        if not (can_answer and self._has_value(agent, inc, slot)):
            waiting.pop(request, None)
            return
        since_ns = waiting.setdefault(request, time_ns)
        if self.deadline_ns and time_ns - since_ns > self.deadline_ns:
            what = (
                f"has the value chosen in slot {slot}; {self.sink.name(requester)} has requested it for "
                f"{span(time_ns - since_ns)}, and got no answer"
            )
            self.sink.blame("catch-up/unanswered", agent, what, time_ns, slot, other=requester)

    def _has_value(self, agent: int, inc: int, slot: int) -> bool:
        progress = self.decisions.progress(agent)
        return progress.chosen_incarnation == inc and slot > self.floor.get(agent, 0) and progress.has(slot)
