"""What the timing checks must know about adaptive elections.

An adaptive node waits longer if disks, links or processors are slow. It is excused for the delays that the simulator
has injected into those, and never for what it has measured: a pause or a clock jump is no reason to wait longer.
"""

from collections import defaultdict
from collections.abc import Mapping
from heapq import heappop, heappush

from harness.paxos.backends.simulated.loop import EventLoop
from harness.paxos.backends.simulated.network import Sender
from harness.paxos.backends.simulated.process import LONG_AGO_NS, SimulatedProcess
from nemesis.faults.drop import Drop
from nemesis.faults.messages import Link, OnMessages
from nemesis.faults.throttle import Throttle
from nemesis.plan import Plan
from paxos_impl.messages import FIRST_CLIENT_ADDRESS, NO_BALLOT, Accept, Ballot, Heartbeat, Prepare, ProbeReply, Resign
from paxos_impl.timing.slow_work import REMEMBERED_TIMEOUTS

EXCUSED_LENGTHS = 3
"""A slow sync or round trip can lengthen a wait until this many times its length after it ended."""
DELAYS_PER_ROUND_TRIP = 6
SPARSE_TIMEOUTS = 8
"""A leader may wait this many election timeouts for a peer on an impaired link."""
IMPAIRED_TIMEOUTS = 20
"""An idle leader may need this many election timeouts to notice that such a link has recovered."""
NOTICEABLE_LOSS = 0.05
NOTICEABLE_SHARE = 4
"""A delay under an election timeout divided by this fits into the checks' margins."""


class _RecentDelay:
    """The longest delay that was injected in one place, for as long as an answer that it has held up may be on its way."""

    def __init__(self) -> None:
        self.delays: list[tuple[int, int]] = []
        """A heap of (negated length, until when it counts)."""

    def note(self, length_ns: int, now_ns: int) -> None:
        heappush(self.delays, (-length_ns, now_ns + EXCUSED_LENGTHS * length_ns))

    def at(self, now_ns: int) -> int:
        while self.delays:
            negated_ns, until_ns = self.delays[0]
            if now_ns <= until_ns:
                return -negated_ns
            heappop(self.delays)
        return 0


class AdaptiveTiming:
    def __init__(self, plan: Plan, loop: EventLoop) -> None:
        self.loop = loop
        self.timeout_ns = plan.timing.election_timeout_ns
        self.heartbeat_ns = plan.timing.heartbeat_ns
        self.noticeable_ns = self.timeout_ns // NOTICEABLE_SHARE
        self.excused_until_ns: defaultdict[int, int] = defaultdict(lambda: LONG_AGO_NS)
        """Agent -> until when it may wait longer than its timeouts."""
        self.usual_hop_ns = plan.network.latency_ns + plan.network.jitter_ns
        self.links: defaultdict[tuple[int, int], _RecentDelay] = defaultdict(_RecentDelay)
        """(source, target) -> what was added to the usual latency."""
        self.link_rules: Mapping[Link, tuple[OnMessages, ...]] = {}
        """The active faults on each link. The cluster sets this."""
        self.impaired_ns: dict[tuple[int, int], int] = {}
        """(source, target) -> when a message last got through a fault that delays or thins out that link."""
        self.hosts: defaultdict[int, _RecentDelay] = defaultdict(_RecentDelay)
        """Agent -> for how long its disk or processor has held it up."""
        self.sync_ns: dict[int, int] = {}
        """Agent -> the time that its disk needed for the latest finished sync."""
        self.latest: dict[tuple[int, type], tuple[Ballot, int]] = {}
        """(receiver, type of message) -> the highest ballot and heartbeat number or slot that it has received."""
        self.candidates: dict[Sender, Ballot] = {}
        """Incarnation -> the highest ballot that it has been asked to promise."""
        self.gave_way_ns: defaultdict[int, int] = defaultdict(lambda: LONG_AGO_NS)
        """Agent -> when it last heard of a new candidate, which gets a whole wait to become leader."""
        self.resigned: set[tuple[int, Ballot]] = set()
        """(receiver, ballot)"""

    # -- what was injected

    def delayed_message(self, source: int, target: int, length_ns: int) -> None:
        if max(source, target) < FIRST_CLIENT_ADDRESS:
            self._note(self.links[source, target], length_ns)
            if length_ns > self.noticeable_ns or any(map(self._thins_out, self.link_rules.get((source, target), ()))):
                self.impaired_ns[source, target] = self.loop.now_ns

    def _thins_out(self, rule: OnMessages) -> bool:
        if isinstance(rule, Drop):
            return rule.probability >= NOTICEABLE_LOSS
        return isinstance(rule, Throttle) and rule.interval_ns > self.heartbeat_ns

    def delayed_host(self, process: SimulatedProcess, length_ns: int) -> None:
        self._note(self.hosts[process.id], length_ns)

    def _note(self, recent: _RecentDelay, length_ns: int) -> None:
        if DELAYS_PER_ROUND_TRIP * length_ns > self.noticeable_ns:
            recent.note(length_ns, self.loop.now_ns)

    def sync_ended(self, process: SimulatedProcess) -> None:
        self.sync_ns[process.id] = process.sync_latency_ns
        self._excuse(process, process.sync_latency_ns)

    def worked_slowly(self, process: SimulatedProcess) -> None:
        until_ns = self.loop.now_ns + REMEMBERED_TIMEOUTS * self.timeout_ns
        self.excused_until_ns[process.id] = max(self.excused_until_ns[process.id], until_ns)

    # -- whom it excuses

    def depends_on_impaired_link(self, process: SimulatedProcess) -> bool:
        """Whether the agent has lately heard a peer over a link that a fault thins out or delays, but does not cut."""
        if not self.impaired_ns:
            return False
        heard_since_ns = self.loop.now_ns - SPARSE_TIMEOUTS * self.timeout_ns
        impaired_since_ns = self.loop.now_ns - IMPAIRED_TIMEOUTS * self.timeout_ns
        for peer, heard_ns in process.heard_ns.items():
            links = ((process.id, peer), (peer, process.id))
            impaired_ns = max(self.impaired_ns.get(link, LONG_AGO_NS) for link in links)
            if heard_ns >= heard_since_ns and impaired_ns >= impaired_since_ns:
                return True
        return False

    def received_answer(self, process: SimulatedProcess, source: int) -> None:
        """The way there and back leads over two links, and may wait for two syncs at each end."""
        now_ns = self.loop.now_ns
        links_ns = self.links[process.id, source].at(now_ns) + self.links[source, process.id].at(now_ns)
        hosts_ns = self.hosts[process.id].at(now_ns) + self.hosts[source].at(now_ns)
        self._excuse(process, 2 * self.usual_hop_ns + links_ns + 2 * hosts_ns)

    def received_probe_reply(self, process: SimulatedProcess, sender: Sender, message: ProbeReply) -> None:
        source, _ = sender
        self.received_answer(process, source)
        self._excuse(process, self.sync_ns.get(source, 0))

    def received_relayed(self, process: SimulatedProcess, relay: int, source: int) -> None:
        """A detour is as slow as its parts."""
        now_ns = self.loop.now_ns
        links_ns = self.links[source, relay].at(now_ns) + self.links[relay, process.id].at(now_ns)
        self.delayed_message(source, process.id, self.usual_hop_ns + links_ns + self.hosts[relay].at(now_ns))

    def _excuse(self, process: SimulatedProcess, length_ns: int) -> None:
        if length_ns > self.noticeable_ns:
            until_ns = self.loop.now_ns + EXCUSED_LENGTHS * length_ns
            self.excused_until_ns[process.id] = max(self.excused_until_ns[process.id], until_ns)

    # -- messages that restart or end a wait

    def received_prepare(self, process: SimulatedProcess, sender: Sender, message: Prepare) -> None:
        if message.ballot > self.candidates.get(process.sender, NO_BALLOT):
            self.candidates[process.sender] = message.ballot
            self.gave_way_ns[process.id] = self.loop.now_ns

    def received_resignation(self, process: SimulatedProcess, sender: Sender, message: Resign) -> None:
        self.resigned.add((process.id, message.ballot))
        led, _ = process.led_by
        if led <= message.ballot:
            process.led_by = (NO_BALLOT, LONG_AGO_NS)

    def is_sign_of_life(self, process: SimulatedProcess, message: Accept | Heartbeat) -> bool:
        """Whether the message is the newest of its kind, and its sender has not resigned."""
        key = (process.id, type(message))
        position = (message.ballot, message.beat if isinstance(message, Heartbeat) else message.slot)
        if position <= self.latest.get(key, (NO_BALLOT, 0)):
            return False
        self.latest[key] = position
        return (process.id, message.ballot) not in self.resigned
