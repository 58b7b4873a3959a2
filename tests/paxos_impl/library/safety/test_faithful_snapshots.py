"""A snapshot replaces the log only if it restores the same state."""

import dataclasses
import functools
import logging
import random
import sqlite3
import threading
import time
import uuid
from collections import defaultdict
from datetime import datetime
from decimal import Decimal

import pytest

from paxos_impl import StateMachine
from paxos_impl.library.safety import snapshots
from paxos_impl.library.safety.code import Program
from paxos_impl.library.safety.faithful import Examiner
from tests.paxos_impl.library.safety.nodes import SECOND_NS, Nodes, Till, edited, examine_in_a_millisecond


@dataclasses.dataclass(frozen=True)
class Point:
    x: int


class Box(StateMachine):
    def __init__(self):
        self.content = None
        self.lock = threading.Lock()
        self.log = logging.getLogger("box")
        self.instance = uuid.uuid4()
        self.price_cache = {}
        self.dice = random.Random(1)

    @functools.cached_property
    def size(self):
        return len(self.content)

    def apply(self, operation):
        pass

    def snapshot(self):
        return self.content

    def restore(self, snapshot):
        self.content = snapshot


def examine(machine=Box, **attributes):
    program = Program(machine)
    examiner = Examiner(program(), program)
    vars(examiner.store.machine).update(attributes)
    return examiner.examine()


@pytest.mark.parametrize(
    ("attributes", "fault"),
    [
        ({"content": {"a": [1, Decimal("2.5")]}}, "Box.content['a'][1] is Decimal('2.5')"),
        ({"content": [{1, 2}]}, "Box.content[0] is {1, 2} (set)"),
        ({"content": {Decimal(1): 2}}, "Box.content has a key that is Decimal"),
        ({"content": {"seats": {Point(1): 2}}}, "Box.content['seats'], which is {Point(x=1): 2}"),
        ({"content": {"a": 1, "b": 2**70}}, "Box.content['b']"),
        ({"content": defaultdict(int)}, "(defaultdict)"),
        ({"content": [[]] * 2}, "Box.content[1] is the same object as Box.content[0]"),
        ({"_next_id": 5}, "Box._next_id is 5 (int), but is not restored"),
        ({"price_cache": {1: 2}}, "Box.price_cache"),
        ({"dice": random.Random(2)}, "Box.dice"),
    ],
)
def test_fault_names_the_value(attributes, fault):
    assert fault in examine(**attributes).fault


def test_resources_caches_and_transient_attributes_are_not_state():
    machine = edited(Box, transient_attributes=("hits", "price_cache"))
    content = {"b": [float("nan"), None, b"x"], (1, 2): {}}
    assert examine(machine, content=content, price_cache={1: 2}, size=2, hits=3).fault == ""


def test_dictionary_must_keep_its_order():
    sorting = edited(Box, snapshot=lambda self: dict(sorted(self.content.items())))
    assert "another order" in examine(sorting, content={"b": 1, "a": 2}).fault
    assert examine(sorting, content={"a": 2, "b": 1}).fault == ""


def test_attribute_of_a_container_is_compared():
    class Labelled(dict):
        label = ""

    machine = edited(Box, restore=lambda self, snapshot: setattr(self, "content", Labelled(snapshot)))
    content = Labelled(a=1)
    assert examine(machine, content=content).fault == ""
    content.label = "new"
    assert "Box.content.label" in examine(machine, content=content).fault


def test_index_may_be_rebuilt_in_another_order():
    def restore(self, snapshot):
        self.content = snapshot
        self.index = {name: place for place, name in enumerate(snapshot)}

    indexed = edited(Box, restore=restore)
    assert examine(indexed, content=["a", "b"], index={"b": 1, "a": 0}).fault == ""
    assert "Box.index['b']" in examine(indexed, content=["a", "b"], index={"b": 2, "a": 0}).fault


def test_order_counts_for_what_a_snapshot_holds_whatever_its_code_names():
    def restore(self, snapshot):
        self.content, self.price_cache = snapshot
        self.copy = dict(sorted(self.content.items()))

    def prices(self):
        return dict(sorted(self.price_cache.items()))

    machine = edited(Box, snapshot=lambda self: [self.content.copy(), prices(self)], restore=restore)
    unsorted = {"b": 1, "a": 2}
    assert "price_cache is restored in another order" in examine(machine, content={}, price_cache=unsorted).fault
    assert examine(machine, content=unsorted, copy=dict(unsorted)).fault == ""


def test_state_in_a_default_of_the_class_is_compared():
    assert "Decimal" in examine(edited(Box, __init__=lambda self: None, content=[Decimal(1)])).fault


def test_typed_state_is_faithful():
    class Typed(StateMachine):
        prices: dict[Point, Decimal] = {}  # noqa: RUF012
        seen: set[uuid.UUID] = set()  # noqa: RUF012
        times: tuple[datetime, ...] = ()
        ratio: float = 0

        def clear(self) -> None:
            self.seen.clear()

    prices = {Point(2): Decimal("1.50"), Point(1): Decimal(0)}
    times = tuple(map(datetime.fromisoformat, ["2020-01-01", "2020-01-01T00:00Z", "2020-01-01T00:00+02:00"]))
    assert examine(Typed, prices=prices, seen={uuid.UUID(int=1)}, times=times).fault == ""


def test_state_inside_an_opaque_object_is_compared_through_its_snapshot():
    def snapshot(self):
        return list(self.content.iterdump()) if self.content else []

    database = sqlite3.connect(":memory:")
    forgetful = edited(Box, snapshot=snapshot, restore=lambda self, snapshot: None)
    assert "another state after restore" in examine(forgetful, content=database).fault
    database.close()


def test_fingerprint_ignores_new_attributes_and_the_order_of_sets():
    before = examine(content=[{0, 8}, 1], instance=0).fingerprint
    assert before.changed_path(examine(content=[{8, 0}, 1], instance=0, added=1).fingerprint) is None
    assert before.changed_path(examine(content=[{0, 8}, 2], instance=0).fingerprint) == "content[]"


DecimalTill = edited(Till, worth=lambda self, amount: Decimal(amount))


def test_fault_is_reported_after_the_first_command(monkeypatch):
    examine_in_a_millisecond(monkeypatch)
    nodes = Nodes(DecimalTill)
    nodes.call("add", 1)
    assert "Till.total is Decimal('1')" in nodes.events("snapshot_unfaithful")[0]
    assert "Till.total" in nodes.learner(nodes.leader()).problems()[0]


def test_cluster_serves_restarts_and_readmits_without_snapshots():
    nodes = Nodes(DecimalTill, snapshot_every=5)
    for _ in range(20):
        nodes.call("add", 1)
    nodes.lose_disk(2)
    nodes.run(DecimalTill, 2)
    assert nodes.events("rejoined")
    nodes.power_cut(0, 1, 2)
    nodes.run(DecimalTill, 1, 2)
    assert nodes.call("add", 1) == "21"
    assert not nodes.events("snapshot")


@pytest.mark.parametrize(("machine", "is_faithful"), [(Till, True), (DecimalTill, False)])
def test_large_state_is_examined_in_another_process(monkeypatch, machine, is_faithful):
    nodes = Nodes(machine)
    nodes.call("add", 1)
    nodes.pass_time(SECOND_NS)
    monkeypatch.setattr(snapshots, "QUICK_NS", -SECOND_NS)
    checked = nodes.learner(0).snapshots
    checked.fault = ""
    checked.take_snapshot()
    assert checked.is_encoding()
    while checked.is_encoding():
        time.sleep(0.01)
        nodes.pass_time(SECOND_NS // 20)
    assert bool(checked.durable_slot) == is_faithful
    assert bool(checked.fault) != is_faithful
