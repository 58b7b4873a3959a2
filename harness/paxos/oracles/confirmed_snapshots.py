"""Confirmed snapshots: damaged memory reaches neither a disk nor a peer.

Rule
* checksum/unconfirmed: where states are compared, a snapshot counts only when a majority has the same checksum after its
  slot (Paxos Made Live 6.2).

Assumptions about the events
* ``checksum`` means that a checksum was computed, ``snapshot`` that a snapshot is in use.
* A replica may lag behind a change of members, so the smallest majority of any membership so far is enough.
* A node that has lost its memory takes snapshots that nobody confirms, until its next restart as a member.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from harness.paxos.oracles.electorate import Electorate
from harness.paxos.oracles.oracle import Sink, handlers_of


class ConfirmedSnapshots:
    def __init__(self, sink: Sink, electorate: Electorate, learners: Sequence[int]) -> None:
        self.sink = sink
        self.electorate = electorate
        self.learners = learners
        self.own: dict[tuple[int, int], int] = {}
        """(slot, learner) -> its checksum."""
        self.alike: dict[tuple[int, int | None], set[int]] = {}
        """(slot, checksum) -> the learners that computed it."""
        self.excused: set[tuple[int, int]] = set()
        """(agent, incarnation) of those that lost their memory."""
        self.handlers = handlers_of(self)

    def on_memory_lost(
        self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any
    ) -> None:
        self.excused.add((agent, inc))

    def on_checksum(self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
        self.own[slot, agent] = extra
        self.alike.setdefault((slot, extra), set()).add(agent)

    def on_snapshot(self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
        alike = len(self.alike.get((slot, self.own.get((slot, agent))), ()))
        needed = min(len(self.learners) // 2 + 1, *(term.quorum for term in self.electorate.terms))
        if alike < needed and (agent, inc) not in self.excused:
            what = (
                f"relies on its snapshot of slot {slot}, whose checksum only {alike} learners have computed; a "
                f"majority is {needed}"
            )
            self.sink.blame("checksum/unconfirmed", agent, what, time_ns, slot)
