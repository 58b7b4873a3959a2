"""Catch-ups: a learner that is asked for a chosen value sends it, and one that gets no answer asks another peer.

Rules
* catch-up/unanswered: a learner that is asked twice for the values from a slot on, and has that slot's value, sends it,
  or pages of a snapshot that covers the slot (Paxos Made Live 4.2, 5.5).
* catch-up/one-peer: a learner that misses a value or a page of a snapshot and gets no answer does not keep asking the same
  peer only, which may be down permanently.

Assumptions about the events
* Without ``heard_catch_up``, ``told_catch_up``, ``told_learn`` and ``told_page`` nothing is checked.
* ``extra`` of ``heard_catch_up`` is (who asks, whether the agent can answer at once). If it was stopped lately, or its
  disk is slow, an answer may still be on its way.
* ``extra`` of ``told_catch_up`` is (who is asked, how often the peer that reports what is chosen has changed). That
  peer is asked first. With each change the order of peers begins anew, and also when the asking agent begins or stops
  to lead.
* A slot that the agent has cut is answered with a snapshot, and not checked.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Any

from harness.paxos.oracles.decisions import Decisions
from harness.paxos.oracles.oracle import Sink, handlers_of

Question = tuple[int, int]
"""(requester, first slot)"""

MOST_IN_A_ROW = 6
"""The most consecutive requests to one peer for one slot. More than one is a margin for messages in flight."""


class CatchUps:
    """``Decisions`` handles each event first."""

    def __init__(self, sink: Sink, decisions: Decisions, learners: Sequence[int], election_timeout_ns: int) -> None:
        """``election_timeout_ns``: an answer must leave within half of this; 0: not checked."""
        self.sink = sink
        self.learners = learners
        self.decisions = decisions
        self.patience_ns = election_timeout_ns // 2
        self.floor: dict[int, int] = {}
        self.open: dict[int, dict[Question, int]] = {}
        """Agent -> unanswered request -> when it first arrived."""
        self.in_a_row: dict[int, tuple[tuple[int, int, int], int, int]] = {}
        """Learner -> ((slot, peer, changes of the reporting peer), consecutive requests, time of the first)."""
        self.fetched: dict[int, Counter[tuple[int, int]]] = {}
        """Learner -> (peer, page) -> requests since the last page arrived or anything else was requested."""
        self.handlers = handlers_of(
            self, leader=self.on_turns, step_down=self.on_turns, installed=self.on_floor, cut=self.on_floor
        )

    def on_started(self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
        self.open.pop(agent, None)
        self.in_a_row.pop(agent, None)
        if isinstance(extra, dict):
            self.on_floor(agent, inc, time_ns, None, int(extra.get("commit", 0)), None, None)

    def on_turns(self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
        """The order of peers starts over: a leader first asks the peer that compacted the slots."""
        self.in_a_row.pop(agent, None)

    def on_floor(self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
        self.floor[agent] = max(slot, self.floor.get(agent, 0))

    def on_told_learn(self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
        waiting = self.open.get(agent)
        if waiting:
            for question in [one for one in waiting if one[1] == slot]:
                del waiting[question]

    def on_told_page(self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
        """``slot``: the snapshot's slot; ``extra``: the recipient."""
        waiting = self.open.get(agent)
        if waiting:
            for question in [one for one in waiting if one[0] == extra and one[1] <= slot]:
                del waiting[question]

    def on_told_catch_up(
        self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any
    ) -> None:
        self.fetched.pop(agent, None)
        peer, tellers = extra
        question = (slot, peer, tellers)
        before, times, since_ns = self.in_a_row.get(agent, (question, 0, time_ns))
        if before != question:
            times, since_ns = 0, time_ns
        self.in_a_row[agent] = (question, times + 1, since_ns)
        others = [one for one in self.learners if one not in (agent, peer)]
        if times + 1 == MOST_IN_A_ROW and others:
            what = (
                f"has asked {self.sink.name(peer)} {times + 1} times for the values chosen from slot {slot} on, and no "
                f"other peer for {(time_ns - since_ns) / 1e9:.3f} s"
            )
            self.sink.blame("catch-up/one-peer", agent, what, time_ns, slot, other=peer)

    def on_heard_page(self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
        self.fetched.pop(agent, None)

    def on_told_fetch(self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
        """``extra``: (peer, page), or None if the request may have waited for a sync while pages arrived."""
        asked = self.fetched.setdefault(agent, Counter())
        asked[extra] += 1
        if extra is not None and asked[extra] == MOST_IN_A_ROW:
            what = f"has asked {self.sink.name(extra[0])} {MOST_IN_A_ROW} times for page {extra[1]}, and no other peer"
            self.sink.blame("catch-up/one-peer", agent, what, time_ns, slot, other=extra[0])

    def on_heard_catch_up(
        self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any
    ) -> None:
        asker, is_free = extra
        waiting = self.open.setdefault(agent, {})
        question = (asker, slot)
        if not (is_free and self._holds(agent, inc, slot)):
            waiting.pop(question, None)
            return
        since_ns = waiting.setdefault(question, time_ns)
        if self.patience_ns and time_ns - since_ns > self.patience_ns:
            what = (
                f"has the value chosen in slot {slot}; {self.sink.name(asker)} has requested it for "
                f"{(time_ns - since_ns) / 1e9:.3f} s, and got no answer"
            )
            self.sink.blame("catch-up/unanswered", agent, what, time_ns, slot, other=asker)

    def _holds(self, agent: int, inc: int, slot: int) -> bool:
        standing = self.decisions.standings.get(agent)
        if standing is None or standing.life != inc or slot <= self.floor.get(agent, 0):
            return False
        return slot in standing.chosen or slot <= standing.covered
