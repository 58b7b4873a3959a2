"""A ``OneNode`` with the steps that tests of a learner share. A separate learner is node 8; its peers are 6 and 7."""

from collections import ChainMap

from msgspec.structs import replace

from paxos_impl.extensions.decrees import CHECKSUM, CHECKSUMS
from paxos_impl.learning.snapshots import LARGE_BYTES
from paxos_impl.messages import Command, Learn, StateChecksum
from paxos_impl.state.image import PIECE_BYTES
from tests.paxos_impl.agreement.one_node import OneNode

DECREE = (Command(CHECKSUMS, 1, 0, CHECKSUM, ""),)


class LearningNode(OneNode):
    def __init__(self, role="learner", node_id=None, **settings):
        super().__init__(role, **settings)
        if node_id is not None:
            self.config = replace(self.config, node=node_id)
            self.start()
        self.wait(10**10)  # so that a timestamp that was never set looks old

    @property
    def context(self):
        return self.node.context

    @property
    def applied(self):
        return self.learner.applier.applied

    @property
    def is_frozen(self):
        return isinstance(self.learner.machine.store.data, ChainMap)

    def wait(self, duration_ns):
        self.now_ns += duration_ns
        self.context.now_ns = self.now_ns

    def set_clock_back(self, by_ns):
        self.now_ns -= by_ns
        self.node.handle([], self.now_ns)

    def delay_ns(self, timer):
        """None if the timer is not set."""
        return self.node.timers[timer] - self.now_ns if timer in self.node.timers else None

    def learn(self, *values):
        """These values are chosen in the next slots."""
        learned = self.learner.chosen.learned
        return self.ask(0, Learn(learned + 1, values, learned + len(values)))

    def own_checksum(self, slot):
        return self.learner.checksums.reported[slot][self.config.node]

    def hear_checksum(self, slot, *peers, off_by=0):
        message = StateChecksum(slot, self.own_checksum(slot) + off_by)
        for peer in peers:
            self.ask(peer, message)

    def fill_store(self, pieces=1):
        """A checksum now takes two steps, the first of which is as large as this many pieces."""
        self.learner.machine.store.data.update(large=bytes(pieces * PIECE_BYTES), small=b"")

    def assume_large_state(self):
        self.learner.snapshots.data = bytes(LARGE_BYTES + 1)
