"""One node of the built-in Paxos. The test plays all of its peers."""

from harness.paxos.backends.simulated.disk import SimulatedDisk
from paxos_impl.messages import (
    FIRST_CLIENT_ADDRESS,
    Accept,
    Command,
    Learn,
    Nack,
    PastVote,
    Promise,
    Request,
    SnapshotPage,
)
from paxos_impl.node import Node
from paxos_impl.runtime.config import Config

CLIENT = FIRST_CLIENT_ADDRESS << 32
OLD = (1, 0)
"""The ballot of an earlier leader."""


def value(number, size=1):
    """Each call returns a new object, as decoding a message does."""
    return (Command(CLIENT + number, 1, 1, "write", "key", str(number) * size),)


def config_of(role, voters=3, **settings):
    """Nodes 0 and 1 can propose in both deployments. The node under test is the last one that has the role."""
    if role == "replica":
        nodes = tuple(range(voters))
        return Config(nodes[-1], role, tuple(map(str, nodes)), nodes, nodes, nodes, collapsed=True, **settings)
    nodes = tuple(range(3 + voters + 3))
    roles = {"proposer": nodes[:3], "acceptor": nodes[3:-3], "learner": nodes[-3:]}
    return Config(roles[role][-1], role, tuple(map(str, nodes)), *roles.values(), collapsed=False, **settings)


def of_type(kind, sent, to=None):
    return [message for target, message in sent if type(message) is kind and to in (None, target)]


def old_votes(*slots, size=1):
    return tuple(PastVote(slot, OLD, value(slot, size), chosen=False) for slot in slots)


def proposed_slots(sent):
    return sorted({accept.slot for accept in of_type(Accept, sent)})


def end_of_prefix(slots):
    return min(set(range(1, len(slots) + 2)) - set(slots)) - 1


class OneNode:
    def __init__(self, role, voters=3, **settings):
        self.config = config_of(role, voters, **settings)
        self.disk = SimulatedDisk()
        if self.config.founded:
            self.disk.initialise()
        self.incarnation = 0
        self.now_ns = 0
        self.start()

    def start(self):
        self.incarnation += 1
        self.traced = {"chosen": {}, "applied": {}}
        """What this incarnation has learned and applied, by slot."""
        self.traced_kinds = []
        self.node = Node(self.config, self.incarnation, self.disk, lambda: 0.5, self._trace)
        self.agent = self.node.agent
        self.acceptor = getattr(self.agent, "acceptor", self.agent)
        self.proposer = getattr(self.agent, "proposer", self.agent)
        self.learner = getattr(self.agent, "learner", self.agent)
        self.node.start(self.now_ns)
        self.sync()

    def cut_power_and_restart(self):
        self.disk.process_died()
        self.disk.power_cut("lost", lambda: 0.5)
        self.start()

    def receive(self, source, message, incarnation=1):
        """Returns (target, message) for all that the node sends before its next sync."""
        self.node.handle([((source, incarnation), message)], self.now_ns)
        return list(self.node.take_outbox())

    def sync(self):
        self.node.finish()
        for _ in range(10_000):
            if not self.node.wants_sync:
                return list(self.node.take_outbox())
            self.node.begin_sync()
            self.disk.end_sync()
            self.node.end_sync(self.now_ns)
        raise AssertionError("the node never stops syncing")

    def ask(self, source, message, incarnation=1):
        return self.receive(source, message, incarnation) + self.sync()

    def fire(self, timer):
        self.node.context.now_ns = self.now_ns
        self.node.timers.pop(timer)
        self.node.context.timer_handlers[timer]()
        return self.sync()

    @property
    def ballot(self):
        return self.proposer.leadership.ballot

    @property
    def state(self):
        return self.proposer.leadership.state

    def campaign(self):
        """Begin phase 1 at a round above 5, which leaves room for earlier leaders."""
        self.ask(0, Nack((0, 0), (5, 0)))
        self.proposer.begin_phase_1()
        return self.sync()

    def lead(self, votes=(), floor=0, electors=None):
        """Win an election in which each peer that is needed reports these votes."""
        self.campaign()
        for source in electors or self.config.acceptors:
            sent = self.ask(source, Promise(self.ballot, 1, last=True, floor=floor, votes=tuple(votes)))
            if self.state == "leading":
                return sent
        raise AssertionError("the node does not lead")

    def request(self, commands):
        (command,) = commands
        return self.ask(FIRST_CLIENT_ADDRESS, Request(command))

    def _trace(self, kind, ballot=None, slot=0, value=None, extra=None):
        self.traced_kinds.append(kind)
        if kind in self.traced:
            self.traced[kind][slot] = value


def chosen_values(first_slot, last_slot):
    """Unless a test says otherwise, ``value(slot)`` is chosen in each slot."""
    return Learn(first_slot, tuple(map(value, range(first_slot, last_slot + 1))), commit=last_slot)


def snapshot_after(slot):
    peer = OneNode("learner", snapshot_every=0)
    peer.ask(0, chosen_values(1, slot))
    return SnapshotPage(slot, 0, 1, peer.learner.applier.snapshot_content())
