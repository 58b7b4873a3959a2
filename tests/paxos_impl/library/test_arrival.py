"""An argument arrives as it was sent, or the call is refused, through every client."""

import enum
from dataclasses import dataclass, make_dataclass
from datetime import UTC, date, datetime, time
from decimal import Decimal
from typing import Any, NamedTuple
from uuid import UUID
from zoneinfo import ZoneInfo

import pytest

from paxos_impl import NotExecuted
from paxos_impl.library.arguments import pack_arguments, pack_described, split_description
from paxos_impl.library.calls import CALL, encode
from paxos_impl.library.clients.session import CallSession
from paxos_impl.messages import MALFORMED, Command, Reply
from paxos_impl.runtime.config import ClientConfig
from tests.paxos_impl.library.one_store import OneStore
from tests.paxos_impl.library.safety.nodes import CLIENT, Nodes, Till, edited
from tests.paxos_impl.library.test_typed_machines import Colour, Point, Seat, holder_of

SYDNEY = ZoneInfo("Australia/Sydney")
MORNING = datetime(2026, 1, 1, 9, 30, tzinfo=SYDNEY)


@dataclass
class Item:
    cents: int


class Refund(Item): ...


class Corner(Point): ...


@dataclass(unsafe_hash=True)
class Lenient:
    cents: int

    def __eq__(self, other):
        return self.cents == other.cents


class Event(NamedTuple):
    price: Decimal
    details: Any


def every_way(hint, value):
    """What arrives through each client, by position and by name."""
    for knows_class in (True, False):
        holder = OneStore(holder_of(hint), knows_class)
        for args, kwargs in (((value,), {}), ((), {"value": value})):
            try:
                holder.call("put", *args, **kwargs)
                yield repr(holder.store.machine.held.pop())
            except NotExecuted:
                yield "refused"


@pytest.mark.parametrize(
    ("hint", "value"),
    [
        (datetime, MORNING),
        (Any, {"when": [MORNING, MORNING.astimezone(UTC)]}),
        (list[int], [2**70]),
        (dict[Seat, Colour], {Seat(1, frozenset("a")): Colour.RED}),
        (dict[tuple[tuple[int], int], set[int]], {((1,), 2): {3}}),
        (Refund, Refund(30)),
        (Event, Event(Decimal(1), {"a": [1]})),
    ],
)
def test_value_arrives(hint, value):
    assert set(every_way(hint, value)) == {repr(value)}


@pytest.mark.parametrize(
    ("hint", "value"),
    [
        (Item, Refund(30)),
        (dict[str, list[Item | None]], {"a": [Item(1), Refund(30)]}),
        (Point, Corner(1, date.min)),
        (Lenient, type("Special", (Lenient,), {})(1)),
        (tuple[Item, Lenient], (Item(1), Item(1))),
        (Any, Item(1)),
        (Event, Event(Decimal(1), Decimal(2))),
        (str, UUID(int=1)),
        (str, Colour.RED),
        (time, time(9, tzinfo=SYDNEY)),
    ],
)
def test_value_that_would_change_is_refused(hint, value):
    assert set(every_way(hint, value)) == {"refused"}


@pytest.mark.parametrize(
    ("hint", "value", "arrived"),
    [
        (Item, {"cents": 1}, Item(1)),
        (Decimal, "1.50", Decimal("1.50")),
        (int, enum.IntEnum("Size", "ONE").ONE, 1),
        (tuple[int, date], Point(1, date.min), (1, date.min)),
    ],
)
def test_built_in_value_is_read_by_its_annotation(hint, value, arrived):
    assert set(every_way(hint, value)) == {repr(arrived)}


def test_only_a_client_without_the_class_may_know_a_record_by_another_name():
    former = make_dataclass("Article", [("cents", int)])
    assert list(every_way(Item, former(1))) == ["refused", "refused", "Item(cents=1)", "Item(cents=1)"]


@pytest.mark.parametrize("knows_class", [True, False])
def test_hand_written_apply_gets_plain_values_or_nothing(knows_class):
    echo = OneStore(edited(Till, apply=lambda self, operation, value: repr(value)), knows_class)
    assert echo.call("echo", {Colour.RED: (Decimal(1),)}) == "{'red': ['1']}"
    for value in (MORNING, [2**70]):
        with pytest.raises(NotExecuted):
            echo.call("echo", value)


def test_description_does_not_reach_the_log():
    assert split_description(pack_described([1], {"a": MORNING}))[0] == pack_arguments([1], {"a": MORNING})
    nodes = Nodes(holder_of(Item))
    assert isinstance(nodes.call_as(None, "put", Refund(1)), NotExecuted)
    nodes.call_as(None, "put", Item(1))
    learner = nodes.learner(nodes.leader())
    (command,) = learner.chosen.decided[learner.applied_slot()]
    assert command.value == pack_arguments([Item(1)], {})
    for invalid in (b"\x83", encode({"args": [{"cents": 1}], "kwargs": {}, "classes": {5: []}})):
        assert (
            nodes.execute(nodes.leader(), Command(CLIENT, 9, nodes.session, CALL, "put", invalid)).status == MALFORMED
        )


@pytest.mark.parametrize(("is_repeated", "outcome"), [(False, "fail"), (True, "info")])
def test_refusal_is_definite_only_if_no_other_leader_can_have_taken_the_call(is_repeated, outcome):
    session = CallSession(CLIENT, ClientConfig((0, 1), retry_ns=10, timeout_ns=1000, pause_ns=1), draw=lambda: 0.0)
    session.session = 1
    session.invoke(0, CALL, "put", pack_described([Refund(1)], {}))
    if is_repeated:
        session.retry_at(1, 10)
    assert session.on_unsuccessful_reply(11, 1, Reply(CLIENT, session.seq, MALFORMED, "why", 1)).type == outcome
