"""Running replicas compare their states."""

import dataclasses
import re
import uuid
from typing import NamedTuple

import pytest

from paxos_impl import StateMachine
from paxos_impl.library.comparing import ResultsDiffer
from paxos_impl.library.safety.peer_states import PeerStates
from tests.paxos_impl.library.safety.nodes import SECOND_NS, Nodes, Till, edited, examine_in_a_millisecond

ALL = (0, 1, 2)


class Purse(StateMachine):
    total: int = 0

    def __init__(self):
        self._instance = uuid.uuid4()

    def _worth(self, amount):
        return amount

    def tip(self, amount: int) -> None:
        self.total += self._worth(amount)

    def add(self) -> int:
        return self.total


Erratic = edited(Purse, _worth=lambda self, amount: id(self) if amount == 13 else amount)


def doubling(machine, **members):
    def double(self, amount):
        return 2 * amount

    return edited(machine, EDITION=2, **{"worth" if machine is Till else "_worth": double}, **members)


@pytest.fixture(autouse=True)
def _examinations_take_a_millisecond(monkeypatch):
    examine_in_a_millisecond(monkeypatch)


def reasons_for_stopping(nodes):
    reasons = {}
    while True:
        try:
            nodes.pass_time(2 * SECOND_NS)
        except ResultsDiffer as error:
            node = int(re.match(r"r(\d)", str(error))[1])
            reasons[node] = str(error)
            nodes.kill(node)
        else:
            return reasons


def test_random_state_stops_the_replicas_until_the_command_is_repaired():
    nodes = Nodes(Erratic)
    nodes.call("tip", 13)
    reasons = reasons_for_stopping(nodes)
    assert len(reasons) == 3
    assert re.search(r"Purse\.total .* 'tip'", reasons[0])
    nodes.start(*ALL)
    assert len(reasons_for_stopping(nodes)) == 3
    nodes.run_accepted(Purse, *ALL)
    assert nodes.call("add") == 13


def test_states_are_compared_under_steady_load_within_the_budget():
    def load():
        for _ in range(150):
            nodes.call("tip", 1)
            nodes.pass_time(SECOND_NS // 50)

    nodes = Nodes(Erratic)
    load()
    assert len(nodes.learner(0).history.states) < 40
    for node in ALL:
        nodes.learner(node).snapshots.rested_ns += node * SECOND_NS // 11
    nodes.call("tip", 13)
    with pytest.raises(ResultsDiffer):
        load()


def test_own_apply_without_a_majority_stops_too():
    nodes = Nodes(edited(Till, worth=lambda self, amount: id(self)))
    nodes.call("tip", 1)
    assert "Till.total" in reasons_for_stopping(nodes)[0]


@pytest.mark.parametrize("machine", [Purse, Till])
def test_upgrade_without_its_condition_stops_the_upgraded_node_which_can_go_back(machine):
    nodes = Nodes(machine)
    nodes.stop(2)
    nodes.run(doubling(machine, code_version=2), 2)
    nodes.call("tip", 5)
    assert list(reasons_for_stopping(nodes)) == [2]
    nodes.run(machine, 2)
    assert not any(nodes.learner(node).problems() for node in ALL)


@pytest.mark.parametrize("machine", [Purse, Till])
def test_changed_code_never_votes_after_rejoining(machine):
    nodes = Nodes(machine)
    nodes.call("tip", 5)
    nodes.lose_disk(2)
    with pytest.raises(ResultsDiffer, match=r"r2 .* other code"):
        nodes.run(doubling(machine), 2)
    assert not nodes.events("rejoined")
    nodes.kill(2)
    nodes.run_accepted(edited(machine, EDITION=3), 2)
    assert not reasons_for_stopping(nodes)
    assert nodes.events("rejoined")


@pytest.mark.parametrize(("code", "votes"), [(Purse, True), (doubling(Purse), False)])
def test_only_other_code_waits_for_a_slow_comparison_before_it_votes(monkeypatch, code, votes):
    monkeypatch.setattr(PeerStates, "add_own", lambda *_: None)
    nodes = Nodes(Purse)
    nodes.call("tip", 5)
    nodes.lose_disk(2)
    nodes.run(code, 2)
    assert bool(nodes.events("rejoined")) == votes


def shop(is_extended):
    extra = [("note", str, "")] if is_extended else []
    item = dataclasses.make_dataclass("Item", [("number", int), *extra], frozen=True)

    class Price(NamedTuple):
        cents: int
        if is_extended:
            currency: str = "EUR"

    class Shop(Purse):
        IS_EXTENDED = is_extended
        prices: dict[item, Price] = {}  # noqa: RUF012
        if is_extended:
            motto: str = "new"

        def offer(self, number: int) -> None:
            self.prices[item(number)] = Price(number)

    return Shop


@pytest.mark.parametrize("version", [1, 2])
def test_rolling_upgrade_may_add_attributes_and_fields(version):
    nodes = Nodes(shop(is_extended=False))
    nodes.call("offer", 9)
    for node in ALL:
        nodes.stop(node)
        nodes.run(edited(shop(is_extended=True), code_version=version), node)
        nodes.call("offer", node)
        nodes.pass_time(SECOND_NS)
        learner = nodes.learner(node)
        assert list(learner.peers.agreed_slot.values()) == [learner.applied_slot()] * 2
    assert not nodes.events("states_differ")
