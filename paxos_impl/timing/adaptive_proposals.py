"""The adaptive timing of Accepts: ``flight_limit.py`` bounds the new ones, and ``resends.py`` finds the lost ones."""

from paxos_impl.timing import interface
from paxos_impl.timing.flight_limit import FlightLimit
from paxos_impl.timing.interface import ProposalTiming
from paxos_impl.timing.mechanism import Delays, Mechanism
from paxos_impl.timing.resends import Resends
from paxos_impl.timing.round_trips import RoundTrips
from paxos_impl.timing.views import InFlight, ProcessView, ProposerView


class AdaptiveProposals(Mechanism, ProposalTiming):
    def __init__(self, context: ProcessView, proposer: ProposerView, round_trips: RoundTrips, delays: Delays) -> None:
        super().__init__(context)
        self.proposer = proposer
        self.slots = proposer.slots
        self.round_trips = round_trips
        self.delays = delays
        self.resends = Resends(context, self.slots, delays.slow_links)
        self.flight = FlightLimit(interface.FLIGHT_BYTES, self.config.heartbeat_ns)
        self.limit_flight(self.flight.limit_bytes)
        self.held_back_slot = 0
        """The slot that last had to wait for room."""
        context.timer_handlers["overdue"] = self.on_votes_overdue

    def has_room(self, bytes_in_flight: int) -> bool:
        """On slow or full links, commands wait for the open slot, so that the next Accept carries them all."""
        links = self.delays.slow_links
        if self.slots.proposals and (links.are_needed() or links.are_full()):
            return False
        if bytes_in_flight < self.flight_bytes:
            return True
        self.held_back_slot = self.slots.next_to_propose()
        return False

    def limit_flight(self, limit_bytes: int) -> None:
        self.flight_bytes = limit_bytes
        self.proposer.requests.batch_bytes = min(self.config.batch_bytes, limit_bytes // 2)

    def on_chosen(self, slot: int, proposal: InFlight) -> None:
        if slot < self.held_back_slot:
            took_ns = self.context.now_ns - proposal.sent_ns
            self.flight.note_chosen(proposal.size_bytes, took_ns, self.delays.syncs.latest_ns)
            self.limit_flight(self.flight.limit_bytes)

    def on_sent(self, proposal: InFlight) -> None:
        proposal.beat = self.resends.beat

    def on_window_filled(self) -> None:
        if self.resends.guesses and self.slots.proposals and "overdue" not in self.context.timers:
            self.set_timer("overdue", self.round_trips.overdue_after_ns())

    def on_retransmit_due(self) -> None:
        if self.slots.proposals:
            self.on_votes_overdue()

    def on_votes_overdue(self) -> None:
        resends = self.resends
        resends.overdue_ns = min(self.round_trips.overdue_after_ns(), self.config.retransmit_ns)
        self.proposer.repeat_accepts()
        if resends.suspects:
            self.set_timer("overdue", resends.grace_ns)
        elif resends.guesses and self.slots.proposals:
            self.set_timer("overdue", resends.overdue_ns)

    def slots_to_repeat(self) -> list[int]:
        return self.resends.take_due()
