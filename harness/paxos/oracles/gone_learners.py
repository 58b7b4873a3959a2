"""Gone learners: the logs of separate acceptors are compacted even if a learner is dead.

Rule
* stable/held-up: a leader that has lost contact with a learner declares slots stable once all other learners have reported
  durable snapshots of them (Paxos Made Live 5.5). Otherwise the logs grow for as long as that learner is away.

Assumptions about the events
* Without ``heard_snapshot`` nothing is checked. Its ``extra`` is the sender.
* ``told_heartbeat`` is as in ``heartbeats.py``. One that does not list the agents heard restarts all times.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import msgspec

from harness.paxos.oracles.oracle import Sink, handlers_of
from harness.record.rows import Ballot

GONE_TIMEOUTS = 10
"""A learner is gone this many election timeouts after the last heartbeat that lists it as heard."""


class _Watch(msgspec.Struct):
    """What one leader has heard."""

    ballot: Ballot
    heard_ns: dict[int, int]
    """Learner -> when it was last heard."""
    durable: dict[int, int] = {}
    """Learner -> the slot of its snapshot."""
    due: tuple[int, int] = (0, 0)
    """(time, the slot that must be stable from then on)"""


class GoneLearners:
    def __init__(self, sink: Sink, learners: Sequence[int], election_timeout_ns: int) -> None:
        self.sink = sink
        self.learners = learners
        self.timeout_ns = election_timeout_ns
        self.watches: dict[int, _Watch] = {}
        self.handlers = handlers_of(self)

    def on_heard_snapshot(
        self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any
    ) -> None:
        if agent in self.watches:
            self.watches[agent].durable[extra] = slot

    def on_told_heartbeat(
        self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any
    ) -> None:
        (stable, heard), watch = extra, self.watches.get(agent)
        if watch is None or watch.ballot != ballot or heard is None:
            self.watches[agent] = _Watch(ballot, dict.fromkeys(self.learners, time_ns))
            return
        for learner in self.learners:
            if learner in heard:
                watch.heard_ns[learner] = time_ns
        if time_ns >= watch.due[0]:
            if stable < watch.due[1]:
                what = (
                    f"reports slot {stable} as stable, but the reachable learners have snapshots of slot {watch.due[1]}"
                )
                self.sink.blame("stable/held-up", agent, what, time_ns, stable, ballot=ballot)
            watch.due = time_ns + self.timeout_ns, self._covered_without_the_gone(watch, time_ns)

    def _covered_without_the_gone(self, watch: _Watch, time_ns: int) -> int:
        """The slot that all reachable learners have snapshotted; 0 if none is gone, or none is heard now."""
        there = [one for one, at_ns in watch.heard_ns.items() if time_ns - at_ns <= GONE_TIMEOUTS * self.timeout_ns]
        if len(there) == len(self.learners) or time_ns not in watch.heard_ns.values():
            return 0
        return min(watch.durable.get(one, 0) for one in there)
