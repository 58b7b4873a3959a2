"""The adaptive timing of elections. A *poll* is one attempt to collect the pre-votes of a quorum.

Rules
* Each wait grows by an **allowance** for slow links and disks (``round_trips.py``). Phase 1 gets two waits.
* Little of the timeout is random, because votes cannot split: of several candidates, the highest ballot wins.
* A pre-vote disrupts nobody, so a node asks at once when it starts or the leader **resigns**, and then repeats it at the
  rate of heartbeats. After a while without success it halves that rate.
* The backoff begins with the second lost election. After a pause, all nodes campaign at once, and all but one lose.
"""

from paxos_impl.messages import NO_BALLOT, PreVote, Resign
from paxos_impl.proposing.states import FOLLOWING, POLLING, PREPARING
from paxos_impl.timing.backoff import Backoff
from paxos_impl.timing.interface import ElectionTiming
from paxos_impl.timing.mechanism import Delays, Mechanism
from paxos_impl.timing.round_trips import RoundTrips
from paxos_impl.timing.views import ProcessView, ProposerView

EAGER_TIMEOUTS = 2
"""For this many election timeouts, a node asks for pre-votes at the rate of heartbeats."""
PHASE_1_WAITS = 2
"""A candidate's promises may queue behind those of a rival, or wait for the old leader's leases to end."""


class AdaptiveElection(Mechanism, ElectionTiming):
    free_failures = 1
    backs_off_after_leading = False

    def __init__(self, context: ProcessView, proposer: ProposerView, round_trips: RoundTrips, delays: Delays) -> None:
        super().__init__(context)
        self.proposer = proposer
        self.leadership = proposer.leadership
        self.round_trips = round_trips
        self.delays = delays
        self.polling_since_ns = 0
        self.polls = 0
        """The polls since this node last followed or prepared. Each lasts an election timeout."""
        self.resignations = Backoff(self.config.heartbeat_ns, self.config.election_timeout_ns)

    # -- waiting ------------------------------------------------------------------------------------------------------

    def timeout_ns(self) -> int:
        return self.config.election_timeout_ns + self.jitter_ns()

    def jitter_ns(self) -> int:
        """A short random time, so that usually only one node begins phase 1."""
        return int(self.context.draw() * self.config.heartbeat_ns / 2)

    def on_no_leader(self) -> None:
        self.proposer.election.campaign_after(self.jitter_ns())

    def extends_wait(self) -> bool:
        left_ns = self.allowance_left_ns()
        if left_ns <= 0:
            return False
        self.wait_longer(left_ns)
        return True

    def allowance_left_ns(self) -> int:
        election = self.proposer.election
        since_ns = election.waiting_since_ns
        if since_ns is None:
            return 0
        is_preparing = self.leadership.state == PREPARING
        length_ns = election.wait_ns + self.round_trips.allowance_ns(since_ns, for_acceptors=is_preparing)
        if is_preparing:
            length_ns *= PHASE_1_WAITS
        return since_ns + length_ns - self.context.now_ns

    def wait_longer(self, left_ns: int) -> None:
        """Keep measuring during a long allowance, because the cluster may have become fast again."""
        election = self.proposer.election
        if left_ns > self.config.heartbeat_ns:
            self.round_trips.probe(unless_within_ns=self.config.election_timeout_ns // 2)
        if election.waiting_since_ns is not None:
            election.check_disk(election.waiting_since_ns)
        self.set_timer("election", min(left_ns, self.config.heartbeat_ns))

    # -- polling ------------------------------------------------------------------------------------------------------

    def on_poll_due(self) -> None:
        election, leadership = self.proposer.election, self.leadership
        has_just_started = leadership.state == FOLLOWING and leadership.leader_ballot == NO_BALLOT
        if not has_just_started:
            self.delays.slow_links.watch()
        if not self._continues_poll():
            self._begin_poll()
        self.round_trips.check_links({})
        has_resigned = leadership.leader_ballot == election.resigned == leadership.ballot != NO_BALLOT
        if has_resigned and self.polls == 1 and self.resignations.is_due(self.context.now_ns):
            self._announce_resignation()  # the last one may have been lost
        election.send_pre_votes(self.round_trips.spacing.take_due(PreVote, self.proposer.quorums.electors()))
        heartbeats = 1 if self.polls <= EAGER_TIMEOUTS else 2
        election.campaign_after(heartbeats * self.config.heartbeat_ns)

    def _continues_poll(self) -> bool:
        """Grants stay valid for an election timeout, so a lossy network need not deliver all of them at once."""
        is_recent = self.context.now_ns - self.polling_since_ns < self.config.election_timeout_ns
        return self.proposer.election.is_poll_current() and is_recent

    def _begin_poll(self) -> None:
        self.polls = self.polls + 1 if self.leadership.state == POLLING else 1
        self.polling_since_ns = self.context.now_ns
        self.proposer.election.begin_poll()
        if not self.round_trips.needs_detours:  # each request for detours has a probe
            self.round_trips.probe()  # phase 1 needs the allowance

    # -- resigning ----------------------------------------------------------------------------------------------------

    def on_resigned(self) -> None:
        self.resignations.reset()
        self._announce_resignation()
        self.on_no_leader()

    def _announce_resignation(self) -> None:
        self.resignations.note_attempt(self.context.now_ns)
        message = Resign(self.proposer.election.resigned)
        for agent in range(len(self.config.names)):
            self.send(agent, message)
