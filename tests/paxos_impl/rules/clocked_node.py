"""One node whose clock the test moves. A separate proposer is node 2, with acceptors 3 to 5 and learners 6 to 8."""

from paxos_impl import defaults
from paxos_impl.extensions.members import Change
from paxos_impl.messages import NO_NODE, HeartbeatReply, Learn, ProbeReply
from tests.paxos_impl.agreement.one_node import CLIENT, OneNode

MS = 1_000_000
BEAT = defaults.HEARTBEAT_NS
TIMEOUT = defaults.ELECTION_TIMEOUT_NS
RETRANSMIT = defaults.RETRANSMIT_NS
HOUR = 3_600_000 * MS


class ClockedNode(OneNode):
    def __init__(self, role="proposer", voters=3, adaptive=True, **settings):
        super().__init__(role, voters, adaptive=adaptive, **settings)

    def start(self):
        self.now_ns += 10 * HOUR  # far from the initial values of timestamps
        super().start()
        self.context = self.node.context

    def wait(self, length_ns):
        """No timer fires."""
        self.now_ns += length_ns
        self.context.now_ns = self.now_ns

    def set_clock_back(self):
        self.now_ns -= HOUR
        self.node.handle([], self.now_ns)

    def left_ns(self, timer):
        return self.node.timers[timer] - self.now_ns if timer in self.node.timers else None

    def expire(self, timer):
        self.wait(max(0, self.left_ns(timer)))
        return self.fire(timer)

    def note_syncs(self, length_ns):
        """Two syncs of that length have just ended."""
        for _ in range(2):
            self.context.timing.on_sync_begin(self.now_ns - length_ns)
            self.context.timing.on_sync_end(self.now_ns)

    def measure(self, round_trip_ns, sync_ns=0):
        """A quorum answers a round of probes after that time. Fixed timing sends none."""
        if not self.config.adaptive:
            self.wait(round_trip_ns)
            return
        self.proposer.timing.round_trips.probe()
        self.sync()
        self.wait(round_trip_ns)
        for source in self.config.acceptors[:2]:
            self.ask(source, ProbeReply(self.proposer.timing.round_trips.probes, sync_ns))

    def answer_heartbeat(self, *sources, applied=0, durable=0):
        reply = HeartbeatReply(self.ballot, self.proposer.followers.beat, applied, durable)
        return [one for source in sources for one in self.ask(source, reply)]


def leading(role="proposer", **settings):
    node = ClockedNode(role, **settings)
    node.lead()
    return node


def after_change(*later_values, add=NO_NODE, remove=NO_NODE, **settings):
    """A replica that has learned in slot 1 who the members are from slot 3 on."""
    node = ClockedNode("replica", by_decree=True, window=2, **settings)
    values = ((Change(add, since=0, remove=remove, of=0).decree(CLIENT, 1),), *later_values)
    node.ask(1, Learn(1, values, len(values)))
    return node


def targets(kind, sent):
    return [target for target, message in sent if type(message) is kind]
