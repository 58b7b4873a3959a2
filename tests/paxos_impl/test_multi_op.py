"""Several operations as one command: a guard, a list for when it holds, and one for when it does not."""

import random
from typing import Any

import pytest

from harness.checkers.model import KeyValueModel
from paxos_impl.extensions.multi_op import MAX_PARTS, OPERATIONS, TESTS
from paxos_impl.messages import Command
from paxos_impl.state.kv import KeyValueStore, problem_with


def multi(guard: list[Any], then: list[Any], otherwise: list[Any] | None = None) -> Command:
    return Command(1, 1, 1, "multi", "", [then, otherwise or []], guard)


def test_guard_selects_the_success_or_the_failure_branch() -> None:
    store = KeyValueStore()
    take = multi([["at-least", "a", 3]], [["add", "a", -3], ["add", "b", 3]], [["read", "a", None]])
    assert store.execute(take) == [False, [None]]
    assert store.execute(multi([], [["add", "a", 5]])) == [True, [5]]
    assert store.execute(take) == [True, [2, 3]]
    assert store.execute(take) == [False, [2]]


def test_guard_can_test_absence_presence_and_value() -> None:
    store = KeyValueStore()
    for guard, held in (
        (["is", "x", None], True),
        (["not", "x", None], False),
        (["is", "x", "1"], False),
    ):
        assert store.execute(multi([guard], []))[0] is held
    store.write("x", "1")
    assert store.execute(multi([["is", "x", "1"], ["not", "x", None]], []))[0]


def test_multi_op_read_result_is_not_mutated_by_a_later_append() -> None:
    store = KeyValueStore()
    answer = store.execute(multi([], [["append", "l", "1"], ["read", "l", None], ["append", "l", "2"]]))
    assert answer == [True, [1, ["1"], 2]]


@pytest.mark.parametrize(
    ("guard", "lists", "why"),
    [
        (None, [[], []], "has a guard and two lists"),
        ([], [[]], "has a guard and two lists"),
        ([["above", "x", 1]], [[], []], "is or not or at-least"),
        ([], [[["cas", "x", "1"]], []], "read or write"),
        ([], [[["read", 7, None]], []], "key, value"),
        ([], [[["add", "x", 1.5]], []], "the value of add"),
        ([], [[["add", "x", 1 << 60]], []], "the value of add"),
        ([], [[["write", "x", ["a"]]], []], "the value of write"),
        ([], [[["read", "x", None]] * (MAX_PARTS + 1), []], "at most 64"),
        ([], [[["write", "x", "a" * 40_000], ["write", "y", "a" * 40_000]], []], "at most 65536"),
    ],
)
def test_invalid_multi_op_is_refused(guard: Any, lists: Any, why: str) -> None:
    assert why in (problem_with(Command(1, 1, 1, "multi", "", lists, guard)) or "")


def test_store_matches_the_checkers_model() -> None:
    draw = random.Random(5)
    store, model = KeyValueStore(), KeyValueModel()
    keys, texts = ("a", "b", "c"), (None, "1", "2")

    def part(names: tuple[str, ...]) -> list[Any]:
        name = draw.choice(names)
        if name == "epoch":
            return [name, "", draw.randrange(4)]
        return [name, draw.choice(keys), draw.randrange(-3, 4) if name in ("add", "at-least") else draw.choice(texts)]

    for _ in range(3000):
        guard = [part(TESTS) for _ in range(draw.randrange(3))]
        lists = [[part(OPERATIONS) for _ in range(draw.randrange(4))] for _ in range(2)]
        command = multi(guard, *lists)
        assert problem_with(command) is None
        assert store.execute(command) == model.step("multi", "", lists, guard).value
        assert store.data == model.state
