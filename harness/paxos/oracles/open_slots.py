"""Open slots: a leader has a bounded number of slots in flight.

Rule
* proposal/window: a leader starts a new slot only if fewer than ``window`` are in flight, and at most ``window`` slots after
  the first of them (Paxos Made Simple 3: a leader may be alpha commands ahead).

Assumptions about the events
* The proposer and a learner are in one agent (collapsed deployment), so ``chosen`` comes there before the leader begins
  another slot. The events come in the exact order in which they happened.
* A slot that the leader's learner knows as chosen already, or that its snapshot covers, does not count if the leader
  proposes in it again, since no further event will come for it.
* ``leader`` has the first slot that is the leader's own. Slots below were open before, and may be more than the window.

Slots taken over from earlier leaders are not checked, nor are classic proposers.
"""

from __future__ import annotations

from typing import Any

from harness.paxos.oracles.decisions import Decisions
from harness.paxos.oracles.oracle import Sink, handlers_of
from harness.record.rows import Ballot


class OpenSlots:
    """``Decisions`` handles each event first."""

    def __init__(self, sink: Sink, window: int, decisions: Decisions) -> None:
        self.sink = sink
        self.window = window
        self.standing = decisions.standing
        self.first_own: dict[int, int] = {}
        self.handlers = handlers_of(self, step_down=self.on_end)

    def on_leader(self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: int, value: Any, extra: Any) -> None:
        self.standing(agent).open = set()
        self.first_own[agent] = slot

    def on_propose(self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: int, value: Any, extra: Any) -> None:
        standing = self.standing(agent)
        open_slots = standing.open
        if open_slots is None or slot <= standing.covered or slot in standing.chosen:
            return
        open_slots.add(slot)
        if slot < self.first_own[agent]:
            return
        first = min(open_slots)
        if len(open_slots) > self.window or slot - first >= self.window:
            what = (
                f"begins slot {slot} with {len(open_slots) - 1} slots in flight, the first of them {first}; its window "
                f"is {self.window}"
            )
            self.sink.blame("proposal/window", agent, what, time_ns, slot, (value,), ballot=ballot)

    def on_end(self, agent: int, inc: int, time_ns: int, ballot: Any, slot: int, value: Any, extra: Any) -> None:
        self.standing(agent).open = None
