"""SlowLinks: a node uses a link sparingly if that carries fewer messages than its heartbeats.

On such a link, requests crowd out their answers. So no round trip can be measured, and every wait ends too soon.

Rules
* Only a node **in trouble** watches its links: one that asks for pre-votes, has just taken over, has lost or stalled
  Accepts, or whose clients repeat a command while separate learners have yet to apply a chosen one.
* A link is **slow** if several messages in a row arrive further apart than heartbeats, and more were sent than have
  arrived. Fewer gaps are enough if they are even, as behind a full queue. The shortest gap is the link's *interval*.
* Each shorter gap lowers the interval, but at most by half, because jitter can bring two messages together.
  The link is fast again when the interval is that of heartbeats. A silent peer is forgotten.
* A slow link carries **all answers and new requests**. A request is repeated after about two intervals, and heartbeats
  only fill longer pauses. Probes are rare, and pace reports and detours are left out.
* Now and then a heartbeat follows right after another message. If the link has recovered, the two arrive together.
* If a node has no quorum without slow links, its **waits are longer**, and as a leader it opens one slot at a time.
* A faster link may still be **full** (``full_link.py``). If a leader has no quorum without such links, it also opens one slot
  at a time, and leaves out most heartbeats. Its waits stay the same.

Leaving a message out is always safe, because the network may lose it too.
"""

from collections.abc import Callable, Collection
from typing import Any

from paxos_impl.messages import (
    FIRST_CLIENT_ADDRESS,
    NO_NODE,
    Accept,
    Accepted,
    AnyMessage,
    CatchUp,
    Detour,
    Heartbeat,
    HeartbeatReply,
    Pace,
    Prepare,
    PreVote,
    PreVoteReply,
    Probe,
    ProbeReply,
    Promise,
    Relayed,
)
from paxos_impl.runtime.config import Config
from paxos_impl.timing.full_link import FullLink
from paxos_impl.timing.views import ProcessView

WATCH_TIMEOUTS = 10
"""Links with gaps are watched for this many election timeouts after the last trouble, and while one is slow."""
CALM_TIMEOUTS = 1.5
"""Watching costs time for each message, so it ends early if no link has had a gap for this many election timeouts."""
CLOSE_HEARTBEATS = 1.15
"""Two messages are close together if they arrive within this many heartbeat intervals."""
SPARSE_GAPS = 6
"""Random losses rarely leave this many gaps in a row."""
EVEN_GAPS = 3
UNANSWERED = 2
"""Gaps count only if this many more messages were sent than have arrived. Otherwise the peer has little to say."""
LONGEST_GAP_TIMEOUTS = 3
"""A longer gap is a pause of the peer, and says nothing about the link."""
LONGEST_INTERVAL_TIMEOUTS = 0.9
REPEAT_INTERVALS = 2
HEARTBEAT_INTERVALS = 3
"""Longer than the wait for a repeated request, whose place a heartbeat would otherwise take."""
FULL_TIMEOUTS = 2.5
"""A full link keeps delivering. After a longer silence, the messages were probably lost, and are repeated at once."""
TEST_TIMEOUTS = 4
"""A slow link gets one probe, and one extra heartbeat, in this many election timeouts."""
ALLOWANCE_TIMEOUTS = 5
"""Enough for a queue to drain, and for a request to be repeated."""
SILENT_TIMEOUTS = ALLOWANCE_TIMEOUTS + 2
ANSWERED_TIMEOUTS = 2
"""A peer on a fast link counts towards a quorum if it has answered within this many election timeouts."""

_ANSWERS = frozenset({PreVoteReply, Promise, Accepted, HeartbeatReply, ProbeReply})
_FROM_LEADERS = frozenset({Prepare, Accept, Heartbeat})
_REQUESTS = frozenset({PreVote, Prepare, Accept, CatchUp})
_LEFT_OUT = frozenset({Pace, Detour, Relayed})
_NEVER_NS = -(1 << 62)


class _Link:
    """What has arrived from one peer, and what was sent to it while the link was slow."""

    def __init__(self, config: Config) -> None:
        self.timeout_ns = config.election_timeout_ns
        self.close_ns = CLOSE_HEARTBEATS * config.heartbeat_ns
        self.heard_ns = _NEVER_NS
        self.answered_ns = _NEVER_NS
        self.gaps_ns: list[int] = []
        """The gaps since two messages were last close together."""
        self.offered = 0
        """How many messages this node had for the peer itself during those gaps."""
        self.interval_ns = 0
        """0 unless the link is slow."""
        self.slow_until_ns = _NEVER_NS
        self.sent_ns = _NEVER_NS
        """When a request or a heartbeat was last sent."""
        self.request: tuple[type, Any, int] | None = None
        """The kind, ballot and slot of that request."""
        self.probed_ns = _NEVER_NS
        self.tested_ns = 0
        self.fullness = FullLink(config)

    def note_arrival(self, now_ns: int) -> None:
        gap_ns = now_ns - self.heard_ns
        if now_ns <= self.slow_until_ns:
            self._lower_interval(gap_ns)
            self._begin_count()
        else:
            self.interval_ns = 0
            self._count_gap(gap_ns)
            self.tested_ns = now_ns
        self.heard_ns = now_ns
        self.slow_until_ns = now_ns + SILENT_TIMEOUTS * self.timeout_ns if self.interval_ns else _NEVER_NS

    def _lower_interval(self, gap_ns: int) -> None:
        if gap_ns < self.interval_ns:
            self.interval_ns = max(gap_ns, self.interval_ns // 2)
        if self.interval_ns <= self.close_ns:
            self.interval_ns = 0

    def _count_gap(self, gap_ns: int) -> None:
        if not self.close_ns < gap_ns <= LONGEST_GAP_TIMEOUTS * self.timeout_ns:
            self._begin_count()
            return
        self.gaps_ns.append(gap_ns)
        if self.offered < len(self.gaps_ns) + UNANSWERED:
            return
        if len(self.gaps_ns) >= SPARSE_GAPS or self._are_gaps_even():
            self.interval_ns = min(*self.gaps_ns, int(LONGEST_INTERVAL_TIMEOUTS * self.timeout_ns))

    def _begin_count(self) -> None:
        self.gaps_ns = []
        self.offered = 0

    def _are_gaps_even(self) -> bool:
        latest_ns = self.gaps_ns[-EVEN_GAPS:]
        if len(latest_ns) < EVEN_GAPS or sum(latest_ns) < self.timeout_ns:
            return False
        return max(latest_ns) - min(latest_ns) <= self.close_ns

    def _may_be_full(self, now_ns: int) -> bool:
        return now_ns - self.heard_ns <= FULL_TIMEOUTS * self.timeout_ns

    def admit_request(self, message: AnyMessage, now_ns: int, draw: Callable[[], float]) -> bool:
        """The wait is random, or two candidates could take the room of each other's answers every time."""
        request = (type(message), getattr(message, "ballot", None), getattr(message, "slot", 0))
        if request == self.request:
            wait_ns = REPEAT_INTERVALS * self.interval_ns * (0.7 + 0.6 * draw())
            if now_ns - self.sent_ns < wait_ns and self._may_be_full(now_ns):
                return False
        self.request = request
        self.sent_ns = now_ns
        return True

    def admit_heartbeat(self, now_ns: int) -> bool:
        idle_ns = now_ns - self.sent_ns
        needs_room = self.request is not None or self._may_be_full(now_ns)
        if idle_ns <= self.close_ns and now_ns - self.tested_ns >= TEST_TIMEOUTS * self.timeout_ns:
            self.tested_ns = now_ns
        elif needs_room and idle_ns < HEARTBEAT_INTERVALS * self.interval_ns:
            return False
        self.request = None  # its answer may show that the request was lost
        self.sent_ns = now_ns
        return True

    def admit_probe(self, now_ns: int) -> bool:
        if now_ns - self.probed_ns < TEST_TIMEOUTS * self.timeout_ns:
            return False
        self.probed_ns = now_ns
        return True


class SlowLinks:
    """There is one for each process. While it ``is_watching``, it gets each message that arrives or is to be sent."""

    def __init__(self, process: ProcessView, on_watching: Callable[[bool], None]) -> None:
        self.config = process.config
        self.clock = process
        self.draw = process.draw
        self.on_watching = on_watching
        """Called whenever ``is_watching`` is set."""
        self.is_watching = False
        self.troubled_ns = 0
        self.until_ns = 0
        self.links: dict[int, _Link] = {}
        self.leader = NO_NODE
        """The leader or candidate that was heard last."""

    def watch(self) -> None:
        self.is_watching = True
        self.on_watching(True)
        self.troubled_ns = self.clock.now_ns
        self._watch_for(CALM_TIMEOUTS)

    def _watch_for(self, timeouts: float) -> None:
        self.until_ns = max(self.until_ns, self.clock.now_ns + int(timeouts * self.config.election_timeout_ns))

    def forget(self) -> None:
        self.is_watching = False
        self.on_watching(False)
        self.until_ns = 0
        self.links = {}

    def note_arrival(self, source: int, message: AnyMessage) -> None:
        now_ns = self.clock.now_ns
        if now_ns > self.until_ns:
            self.forget()
            return
        if source >= FIRST_CLIENT_ADDRESS:
            return
        if source not in self.links:
            self.links[source] = _Link(self.config)
        link = self.links[source]
        link.fullness.note_arrival(now_ns, now_ns - link.heard_ns, is_vote=type(message) is Accepted)
        link.note_arrival(now_ns)
        if type(message) in _ANSWERS:
            link.answered_ns = now_ns
        elif type(message) in _FROM_LEADERS:
            self.leader = source
        if link.interval_ns:
            self.troubled_ns = now_ns
            self._watch_for(SILENT_TIMEOUTS)
        elif link.fullness.is_full(now_ns):
            self._watch_for(SILENT_TIMEOUTS)
        elif link.gaps_ns and now_ns - self.troubled_ns < WATCH_TIMEOUTS * self.config.election_timeout_ns:
            self._watch_for(CALM_TIMEOUTS)

    def is_slow(self, peer: int) -> bool:
        return peer in self.links and self.clock.now_ns <= self.links[peer].slow_until_ns

    def admit(self, target: int, message: AnyMessage) -> bool:
        """Whether to send the message. If so, it counts as sent."""
        link = self.links.get(target)
        if link is None:
            return True
        kind = type(message)
        if kind is not Relayed:  # its answer depends on a third node, which may be dead
            link.offered += 1
            link.fullness.sent += 1
        if not self.is_slow(target):
            return True
        if kind in _REQUESTS:
            return link.admit_request(message, self.clock.now_ns, self.draw)
        if kind is Heartbeat:
            return link.admit_heartbeat(self.clock.now_ns)
        if kind is Probe:
            return link.admit_probe(self.clock.now_ns)
        return kind not in _LEFT_OUT

    def are_needed(self) -> bool:
        """Whether this node reaches a quorum only with slow links."""
        return self.is_watching and self.allowance_ns(for_acceptors=True) > 0

    def are_full(self) -> bool:
        """Whether this node reaches a quorum only with full links."""
        if not self.is_watching:
            return False
        full = [peer for peer in self._voters() if self._is_full(peer)]
        return bool(full) and not self._has_fast_quorum(without=full)

    def _is_full(self, peer: int) -> bool:
        """A slow link has stricter rules."""
        return self.links[peer].fullness.is_full(self.clock.now_ns) and not self.is_slow(peer)

    def allowance_ns(self, for_acceptors: bool) -> int:
        """How much longer a wait for the acceptors may last, or else one for the leader."""
        awaited = self._voters() if for_acceptors else [self.leader]
        if not any(self.is_slow(peer) for peer in awaited) or self._has_fast_quorum():
            return 0
        return ALLOWANCE_TIMEOUTS * self.config.election_timeout_ns

    def _voters(self) -> list[int]:
        """With co-located roles, any replica may have become a member."""
        return [peer for peer in self.links if self.config.collapsed or peer in self.config.acceptors]

    def _has_fast_quorum(self, without: Collection[int] = ()) -> bool:
        since_ns = self.clock.now_ns - ANSWERED_TIMEOUTS * self.config.election_timeout_ns
        voters = [peer for peer in self._voters() if peer not in without]
        fast = [peer for peer in voters if self.links[peer].answered_ns > since_ns and not self.is_slow(peer)]
        own_votes = 1 if self.config.collapsed else 0
        return len(fast) + own_votes >= self.config.quorum
