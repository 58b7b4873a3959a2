"""Comparisons: a learner relies only on the checksums that it has received from the members.

Rules (Paxos Made Live 6.2)
* checksum/not-heard: a snapshot counts only when its learner has received the same checksum from a majority of the members.
* checksum/still-doubts: a learner that has received its latest checksum from such a majority trusts its state again.

Assumptions about the events
* Without ``heard_checksum`` nothing is checked. Its ``extra`` is (sender, checksum), and its ``value`` says whether the
  sender has not restarted since.
* A learner may know any membership from that of the slot to the latest. The first rule needs a majority of one of them, the
  second a majority of each.
* A node that has lost its memory takes snapshots that nobody confirms, until its next restart.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from typing import Any

import msgspec

from harness.paxos.oracles.electorate import Electorate, Term
from harness.paxos.oracles.oracle import Sink, handlers_of


class _Known(msgspec.Struct):
    own: dict[int, int] = {}
    """Slot -> its checksum."""
    heard: dict[tuple[int, int | None], int] = {}
    """(slot, checksum) -> its senders (bits)."""
    latest: int = 0
    """The highest slot among these. The learner may have dropped the checksums of earlier slots."""
    agree: int = 0
    """The senders (bits) of a matching checksum for ``latest``, since the learner computed its own."""
    doubts: bool = False
    confirmed: tuple[int, int] | None = None
    """(time, slot) at which its doubt should have ended."""
    forgot: bool = False


class Comparisons:
    def __init__(self, sink: Sink, electorate: Electorate, learners: Sequence[int]) -> None:
        self.sink = sink
        self.electorate = electorate
        self.learners = Term(0, sum(1 << one for one in learners), len(learners) // 2 + 1)
        self.known: defaultdict[tuple[int, int], _Known] = defaultdict(_Known)
        """By agent and incarnation."""
        self.sees_messages = False
        self.handlers = handlers_of(
            self, state_trusted=self.on_doubt_over, state_damaged=self.on_doubt_over, installed=self.on_doubt_over
        )

    def _majorities(self, slot: int, agents: int) -> list[bool]:
        """For each membership that a learner may know after that slot: whether ``agents`` (bits) are a majority of it."""
        known = self.electorate.at(slot + self.electorate.window)
        collapsed = known.bits & self.learners.bits
        terms = [one for one in self.electorate.terms if one.first >= known.first] if collapsed else [self.learners]
        return [(agents & term.bits).bit_count() >= term.quorum for term in terms]

    def on_memory_lost(
        self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any
    ) -> None:
        self.known[agent, inc].forgot = True

    def on_checksum(self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
        known = self.known[agent, inc]
        self._must_trust(agent, time_ns, known)
        known.own[slot] = extra
        known.latest, known.agree = max(slot, known.latest), 1 << agent if slot >= known.latest else 0

    def on_heard_checksum(
        self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any
    ) -> None:
        self.sees_messages = True
        known, (sender, checksum) = self.known[agent, inc], extra
        self._must_trust(agent, time_ns, known)
        known.heard[slot, checksum] = known.heard.get((slot, checksum), 0) | 1 << sender
        if slot > known.latest:
            known.latest, known.agree = slot, 0
        elif known.agree and value and slot == known.latest and checksum == known.own[slot]:
            known.agree |= 1 << sender
            if known.doubts and all(self._majorities(slot, known.agree)):
                known.confirmed = time_ns, slot

    def on_state_doubted(
        self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any
    ) -> None:
        self.known[agent, inc].doubts = True

    def on_doubt_over(self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
        known = self.known[agent, inc]
        known.doubts, known.confirmed, known.agree = False, None, 0

    def _must_trust(self, agent: int, time_ns: int, known: _Known) -> None:
        if known.confirmed is not None and time_ns > known.confirmed[0]:
            (_, slot), known.confirmed = known.confirmed, None
            what = (
                "still treats its state as unverified, though a majority has sent it the same checksum after slot "
                f"{slot}"
            )
            self.sink.blame("checksum/still-doubts", agent, what, time_ns, slot)

    def on_snapshot(self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
        known = self.known[agent, inc]
        alike = known.heard.get((slot, known.own.get(slot)), 0) | 1 << agent
        if self.sees_messages and not known.forgot and not any(self._majorities(slot, alike)):
            what = (
                f"relies on its snapshot of slot {slot}, but no majority of the members has sent it the same checksum"
            )
            self.sink.blame("checksum/not-heard", agent, what, time_ns, slot)
