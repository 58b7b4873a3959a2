"""Floors: a promise reports up to which slot its acceptor has discarded values. A leader treats these slots as chosen.

Rule
* promise/floor: the floor never exceeds the acceptor's compacted log or snapshot. Otherwise the leader would wait for a
  value that no node has (Paxos Made Live 5.5).

Assumptions about the events
* Without ``told_floor`` nothing is checked.
"""

from __future__ import annotations

from typing import Any

from harness.paxos.oracles.oracle import Sink, handlers_of, show


class Floors:
    def __init__(self, sink: Sink) -> None:
        self.sink = sink
        self.covered: dict[int, int] = {}
        self.handlers = handlers_of(self, cut=self.on_covered, snapshot=self.on_covered, installed=self.on_covered)

    def on_covered(self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
        self.covered[agent] = max(slot, self.covered.get(agent, 0))

    def on_told_floor(self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
        covered = self.covered.get(agent, 0)
        if slot > covered:
            what = (
                f"promises {show(ballot)} and reports its log as compacted up to slot {slot}, but its compactions and "
                f"snapshots cover only slot {covered}"
            )
            self.sink.blame("promise/floor", agent, what, time_ns, slot, ballot=ballot)
