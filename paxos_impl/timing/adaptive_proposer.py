"""The adaptive timing of a proposer's Prepares and heartbeats. Each heartbeat also measures a round trip."""

from collections.abc import Collection

from paxos_impl.messages import Pace, PaceReply, Prepare, ProbeReply
from paxos_impl.timing.adaptive_election import AdaptiveElection
from paxos_impl.timing.adaptive_proposals import AdaptiveProposals
from paxos_impl.timing.interface import ProposerTiming
from paxos_impl.timing.mechanism import Delays, Mechanism
from paxos_impl.timing.round_trips import RoundTrips
from paxos_impl.timing.takeover import Takeover
from paxos_impl.timing.views import ProcessView, ProposerView

RETRY_TIMEOUTS = 3
"""For this many election timeouts after a client has repeated a command, it counts as still waiting."""
SILENT_HEARTBEATS = 2
"""If no quorum has answered for this many heartbeat intervals, heartbeats and reports take turns at going first."""
LEFT_OUT_SHARE = 0.5
"""Separate learners do not get this share of the heartbeats while clients wait for them."""


class AdaptiveProposer(Mechanism, ProposerTiming):
    election: AdaptiveElection
    proposals: AdaptiveProposals

    def __init__(self, context: ProcessView, proposer: ProposerView, delays: Delays) -> None:
        super().__init__(context)
        self.proposer = proposer
        self.slots = proposer.slots
        self.delays = delays
        make_round_trips: type[RoundTrips] = context.planted.get(RoundTrips, RoundTrips)
        make_takeover: type[Takeover] = context.planted.get(Takeover, Takeover)
        self.round_trips = round_trips = make_round_trips(context, proposer.quorums)
        round_trips.delays = delays
        self.takeover = make_takeover(context, proposer.leadership, round_trips, proposer.take_over)
        self.election = AdaptiveElection(context, proposer, round_trips, delays)
        self.proposals = AdaptiveProposals(context, proposer, round_trips, delays)
        self.handlers = {
            ProbeReply: round_trips.on_probe_reply,
            Pace: self.takeover.on_pace,
            PaceReply: self.takeover.on_pace_reply,
        }
        self.heartbeat_sent_ns = 0

    def allowance_ns(self, since_ns: int, for_acceptors: bool = True) -> int:
        return self.round_trips.allowance_ns(since_ns, for_acceptors)

    def excuses_pause(self) -> bool:
        """The allowance already covers a wait for a slow sync."""
        return self.delays.syncs.latest_ns <= self.config.heartbeat_ns

    def on_request(self) -> None:
        self.takeover.requests += 1

    def on_other_candidate(self) -> None:
        self.takeover.on_other_candidate()

    def on_clock_set_back(self, by_ns: int) -> None:
        self.round_trips.on_clock_set_back(by_ns)
        self.takeover.on_clock_set_back(by_ns)
        self.election.polling_since_ns -= by_ns
        self.heartbeat_sent_ns -= by_ns

    # -- phase 1 -------------------------------------------------------------------------------------------------------

    def prepare_interval_ns(self) -> int:
        """Every client waits during phase 1, so a candidate repeats it as often as heartbeats, if the links allow."""
        config = self.config
        return min(config.retransmit_ns, max(config.heartbeat_ns, self.round_trips.overdue_after_ns()))

    def acceptors_to_ask_again(self) -> list[int]:
        self.round_trips.check_links({})
        return self.round_trips.spacing.take_due(Prepare, self.proposer.quorums.electors())

    def on_leading(self, phase_1_ns: int) -> None:
        self.round_trips.note_phase_1(phase_1_ns)
        self.takeover.on_leading()
        if self.takeover.takeovers:
            self.delays.slow_links.watch()  # the old leader may have been slow because all links are full

    # -- heartbeats ---------------------------------------------------------------------------------------------------

    def on_heartbeat_due(self) -> None:
        """Heartbeats must not fill a link. If it is full, or answers take over an election timeout, there are two in one."""
        self.round_trips.ticks += 1
        if self.are_learners_late():
            self.delays.slow_links.watch()
        timeout_ns = self.config.election_timeout_ns
        are_links_full = self.delays.slow_links.are_full()
        needs_room = are_links_full or self.round_trips.latest_ns > timeout_ns
        interval_ns = timeout_ns // 2 if needs_room else 0
        if self.context.now_ns - self.heartbeat_sent_ns >= interval_ns:
            self.heartbeat_sent_ns = self.context.now_ns
            self.send_timed_heartbeat()
            return
        self.proposer.set_heartbeat_timer()
        if are_links_full:
            self.use_pause(until_ns=self.heartbeat_sent_ns + interval_ns)

    def use_pause(self, until_ns: int) -> None:
        """A lost Accept takes a heartbeat's place. While answers are late, the last place stays free to drain the queue."""
        is_last_place = until_ns - self.context.now_ns <= self.config.heartbeat_ns
        if is_last_place and self.round_trips.lateness_ns():
            return
        if self.proposals.resends.note_heartbeat_left_out(self.round_trips.latest_ns):
            self.proposer.repeat_accepts()

    def are_learners_late(self) -> bool:
        """Heartbeats and their answers may be crowding out a learner's request for a missing value."""
        requests = self.proposer.requests
        if not (requests.retried_ns and requests.are_learners_awaited()):
            return False
        return self.context.now_ns - requests.retried_ns < RETRY_TIMEOUTS * self.config.election_timeout_ns

    def left_out_of_heartbeat(self) -> Collection[int]:
        """A link that only just carries the heartbeats does not look slow, but has no room for anything else.

        The choice is random, because any regular pattern would exactly fill a link of some other speed.
        """
        return self.config.learners if self.are_learners_late() and self.context.draw() < LEFT_OUT_SHARE else ()

    def send_timed_heartbeat(self) -> None:
        """A stalled Accept and the report go first, because a congested link drops the end of a burst."""
        proposer = self.proposer
        if self.slots.proposals and self.proposals.resends.note_heartbeat_due(self.round_trips.lateness_ns()):
            proposer.repeat_accepts()
        beat = proposer.followers.beat + 1
        self.round_trips.begin(beat, proposer.heartbeat_due_ns)
        has_backlog = self.proposals.held_back_slot > self.slots.commit or self.local.is_saving_large_state()
        if self.is_heartbeat_first(beat):
            proposer.send_heartbeat()
            self.takeover.report(beat, self.slots.commit, has_backlog)
        else:
            self.takeover.report(beat, self.slots.commit, has_backlog)
            proposer.send_heartbeat()
        self.round_trips.check_links(proposer.followers.heard_ns)
        if self.delays.syncs.latest_ns > self.config.heartbeat_ns:
            proposer.election.check_disk(proposer.followers.quorum_heard_ns())

    def is_heartbeat_first(self, beat: int) -> bool:
        """A link without a queue carries only the first message of a burst, so reports could displace every heartbeat."""
        if self.delays.slow_links.are_full():
            return True
        silent_ns = self.context.now_ns - self.round_trips.completed_ns
        return silent_ns > SILENT_HEARTBEATS * self.config.heartbeat_ns and beat % 2 == 1

    def on_heartbeat_sent(self, beat: int) -> None:
        self.proposals.resends.beat = beat

    def on_heartbeat_reply(self, source: int, beat: int) -> None:
        self.round_trips.spacing.note_answer(source, beat)
        if beat in self.round_trips.open:
            self.round_trips.note_answer(source, beat)
        if self.slots.proposals and self.proposals.resends.note_answer(source, beat):
            self.proposals.on_votes_overdue()
