"""RoundTrips: how long a quorum takes to answer this proposer.

A leader times its heartbeats, and any other proposer sends probes when it needs to know. No clocks are compared.

Rules
* A *round* is complete when a quorum has answered it. One slow or dead node therefore does not count.
* **Allowance**: every wait for a leader, for promises or for a quorum is an election timeout plus the latest round trip,
  two syncs and a slow command. The first two follow the latest measurement, so they fall when the cluster is fast again.
* **A pause is no slow link.** A waiting node keeps probing. A leader that has gone deaf cannot, so it counts only the part
  of a round trip in which it was sending heartbeats.
* **Pace**: the mean time that recent rounds lost to missing messages and to pauses of this process, plus their shortest
  round trip, plus a sync. A queue that keeps emptying does not count: it comes with the load, which any leader would have.
* **Detours** are for silence, not for lateness. Late answers may come from full links, and copies would fill them further.
"""

from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from operator import attrgetter

from paxos_impl.messages import Probe, ProbeReply
from paxos_impl.timing.mechanism import Delays, Mechanism
from paxos_impl.timing.spacing import Spacing
from paxos_impl.timing.views import ProcessView, QuorumsView

OPEN_ROUNDS_MAX = 256
"""Older rounds are forgotten. So a round trip of more heartbeat intervals than this is not measured."""
RESENDS_PER_HEARTBEAT = 5
"""However fast the cluster is, a proposal is resent at most this often in a heartbeat interval."""
WINDOW_TIMEOUTS = 2 / 3
"""The pace is a mean over this many election timeouts. ``takeover.py`` waits for longer, to ignore a single pause."""
GAP_TIMEOUTS = 1.5
"""A leader that is silent for longer is replaced by an election, so its reports are at most this far apart."""
_UNKNOWN_NS = 1 << 62


@dataclass(slots=True)
class _Round:
    due_ns: int
    sent_ns: int
    ticks: int
    answered: set[int] = field(default_factory=set)
    sync_ns: int = 0
    """The longest sync that the answers have reported."""


@dataclass(slots=True)
class _Sample:
    ended_ns: int
    wasted_ns: int
    """From when the round was due until the round that completed it was sent."""
    round_trip_ns: int


_round_trip_of: Callable[[_Sample], int] = attrgetter("round_trip_ns")
_wasted_of: Callable[[_Sample], int] = attrgetter("wasted_ns")


class RoundTrips(Mechanism):
    delays: Delays
    """Set after construction, because a planted bug may repeat the constructor's parameters."""

    def __init__(self, context: ProcessView, quorums: QuorumsView) -> None:
        super().__init__(context)
        self.quorums = quorums
        self.spacing = Spacing(context)
        self.open: dict[int, _Round] = {}
        """The incomplete rounds, oldest first. A heartbeat's key is its number, and a probe's is negative."""
        self.ticks = 0
        """How often a heartbeat was due. Unlike the clock, this stands still during a pause."""
        self.probes = 0
        self.probed_ns: int | None = None
        self.needs_detours = False
        """No quorum has answered a probe since a quorum fell silent."""
        self.heard_directly: set[int] = set()
        """The nodes that are known to answer without a detour."""
        self.quorum_sync_ns = 0
        """How long the syncs of other acceptors take, according to the latest complete round of probes."""
        self.latest_ns = 0
        """The round trip of the latest complete round."""
        self.completed_ns = 0
        self.samples: deque[_Sample] = deque()
        """The rounds that ended within the window."""
        self.best_ns = _UNKNOWN_NS
        """The best pace so far."""
        self._window_ns = int(WINDOW_TIMEOUTS * self.config.election_timeout_ns)
        self._gap_ns = int(GAP_TIMEOUTS * self.config.election_timeout_ns)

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
        self.heard_directly.add(source)
        self.spacing.note_answer(source, -message.number)
        if (round_ := self.open.get(-message.number)) is not None:
            if source != self.node:  # ``SyncTimes`` knows this node's disk better
                round_.sync_ns = max(round_.sync_ns, message.sync_ns)
            self.note_answer(source, -message.number)

    def begin(self, key: int, due_ns: int) -> None:
        if len(self.open) >= OPEN_ROUNDS_MAX:
            del self.open[next(iter(self.open))]
        self.open[key] = _Round(due_ns, self.context.now_ns, self.ticks)
        self.spacing.note_round(key)

    def note_answer(self, source: int, key: int) -> None:
        """The round must be open."""
        answered = self.open[key].answered
        answered.add(source)
        if self.quorums.could_elect(answered):
            self._complete(key)

    def _complete(self, key: int) -> None:
        """The rounds before this one were lost or overtaken, and end with it."""
        self.completed_ns = now_ns = self.context.now_ns
        round_ = self.open[key]
        self.latest_ns = round_trip_ns = now_ns - round_.sent_ns
        while key in self.open:
            oldest = self.open.pop(next(iter(self.open)))
            if oldest is round_ or now_ns - oldest.due_ns <= self.config.election_timeout_ns:  # else an earlier outage
                self.samples.append(_Sample(now_ns, round_.sent_ns - oldest.due_ns, round_trip_ns))
        if key > 0:
            running_ns = (1 + self.ticks - round_.ticks) * self.config.heartbeat_ns
            self.latest_ns = min(round_trip_ns, running_ns)
        if key < 0:
            self.needs_detours = False  # a probe is never relayed
            self.quorum_sync_ns = round_.sync_ns
            self._drop_old_samples()  # a leader does that with each heartbeat, in ``pace_ns``

    def note_phase_1(self, took_ns: int) -> None:
        """It took a round trip and a sync of a quorum, so longer measurements of those are outdated.

        On full links it may be the only measurement. But it may include a pause, so it raises the round trip only a little.
        """
        self.latest_ns = min(max(self.latest_ns, self.config.election_timeout_ns // 2), took_ns)
        self.completed_ns = self.context.now_ns
        self.quorum_sync_ns = min(self.quorum_sync_ns, took_ns)

    def _drop_old_samples(self) -> None:
        """The latest sample stays longer, because a leader that keeps pausing reports rarely."""
        while self.samples:
            kept_ns = self._gap_ns if len(self.samples) == 1 else self._window_ns
            if self.context.now_ns - self.samples[0].ended_ns <= kept_ns:
                return
            self.samples.popleft()

    def check_links(self, heard_ns: Mapping[int, int]) -> None:
        """Ask for detours (``detours.py``) from when a quorum falls silent until a probe succeeds without them.

        ``heard_ns``: when a leader last got a vote or an answer from each acceptor.
        """
        if self.quorum_sync_ns > self.config.heartbeat_ns:
            self.probe(unless_within_ns=self.config.election_timeout_ns)  # to notice when the disks are fast again
        if not self.needs_detours and self._longest_open_ns() > 2 * self.config.heartbeat_ns:
            self._check_silence(heard_ns)
        if self.needs_detours:
            silent = [node for node in self.quorums.electors() if node != self.node and node not in self.heard_directly]
            if self.delays.ask_for_detours(silent, self.heard_directly):
                self.heard_directly = set()
                self.probe(unless_within_ns=self.config.heartbeat_ns)

    def _check_silence(self, heard_ns: Mapping[int, int]) -> None:
        oldest = next(iter(self.open.values()))
        since_ns = self.context.now_ns - 2 * self.config.heartbeat_ns - self.allowance_ns(oldest.due_ns)
        if max(oldest.sent_ns, self.completed_ns) >= since_ns:
            return
        heard = oldest.answered | {node for node, at_ns in heard_ns.items() if at_ns >= since_ns}
        if not self.quorums.could_elect(heard):
            self.needs_detours = True
            self.heard_directly = heard

    # -- results ------------------------------------------------------------------------------------------------------

    def allowance_ns(self, since_ns: int, for_acceptors: bool = True) -> int:
        """How much longer than an election timeout a wait may last, if it began at ``since_ns``.

        The disks of other acceptors delay only their own answers, and not the heartbeats of a leader.
        """
        is_current = self.completed_ns + self.latest_ns >= since_ns
        round_trip_ns = self.latest_ns if is_current else 0
        syncs_ns = self.delays.syncs.allowance_ns(since_ns, self.context.now_ns)
        if for_acceptors:
            syncs_ns = max(syncs_ns, self._quorum_syncs_ns(since_ns))
        links_ns = round_trip_ns + self.delays.slow_links.allowance_ns(for_acceptors)
        return links_ns + syncs_ns + self.delays.slow_work.allowance_ns(self.context.now_ns)

    def _quorum_syncs_ns(self, since_ns: int) -> int:
        """Two syncs of other acceptors, if they were asked about them recently."""
        is_current = self.completed_ns + 2 * self.quorum_sync_ns >= since_ns
        return 2 * self.quorum_sync_ns if is_current else 0

    def overdue_after_ns(self) -> int:
        """When an answer that needs a sync is probably lost: after twice the best time that it has taken lately."""
        best_ns = min(map(_round_trip_of, self.samples), default=self.latest_ns)
        expected_ns = best_ns + self.delays.syncs.latest_ns
        return max(2 * expected_ns, self.config.heartbeat_ns // RESENDS_PER_HEARTBEAT)

    def lateness_ns(self) -> int:
        """How long a quorum's answers take; 0 if they are prompt. Once they are late, a missing one counts as later still."""
        if self.latest_ns <= 2 * self.config.heartbeat_ns:
            return 0
        return max(self.latest_ns, self._longest_open_ns())

    def pace_ns(self) -> int | None:
        """How long this node would take to get a value chosen; None if it has not measured that lately."""
        self._drop_old_samples()
        sync_ns = self.own_sync_ns()
        if not self.samples:
            return self._longest_open_ns() + sync_ns if self.open else None
        round_ns = sum(map(_wasted_of, self.samples)) // len(self.samples) + min(map(_round_trip_of, self.samples))
        self.best_ns = min(self.best_ns, round_ns + sync_ns)
        return max(round_ns, self._longest_open_ns()) + sync_ns

    def own_sync_ns(self) -> int:
        """The part of the pace that this node's disk accounts for. A separate proposer logs no votes."""
        return self.delays.syncs.usual_ns() if self.config.collapsed else 0

    def sync_wait_ns(self) -> int:
        """How long a message may wait for a sync of an acceptor, in a healthy cluster under load."""
        return self.delays.syncs.usual_ns() if self.config.collapsed else self.quorum_sync_ns

    def _longest_open_ns(self) -> int:
        """How long the oldest open round has taken so far."""
        oldest = next(iter(self.open.values()), None)
        return 0 if oldest is None else self.context.now_ns - oldest.due_ns

    def on_clock_set_back(self, by_ns: int) -> None:
        """Measurements across the jump would be wrong, so start again."""
        self.spacing.on_clock_set_back(by_ns)
        self.open = {}
        self.samples.clear()
        self.probed_ns = None
        self.completed_ns -= by_ns
