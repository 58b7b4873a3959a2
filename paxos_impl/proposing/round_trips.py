"""RoundTrips: how long a quorum takes to answer this proposer. Used only with ``Config.adaptive``.

A leader times its heartbeats, and any other proposer sends probes when it needs to know. No clocks are compared.

Rules
* A *round* is complete when a quorum has answered it. One slow or dead node therefore does not count.
* **Allowance**: every wait for a leader, for promises or for a quorum is an election timeout plus the latest round trip,
  two syncs and a slow command. The first two follow the latest measurement, so they fall when the cluster is fast again.
* **Pace**: the mean time from when a round was due until it or a later one was complete, plus a sync. It includes lost
  messages and the pauses of this process, as a client's latency does.
"""

from collections import deque
from dataclasses import dataclass, field

from paxos_impl.component import Component
from paxos_impl.context import Context
from paxos_impl.messages import Probe, ProbeReply
from paxos_impl.proposing.quorums import Quorums

OPEN_ROUNDS_MAX = 256
"""Older rounds are forgotten. So a round trip of more heartbeat intervals than this is not measured."""
RESENDS_PER_HEARTBEAT = 5
"""However fast the cluster is, a proposal is resent at most this often in a heartbeat interval."""
WINDOW_TIMEOUTS = 2 / 3
"""The pace is a mean over this many election timeouts. ``takeover.py`` waits for longer, to ignore a single pause."""
GAP_TIMEOUTS = 1.5
"""A leader that is silent for longer is replaced by an election, so its reports are at most this far apart."""


@dataclass(slots=True)
class _Round:
    due_ns: int
    sent_ns: int
    answered: set[int] = field(default_factory=set)
    sync_ns: int = 0
    """The longest sync that the answers have reported."""


class RoundTrips(Component):
    def __init__(self, context: Context, quorums: Quorums) -> None:
        super().__init__(context)
        self.quorums = quorums
        self.open: dict[int, _Round] = {}
        """The incomplete rounds, oldest first. A heartbeat's key is its number, and a probe's is negative."""
        self.probes = 0
        self.probed_ns: int | None = None
        self.needs_detours = False
        """No quorum has answered a probe since a round was overdue."""
        self.asked_ns = 0
        """When this node last asked for detours."""
        self.quorum_sync_ns = 0
        """How long the syncs of separate acceptors take, according to the latest complete round of probes."""
        self.latest_ns = 0
        """The round trip of the latest complete round."""
        self.completed_ns = 0
        self.samples: deque[tuple[int, int]] = deque()
        """(when it ended, how long it took) for the rounds that ended within the window."""

    # -- measuring ----------------------------------------------------------------------------------------------------

    def probe(self, unless_within_ns: int = 0) -> None:
        """Begin a round of probes, unless one began within that time."""
        now_ns = self.context.now_ns
        if self.probed_ns is not None and now_ns - self.probed_ns < unless_within_ns:
            return
        self.probed_ns = now_ns
        self.probes += 1
        self.begin(-self.probes, now_ns)
        message = Probe(self.probes)
        for acceptor in self.quorums.electors():
            self.send(acceptor, message)

    def on_probe_reply(self, source: int, message: ProbeReply) -> None:
        if (round_ := self.open.get(-message.number)) is not None:
            round_.sync_ns = max(round_.sync_ns, message.sync_ns)
            self.note_answer(source, -message.number)

    def begin(self, key: int, due_ns: int) -> None:
        if len(self.open) >= OPEN_ROUNDS_MAX:
            del self.open[next(iter(self.open))]
        self.open[key] = _Round(due_ns, self.context.now_ns)

    def note_answer(self, source: int, key: int) -> None:
        round_ = self.open.get(key)
        if round_ is not None:
            round_.answered.add(source)
            if self.quorums.could_elect(round_.answered):
                self._complete(key)

    def _complete(self, key: int) -> None:
        """The rounds before this one were lost or overtaken, and end with it."""
        now_ns = self.context.now_ns
        for earlier in list(self.open):
            round_ = self.open.pop(earlier)
            took_ns = now_ns - round_.due_ns
            if earlier == key:
                self.samples.append((now_ns, took_ns))
                self.latest_ns = now_ns - round_.sent_ns
                self.completed_ns = now_ns
                if key < 0:
                    self.needs_detours = False  # a probe is never relayed
                    self.quorum_sync_ns = round_.sync_ns
                break
            if took_ns <= self.config.election_timeout_ns:  # an older one belongs to an earlier outage
                self.samples.append((now_ns, took_ns))
        self._drop_old_samples()

    def _drop_old_samples(self) -> None:
        """The latest sample stays longer, because a leader that keeps pausing reports rarely."""
        timeout_ns = self.config.election_timeout_ns
        while self.samples:
            ended_ns, _ = self.samples[0]
            kept_timeouts = GAP_TIMEOUTS if len(self.samples) == 1 else WINDOW_TIMEOUTS
            if self.context.now_ns - ended_ns <= kept_timeouts * timeout_ns:
                return
            self.samples.popleft()

    def check_links(self) -> None:
        """Ask for detours (``detours.py``) from when a round is overdue until a probe succeeds without them."""
        open_ns = self._longest_open_ns()
        if open_ns > 2 * self.config.heartbeat_ns + self.allowance_ns(self.context.now_ns - open_ns):
            self.needs_detours = True
        if self.quorum_sync_ns > self.config.heartbeat_ns:
            self.probe(unless_within_ns=self.config.election_timeout_ns)  # to notice when the disks are fast again
        if self.needs_detours and not 0 <= self.context.now_ns - self.asked_ns < self.config.election_timeout_ns // 4:
            self.asked_ns = self.context.now_ns
            self.probe()
            self.context.ask_for_detours([node for node in self.quorums.electors() if node != self.node])

    # -- results ------------------------------------------------------------------------------------------------------

    def allowance_ns(self, since_ns: int) -> int:
        """How much longer than an election timeout a wait may last, if it began at ``since_ns``."""
        is_current = self.completed_ns + self.latest_ns >= since_ns
        round_trip_ns = self.latest_ns if is_current else 0
        own_syncs_ns = self.context.syncs.allowance_ns(since_ns, self.context.now_ns)
        syncs_ns = max(own_syncs_ns, self._quorum_syncs_ns(since_ns))
        return round_trip_ns + syncs_ns + self.context.slow_work.allowance_ns(self.context.now_ns)

    def _quorum_syncs_ns(self, since_ns: int) -> int:
        """Two syncs of separate acceptors, if they were asked about them recently."""
        is_current = self.completed_ns + 2 * self.quorum_sync_ns >= since_ns
        return 2 * self.quorum_sync_ns if is_current else 0

    def overdue_after_ns(self) -> int:
        """When an answer that needs a sync is probably lost: after twice the best time that it has taken lately."""
        best_ns = min((took_ns for _, took_ns in self.samples), default=self.latest_ns)
        expected_ns = best_ns + self.context.syncs.latest_ns
        return max(2 * expected_ns, self.config.heartbeat_ns // RESENDS_PER_HEARTBEAT)

    def pace_ns(self) -> int | None:
        """How long this node would take to get a value chosen; None if it has not measured that lately."""
        self._drop_old_samples()
        if not self.samples and not self.open:
            return None
        mean_ns = sum(took_ns for _, took_ns in self.samples) // max(1, len(self.samples))
        sync_ns = self.context.syncs.usual_ns() if self.config.collapsed else 0  # a separate proposer logs no votes
        return max(mean_ns, self._longest_open_ns()) + sync_ns

    def sync_wait_ns(self) -> int:
        """How long a message may wait for a sync of an acceptor, in a healthy cluster under load."""
        return self.context.syncs.usual_ns() if self.config.collapsed else self.quorum_sync_ns

    def _longest_open_ns(self) -> int:
        """How long the oldest open round has taken so far."""
        oldest = next(iter(self.open.values()), None)
        return 0 if oldest is None else self.context.now_ns - oldest.due_ns

    def on_clock_set_back(self, by_ns: int) -> None:
        """Measurements across the jump would be wrong, so start again."""
        self.open = {}
        self.samples.clear()
        self.probed_ns = None
        self.completed_ns -= by_ns
