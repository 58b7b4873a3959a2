"""Open slots: a leader has a bounded number of slots in flight.

Rule
* proposal/window: a leader starts a new slot only if fewer than ``window`` are in flight, and at most ``window`` slots
  after the first of them (Paxos Made Simple 3: a leader may be alpha commands ahead).

Assumptions about the events
* The proposer and a learner are in one node (co-located roles), so ``chosen`` is reported before the leader begins
  another slot. The events come in the exact order in which they happened.
* A slot does not count as in flight if the leader proposes in it again although its learner already knows it as chosen
  or its snapshot covers it, since no further event will come for that slot.
* ``leader`` carries the leader's first new slot. Lower slots are inherited, and may outnumber the window.

Slots taken over from earlier leaders are not checked, nor are proposers that run as separate processes.
"""

from harness.checkers.agreed_log import Value
from harness.paxos.oracles.decisions import Decisions
from harness.paxos.oracles.events import FirstFreeSlot, Unused
from harness.paxos.oracles.oracle import BaseOracle, Sink
from harness.record.rows import Ballot


class OpenSlots(BaseOracle):
    """Checks proposal/window. ``Decisions`` must handle each event before this oracle does."""

    def __init__(self, sink: Sink, window: int, decisions: Decisions) -> None:
        super().__init__(sink, step_down=self.on_end)
        self.window = window
        self.progress = decisions.progress
        self.first_new: dict[int, int] = {}

    def on_leader(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: FirstFreeSlot, value: Unused, extra: Unused
    ) -> None:
        self.progress(agent).open = set()
        self.first_new[agent] = slot

    def on_propose(
        self, agent: int, inc: int, time_ns: int, ballot: Ballot, slot: int, value: Value, extra: Unused
    ) -> None:
        progress = self.progress(agent)
        open_slots = progress.open
        if open_slots is None or slot <= progress.covered or slot in progress.chosen:
            return
        open_slots.add(slot)
        if slot < self.first_new[agent]:
            return
        first = min(open_slots)
        if len(open_slots) > self.window or slot - first >= self.window:
            what = (
                f"begins slot {slot} with {len(open_slots) - 1} slots in flight, the first of them {first}; its window "
                f"is {self.window}"
            )
            self.sink.blame("proposal/window", agent, what, time_ns, slot, (value,), ballot=ballot)

    def on_end(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.progress(agent).open = None
