"""The library's replicas in this process, with simulated disks and time."""

import copy
import time
from contextlib import contextmanager
from types import SimpleNamespace

import msgspec

from paxos_impl import NotExecuted, Settings, StateMachine
from paxos_impl.library.call_codec import CallCodec
from paxos_impl.library.safety.code import Program
from paxos_impl.library.safety.parts import make_parts
from paxos_impl.library.safety.replay import EffectUnknown, try_replay
from paxos_impl.library.safety.snapshots import CheckedSnapshots
from paxos_impl.messages import FIRST_CLIENT_ADDRESS, OK, Command
from paxos_impl.runtime.agent import ProtocolViolation
from paxos_impl.settings import make_configs
from tests.paxos_impl.conftest import HandCluster

SECOND_NS = 10**9
CLIENT = FIRST_CLIENT_ADDRESS << 32 | 1
FAILED = "failed"


class Till(StateMachine):
    """``add`` returns the total, and ``tip`` returns nothing."""

    def __init__(self):
        self.total = 0

    def worth(self, amount):
        return amount

    def apply(self, operation, amount=0):
        self.total += self.worth(amount)
        return None if operation == "tip" else self.total

    def snapshot(self):
        return self.total

    def restore(self, snapshot):
        self.total = snapshot


def edited(machine, **members):
    """The same class after an edit."""
    return type(machine.__name__, (machine,), members)


def examine_in_a_millisecond(monkeypatch):
    """A slow moment of the test would otherwise move examinations to another process, and postpone them."""
    monkeypatch.setattr(CheckedSnapshots, "_timed_examination", lambda self: (self.examiner.examine(), 10**6))


class Nodes(HandCluster):
    def __init__(self, machine, snapshot_every=5000, started=(0, 1, 2)):
        super().__init__(founded=True)
        self.configs = make_configs(3, False, Settings(snapshot_every=snapshot_every))
        self.disks = self.disks[:3]
        self.nodes = self.nodes[:3]
        self.oracles = SimpleNamespace(observe=lambda *_: None)
        self.seq = 0
        self.last_parts = {}
        self.run(machine, *started)
        self.session = self.open(self.leader(), CLIENT)

    def run(self, machine, *nodes, accept_replay=""):
        """Start these nodes as a server does, and give them time for an election.

        If one node is refused while the others serve, do as it says: start its earlier code, and stop it cleanly.
        """
        parts = make_parts(machine, Settings(accept_replay=accept_replay))
        digests = [self.learner(node.id).code.digest for node in self.nodes if node]
        for node in nodes:
            try:
                try_replay(parts, self.configs[node], copy.deepcopy(self.disks[node]))
            except EffectUnknown:
                if len(digests) < 2:
                    raise
                if digests.count(parts.store.code.digest) < 2:
                    self._start_with(self.last_parts[node], node)
                    self.stop(node)
                    try_replay(parts, self.configs[node], copy.deepcopy(self.disks[node]))
        self._start_with(parts, *nodes)

    def _start_with(self, parts, *nodes):
        self.parts = parts
        self.last_parts |= dict.fromkeys(nodes, parts)
        self.start(*nodes)
        self.pass_time(SECOND_NS)

    def run_accepted(self, machine, *nodes):
        """Start these nodes as an operator does who overrules a refusal."""
        self.run(machine, *nodes, accept_replay=Program(machine).code.digest)

    def stop(self, *nodes):
        for node in nodes:
            self.learner(node).on_exit(is_clean=True)
        self.kill(*nodes)

    def learner(self, node):
        return self.agent(node).learner

    def leader(self):
        running = [node for node in self.nodes if node]
        return next((node.id for node in running if node.agent.answers_clients()), None)

    def open(self, agent, client):
        return self.execute(agent, Command(client, 0, 0, "open", "")).result

    def execute(self, agent, command):
        self.now_ns += 1
        self.replies.clear()
        self.request(agent, command)
        self.quiet()
        self.pass_time(0)  # on a busy machine, a node may have paused before the command
        (reply,) = self.replies
        return reply

    def call(self, operation, *args):
        self.seq += 1
        command = Command(CLIENT, self.seq, self.session, "call", operation, msgspec.msgpack.encode(args))
        reply = self.execute(self.leader(), command)
        assert reply.status == OK
        encoded, *_ = reply.result
        return FAILED if encoded is None else msgspec.msgpack.decode(encoded)

    def call_as(self, machine, operation, *args):
        """The result or the error that a client with this class gets."""
        codec = CallCodec(machine)
        self.seq += 1
        command = Command(CLIENT, self.seq, self.session, "call", *codec.encode(operation, args))
        reply = self.execute(self.leader(), command)
        return codec.decode(operation, reply.result) if reply.status == OK else NotExecuted(reply.result)

    def settle(self):
        """Let the followers learn the last command, and wait for forked examinations."""
        self.pass_time(SECOND_NS // 5)
        while any(node and node.agent.learner.snapshots.is_encoding() for node in self.nodes):
            time.sleep(0.01)
            self.pass_time(SECOND_NS // 20)

    def kill(self, *nodes):
        for node in nodes:
            if self.nodes[node]:
                self.learner(node).on_exit(is_clean=False)  # ends its forked examination
        super().kill(*nodes)

    def events(self, wanted):
        return [extra for _, kind, _, _, _, extra in self.trace if kind == wanted]


class MortalNodes(Nodes):
    """A node that must stop does so, and the others go on."""

    def __init__(self, machine, snapshot_every=5000):
        self.last_words = {}
        super().__init__(machine, snapshot_every)

    @contextmanager
    def _stopping(self, node):
        try:
            yield
        except ProtocolViolation as error:
            self.last_words[node] = str(error)
            self.kill(node)

    def inject(self, packet, *, sync=True):
        with self._stopping(packet.target):
            super().inject(packet, sync=sync)

    def wake(self, agent):
        with self._stopping(agent):
            super().wake(agent)

    def take_snapshots(self):
        self.settle()
        for node in filter(None, self.nodes):
            node.agent.learner.snapshots.take_snapshot()
        self.settle()

    def examine_rarely(self, node):
        """As with a large state."""
        self.learner(node).examine = lambda: None
