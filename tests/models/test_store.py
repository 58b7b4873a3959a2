"""The store, and the snapshots and checksums that read it in pieces while it goes on changing."""

from copy import deepcopy
from types import SimpleNamespace

import pytest
from hypothesis import given

from paxos_impl.extensions.members import Members
from paxos_impl.learning.scans import Scans
from paxos_impl.messages import Command
from paxos_impl.state.kv import KeyValueStore
from paxos_impl.state.sessions import StateMachine
from paxos_impl.state.state_sum import StateSum
from tests.models.plain_machine import PlainMachine
from tests.models.scripts import examples, play, scripts, step
from tests.paxos_impl.agreement.one_node import OneNode

KEYS = ("x", "y", "z")
VALUES = ("a", "", None)
EXPECTED = (None, "a", "", ["a"], {"tombstone": None})
TESTS = (("is", "x", None), ("is", "x", "a"), ("not", "y", None), ("at-least", "x", 0), ("at-least", "x", 1))
OPERATIONS = (("read", "x", None), ("add", "x", 1), ("add", "y", -1), ("append", "x", "a"), ("delete", "y", "a"))
MAX_LIST = 2


@pytest.fixture(autouse=True, scope="module")
def _tiny_limits():
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("paxos_impl.state.kv.MAX_LIST", MAX_LIST)
        patch.setattr("paxos_impl.state.image.PIECE_BYTES", 1)
        patch.setattr("paxos_impl.state.state_sum.PIECE_BYTES", 1)
        yield


def whole_checksum(machine):
    summing = StateSum(machine, 0, 0)
    while not summing.step():
        pass
    return summing.total


def restored(snapshot):
    machine = StateMachine(KeyValueStore(), 10)
    machine.restore(snapshot)
    return machine


def rest_of_state(machine):
    """All that a snapshot holds besides the store."""
    return deepcopy((list(machine.sessions.items()), machine.members.terms))


class Store:
    def __init__(self, context):
        self.real = StateMachine(KeyValueStore(), 10)
        self.real.members = Members(founders=(0, 1), window=2)
        self.plain = PlainMachine().store
        self.plain.max_list = MAX_LIST
        self.applier = SimpleNamespace(machine=self.real, applied=0, outcomes=0)
        self.scans = Scans(context, self.applier)
        self.results = []
        self.when_image_began = None
        self.when_sum_began = None

    def execute(self, f, key, value, expected=None):
        command = Command(1, 1, 1, f, key, value, expected)
        self.results.append((self.real.store.execute(command), self.plain.execute(deepcopy(command))))
        self.applier.applied += 1

    @step(weight=5, f=("write", "read", "append", "append", "delete"), key=KEYS, value=VALUES)
    def call(self, f, key, value):
        self.execute(f, key, value)

    @step(weight=2, key=KEYS, expected=EXPECTED, value=VALUES)
    def compare_and_set(self, key, expected, value):
        self.execute("cas", key, value, expected)

    @step(weight=2, guard=((), *zip(TESTS), *zip(TESTS, TESTS[::-1], strict=True)), first=OPERATIONS, second=OPERATIONS)
    def multi(self, guard, first, second):
        self.execute("multi", "", [[first, second], [second]], guard)

    @step(weight=2, client=(1, 2, 3))
    def use_session(self, client):
        self.applier.applied += 1
        slot = self.applier.applied
        session = self.real.execute(slot, 0, Command(client, 0, 0, "open", "")).result
        self.real.execute(slot, 1, Command(client, slot, session, "read", "x"))

    @step()
    def change_members(self):
        self.applier.applied += 1
        assert self.real.members.admit(self.applier.applied, node=0, since=self.applier.applied)

    @step(weight=4)
    def continue_snapshot(self):
        if self.scans.image is None:
            self.when_image_began = (deepcopy(self.plain.data), rest_of_state(self.real))
            self.scans.begin_image(max_bytes=32)
        elif self.scans.image.step():
            machine = restored(self.scans.image.content)
            assert (machine.store.data, rest_of_state(machine)) == self.when_image_began
            self.scans.image = None
            self.scans.thaw_if_done()

    @step(weight=4)
    def continue_checksum(self):
        if self.scans.summing is None:
            self.when_sum_began = self.real.image(0, 0)
            self.scans.begin_sum()
        elif self.scans.summing.step():
            assert self.scans.summing.total == whole_checksum(restored(self.when_sum_began))
            self.scans.summing = None
            self.scans.thaw_if_done()

    def check(self):
        assert self.real.store.snapshot() == self.plain.data
        for real, plain in self.results:  # a result must not change with the store
            assert real == plain


@pytest.fixture(scope="module")
def context():
    return OneNode("learner").node.context


@examples(100)
@given(script=scripts(Store))
def test_store_and_its_scans_match_a_dictionary(context, script):
    play(Store(context), script)
