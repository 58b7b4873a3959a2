"""A ``restore`` that loses stored values, or cannot read its own snapshots, is refused before the upgrade."""

# ruff: noqa: RUF012 (each machine gets a copy of its defaults)

import copy
import functools
from dataclasses import dataclass

import pytest

from paxos_impl import StateMachine
from paxos_impl.library.safety.parts import make_parts
from paxos_impl.library.safety.replay import try_replay
from paxos_impl.library.stores import HistoryDiffers
from tests.paxos_impl.library.safety.nodes import Nodes, Till, edited, examine_in_a_millisecond


@dataclass
class Order:
    cents: int
    note: str = ""


class Shop(StateMachine):
    orders: list[Order] = []
    total: int = 0

    def add(self, cents: int) -> None:
        self.orders += [Order(cents), Order(0, "gift")]
        self.total += cents


class Renamed(StateMachine):
    former_names = ("Shop",)
    sales: list[Order] = []
    total: int = 0

    def add(self, cents: int) -> None: ...


@pytest.fixture(autouse=True)
def _examinations_take_a_millisecond(monkeypatch):
    examine_in_a_millisecond(monkeypatch)


@functools.cache
def ended(machine, end):
    nodes = Nodes(machine)
    nodes.call("add", 5)
    nodes.settle()
    end(nodes, 0, 1, 2)
    return nodes


def refusal(old, new, restore, end=Nodes.stop):
    nodes = ended(old, end)
    parts = make_parts(edited(new, code_version=2, restore=restore))
    try:
        try_replay(parts, nodes.configs[0], copy.deepcopy(nodes.disks[0]))
    except HistoryDiffers as error:
        return str(error)
    return ""


def passing(convert):
    return lambda self, snapshot: StateMachine.restore(self, convert(snapshot))


def each_order(convert):
    return passing(lambda old: old | {"orders": [convert(order) for order in old["orders"]]})


def only_total(self, snapshot):
    self.total = snapshot["total"]


@pytest.mark.parametrize(
    ("new", "restore", "lost"),
    [
        (Shop, lambda self, snapshot: None, "orders, total"),
        (Shop, only_total, "orders"),
        (Renamed, only_total, "orders"),
        (Shop, passing(lambda old: {"orders": old["orders"]}), "total"),
        (Shop, each_order(lambda order: {"cents": order["cents"]}), "Order.note"),
        (Shop, each_order(lambda order: Order(order["cents"])), "Order.note"),
    ],
)
def test_lost_values_are_named(new, restore, lost):
    assert f"values of {lost}. " in refusal(Shop, new, restore)


def assigning(self, snapshot):
    self.sales = [Order(**order) for order in snapshot.get("orders") or snapshot["sales"]]
    self.total = snapshot["total"]


def scaling_once(self, snapshot):
    if self.cluster_version < 2:
        snapshot["total"] *= 100
    StateMachine.restore(self, snapshot)


@pytest.mark.parametrize(
    ("new", "restore"),
    [
        (Renamed, assigning),
        (Shop, scaling_once),
        (Shop, passing(lambda old: old | {"total": 0})),
        (Shop, passing(lambda old: old | {"orders": [Order(**one) for one in old["orders"] if one["cents"]]})),
        (Shop, each_order(lambda order: order | {"note": ""})),
    ],
)
def test_deliberate_conversion_is_accepted(new, restore):
    assert refusal(Shop, new, restore) == ""


@pytest.mark.parametrize("end", [Nodes.stop, Nodes.kill])
def test_restore_that_converts_twice_is_refused(end):
    scaling = passing(lambda old: old | {"total": 100 * old["total"]})
    assert "its own snapshot: Shop.total" in refusal(Shop, Shop, scaling, end)


def test_restore_that_reads_only_old_records_is_refused():
    tuples = edited(
        Shop,
        snapshot=lambda self: {"orders": [(one.cents, one.note) for one in self.orders], "total": self.total},
        restore=each_order(lambda pair: Order(pair[0], pair[1])),
    )
    assert "its own snapshot: Shop.restore raised KeyError" in refusal(tuples, Shop, tuples.restore)


def test_hand_written_restore_is_refused_only_if_the_old_one_worked():
    forgetful = edited(Till, restore=lambda self, snapshot: None)
    assert "values of total" in refusal(Till, Till, forgetful.restore)
    assert refusal(forgetful, Till, forgetful.restore) == ""
