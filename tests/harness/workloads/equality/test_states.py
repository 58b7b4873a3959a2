"""Models and specifications agree on which states are the same."""

import copy
from array import array
from collections import OrderedDict, deque
from dataclasses import dataclass, field
from decimal import Decimal

import pytest

from harness import Specification, operation
from harness.checkers.linearizability.own.states import State
from harness.programs.servers.specifications.checking.witness import Witness
from harness.workloads.equality.states import fingerprint
from tests.harness.programs.servers.specifications.simulated import check, history_of


@dataclass(slots=True)
class Slotted:
    number: int


class Derived(Slotted):
    pass


class Labelled(dict):
    def __init__(self, label):
        self.label = label


class Count(int):
    pass


@dataclass(frozen=True)
class Task:
    priority: int
    name: str = field(compare=False)


def pointing_at(position):
    queues = [[], []]
    return {"all": queues, "current": queues[position]}


@pytest.mark.parametrize(
    ("one", "other"),
    [
        (Derived(1), Derived(2)),
        (Labelled(1), Labelled(2)),
        (Count(1), Count(2)),
        (Task(1, "a"), Task(1, "b")),
        ({1: 0}, {True: 0}),
        ({1}, {True}),
        (1, 1.0),
        (float("nan"), 0.0),
        (Decimal(10**20), Decimal(10**20 + 1)),
        (OrderedDict(a=1, b=2), OrderedDict(b=2, a=1)),
        (deque(maxlen=1), deque(maxlen=2)),
        (array("i", [1]), array("i", [2])),
        (bytearray(b"a"), bytearray(b"b")),
        (pointing_at(0), pointing_at(1)),
    ],
)
def test_state_equals_its_copy_but_not_a_similar_one(one, other):
    for key in (State, fingerprint):
        for wrap in (lambda value: value, lambda value: (0, value), lambda value: {"a": [value]}):
            assert key(wrap(one)) == key(copy.deepcopy(wrap(one)))
            assert key(wrap(one)) != key(wrap(other))


@pytest.mark.parametrize("key", [State, fingerprint])
def test_order_of_a_dict_with_shared_parts_does_not_count(key):
    state = pointing_at(1)
    assert key(state) == key(dict(reversed(state.items())))


def test_search_keeps_states_that_differ_only_in_a_slot(monkeypatch):
    class Cell(Specification):
        def __init__(self):
            self.cell = Derived(0)

        @operation
        def put(self, number: int):
            self.cell.number = number

        @operation
        def get(self):
            return self.cell.number

    monkeypatch.setattr(Witness, "_repair", lambda *_: None)
    puts = [(0, 5 + number, "put", {"number": number}, None) for number in (1, 2)]
    assert check(Cell, history_of(*puts, (10, 11, "get", {}, 1))).legal is True
