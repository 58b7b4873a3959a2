"""Resends: when a leader repeats an Accept.

A vote may be late because a link, a disk or a processor is full. Repeating the Accept would then make it later still.

Rules
* An Accept is **lost** if an acceptor has answered a later heartbeat, but has not voted. It is then repeated, so
  each copy takes the place of one that has left the network. (A leader whose heartbeats get no answers steps down.)
* Losses rarely come alone, so each one buys **guesses** for a few slots: the first open slot, which all others wait for, is
  repeated as soon as its votes are overdue. A guess buys no further ones.
* A **stalled** first slot is repeated just ahead of each heartbeat, which could otherwise take the last room in a full link
  every time. A small one is stalled after a retransmission interval and a round trip, a large one after repeated losses.
  On slow links, one loss is enough.
* **Full links** (``full_link.py``) would lose most of a burst. They get one copy in place of each omitted heartbeat.
"""

from paxos_impl.timing.mechanism import Mechanism
from paxos_impl.timing.slow_links import SlowLinks
from paxos_impl.timing.views import InFlight, ProcessView, SlotsView

GUESSES_PER_LOSS = 16
GUESSED_BYTES_MAX = 1 << 10
STALLED_LOSSES = 2
GRACES_PER_HEARTBEAT = 5
TROUBLE_TIMEOUTS = 1
"""If the first open slot has waited for this many election timeouts, the links may be slow (``slow_links.py``)."""
LOSSY_TIMEOUTS = 10
"""Unused guesses expire this many election timeouts after the last loss."""


class Resends(Mechanism):
    def __init__(self, context: ProcessView, slots: SlotsView, slow_links: SlowLinks) -> None:
        super().__init__(context)
        self.slots = slots
        self.slow_links = slow_links
        self.beat = 0
        """The number of the latest heartbeat."""
        self.answered: dict[int, int] = {}
        """Acceptor -> the heartbeat that it answered last while a slot was open."""
        self.overdue_ns = 0
        """A younger Accept is never repeated."""
        self.suspects: dict[InFlight, int] = {}
        """The proposals that seem lost, and since when. An answer may overtake a vote, so they get a little longer."""
        self.grace_ns = self.config.heartbeat_ns // GRACES_PER_HEARTBEAT
        self.guesses = 0
        """For how many more slots this leader may guess."""
        self.waiting_slot = 0
        """The first open slot, when that was last overdue."""
        self.blocking: InFlight | None = None
        """The first open proposal at the latest heartbeat."""
        self.blocking_since_ns = 0
        self.is_stalled = False
        self.lost_ns = 0
        self.in_place_of_heartbeat: list[int] = []
        """On full links: the slot to repeat now, if there is one."""

    def note_answer(self, source: int, beat: int) -> bool:
        """Returns whether that acceptor seems to have missed the first open slot."""
        self.answered[source] = beat
        first = next(iter(self.slots.proposals.values()))
        return beat > first.beat and source not in first.accepted_by

    def note_heartbeat_due(self, lateness_ns: int) -> bool:
        """Returns whether the first open slot is stalled. The next ``take_due`` then returns it."""
        now_ns = self.context.now_ns
        first = next(iter(self.slots.proposals.values()))
        if first is not self.blocking:
            self.blocking = first
            self.blocking_since_ns = now_ns
        waited_ns = abs(now_ns - self.blocking_since_ns)  # the clock may be set back
        if waited_ns >= TROUBLE_TIMEOUTS * self.config.election_timeout_ns:
            self.slow_links.watch()
        if first.size_bytes <= GUESSED_BYTES_MAX or (first.losses and self.slow_links.are_needed()):
            self.is_stalled = waited_ns >= max(self.config.retransmit_ns, lateness_ns)
        elif first.losses >= STALLED_LOSSES:
            self.is_stalled = True
            first.losses -= 1  # so each further copy needs another loss
        return self.is_stalled

    def note_heartbeat_left_out(self, round_trip_ns: int) -> bool:
        """Returns whether a copy takes its place on full links. The next ``take_due`` then returns it."""
        overdue_ns = max(self.config.retransmit_ns, round_trip_ns + self.config.heartbeat_ns)
        for slot, proposal in self.slots.proposals.items():
            is_overdue = self.context.now_ns - proposal.sent_ns >= overdue_ns
            if self._seems_lost(proposal) or (is_overdue and proposal.size_bytes <= GUESSED_BYTES_MAX):
                self.in_place_of_heartbeat = [slot]
                return True
        return False

    def take_due(self) -> list[int]:
        """The slots to repeat now."""
        if self.slow_links.are_full():
            return self._take_due_on_full_links()
        now_ns = self.context.now_ns
        proposals = self.slots.proposals
        if self.is_stalled:
            self.is_stalled = False
            return [next(iter(proposals))]
        overdue = [slot for slot, proposal in proposals.items() if now_ns - proposal.sent_ns >= self.overdue_ns]
        if lost := self._take_lost(overdue):
            self.guesses = GUESSES_PER_LOSS
            self.lost_ns = now_ns
            self.slow_links.watch()
            return lost
        if abs(now_ns - self.lost_ns) > LOSSY_TIMEOUTS * self.config.election_timeout_ns:  # the clock may be set back
            self.guesses = 0
        if not overdue:
            return []
        return [slot for slot in self._guess(overdue) if proposals[slot].size_bytes <= GUESSED_BYTES_MAX]

    def _take_due_on_full_links(self) -> list[int]:
        self.is_stalled = False
        self.suspects = {}
        self.guesses = 0
        due = self.in_place_of_heartbeat
        self.in_place_of_heartbeat = []
        return due

    def _guess(self, overdue: list[int]) -> list[int]:
        first = next(iter(self.slots.proposals))
        if first not in overdue:
            return []
        if first != self.waiting_slot:
            self.waiting_slot = first
            self.guesses = max(0, self.guesses - 1)
        return [first] if self.guesses else []

    def _take_lost(self, overdue: list[int]) -> list[int]:
        now_ns = self.context.now_ns
        earlier = self.suspects
        self.suspects = {}
        lost = []
        for slot in overdue:
            proposal = self.slots.proposals[slot]
            if self._seems_lost(proposal):
                since_ns = earlier.get(proposal, now_ns)
                if 0 <= now_ns - since_ns < self.grace_ns:
                    self.suspects[proposal] = since_ns
                else:
                    proposal.losses += 1
                    lost.append(slot)
        return lost

    def _seems_lost(self, proposal: InFlight) -> bool:
        return any(beat > proposal.beat and node not in proposal.accepted_by for node, beat in self.answered.items())
