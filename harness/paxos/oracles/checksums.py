"""Checksums: damaged memory is noticed and repaired, and there are no false alarms.

Rules (Paxos Made Live 6.2)
* checksum/unnoticed: a learner that has computed the checksum of a damaged state notices the difference and repairs it.
* checksum/overdue: the next checksum is computed after ``checksum_every`` slots,
  or somewhat later if the leader changes.
* checksum/false-alarm: no learner reports a damaged state unless a fault damaged it,
  and none reports differing states if no fault damaged any.
* checksum/serves: a learner that knows or suspects that its state is damaged answers no client.
* checksum/leads: a learner that knows or suspects that its state is damaged neither leads nor tries to.

Assumptions about the events
* ``state_rotted`` means that a fault corrupted an entry of the state. ``state_rotten`` means that the entry is still
  corrupt long after all faults were healed, with all learners up.
* A node may notice the damage in the middle of a step. It steps down when that step ends, at the same virtual time.
* checksum/serves is checked only if replies to clients are reported (``told_answer``, ``told_local_value``).
"""

from harness.paxos.oracles.events import LastSlot, Status, Unused
from harness.paxos.oracles.oracle import BaseOracle, Sink

EXCHANGE_TIMEOUTS = 3
"""Election timeouts within which the learners of a healed cluster have exchanged their checksums."""
OVERDUE_FACTOR = 3
"""Leader changes may stretch the interval between two checksum commands by up to this factor."""


class Checksums(BaseOracle):
    def __init__(self, sink: Sink, every: int = 0, window: int = 0, election_timeout_ns: int = 0) -> None:
        """``every`` and ``window`` are the plan's limits; ``every`` is 0 without checksums."""
        super().__init__(
            sink,
            started=self.on_new_state,
            told_local_value=self.on_told_answer,
            prepare=self.on_leading,
            leader=self.on_leading,
            propose=self.on_leading,
        )
        self.every = every
        self.overdue_slots = OVERDUE_FACTOR * (every + 2 * window)
        self.deadline_ns = EXCHANGE_TIMEOUTS * election_timeout_ns
        self.damaged_after: dict[int, int] = {}
        """Agent -> the slot after which its state was damaged."""
        self.any_damaged = False
        self.suspects: dict[int, int] = {}
        """For each agent that knows or suspects that its state is damaged, the time at which it found out."""
        self.computed: dict[int, tuple[int, int]] = {}
        """Agent -> (slot, time) of its last checksum."""

    def on_new_state(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        """A restart rebuilds the state from the disk, which is not damaged."""
        self.suspects.pop(agent, None)
        self.damaged_after.pop(agent, None)
        self.computed.pop(agent, None)

    def on_installed(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.damaged_after.pop(agent, None)

    def on_state_rotted(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: LastSlot, value: Unused, extra: Unused
    ) -> None:
        """A fault corrupts the agent's state. The agent does not know that yet."""
        self.any_damaged = True
        self.damaged_after.setdefault(agent, slot)

    def on_checksum(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: int, value: Unused, extra: Unused
    ) -> None:
        self.computed[agent] = (slot, time_ns)

    def on_state_damaged(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: LastSlot, value: Unused, extra: Unused
    ) -> None:
        """The agent finds that a majority has another state, and discards its own."""
        self.suspects[agent] = time_ns
        if self.damaged_after.pop(agent, None) is None:
            what = f"says that after slot {slot} its state is damaged, but no fault damaged it"
            self.sink.blame("checksum/false-alarm", agent, what, time_ns, slot)

    def on_state_doubted(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: LastSlot, value: Unused, extra: Unused
    ) -> None:
        """The agent finds that the states differ, but no majority shows which one is right."""
        self.suspects[agent] = time_ns
        if not self.any_damaged:
            what = f"says that after slot {slot} others have a different state, but no fault damaged any"
            self.sink.blame("checksum/false-alarm", agent, what, time_ns, slot)

    def on_state_trusted(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Unused, extra: Unused
    ) -> None:
        self.suspects.pop(agent, None)

    def on_state_rotten(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: LastSlot, value: Unused, extra: Unused
    ) -> None:
        """The corruption is still there long after the heal. ``slot`` is the agent's applied slot."""
        damaged_slot = self.damaged_after.get(agent)
        checksum_slot, checksum_ns = self.computed.get(agent, (0, 0))
        if damaged_slot is None:
            what = "has fetched its state again, but the damaged entry is still there"
            self.sink.blame("checksum/unnoticed", agent, what, time_ns, slot)
        elif not self.every:
            what = "has a corrupted state, which goes undetected without checksums"
            self.sink.blame("checksum/unnoticed", agent, what, time_ns, damaged_slot)
        elif checksum_slot > damaged_slot and time_ns - checksum_ns > self.deadline_ns:
            what = (
                f"was damaged after slot {damaged_slot}, has computed the checksum of slot {checksum_slot}, "
                "and is still damaged"
            )
            self.sink.blame("checksum/unnoticed", agent, what, time_ns, damaged_slot)
        elif checksum_slot <= damaged_slot and slot - damaged_slot > self.overdue_slots:
            what = f"has applied {slot - damaged_slot} slots since its state was damaged, without any checksum"
            self.sink.blame("checksum/overdue", agent, what, time_ns, slot)

    def on_told_answer(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: Unused, value: Status, extra: Unused
    ) -> None:
        status = value
        if agent in self.suspects and status == "ok":
            self._report_suspect("checksum/serves", agent, "answers a client", time_ns, None)

    def on_leading(
        self, agent: int, inc: int, time_ns: int, ballot: Unused, slot: int, value: Unused, extra: Unused
    ) -> None:
        if agent in self.suspects and time_ns > self.suspects[agent]:
            self._report_suspect("checksum/leads", agent, "leads or tries to", time_ns, slot)

    def _report_suspect(self, rule: str, agent: int, action: str, time_ns: int, slot: int | None) -> None:
        known_s = (time_ns - self.suspects[agent]) / 1e9
        what = f"{action}, though it has known for {known_s:.3f} s that its state is damaged or in doubt"
        self.sink.blame(rule, agent, what, time_ns, slot)
