"""Takeover: a follower replaces a leader that is alive, but much slower than it would be.

The leader reports its *pace* (``round_trips.py``) with its heartbeats, and a follower compares it with its own. There is
no fixed threshold and no comparison with the past: in a cluster that is slow everywhere, nobody is faster.

Rules
* A follower takes over when it has been **more than twice as fast** as the leader for an election timeout, or for
  three if the leader's pace is below a heartbeat interval. A single pause of the leader is forgotten sooner.
* It begins phase 1 at once: its probes have done the work of the pre-vote.
* The share of its time that the leader spends on requests is **excused**, because the next leader would have them too.
  For a while, so is the queue that a backlog of large values causes on its links, and the work on a large snapshot.
* **A takeover that does not help is not repeated soon.** For a while, the new leader reports nothing unless it is twice
  as slow as the old one was. That ends early if it is much faster, which shows that the old one was at fault.
  That proof takes twice as long with each takeover in a row, up to a limit, because overload builds up slowly.
* **A slow disk is always reported.** The followers sync the same values, so the load cannot explain it.
* A follower that is not much faster replies with its own pace, which stops the reports (``pace_reports.py``).
"""

from collections.abc import Callable
from dataclasses import dataclass

from paxos_impl.messages import NO_BALLOT, Ballot, Pace, PaceReply
from paxos_impl.proposing.states import FOLLOWING
from paxos_impl.timing.mechanism import Mechanism
from paxos_impl.timing.pace_reports import PaceReports, is_much_slower
from paxos_impl.timing.round_trips import GAP_TIMEOUTS, RoundTrips
from paxos_impl.timing.views import LeadershipView

MILD_TIMEOUTS = 3
PROOF_FACTOR = 4
PROOF_TIMEOUTS = 3
"""A takeover has helped if the new leader stays ``PROOF_FACTOR`` times faster for this many election timeouts."""
TOLERATED_TIMEOUTS = 100
"""A leader that is no better than the one it replaced is tolerated for this many election timeouts."""
BACKLOG_HEARTBEATS = 3
"""A backlog may delay heartbeats by about this many of their intervals (``flight_limit.py``)."""
DOUBLINGS_MAX = 5
SETTLED_TIMEOUTS = 200
"""After this long without a takeover, the earlier ones are forgotten."""
SUCCESSION_TIMEOUTS = 10
"""Rival takeovers can end in an election. A leader that is elected this soon after a slow one has taken over too."""
PROBES_PER_TIMEOUT = 2
REQUEST_NS = 100_000
"""The time that a leader may spend on each request without counting as slow."""


@dataclass(eq=False, repr=False)
class Takeover(Mechanism):
    """Calls ``take_over`` when this node should replace the leader."""

    leadership: LeadershipView
    round_trips: RoundTrips
    take_over: Callable[[], None]

    def __post_init__(self) -> None:
        super().__post_init__()
        # As a leader.
        self.requests = 0
        """The requests received since the last report."""
        self.reported_ns = 0
        self.reports = PaceReports(self.context)
        self.tolerated_ns = 0
        """The pace of the leader that this one replaced, for as long as it excuses this one."""
        self.drained_ns = 0
        """When no proposal last had to wait for room."""
        self.takeovers = 0
        self.leading_since_ns = 0
        self.fast_since_ns = 0
        # As a follower.
        self.latest_report: tuple[Ballot, int] = (NO_BALLOT, 0)
        """The ballot and the heartbeat of the latest report."""
        self.faster_since_ns = 0
        self.faster_ns: int | None = None
        """When this node was last found to be faster; None if the latest comparison said otherwise."""
        self.slower_leader: Pace | None = None
        """The last report of a leader that was much slower than this node."""
        self.compared_ns = 0

    # -- the leader ---------------------------------------------------------------------------------------------------

    def on_leading(self) -> None:
        since_comparison_ns = abs(self.context.now_ns - self.compared_ns)  # the clock may be set back
        is_successor = since_comparison_ns < SUCCESSION_TIMEOUTS * self.config.election_timeout_ns
        replaced = self.slower_leader if is_successor else None
        self.tolerated_ns = 0 if replaced is None else replaced.pace_ns
        self.takeovers = 0 if replaced is None else replaced.takeovers + 1
        self.reports = PaceReports(self.context)
        self.requests = 0
        self.reported_ns = self.leading_since_ns = self.fast_since_ns = self.drained_ns = self.context.now_ns

    def report(self, beat: int, commit: int, has_backlog: bool = False) -> None:
        """Send this leader's pace to the followers that might be much faster."""
        pace_ns = self.unexcused_ns(self.round_trips.pace_ns() or 0)
        if not has_backlog:
            self.drained_ns = self.context.now_ns
        elif self.context.now_ns - self.drained_ns < TOLERATED_TIMEOUTS * self.config.election_timeout_ns:
            pace_ns -= BACKLOG_HEARTBEATS * self.config.heartbeat_ns
        if self.takeovers:
            self._check_gain(pace_ns)
        if self.tolerated_ns and not is_much_slower(self.config, pace_ns, self.tolerated_ns):
            pace_ns = min(pace_ns, self.round_trips.own_sync_ns())
        if is_much_slower(self.config, pace_ns, than_ns=0):
            for follower in self._recipients(pace_ns):
                self.send(follower, Pace(self.leadership.ballot, beat, commit, pace_ns, self.takeovers))

    def _recipients(self, pace_ns: int) -> list[int]:
        followers = self.reports.recipients(pace_ns)
        due = self.round_trips.spacing.take_due(Pace, followers)
        return [follower for follower in followers if follower in due or self.reports.is_urgent(follower)]

    def unexcused_ns(self, pace_ns: int) -> int:
        """Scale the pace by the share of the time since the last report that requests do not account for."""
        elapsed_ns = max(1, self.context.now_ns - self.reported_ns)
        idle_ns = max(0, elapsed_ns - self.requests * REQUEST_NS)
        self.requests = 0
        self.reported_ns = self.context.now_ns
        return pace_ns * idle_ns // elapsed_ns

    def _check_gain(self, pace_ns: int) -> None:
        now_ns = self.context.now_ns
        timeout_ns = self.config.election_timeout_ns
        doubled_ns = timeout_ns << min(self.takeovers - 1, DOUBLINGS_MAX)
        led_ns = now_ns - self.leading_since_ns
        if PROOF_FACTOR * pace_ns > self.tolerated_ns:
            self.fast_since_ns = now_ns
        has_helped = now_ns - self.fast_since_ns >= PROOF_TIMEOUTS * doubled_ns
        if has_helped or led_ns >= TOLERATED_TIMEOUTS * timeout_ns:
            self.tolerated_ns = 0
        if led_ns >= SETTLED_TIMEOUTS * timeout_ns:
            self.takeovers = 0

    def on_pace_reply(self, source: int, message: PaceReply) -> None:
        self.reports.note_reply(source, message.best_ns, self.round_trips.best_ns)

    # -- a follower ---------------------------------------------------------------------------------------------------

    def on_pace(self, source: int, message: Pace) -> None:
        if not self._is_news(message):
            return
        reported_by, _ = self.latest_report
        if message.ballot != reported_by:
            self.faster_ns = None  # that comparison was with another leader
        self.latest_report = (message.ballot, message.beat)
        own_ns = self.round_trips.pace_ns()
        if own_ns is None or not self.round_trips.samples:
            self.faster_ns = None
            self.round_trips.probe(unless_within_ns=self.config.election_timeout_ns // 2)
            return
        own_ns += self.round_trips.sync_wait_ns()  # its probes may have fallen between syncs by luck
        if is_much_slower(self.config, message.pace_ns, own_ns):
            self._on_faster(message)
        else:
            self.faster_ns = None
            self.send(source, PaceReply(own_ns))

    def _is_news(self, message: Pace) -> bool:
        """Whether the report is the latest one of the leader that this node follows."""
        follows = self.leadership.state == FOLLOWING and message.ballot == self.leadership.leader_ballot
        return follows and (message.ballot, message.beat) > self.latest_report

    def _on_faster(self, message: Pace) -> None:
        now_ns = self.context.now_ns
        timeout_ns = self.config.election_timeout_ns
        if self.faster_ns is None or now_ns - self.faster_ns > GAP_TIMEOUTS * timeout_ns:
            self.faster_since_ns = now_ns
        self.faster_ns = self.compared_ns = now_ns
        self.slower_leader = message
        is_mild = message.pace_ns < self.config.heartbeat_ns
        needed_ns = MILD_TIMEOUTS * timeout_ns if is_mild else timeout_ns
        if now_ns - self.faster_since_ns >= needed_ns and self.is_caught_up(message.commit):
            self.faster_ns = None
            self.take_over()
        else:
            self.round_trips.probe(unless_within_ns=timeout_ns // PROBES_PER_TIMEOUT)

    def is_caught_up(self, commit: int) -> bool:
        """A lagging replica would keep all clients waiting while it catches up."""
        learned = self.local.learned()
        return learned is None or commit - learned <= self.config.window

    def on_other_candidate(self) -> None:
        """Another node is replacing the leader already."""
        self.faster_ns = None

    def on_clock_set_back(self, by_ns: int) -> None:
        self.faster_ns = None
        self.reported_ns -= by_ns
        self.drained_ns -= by_ns
        self.leading_since_ns -= by_ns
        self.fast_since_ns -= by_ns
