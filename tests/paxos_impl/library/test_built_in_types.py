"""A built-in type is either restored faithfully, wherever it is in the state, or refused at the start."""

from dataclasses import make_dataclass
from decimal import Decimal
from types import MappingProxyType

import pytest

from paxos_impl import SetupError, StateMachine
from paxos_impl.library.safety.code import Program
from paxos_impl.library.safety.faithful import Examiner
from paxos_impl.library.safety.parts import make_parts
from tests.paxos_impl.library.one_store import OneStore

Point = make_dataclass("Point", [("x", int)], frozen=True)
HASHABLE = [
    (frozendict[str, int], frozendict(b=2**70, a=1)),
    (frozendict[Point, Decimal], frozendict({Point(1): Decimal("0.10")})),
    (frozendict[int, frozenset[str]], frozendict({1: frozenset("abcdef")})),
    (frozendict[str, frozendict[str, Point]], frozendict(a=frozendict(b=Point(2)))),
    (frozendict, frozendict(a=1)),
    (frozenset[tuple[int, str]], frozenset({(1, "a"), (2, "b")})),
]


def placements(hint, value):
    record = make_dataclass("Holder", [("held", hint)])
    yield hint, value
    yield hint | None, value
    yield list[hint], [value, value]
    yield dict[hint, hint], {value: value}
    yield set[hint], {value}
    yield record, record(value)


def keeper_of(hint):
    class Keeper(StateMachine):
        kept: list[hint] = []  # noqa: RUF012

        def keep(self, value: hint) -> hint:
            self.kept.append(value)
            return value

    return Keeper


@pytest.mark.parametrize(
    ("hint", "value"), [*(one for case in HASHABLE for one in placements(*case)), (bytearray, bytearray(b"a"))]
)
def test_value_survives_a_call_and_a_snapshot(hint, value):
    machine = keeper_of(hint)
    one = OneStore(machine)
    examiner = Examiner(one.store, Program(machine))
    result = one.call("keep", value)
    assert (result, type(result)) == (value, type(value))
    assert examiner.examine().fault == ""
    assert one.restarted_as(machine).store.machine.kept == [value]


@pytest.mark.parametrize("hint", [complex, range, slice, sentinel, MappingProxyType[str, int]])
def test_other_type_is_refused(hint):
    with pytest.raises(SetupError, match="cannot be stored"):
        make_parts(keeper_of(hint))
