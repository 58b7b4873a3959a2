"""Which changes to a class are compatible, and what a cluster does while its members differ."""

# ruff: noqa: RUF012 (each machine gets a copy of its defaults)

import enum
from collections import OrderedDict
from dataclasses import dataclass, field, make_dataclass
from decimal import Decimal
from typing import Annotated, Any, Literal, TypedDict

import msgspec
import pytest
from msgspec import Meta, defstruct

from paxos_impl import NotExecuted, StateMachine
from paxos_impl.library.calls import CALL
from paxos_impl.library.stores import HistoryDiffers, make_store
from paxos_impl.library.transition import Transition
from paxos_impl.library.values import pack
from paxos_impl.messages import Command
from tests.paxos_impl.library.one_store import OneStore
from tests.paxos_impl.library.safety.nodes import SECOND_NS, Nodes, Till, edited, examine_in_a_millisecond
from tests.paxos_impl.library.test_typed_machines import holder_of

ALL = (0, 1, 2)
Credit, Debit = (defstruct(name, [("cents", int)], tag=True, frozen=True) for name in ("Credit", "Debit"))


def holder(hint, **members):
    class Holder(StateMachine):
        held: list[hint] = []

        def put(self, value: hint) -> None:
            self.held.append(value)

    return edited(Holder, EDITION=repr(hint), **members)


def refusal(old, new):
    return Transition(make_store(old).own_schema, new).refusal


def omitting(**default):
    return defstruct("Row", [("a", list[int] | None, msgspec.field(**default))], omit_defaults=True)


def converting(hint):
    return holder(hint, code_version=2, restore=lambda self, snapshot: StateMachine.restore(self, snapshot))


@pytest.mark.parametrize(
    ("old", "new", "old_value", "new_value"),
    [
        (int, int | None, 1, None),
        (defstruct("Job", [("a", int, 0)]), defstruct("Job", [("a", int | None, 0)]), {}, {"a": None}),
        (Literal["a"], Literal["b", "a"], "a", "b"),
        (Literal["a"], str, "a", "b"),
        (Literal["a", 1], int | Annotated[str, Meta(max_length=1)] | None, 1, 2),
        (Annotated[int, Meta(le=5)], Annotated[int, Meta(le=9)], 5, 6),
        (Annotated[list[int], Meta(max_length=1)], list[int], [1], [1, 2]),
        (enum.Enum("Old", "A"), enum.Enum("New", "A B"), 1, 2),
        (enum.Flag("Old", "A B"), enum.Flag("New", "A B C"), 3, 5),
        (Debit, Credit | Debit, Debit(1), Credit(1)),
        (dict[str, tuple[Decimal, int]], dict[str, tuple[Decimal | None, int]], {"a": ("1", 1)}, {"a": (None, 1)}),
        (TypedDict("Row", {"a": int}), TypedDict("Row", {"a": int, "b": int}, total=False), {"a": 1}, {"b": 1}),
        (
            make_dataclass("Job", [("a", int)]),
            defstruct("Job", [("a", int), ("b", int, 0)]),
            {"a": 1},
            {"a": 1, "b": 0},
        ),
    ],
)
def test_type_may_widen_but_new_values_wait_for_the_cluster(old, new, old_value, new_value):
    assert refusal(holder(new), holder(old))
    upgraded = OneStore(holder(new))
    upgraded.store.use_schema(make_store(holder(old)).own_schema)
    upgraded.call("put", old_value)
    with pytest.raises(NotExecuted, match="every member"):
        upgraded.call("put", new_value)
    assert len(upgraded.restarted_as(holder(old)).store.machine.held) == 1


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (Literal["1"], Decimal),
        (Literal[1], float),
        (Literal["a"], enum.StrEnum("E", "a")),
        (str, Decimal),
        (int, float),
        (list[int], set[int]),
        (Decimal, Any),
        (enum.Enum("E", "A"), enum.Enum("E", "B")),
    ],
)
def test_other_type_needs_a_version_and_a_conversion(old, new):
    assert "restore" in refusal(holder(old), holder(new, code_version=2))
    assert "code_version = 2" in refusal(holder(old), edited(converting(new), code_version=1))
    assert not refusal(holder(old), converting(new))


@pytest.mark.parametrize(
    "versions",
    [
        [enum.Enum("Status", names) for names in ("A B", "A C B")],
        [enum.Enum(name, names) for name, names in (("Old", "A B"), ("New", "B A"))],
        [defstruct("Row", [(name, int) for name in names], array_like=True) for names in ("ab", "ba")],
        [defstruct("Row", [("a", int, default)], omit_defaults=True) for default in (0, 1)],
        [omitting(default_factory=list), omitting(default_factory=lambda: [1])],
        [omitting(default=None), omitting(default_factory=lambda: [1])],
        [omitting(default=None), defstruct("Row", [("a", list[int] | None, [])])],
        [defstruct("Row", [], tag=tag) for tag in (1, 2)],
    ],
)
def test_name_keeps_its_value_in_every_version(versions):
    old, new = versions
    assert "has changed from" in refusal(holder(old), converting(new))


def test_omitted_default_may_be_spelled_differently():
    assert not refusal(holder(omitting(default_factory=list)), holder(omitting(default_factory=[].copy)))


@pytest.mark.parametrize("is_upgrading", [False, True])
def test_unset_field_is_sent_saved_and_returned(is_upgrading):
    note = ("note", str | msgspec.UnsetType, msgspec.UNSET)
    old, new = (make_dataclass("Patch", fields) for fields in ([note], [note, ("size", int, 0)]))
    first = OneStore(holder_of(new), knows_class=False)
    first.call("put", new())
    first.call("put", new())
    if is_upgrading:
        first.store.use_schema(make_store(holder_of(old)).own_schema)
    compared, *_ = first.store.execute(Command(0, 1, 0, CALL, "take", pack([])))
    assert compared is None  # as in the histories of earlier releases
    assert first.restarted_as(holder_of(new)).call("take") == new()


def test_enums_of_one_name_are_not_confused():
    one, other = (enum.Enum("Status", names) for names in ("A B", "B A"))
    old = make_dataclass("Order", [("order", one)])
    new = make_dataclass("Order", [("payment", other, other.A), ("order", one)], kw_only=True)
    assert not refusal(holder(old), holder(new))


def test_stored_form_of_a_schema_does_not_change():
    kind = '{"kind":"union","parts":[{"kind":"none"},{"kind":"record","name":"Debit"}]}'
    assert make_store(holder(Debit | None)).own_schema == (
        '{"version":1,"state":{"fields":{"held":{"type":{"kind":"list","parts":[KIND]}}}},'
        '"commands":{"put":{"fields":{"value":{"type":KIND,"is_required":true,"passing":"POSITIONAL_OR_KEYWORD"}},'
        '"codes":{"value":"position 1"},"result":{"kind":"none"}}},'
        '"definitions":{"Debit":{"fields":{"cents":{"type":{"kind":"int"},"is_required":true}},"tag":["type","Debit"]}}}'
    ).replace("KIND", kind)


def test_node_stops_rather_than_deny_a_call_that_the_others_execute():
    def other(self) -> None: ...

    store = make_store(holder(int, put=None, other=other))
    store.use_schema(make_store(holder(int)).own_schema)
    with pytest.raises(HistoryDiffers, match="cannot execute"):
        store.execute(Command(0, 1, 0, CALL, "put", pack([1])))


@dataclass
class Crate:
    size: int
    weight: float = 0
    labels: list[str] = field(default_factory=list)

    def __post_init__(self):
        self.labels.append("new")
        if not self.size:
            raise ValueError("it is empty")


@pytest.mark.parametrize("knows_class", [True, False])
def test_post_init_changes_a_record_only_once(knows_class):
    first = OneStore(holder(Crate), knows_class)
    first.call("put", Crate(1))
    first.call("put", value=Crate(1))
    first.call("put", {"size": 1, "labels": []})
    crates = first.store.machine.held
    assert crates == [Crate(1)] * 3
    crates[0].size = 0
    assert repr(first.restarted_as(holder(Crate)).store.machine.held) == repr(crates)


def test_stored_value_that_does_not_fit_is_named():
    machine = holder(Crate)()
    with pytest.raises(ValueError, match=r"Crate\.size"):
        machine.restore({"held": [{"size": None}]})


def test_post_init_changes_a_struct_only_once():
    price = defstruct("Price", ["cents"], namespace={"__post_init__": lambda self: self.cents.append(0)})
    first = OneStore(holder(price))
    first.call("put", price([1]))
    assert first.restarted_as(holder(price)).store.machine.held == [price([1])]


def test_value_without_a_type_may_get_only_the_one_that_it_has():
    nodes = Nodes(holder(Any))
    nodes.call("put", "1.5")
    nodes.stop(*ALL)
    with pytest.raises(HistoryDiffers, match="another value in held"):
        nodes.run(holder(Decimal), *ALL)
    nodes.run(holder(str), *ALL)


def test_cache_in_the_class_does_not_outlive_a_restore():
    store = make_store(holder(int, transient_attributes=("recent",), recent=OrderedDict()))
    store.machine.recent["total"] = 5
    store.restore(store.snapshot())
    assert not store.machine.recent


@pytest.mark.parametrize("wrap", [lambda record: [record], lambda record: {record}])
def test_replay_notices_another_class_of_record(wrap):
    def booking(kind):
        def put(self) -> None:
            self.held.append(wrap(kind(1)))

        return holder(type(wrap(1))[Credit | Debit], put=put)

    nodes = Nodes(booking(Credit))
    nodes.call("put")
    nodes.stop(*ALL)
    with pytest.raises(HistoryDiffers, match="__class__"):
        nodes.run(booking(Debit), *ALL)


@pytest.mark.parametrize("keys", ["abc", (1, 2, 3)])
def test_results_may_differ_in_the_order_of_a_dictionary_only(keys):
    def returning(result):
        return edited(Till, apply=lambda self, operation: [result])

    nodes = Nodes(returning(dict.fromkeys(keys, (1, 2))))
    nodes.call("list")
    nodes.stop(2)
    with pytest.raises(HistoryDiffers, match="other results"):
        nodes.run(returning(dict.fromkeys(keys, (2, 1))), 2)
    nodes.run(returning(dict.fromkeys(keys[::-1], (1, 2))), 2)
    assert not nodes.learner(2).problems()


def test_higher_version_executes_no_command_whose_effect_is_unknown():
    nodes = Nodes(Till)
    for node in ALL:
        nodes.learner(node).snapshots.examine = lambda *_: None
    nodes.call("tip", 5)
    nodes.pass_time(SECOND_NS)
    nodes.kill(*ALL)
    with pytest.raises(HistoryDiffers, match="stop it cleanly"):
        nodes.run(edited(Till, code_version=2, worth=lambda self, amount: 0), *ALL)


def test_hand_written_snapshot_keeps_its_tuples(monkeypatch):
    examine_in_a_millisecond(monkeypatch)
    machine = edited(Till, apply=lambda self, operation: setattr(self, "total", {"pairs": [(1, [2])]}))
    nodes = Nodes(machine, snapshot_every=2)
    for _ in range(4):
        nodes.call("pair")
    nodes.settle()
    assert nodes.learner(0).snapshots.durable_slot == nodes.learner(0).applied_slot()
    nodes.kill(*ALL)
    nodes.run(machine, *ALL)
    assert nodes.learner(0).machine.store.machine.total == {"pairs": [(1, [2])]}
