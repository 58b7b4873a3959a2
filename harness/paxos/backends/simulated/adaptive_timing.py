"""What the timing checks must know about adaptive elections, worked out from the messages alone.

An adaptive node waits longer after a slow round trip or sync, and ignores late messages of a leader. The checks do not
take its word for either: they time the same round trips, and excuse it for as long as those can lengthen a wait.
"""

from collections import defaultdict

from harness.paxos.backends.simulated.loop import EventLoop
from harness.paxos.backends.simulated.network import Sender
from harness.paxos.backends.simulated.process import LONG_AGO_NS, SimulatedProcess
from nemesis.plan import Plan
from paxos_impl.messages import NO_BALLOT, Accept, Ballot, Heartbeat, HeartbeatReply, Prepare, Probe, ProbeReply, Resign
from paxos_impl.slow_work import REMEMBERED_TIMEOUTS

EXCUSED_LENGTHS = 3
"""A slow sync or round trip can lengthen a wait until this many times its length after it ended."""
NOTICEABLE_SHARE = 4
"""A delay under an election timeout divided by this fits into the checks' margins."""


class AdaptiveTiming:
    def __init__(self, plan: Plan, loop: EventLoop) -> None:
        self.loop = loop
        self.timeout_ns = plan.timing.election_timeout_ns
        self.noticeable_ns = self.timeout_ns // NOTICEABLE_SHARE
        self.excused_until_ns: defaultdict[int, int] = defaultdict(lambda: LONG_AGO_NS)
        """Agent -> until when it may wait longer than its timeouts."""
        self.began_ns: dict[tuple[Sender, str, int], int] = {}
        """(incarnation, what it waits for, its number) -> when that began."""
        self.latest: dict[tuple[int, type], tuple[Ballot, int]] = {}
        """(receiver, type of message) -> the highest ballot and heartbeat number or slot that it has received."""
        self.candidates: dict[Sender, Ballot] = {}
        """Incarnation -> the highest ballot that it has been asked to promise."""
        self.gave_way_ns: defaultdict[int, int] = defaultdict(lambda: LONG_AGO_NS)
        """Agent -> when it last heard of a new candidate, which gets a whole wait to become leader."""
        self.resigned: set[tuple[int, Ballot]] = set()
        """(receiver, ballot)"""
        self.set_back_ns: defaultdict[int, int] = defaultdict(int)
        """Agent -> the sum of its clock's jumps back."""

    def sent_heartbeat(self, process: SimulatedProcess, message: Heartbeat) -> None:
        self._begin(process, "heartbeat", message.beat)

    def received_heartbeat_reply(self, process: SimulatedProcess, message: HeartbeatReply) -> None:
        self._end(process, "heartbeat", message.beat)

    def sent_probe(self, process: SimulatedProcess, target: int, message: Probe) -> None:
        self._begin(process, "probe", message.number)

    def received_probe_reply(self, process: SimulatedProcess, sender: Sender, message: ProbeReply) -> None:
        self._end(process, "probe", message.number)
        self._excuse(process, message.sync_ns)

    def sync_begun(self, process: SimulatedProcess) -> None:
        self.began_ns.setdefault((process.sender, "sync", 0), self._clock_ns(process))

    def sync_ended(self, process: SimulatedProcess) -> None:
        self._end(process, "sync", 0)
        self.began_ns.pop((process.sender, "sync", 0), None)

    def worked_slowly(self, process: SimulatedProcess) -> None:
        until_ns = self.loop.now_ns + REMEMBERED_TIMEOUTS * self.timeout_ns
        self.excused_until_ns[process.id] = max(self.excused_until_ns[process.id], until_ns)

    def _begin(self, process: SimulatedProcess, what: str, number: int) -> None:
        self.began_ns[process.sender, what, number] = self._clock_ns(process)

    def _end(self, process: SimulatedProcess, what: str, number: int) -> None:
        clock_ns = self._clock_ns(process)
        length_ns = clock_ns - self.began_ns.get((process.sender, what, number), clock_ns)
        self._excuse(process, length_ns)

    def _excuse(self, process: SimulatedProcess, length_ns: int) -> None:
        if length_ns > self.noticeable_ns:
            until_ns = self.loop.now_ns + EXCUSED_LENGTHS * length_ns
            self.excused_until_ns[process.id] = max(self.excused_until_ns[process.id], until_ns)

    def _clock_ns(self, process: SimulatedProcess) -> int:
        """The agent measures with its own clock, so a jump ahead counts as a delay. It notices a jump back."""
        now_ns = self.loop.now_ns
        return now_ns if process.clock_is_true else process.clock.read_ns(now_ns) + self.set_back_ns[process.id]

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
